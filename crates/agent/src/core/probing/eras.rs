//! Records what a finished probe shows about the server's protocol eras.

use std::time::Duration;

use mcp::EraCache;
use model::{Era, EraPolicy, Outcome, Reason};
use probe::internal::OtherEra;

use super::{Cause, Core, FinishedProbe, now};

/// An era that was detected this recently does not explain a server error.
const FRESH_ERA: Duration = Duration::from_secs(30);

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
                self.eras
                    .failed(item.url.as_url().as_str(), Reason::McpVersionUnsupported);
            }
            let own = report.steps.iter().map(|step| step.exchanges).sum();
            self.memory
                .era_checks
                .handle_check(&item.monitor, found, requests, own);
        }
        if matches!(done.cause, Cause::Slot(_)) && report.outcome.reason().is_none() {
            self.memory.era_checks.handle_success(&item.monitor, report);
        }
        if let Some(fault) = self.memory.era_checks.fault(&item.monitor)
            && report.outcome.reason().is_none()
        {
            fault.add_to(report, &item.spec.template.plan);
        }
    }

    /// Caches the protocol era that a probe detected, or invalidates it after a failure.
    pub(super) fn update_era_cache(&mut self, done: &FinishedProbe) {
        let endpoint = done.item.url.as_url().as_str();
        // Cache only auto-detected eras. A server that supports both eras accepts a forced one,
        // which says nothing about what detection would find.
        let era = done
            .era
            .filter(|_| done.item.spec.template.plan.era == EraPolicy::Auto);
        let is_confirmation = matches!(done.cause, Cause::Confirmation { .. });
        let is_fresh = || {
            self.eras
                .lookup(endpoint, now() + (EraCache::TTL - FRESH_ERA))
                .is_some()
        };
        match (&done.report.outcome, era) {
            (Outcome::Ok | Outcome::Degraded { .. }, Some(era)) => {
                self.eras.record(endpoint, era, now());
            }
            // Keep the cached era after a confirmation times out. Detecting it again would make each
            // probe of a hanging server wait twice.
            (Outcome::Failed(failure), _) if is_confirmation && failure.reason.is_timeout() => {}
            // Detection gives a probe a second attempt, which would understate the share that fails.
            (Outcome::Failed(failure), _)
                if is_confirmation
                    && is_fresh()
                    && matches!(failure.reason, Reason::Server5xx | Reason::Upstream5xx) => {}
            (Outcome::Failed(failure), _) => self.eras.failed(endpoint, failure.reason),
            (Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. }, _) => {}
        }
    }
}
