//! Records what a finished probe shows about the server's protocol eras.

use model::{Era, Report};
use probe::OtherEra;
use rpc::v1;

use super::{Cause, Core, FinishedProbe, now};
use crate::record::micros;

impl Core {
    /// Records the probe's check of the other era, and adds any known fault of that era to its report.
    pub(super) fn apply_other_era(&mut self, done: &mut FinishedProbe) {
        let (item, report) = (&done.item, &mut done.report);
        if !self.schedule.is_current(item) || report.outcome.reason().is_some() {
            return;
        }
        if let Some(era) = report.era {
            self.memory.era_checks.handle_own_era(&item.monitor, era);
        }
        if let Some((mut found, requests)) = done.other_era.take() {
            if let Some(era) = report.era {
                found = self.track_modern_era(item, era, found);
                // A server error counts only once its follow-up has repeated it.
                let evidence = if matches!(found, OtherEra::ServerError(_)) {
                    &OtherEra::Unknown
                } else {
                    &found
                };
                let checks = &mut self.memory.era_checks;
                checks.queue(&item.monitor, era, evidence, done.started);
            }
            let own = report.steps.iter().map(|step| step.exchanges).sum();
            let checks = &mut self.memory.era_checks;
            checks.handle_check(&item.monitor, found, requests, own);
            checks.postpone_if_absent(&item.monitor, report.era, item.interval, now());
        }
        if matches!(done.cause, Cause::Slot(_)) {
            self.memory.era_checks.handle_success(&item.monitor, report);
        }
        if done.cause.runs_all_checks() {
            self.start_era_follow_up(&item.monitor);
        }

        let checks = &self.memory.era_checks;
        let absent = checks.is_absent(&item.monitor).then_some(&OtherEra::Absent);
        let plan = &item.spec.template.plan;
        match checks.fault(&item.monitor).or(absent) {
            Some(state) if report.era == Some(Era::Legacy) => state.add_to_legacy(report, plan),
            Some(state) => state.add_to(report, plan),
            None => {}
        }
    }

    /// Adds the new checks of the other era to the record of a successful probe, and marks it while
    /// a difference between the eras is undecided. A failed probe discards the checks.
    pub(super) fn attach_era_checks(&mut self, record: &mut v1::Record, report: &Report) {
        let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind else {
            return;
        };
        let checks = &mut self.memory.era_checks;
        let unreported = checks.take_unreported(&outcome.monitor_id);
        if report.outcome.reason().is_some() {
            return;
        }

        outcome.is_era_difference_undecided = checks.is_undecided(&outcome.monitor_id);
        for (began, mut check) in unreported {
            check.started_at_us = micros(self.clock.since_boot(began));
            outcome.era_checks.push(check);
        }
    }

    pub(super) fn remember_era(&mut self, done: &FinishedProbe) {
        let endpoint = done.item.url.as_url().as_str();
        let policy = done.item.spec.template.plan.era;
        self.eras
            .finish_probe(endpoint, policy, &done.report, done.era, now());
    }
}
