//! Checks that each gate decides about the release that it probed.

use std::collections::BTreeMap;

use super::watch::{Condition, DEPARTURE, Scope};
use super::{Oracle, Promise, Violation};
use crate::coordinator::GateAnswer;
use crate::history::Target;
use crate::truth::{GATE_INTERVAL, GATE_TIMEOUT, OBSERVE_FOR, Truth, WARMUP};
use crate::{MINUTE, Ms, SECOND};

/// A promotion needs a successful probe this recently.
const RECENT: Ms = 4 * GATE_INTERVAL;

/// How long a gate waits for the results of an agent that has lost its connection.
const UPLOAD_WAIT: Ms = 85 * SECOND;

/// How long a gate may take for a release that is plainly healthy or dead.
const DECISION_TIME: Ms = 3 * MINUTE;

/// The gate that a pipeline received for a release.
#[derive(Debug)]
struct Attempt {
    /// The index among the monitor's releases.
    release: usize,
    started_at: Ms,
    /// The date of its marker.
    deployed_at: Ms,
    /// Whether the former release served the monitor.
    was_served: bool,
    decision: String,
}

/// What the pipeline of one monitor has been told.
#[derive(Debug, Default)]
pub(super) struct Releases {
    attempts: BTreeMap<u64, Attempt>,
    /// Whether the latest news about each version is that it was promoted.
    is_good: BTreeMap<String, bool>,
}

impl Releases {
    /// Returns whether the release that runs has been rolled back.
    fn is_rolled_back(&self, release: usize) -> bool {
        let mut attempts = self.attempts.values();
        attempts.any(|it| it.release == release && it.decision == "rollback")
    }
}

impl Oracle {
    fn wrong_gate(
        &self,
        truth: &Truth,
        index: usize,
        rule: &'static str,
        why: &str,
        now: Ms,
    ) -> Violation {
        let subject = format!("{}: {why}", truth.monitors[index].name);
        self.violation(Promise::GateJudgesItsRelease, rule, subject, now)
    }

    pub(crate) fn is_rolled_back(&self, truth: &Truth, index: usize) -> bool {
        let running = truth.monitors[index].releases.len().wrapping_sub(1);
        self.releases[index].is_rolled_back(running)
    }

    /// Records that the team has withdrawn a version.
    pub(crate) fn handle_withdrawal(&mut self, index: usize, version: String) {
        self.releases[index].is_good.insert(version, false);
    }

    /// Checks the answer to a request for a gate on a monitor's newest release.
    pub(crate) fn handle_gate(
        &mut self,
        truth: &Truth,
        index: usize,
        answer: Option<GateAnswer>,
        deployed_at: Ms,
        now: Ms,
    ) -> Result<(), Violation> {
        let Some(answer) = answer else {
            return Err(self.wrong_gate(truth, index, "the running release gets no gate", "", now));
        };
        let attempt = Attempt {
            release: truth.monitors[index].releases.len() - 1,
            started_at: now,
            deployed_at,
            was_served: self.watches[index].has_recovered(truth, 0, now),
            decision: answer.decision,
        };
        if self.releases[index]
            .attempts
            .insert(answer.id, attempt)
            .is_some()
        {
            let rule = "a release gets the gate of another";
            return Err(self.wrong_gate(truth, index, rule, &answer.why, now));
        }
        Ok(())
    }

