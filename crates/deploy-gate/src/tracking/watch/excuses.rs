//! Excuses the faults of the release that is being replaced, and an outage from before the deploy.

use api_types::gate_evidence::Decision;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::excuse::{Excuse, Symptoms};
use crate::tracking::Observation;
use crate::tracking::handover::{Fault, Predecessor};
use crate::{Ms, ms};

/// How long after the warm-up an outage from before the deploy may continue, because the release may be its fix.
const REPAIR_TIME: Ms = 60_000;
/// The rounds that remain for a rollback if the timeout ends that time.
const ROUNDS_AFTER_REPAIR_TIME: Ms = 3;
/// The rounds without a sign of a release after which it counts as gone.
const QUIET_ROUNDS: std::ops::RangeInclusive<Ms> = 3..=12;

/// The wait for the end of an outage from before the deploy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Repair {
    #[default]
    NotNeeded,
    /// The outage continues. These are the starts of the latest probes without and with a success.
    Awaited { failed_at: Ms, succeeded_at: Ms },
    /// The failures of the probes that started before this time were excused.
    Ended(Ms),
}

impl Repair {
    /// Records a probe. Returns `false` if it is a failure that arrives late from the excused time.
    pub(super) fn handle_probe(&mut self, started: Ms, is_success: bool) -> bool {
        match self {
            Self::NotNeeded => true,
            Self::Awaited {
                failed_at,
                succeeded_at,
            } => {
                let latest = if is_success { succeeded_at } else { failed_at };
                *latest = started.max(*latest);
                true
            }
            Self::Ended(at) => is_success || started >= *at,
        }
    }

    const fn is_awaited(self) -> bool {
        matches!(self, Self::Awaited { .. })
    }
}

impl Watch {
    /// Records the version in a probe that is counted at `now`.
    pub(super) fn handle_answer(&mut self, version: &str, started: Ms, now: Ms) {
        if self.core.decision() == Decision::Pending
            && let Some(predecessor) = &mut self.predecessor
            && predecessor.handle_answer(version, started)
        {
            self.core.discard(predecessor.symptoms(), now);
        }
    }

    /// Discards the bad probes that closely followed the last answer of the replaced release. It may
    /// have served their tool calls, although another release reported its version.
    pub(super) fn observe_predecessor(&mut self, now: Ms) {
        let since = now.saturating_sub(self.quiet_time());
        if self.core.decision() == Decision::Pending
            && let Some(predecessor) = &mut self.predecessor
            && predecessor.poll_gone(since)
        {
            let excused = predecessor.symptoms();
            let symptoms = Symptoms {
                failed: excused.failed && self.core.failed().bad > 0,
                slow: excused.slow && self.core.slow().bad > 0,
            };
            self.core.discard(symptoms, now);
        }
    }

    /// Returns whether an outage from before the deploy continues, and may still do so.
    pub(super) fn awaits_repair(&self, seen: &Observation, now: Ms) -> bool {
        let downtime = seen.downtime.as_ref();
        let is_down = downtime
            .is_some_and(|outage| outage.lockout.is_none() && outage.since < self.deployed_ms);
        (is_down || self.repair.is_awaited()) && now < self.repair_deadline()
    }

    fn repair_deadline(&self) -> Ms {
        let schedule = self.core.schedule;
        let latest = schedule
            .timeout
            .saturating_sub(ROUNDS_AFTER_REPAIR_TIME * schedule.interval);
        self.core.warmup_until + REPAIR_TIME.min(latest)
    }

    /// Begins or ends the excuse for an outage. A retry gets none, because its release may be the cause.
    pub(super) fn observe_repair(&mut self, seen: &Observation, now: Ms) {
        match self.repair {
            Repair::NotNeeded if !self.is_retry && self.awaits_repair(seen, now) => {
                self.repair = Repair::Awaited {
                    failed_at: now,
                    succeeded_at: 0,
                };
            }
            Repair::Awaited {
                failed_at,
                succeeded_at,
            } => {
                // The first successes of a gradual fix are mixed with failures.
                let quiet_time = QUIET_ROUNDS.start() * self.core.schedule.interval;
                if succeeded_at >= failed_at + quiet_time || now >= self.repair_deadline() {
                    self.repair = Repair::Ended(now);
                    if self.core.failed().bad + self.core.uncounted > 0 {
                        self.core.discard(Symptoms::FAILED, now);
                    }
                }
            }
            Repair::NotNeeded | Repair::Ended(_) => {}
        }
    }

    /// Passes the excuses that hold at `now` to the statistics.
    pub(super) fn update_excuses(&mut self, now: Ms) {
        let outage = self.repair.is_awaited().then(|| Excuse {
            symptoms: Symptoms::FAILED,
            prevents_promotion: true,
            sentence: "The outage from before the deploy continues. Its failures do not count \
                       against this release until a minute after the warm-up."
                .to_owned(),
        });
        let has_faults = self
            .predecessor
            .as_ref()
            .is_some_and(Predecessor::has_faults)
            || self.has_recent_breaking_change(now);
        let predecessor = self.predecessor_excuse(now).filter(|_| has_faults);
        self.core.excuses = predecessor.into_iter().chain(outage).collect();
    }

    /// Returns whether the release that is being replaced had this fault, and still answers.
    pub(super) fn excuses(&self, fault: Fault, now: Ms) -> bool {
        let mut predecessor = self.predecessor.iter();
        predecessor.any(|predecessor| predecessor.has(fault))
            && self.predecessor_excuse(now).is_some()
    }

    pub(super) fn predecessor_excuse(&self, now: Ms) -> Option<Excuse> {
        if self.core.decision() != Decision::Pending {
            return None;
        }
        self.predecessor
            .as_ref()?
            .excuse(now.saturating_sub(self.quiet_time()))
    }

    /// Returns how long a release must show no sign before it counts as gone.
    pub(super) fn quiet_time(&self) -> Ms {
        let interval = self.core.schedule.interval;
        let half_of_gate = ms(self.core.spec().effective_observe()) / 2;
        half_of_gate.clamp(
            QUIET_ROUNDS.start() * interval,
            QUIET_ROUNDS.end() * interval,
        )
    }
}
