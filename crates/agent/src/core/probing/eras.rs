//! Records what a finished probe shows about the server's protocol eras.

use model::{Era, Report};
use probe::internal::OtherEra;
use rpc::internal::v1;

use super::{Cause, Core, FinishedProbe, now};

impl Core {
    /// Records the probe's check of the other era, and adds any known fault of that era to its report.
    pub(super) fn apply_other_era(&mut self, done: &mut FinishedProbe) {
        let (item, report) = (&done.item, &mut done.report);
        if !self.schedule.is_current(item) {
            return;
        }
        if let Some((found, requests)) = done.other_era.take() {
            if report.era == Some(Era::Legacy) && found == OtherEra::Works {
                // The server has gained the modern era, which the next probe will negotiate.
                self.eras.forget(item.url.as_url().as_str());
            }
            let own = report.steps.iter().map(|step| step.exchanges).sum();
            let checks = &mut self.memory.era_checks;
            checks.handle_check(&item.monitor, found, requests, own);
            checks.postpone_if_absent(&item.monitor, report.era, item.interval, now());
        }
        if matches!(done.cause, Cause::Slot(_)) && report.outcome.reason().is_none() {
            self.memory.era_checks.handle_success(&item.monitor, report);
        }

        let checks = &self.memory.era_checks;
        let absent = checks.is_absent(&item.monitor).then_some(&OtherEra::Absent);
        if let Some(state) = checks.fault(&item.monitor).or(absent)
            && report.outcome.reason().is_none()
        {
            state.add_to(report, &item.spec.template.plan);
        }
    }

    /// Marks the record of a successful probe while a difference between the eras is undecided.
    pub(super) fn attach_era_difference(&self, record: &mut v1::Record, report: &Report) {
        if let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind
            && report.outcome.reason().is_none()
        {
            let checks = &self.memory.era_checks;
            outcome.is_era_difference_undecided = checks.is_undecided(&outcome.monitor_id);
        }
    }

    pub(super) fn remember_era(&mut self, done: &FinishedProbe) {
        let endpoint = done.item.url.as_url().as_str();
        let policy = done.item.spec.template.plan.era;
        self.eras
            .finish_probe(endpoint, policy, &done.report, done.era, now());
    }
}
