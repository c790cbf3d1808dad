//! Reports each check of the other era once, so that the coordinator can tell a fresh failure from a
//! remembered one.

use std::time::Instant;

use model::Era;
use probe::OtherEra;
use rpc::{convert, v1};

use super::{EraChecks, ListHistory};

/// The most checks that wait for a result. The oldest is dropped.
const MAX_UNREPORTED: usize = 4;
/// Unanswered follow-ups run one after another until this many checks wait for a result.
const MAX_AHEAD: usize = 2;

/// The start of a check, and its record without that time.
pub(super) type Evidence = (Instant, v1::EraCheck);

impl EraChecks {
    /// Records the era of a successful probe. If it has changed, a known fault was not about the
    /// era that is now the other one.
    pub(crate) fn handle_own_era(&mut self, monitor: &str, era: Era) {
        if let Some(state) = self.0.get_mut(monitor)
            && state.own_era.replace(era).is_some_and(|own| own != era)
            && state.fault.take().is_some()
        {
            state.needs_follow_up = false;
            state.lists = ListHistory::default();
        }
    }

    /// Returns the era of the latest successful probe, if the other one needs a follow-up.
    pub(crate) fn awaiting_follow_up(&self, monitor: &str) -> Option<Era> {
        let state = self.0.get(monitor)?;
        state.own_era.filter(|_| state.needs_follow_up)
    }

    /// Returns whether another follow-up may start before the next probe.
    pub(crate) fn may_run_ahead(&self, monitor: &str) -> bool {
        let state = self.0.get(monitor);
        state.is_some_and(|state| state.unreported.len() < MAX_AHEAD)
    }

    /// Queues what a check has found after a probe in `own_era`.
    pub(crate) fn queue(&mut self, monitor: &str, own_era: Era, found: &OtherEra, began: Instant) {
        let finding = match found {
            OtherEra::Works
            | OtherEra::Late(_)
            | OtherEra::HasMoreTools(_)
            | OtherEra::Differs(_) => v1::EraFinding::Works,
            OtherEra::Absent => v1::EraFinding::Declined,
            OtherEra::TimedOut(_) | OtherEra::ServerError(_) => v1::EraFinding::Fails,
            OtherEra::Rejected(_) | OtherEra::Unknown | OtherEra::Broken(_) => {
                v1::EraFinding::Unspecified
            }
        };
        let step = found.failure().map(|failure| convert::step(failure.step));
        let check = v1::EraCheck {
            era: own_era.other().to_string(),
            started_at_us: 0,
            finding: finding.into(),
            failed_step: step.map_or(0, Into::into),
        };

        let state = self.0.entry(monitor.to_owned()).or_default();
        state.own_era = Some(own_era);
        if state.unreported.len() == MAX_UNREPORTED {
            state.unreported.remove(0);
        }
        state.unreported.push((began, check));
    }

    /// Removes and returns the checks that no result has reported yet.
    pub(crate) fn take_unreported(&mut self, monitor: &str) -> Vec<Evidence> {
        let state = self.0.get_mut(monitor);
        state.map_or_else(Vec::new, |state| std::mem::take(&mut state.unreported))
    }
}

#[cfg(test)]
mod tests {
    use model::Step;
    use probe::EraFailure;

    use super::*;

    fn record(checks: &mut EraChecks, found: OtherEra) {
        let now = tokio::time::Instant::now().into_std();
        checks.queue("docs", Era::Modern, &found, now);
        checks.handle_check("docs", found, 3, 2);
    }

    fn timeout() -> OtherEra {
        OtherEra::TimedOut(EraFailure {
            step: Step::Initialize,
            cause: String::new(),
        })
    }

    #[test]
    fn remembered_fault_is_reported_as_a_check_only_once() {
        let checks = &mut EraChecks::default();
        record(checks, timeout());

        let reported = checks.take_unreported("docs");
        let [(_, check)] = reported.as_slice() else {
            panic!("{reported:?}");
        };
        assert_eq!(check.era, "legacy");
        assert_eq!(check.finding(), v1::EraFinding::Fails);
        assert!(checks.fault("docs").is_some());
        assert!(checks.take_unreported("docs").is_empty());
    }

    #[test]
    fn follow_ups_continue_until_an_answer_is_timely() {
        let checks = &mut EraChecks::default();
        for (found, expected) in [
            (timeout(), Some(Era::Modern)),
            (OtherEra::Late(String::new()), Some(Era::Modern)),
            (OtherEra::Works, None),
            (OtherEra::Broken(String::new()), None),
        ] {
            record(checks, found);
            assert_eq!(checks.awaiting_follow_up("docs"), expected);
        }
    }

    #[test]
    fn fault_ends_when_probes_change_their_era() {
        let checks = &mut EraChecks::default();
        record(checks, timeout());
        checks.handle_own_era("docs", Era::Modern);
        assert!(checks.fault("docs").is_some());

        checks.handle_own_era("docs", Era::Legacy);
        assert_eq!(checks.fault("docs"), None);
        assert_eq!(checks.awaiting_follow_up("docs"), None);
    }
}
