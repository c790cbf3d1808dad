//! Keeps a fault of the release that is being replaced from counting against its replacement.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Ms;
use crate::agent::slow_limit;
use crate::gate::Gate;

/// Which kinds of bad probes something applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Symptoms {
    pub(crate) failed: bool,
    pub(crate) slow: bool,
}

impl Symptoms {
    pub(crate) const FAILED: Self = Self {
        failed: true,
        slow: false,
    };
    const SLOW: Self = Self {
        failed: false,
        slow: true,
    };
    pub(crate) const ALL: Self = Self {
        failed: true,
        slow: true,
    };
}

/// Why some bad probes cannot roll back at present.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Excuse {
    pub(crate) symptoms: Symptoms,
    /// Whether the gate cannot promote, even if its probes are good.
    pub(crate) prevents_promotion: bool,
    pub(crate) sentence: String,
}

impl Gate {
    pub(crate) fn excused(&self) -> Symptoms {
        let symptoms = || self.excuses.iter().map(|excuse| excuse.symptoms);
        Symptoms {
            failed: symptoms().any(|symptoms| symptoms.failed),
            slow: symptoms().any(|symptoms| symptoms.slow),
        }
    }

    /// Starts the test of latency again at `now`, with another p95 for each agent.
    pub(crate) fn replace_baseline(&mut self, p95s: &BTreeMap<String, Duration>, now: Ms) {
        for participant in &mut self.agents {
            participant.agent.baseline_p95 = p95s.get(&participant.agent.name).copied();
            participant.slow_after = slow_limit(participant.agent.baseline_p95, &self.spec);
        }
        self.discard(Symptoms::SLOW, now);
    }

    /// Starts the tests of some symptoms again at `now`, because the probes so far were those of
    /// another release.
    pub(crate) fn discard(&mut self, symptoms: Symptoms, now: Ms) {
        if !self.is_running() {
            return;
        }

        self.rollback.restart(symptoms);
        for participant in self.agents.iter_mut().chain(&mut self.excused_agents) {
            participant.discard(symptoms);
        }
        for threshold in &mut self.thresholds {
            if threshold.tests(symptoms) {
                threshold.restart(now.saturating_sub(self.warmup_until));
            }
        }
        if symptoms.failed {
            self.uncounted = 0;
        }
    }
}
