//! Decides when one monitor's widgets are checked, and when a fault is confirmed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::{WidgetReport, WidgetState};

use super::known_uris::KnownUris;

/// The time between checks while the widgets work and the server does not change.
const ROUTINE_INTERVAL: Duration = Duration::from_secs(3600);
/// Minimum number of probes for each of the more frequent checks.
const PROBES_PER_CHECK: usize = 5;
/// How long checks are frequent after a deploy marker. The marker can precede the release.
const DEPLOY_WINDOW: Duration = Duration::from_secs(600);
/// How long a transient fault, such as a timeout, must last to be confirmed.
const TRANSIENT_DELAY: Duration = Duration::from_secs(60);
/// A recheck has several probes, and only the first needs a check.
const MIN_RECHECK_GAP: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct State {
    /// When the next check is due at the latest. `None` if it is due now.
    due_at: Option<Instant>,
    /// Number of successful scheduled probes since the last check began.
    probes: usize,
    /// Whether the server has changed since the last check began.
    has_changed: bool,
    version: String,
    deploy_mark: Option<u64>,
    deploy_window_end: Option<Instant>,
    /// For each tool whose current or previous widget has a fault, the start of the first check that found it.
    faults: BTreeMap<(String, bool), Instant>,
    pub(super) uris: KnownUris,
    latest: Option<(WidgetReport, Instant)>,
}

impl State {
    /// Returns the latest report, and when its check began.
    pub(super) const fn latest(&self) -> Option<&(WidgetReport, Instant)> {
        self.latest.as_ref()
    }

    pub(super) const fn handle_change(&mut self) {
        self.has_changed = true;
    }

    pub(super) fn recheck_fault(&mut self, now: Instant) {
        let began = self
            .due_at
            .and_then(|due| due.checked_sub(ROUTINE_INTERVAL));
        if !self.faults.is_empty() && began.is_none_or(|began| now >= began + MIN_RECHECK_GAP) {
            self.due_at = None;
        }
    }

    /// Counts a successful scheduled probe. `deploy_mark` is 0 if no deploy is known.
    pub(super) fn handle_success(&mut self, version: &str, deploy_mark: u64, now: Instant) {
        self.probes += 1;
        if self.version != version {
            version.clone_into(&mut self.version);
            self.handle_change();
        }
        let previous = self.deploy_mark.replace(deploy_mark);
        if deploy_mark != 0 && previous.is_some_and(|mark| mark != deploy_mark) {
            self.deploy_window_end = Some(now + DEPLOY_WINDOW);
            // With a long interval, the window can end before enough probes have run.
            self.handle_change();
        }
    }

    pub(super) fn is_due(&self, is_gated: bool, now: Instant) -> bool {
        let report = self.latest().map(|(report, _)| report);
        let is_frequent = is_gated
            || self.has_changed
            || self.deploy_window_end.is_some_and(|end| now < end)
            || report.is_none_or(|report| report.worst() != WidgetState::Ok);
        let period = report
            .map_or(0, |report| report.items.len())
            .max(PROBES_PER_CHECK);
        self.due_at.is_none_or(|at| now >= at) || is_frequent && self.probes >= period
    }

    pub(super) fn handle_start(&mut self, now: Instant) {
        self.due_at = Some(now + ROUTINE_INTERVAL);
        self.probes = 0;
        self.has_changed = false;
    }

    /// Stores the result of a check. A fault is only suspected until a later check confirms it.
    pub(super) fn handle_report(&mut self, report: Option<WidgetReport>, began: Instant) {
        let Some(mut report) = report else {
            self.latest = None;
            return;
        };
        let known = std::mem::take(&mut self.faults);
        for widget in &mut report.items {
            let key = (widget.tool.clone(), widget.is_previous);
            let since = known.get(&key).copied();
            let is_confirmed = match (widget.state, since) {
                (WidgetState::Ok, _) | (WidgetState::Unchecked, None) => continue,
                // Only a successful check ends a fault.
                (WidgetState::Unchecked, Some(_)) => false,
                (WidgetState::Suspected | WidgetState::Broken, Some(since)) => {
                    !widget.is_transient || began >= since + TRANSIENT_DELAY
                }
                (WidgetState::Suspected | WidgetState::Broken, None) => {
                    // Tools whose names keep changing must not cause a check after every probe.
                    if !widget.is_transient && known.is_empty() {
                        self.due_at = None;
                    }
                    false
                }
            };
            widget.state = if is_confirmed {
                WidgetState::Broken
            } else {
                WidgetState::Suspected
            };
            self.faults.insert(key, since.unwrap_or(began));
        }
        self.latest = Some((report, began));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Runs a check that finds `found`, and returns the state that the agent reports.
    fn check(state: &mut State, found: &str, at: Instant) -> &'static str {
        let widget = json!({ "tool": "map", "uri": "ui://map", "state": found.replace("timeout", "broken"), "is_transient": found == "timeout" });
        let report = (found != "none")
            .then(|| serde_json::from_value(json!({ "items": [widget] })).unwrap());
        state.handle_start(at);
        state.handle_report(report, at);
        state
            .latest()
            .map_or("none", |(report, _)| report.worst().as_str())
    }

    /// Probes once a minute. Returns the minutes with a check.
    fn checks(
        minutes: u64,
        found: &str,
        is_gated: bool,
        server: impl Fn(u64) -> (&'static str, u64),
    ) -> Vec<u64> {
        let start = tokio::time::Instant::now().into_std();
        let mut state = State::default();
        let mut checked = Vec::new();
        for minute in 0..minutes {
            let now = start + Duration::from_secs(60 * minute);
            let (version, deploy_mark) = server(minute);
            state.handle_success(version, deploy_mark, now);
            if state.is_due(is_gated, now) {
                check(&mut state, found, now);
                checked.push(minute);
            }
        }
        checked
    }

    #[test]
    fn checks_are_hourly_without_a_fault_change_or_gate() {
        let steady = |_| ("1", 7);
        assert_eq!(checks(130, "ok", false, steady), [0, 60, 120]);
        assert_eq!(checks(12, "ok", true, steady), [0, 5, 10]);
        assert_eq!(checks(12, "broken", false, steady), [0, 1, 6, 11]);
        for found in ["timeout", "unchecked", "none"] {
            assert_eq!(checks(12, found, false, steady), [0, 5, 10], "{found}");
        }
        let upgraded = |minute| (if minute < 2 { "1" } else { "2" }, 0);
        assert_eq!(checks(50, "ok", false, upgraded), [0, 5]);
        let deployed = |minute| ("1", u64::from(minute >= 20));
        assert_eq!(checks(50, "ok", false, deployed), [0, 20, 25]);
    }

    #[test]
    fn fault_needs_a_second_check_and_a_transient_one_a_minute() {
        let start = tokio::time::Instant::now().into_std();
        let mut state = State::default();
        for (second, found, reported) in [
            (0, "unchecked", "unchecked"),
            (1, "broken", "suspected"),
            (2, "broken", "broken"),
            (3, "unchecked", "suspected"),
            (4, "none", "none"),
            (5, "broken", "broken"),
            (6, "ok", "ok"),
            (10, "timeout", "suspected"),
            (69, "timeout", "suspected"),
            (70, "timeout", "broken"),
        ] {
            let at = start + Duration::from_secs(second);
            assert_eq!(check(&mut state, found, at), reported, "{second}");
        }
    }
}
