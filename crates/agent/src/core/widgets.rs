//! Starts the widget checks that are due, within the target's rate limits.

use std::sync::Arc;

use model::login::is_only_login;
use model::{Outcome, Report};
use probe::check_widgets;

use super::{Core, now};
use crate::item::Item;
use crate::tool_lists::ListChange;
use crate::widget_checks::FinishedCheck;

impl Core {
    /// Starts a check if one is due. Call this after each probe of a monitor that checks its widgets.
    pub(super) fn check_widgets(
        &mut self,
        probed: &Item,
        report: &Report,
        has_all_checks: bool,
        change: Option<&ListChange>,
    ) {
        let current = self.schedule.items.get(&probed.monitor);
        let Some(item) = current.filter(|item| item.generation == probed.generation) else {
            return;
        };
        if matches!(change, Some(ListChange::Changed(..))) {
            self.widget_checks.handle_list_change(&item.monitor);
        }
        let is_success = matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. });
        if !has_all_checks || !is_success || is_only_login(report) || self.is_draining {
            return;
        }
        let at = now();
        self.widget_checks.handle_success(item, report, at);
        if !self.widget_checks.can_start(item, at)
            || self.origins.held(&item.requester(), at).is_some()
        {
            return;
        }
        let mut plan = item.plan();
        plan.known = self.eras.lookup(plan.url.as_url().as_str());
        let template = &item.spec.template;
        let mut job = template.job(plan, &self.config.contact, telemetry::clock::wall());
        job.is_renewed = item.spec.is_renewed;
        let dialer = template.dialer(&self.dialer);
        let cancel = self.cancel.clone();
        let known = self.widget_checks.known_uris(&item.monitor, at);
        let check = Box::pin(async move { check_widgets(&dialer, &job, &known, &cancel).await });
        self.widget_checks.start(Arc::clone(item), check, at);
    }

    pub(super) fn handle_widget_check(&mut self, done: FinishedCheck) {
        let item = &done.item;
        if let Some(session) = &done.check.session {
            self.handle_rate_limit(item, &item.requester(), session);
        }
        if self.schedule.is_current(item) {
            self.widget_checks.record(done);
        }
    }
}