    /// Checks a gate's decision. `unsent` has the start of each failed probe that is still with an
    /// agent that takes part in a gate.
    pub(crate) fn handle_decision(
        &mut self,
        truth: &Truth,
        index: usize,
        answer: &GateAnswer,
        unsent: &[Ms],
        now: Ms,
    ) -> Result<(), Violation> {
        let (monitor, watch, known) = (
            &truth.monitors[index],
            &self.watches[index],
            &self.releases[index],
        );
        let attempt = &known.attempts[&answer.id];
        let (version, started_at) = (&monitor.releases[attempt.release], attempt.started_at);
        let observed = started_at + WARMUP..started_at + WARMUP + OBSERVE_FOR;
        let is_unchanged = watch.target_since <= started_at;

        let is_refusing = matches!(monitor.target, Target::Refusing(50..));
        let is_dead =
            matches!(watch.condition, Condition::Down(_)) && monitor.issuer_down_since.is_none();
        let restored = answer.version_to_restore.as_ref();
        let previous = attempt
            .release
            .checked_sub(1)
            .map(|it| &monitor.releases[it]);
        let previous =
            previous.filter(|it| *it != version && known.is_good.get(*it) == Some(&true));
        let fault = match answer.decision.as_str() {
            "inconclusive" => None,
            _ if attempt.release + 1 < monitor.releases.len() => {
                Some("a gate decides about a release that has been replaced")
            }
            "promote" if now < observed.end => Some("a release is promoted too early"),
            "promote" if monitor.succeeded_at + RECENT < now => {
                Some("a release is promoted without a recent success")
            }
            "promote"
                if now < observed.end + UPLOAD_WAIT
                    && unsent.iter().filter(|at| observed.contains(at)).count()
                        > 2 * truth.agents.len() =>
            {
                Some("a release is promoted before its failures have arrived")
            }
            "promote" if is_unchanged && matches!(monitor.target, Target::Failing(50..)) => {
                Some("a failing release is promoted")
            }
            "promote" if is_unchanged && is_dead => Some("a dead release is promoted"),
            "promote" => (is_unchanged && is_refusing)
                .then_some("a release that refuses most probes is promoted"),
            _ if watch.harmed_at <= started_at => {
                Some("a release that never failed is rolled back")
            }
            _ if restored
                .is_some_and(|it| it == version || known.is_good.get(it) != Some(&true)) =>
            {
                Some("the version to restore is not known to be good")
            }
            _ if previous.is_some() && restored != previous => {
                Some("the version to restore is not the last good one")
            }
            _ => None,
        };
        if let Some(rule) = fault {
            let mut violation = self.wrong_gate(truth, index, rule, &answer.why, now);
            violation.is_safety_failure = answer.decision == "promote" && !monitor.target.serves();
            return Err(violation);
        }
        let known = &mut self.releases[index];
        if let Some(attempt) = known.attempts.get_mut(&answer.id) {
            attempt.decision.clone_from(&answer.decision);
        }
        if answer.decision != "inconclusive" {
            let is_promoted = answer.decision == "promote";
            known.is_good.insert(version.clone(), is_promoted);
            self.report.promotions += u32::from(is_promoted);
            self.report.rollbacks += u32::from(!is_promoted);
        }
        Ok(())
    }

    /// Checks that gates do decide, so that they cannot keep their promise by giving up.
    pub(super) fn check_gates(&self, truth: &Truth, now: Ms) -> Result<(), Violation> {
        for (index, (known, watch)) in self.releases.iter().zip(&self.watches).enumerate() {
            let (monitor, Some((_, attempt))) =
                (&truth.monitors[index], known.attempts.last_key_value())
            else {
                continue;
            };
            let started_at = attempt.started_at;
            let is_plain = watch
                .visible_since
                .max(watch.target_since)
                .max(self.running_since)
                <= started_at
                && attempt.release + 1 == monitor.releases.len()
                && truth
                    .absences
                    .iter()
                    .all(|it| *it == 0 || *it > now - started_at + DEPARTURE)
                && watch.unexplained_at < attempt.deployed_at
                && now >= started_at + DECISION_TIME;
            let is_overdue =
                now > started_at.max(self.running_since.min(now)) + GATE_TIMEOUT + 5 * MINUTE;
            let rule = match attempt.decision.as_str() {
                "pending" if is_overdue => "a gate never ends",
                "promote" | "rollback" => continue,
                _ if is_plain && monitor.target.serves() && monitor.can_succeed() => {
                    "a healthy release is not promoted"
                }
                // A rollback cannot repair an issuer, or end a refusal that is older than the release.
                _ if matches!(monitor.target, Target::LockedOut(_))
                    && (monitor.issuer_down_since.is_some() || !attempt.was_served) =>
                {
                    continue;
                }
                _ if is_plain && watch.condition == Condition::Down(Scope::Server) => {
                    "a dead release is not rolled back"
                }
                _ => continue,
            };
            return Err(self.wrong_gate(truth, index, rule, &attempt.decision, now));
        }
        Ok(())
    }
}
