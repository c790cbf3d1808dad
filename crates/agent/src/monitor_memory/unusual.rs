//! Decides when a monitor's server gets the requests that an ordinary session lacks.
//!
//! [`Allowance`] has the rule. This module tells it about releases, and keeps what a check has found
//! until the next one, so that the verdict does not change between checks.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::{Allowance, Report, Unusual};
use probe::{
    BrowserCheck, BrowserSupport, ClientCheck, ClientSupport, PeriodicChecks, PeriodicMemory,
    Readings, Rejection,
};

use super::era_checks::version_of;
use crate::item::Item;

/// A change of version this soon after another does not count as a release. Some servers report
/// several versions.
const MIN_VERSION_LIFETIME: Duration = Duration::from_mins(10);

/// The state of each monitor that sends unusual requests.
#[derive(Debug, Default)]
pub(crate) struct UnusualRequests(BTreeMap<String, State>);

#[derive(Debug, Default)]
struct State {
    released_at: Option<Instant>,
    version: Option<u64>,
    version_changed_at: Option<Instant>,
    without_credential: Allowance,
    clients: Allowance,
    rejection: Option<Rejection>,
    browser: Allowance,
    /// What stopped a browser in the latest check that had a result.
    browser_obstacle: Option<String>,
    periodic: PeriodicMemory,
}

impl UnusualRequests {
    fn state(&mut self, item: &Item) -> Option<&mut State> {
        let template = &item.spec.template;
        let sends_any = item.checks_auth
            || template.login.is_some()
            || template.login_watch.is_some()
            || template.clients.is_some()
            || template.browser.is_some()
            || self.0.contains_key(&item.monitor);
        sends_any.then(|| self.0.entry(item.monitor.clone()).or_default())
    }

    /// Records a release if a received item announces a deploy or a gate.
    pub(crate) fn handle_item(&mut self, before: &Item, item: &Item, now: Instant) {
        let has_deploy = item.deploy_mark != 0 && item.deploy_mark != before.deploy_mark;
        if (has_deploy || item.is_gated && !before.is_gated)
            && let Some(state) = self.state(item)
        {
            state.released_at = Some(now);
        }
    }

    /// Returns when the monitor's server last got a new release.
    pub(crate) fn released_at(&self, monitor: &str) -> Option<Instant> {
        self.0.get(monitor)?.released_at
    }

    /// Returns whether a session without the credential is due, and if so counts it.
    pub(crate) fn take_session_without_credential(&mut self, item: &Item, now: Instant) -> bool {
        let Some(state) = self.state(item) else {
            return false;
        };
        let allowance = &mut state.without_credential;

        let is_due = allowance.is_due(Unusual::WithoutCredential, state.released_at, now);
        if is_due {
            allowance.record(false, now);
        }
        is_due
    }

    /// Returns the check of real applications' requests, if the next scheduled probe must run it.
    pub(crate) fn client_check(&mut self, item: &Item, now: Instant) -> Option<ClientCheck> {
        let mut check = item.spec.template.clients.clone()?;
        let state = self.state(item)?;

        check.previous.clone_from(&state.rejection);
        let is_due = state
            .clients
            .is_due(Unusual::ClientRequests, state.released_at, now);
        is_due.then_some(check)
    }

    /// Returns the check of what a browser needs, if the next scheduled probe must run it.
    pub(crate) fn browser_check(&mut self, item: &Item, now: Instant) -> Option<BrowserCheck> {
        let check = item.spec.template.browser.clone()?;
        let state = self.state(item)?;

        let is_due = state
            .browser
            .is_due(Unusual::ClientRequests, state.released_at, now);
        is_due.then_some(check)
    }

    /// Returns what the periodic checks have found, and which of them are due.
    pub(crate) fn periodic_checks(
        &self,
        monitor: &str,
        confirms: bool,
        now: Instant,
    ) -> PeriodicChecks {
        let state = self.0.get(monitor);
        let next = state.map(|state| state.periodic.next(state.released_at, confirms, now));
        next.unwrap_or_default()
    }

    /// Records the periodic checks that a probe has run.
    pub(crate) fn handle_periodic_checks(
        &mut self,
        monitor: &str,
        readings: &mut Readings,
        now: Instant,
    ) {
        if PeriodicMemory::concerns(readings) {
            let state = self.0.entry(monitor.to_owned()).or_default();
            state.periodic.record(readings, now);
        }
    }

    /// Records the result of a browser check if the probe ran one, and adds a known obstacle to its report.
    pub(crate) fn handle_browser_check(
        &mut self,
        item: &Item,
        report: &mut Report,
        support: Option<BrowserSupport>,
        now: Instant,
    ) {
        let (Some(check), Some(state)) = (&item.spec.template.browser, self.state(item)) else {
            return;
        };

        if let Some(support) = support {
            match support {
                BrowserSupport::Works => state.browser_obstacle = None,
                BrowserSupport::Blocked(cause) => state.browser_obstacle = Some(cause),
                BrowserSupport::Unknown => {}
            }
            let is_urgent = check.degrades && state.browser_obstacle.is_some();
            state.browser.record(is_urgent, now);
        }
        if let Some(cause) = &state.browser_obstacle
            && report.outcome.reason().is_none()
        {
            check.report(cause, report);
        }
    }

    /// Records a probe of the monitor's current definition, and adds a known rejection to its report.
    pub(crate) fn handle_probe(
        &mut self,
        item: &Item,
        report: &mut Report,
        clients: Option<ClientSupport>,
        now: Instant,
    ) {
        let Some(state) = self.state(item) else {
            return;
        };
        let check = item.spec.template.clients.as_ref();
        if let (Some(check), Some(support)) = (check, clients) {
            state.handle_client_check(check, support, now);
        }
        if report.outcome.reason().is_some() {
            return;
        }

        state.handle_version(version_of(report), now);
        if let (Some(check), Some(rejection)) = (check, &state.rejection) {
            check.report(rejection, report);
        }
    }

    /// Deletes the state of a monitor that was edited or removed.
    pub(crate) fn reset(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }
}

impl State {
    fn handle_client_check(&mut self, check: &ClientCheck, support: ClientSupport, now: Instant) {
        // A note raises no alert, so it can wait for the next regular check to be cleared.
        let is_urgent = match &support {
            ClientSupport::Accepted => false,
            ClientSupport::Rejected(rejection) => check.degrades(rejection),
            ClientSupport::Unknown => true,
        };
        self.clients.record(is_urgent, now);

        match support {
            ClientSupport::Accepted => self.rejection = None,
            ClientSupport::Rejected(rejection) => self.rejection = Some(rejection),
            ClientSupport::Unknown => {}
        }
    }

    fn handle_version(&mut self, version: u64, now: Instant) {
        if self
            .version
            .replace(version)
            .is_none_or(|before| before == version)
        {
            return;
        }
        let previous_change = self.version_changed_at.replace(now);
        if previous_change.is_none_or(|at| now >= at + MIN_VERSION_LIFETIME) {
            self.released_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_that_keeps_changing_is_one_release() {
        let start = tokio::time::Instant::now().into_std();
        let at = |minute| start + Duration::from_mins(minute);
        let mut state = State::default();

        state.handle_version(0, at(0));
        assert_eq!(state.released_at, None);
        for minute in 1..60 {
            state.handle_version(minute % 2, at(minute));
        }
        assert_eq!(state.released_at, Some(at(1)));
        state.handle_version(7, at(70));
        assert_eq!(state.released_at, Some(at(70)));
    }
}
