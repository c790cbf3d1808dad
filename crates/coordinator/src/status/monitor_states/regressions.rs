//! Shares between a monitor's agents that a failing call or login has worked.
//!
//! An agent that joins during such a fault has never seen its subject work, and so reports the usual
//! answer. That must neither end the outage nor make it look regional.

use model::Outcome;
use model::login::is_challenge;
use rpc::{MAX_WATCHED_FAULTS, WatchedFault, v1};
use verdict::ProbeResult;

/// The latest subjects that have failed for an agent which had seen them work.
#[derive(Debug, Default)]
pub(super) struct Regressions(Vec<u64>);

impl Regressions {
    /// Learns from a record, and makes its result a failure if it has a known regression. Returns
    /// `true` if it has changed the result.
    pub(super) fn apply(&mut self, record: &v1::ProbeOutcome, seen: &mut ProbeResult) -> bool {
        let mut is_changed = false;
        for fault in WatchedFault::all_in(record) {
            let is_known = self.0.contains(&fault.subject);
            let is_usual = seen.outcome.reason().is_none() || is_challenge(&seen.outcome);
            if fault.has_worked && !is_known {
                self.0.insert(0, fault.subject);
                self.0.truncate(MAX_WATCHED_FAULTS);
            } else if is_known && is_usual {
                seen.outcome = Outcome::of_failure(fault.failure);
                seen.tool = Some(fault.tool).filter(|tool| !tool.is_empty());
                is_changed = true;
            }
        }
        is_changed
    }
}

#[cfg(test)]
mod tests {
    use model::{Failure, Phase, Reason, Step};

    use super::*;

    const ERROR: Failure = Failure {
        step: Step::ToolsCall,
        phase: Phase::Receive,
        reason: Reason::ToolError,
    };

    fn apply(
        known: &mut Regressions,
        subject: u64,
        has_worked: bool,
        outcome: Outcome,
    ) -> ProbeResult {
        let fault = WatchedFault {
            subject,
            has_worked,
            failure: ERROR,
            tool: "search".to_owned(),
        };
        let record = v1::ProbeOutcome {
            watched_faults: vec![fault.encode()],
            ..Default::default()
        };
        let mut seen = ProbeResult {
            outcome,
            ..ProbeResult::default()
        };
        known.apply(&record, &mut seen);
        seen
    }

    #[test]
    fn a_new_agent_fails_only_for_what_another_has_seen_work() {
        let mut known = Regressions::default();
        assert_eq!(
            apply(&mut known, 1, false, Outcome::Ok).outcome,
            Outcome::Ok
        );

        apply(&mut known, 1, true, Outcome::Failed(ERROR));
        let seen = apply(&mut known, 1, false, Outcome::Ok);
        assert_eq!(seen.outcome, Outcome::Failed(ERROR));
        assert_eq!(seen.tool.as_deref(), Some("search"));

        // An edited call is another subject.
        assert_eq!(
            apply(&mut known, 2, false, Outcome::Ok).outcome,
            Outcome::Ok
        );
    }

    #[test]
    fn another_failure_of_the_same_probe_stays() {
        let mut known = Regressions::default();
        apply(&mut known, 1, true, Outcome::Failed(ERROR));

        let later = Outcome::Failed(Failure {
            reason: Reason::Server5xx,
            ..ERROR
        });
        assert_eq!(apply(&mut known, 1, false, later.clone()).outcome, later);
    }
}
