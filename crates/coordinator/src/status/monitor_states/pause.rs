//! The verdict of a paused monitor.
//!
//! Pausing ends the current verdict with a transition to `unknown`, so that readers of the feed see
//! an outage end and a resumed monitor starts without one. Older clients can parse that verdict,
//! because only its reason is new.

use model::verdict::Verdict;
use verdict::{Evidence, Ms, Transition, Witness};

use super::State;

/// The reason of a paused monitor's verdict.
const PAUSED: &str = "paused";
/// The explanation of a paused monitor's verdict.
pub(crate) const PAUSED_EXPLANATION: &str =
    "The monitor is paused, so it is not probed and raises no alerts";

impl State {
    /// Changes a monitor's verdict if the monitor was paused or resumed. Queues the transition if
    /// `is_reported` is set.
    pub(super) fn apply_pause(&mut self, monitor: &str, is_reported: bool, at: Ms) {
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        let standing = entry.evaluator.standing();
        if entry.is_paused == (standing.reason.as_deref() == Some(PAUSED)) {
            return;
        }
        let (reason, why) = if entry.is_paused {
            (PAUSED, PAUSED_EXPLANATION)
        } else {
            ("no_evidence", "The monitor was resumed")
        };
        let transition = Transition {
            at,
            since: at,
            previous: standing.verdict,
            verdict: Verdict::Unknown,
            scope: None,
            reason: Some(reason.to_owned()),
            flags: Vec::new(),
            why: why.to_owned(),
            page: false,
            evidence: Evidence {
                // The rule for too few votes.
                rule: "2".to_owned(),
                ..Evidence::default()
            },
        };
        let history = std::slice::from_ref(&transition);
        entry.evaluator.end_reading(history, at);
        if entry.backlog.is_frozen {
            entry.evaluator.begin_reading();
        }
        if entry.is_paused {
            // A change of an assigned agent's health would run the evaluator.
            let before = entry.evaluator.panel().witnesses().to_vec();
            entry.evaluator.assign(Vec::<Witness>::new(), at);
            self.index_assignment(monitor, &before, &[]);
        }
        if is_reported {
            self.queue_transition(monitor, transition);
        }
    }
}
