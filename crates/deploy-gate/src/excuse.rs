//! Keeps a fault of the release that is being replaced from counting against its replacement.

use crate::Ms;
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

    /// Starts the tests of some symptoms again at `now`, because the probes so far were those of
    /// another release.
    pub(crate) fn discard(&mut self, symptoms: Symptoms, now: Ms) {
        if !self.is_running() {
            return;
        }

        self.rollback.restart(symptoms);
        for participant in &mut self.agents {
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
