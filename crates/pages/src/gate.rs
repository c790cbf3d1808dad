//! The page of one deploy gate.

use api_types::gate_evidence::{ConditionState, Decision, ShareTest};
use api_types::gates::{Gate, GateOverrideRequest};
use askama::Template;

use crate::format::{MISSING, Moment as _, Number as _, Text as _, ratio};
use crate::state::{State, Stateful as _, Tone, states};
use crate::{Frame, Notice};

states! {
    Decision {
        Self::Pending => Unknown "Pending",
        Self::Promote => Up "Promote",
        Self::Rollback => Down "Rollback",
        Self::Inconclusive => Degraded "Inconclusive",
    }
    ConditionState {
        Self::Passing => Up "Passing",
        Self::Failing => Down "Failing",
        Self::NoData => Unknown "No data",
    }
}

/// `GET /ui/gates/{id}`. Its form posts `decision` (`promote` or `rollback`) and `reason` to
/// `/ui/gates/{id}/override`, and needs the `respond` scope.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "gate.html")]
pub struct GatePage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The gate.
    pub gate: &'a Gate,
}

/// Where a test stands between promotion and rollback.
struct Meter<'a> {
    name: &'static str,
    /// What a bad probe is called.
    bad: &'static str,
    test: &'a ShareTest,
}

impl Meter<'_> {
    /// Returns 0 for a promotion, 1 for a rollback, and 0.5 if the evidence is balanced.
    fn position(&self) -> f64 {
        match self.test.rollback_progress {
            1.0.. => 1.0,
            rollback => 0.5 + (rollback - self.test.promote_progress) / 2.0,
        }
    }

    fn tone(&self) -> Tone {
        match self.position() {
            ..0.5 => Tone::Up,
            ..=0.5 => Tone::Unknown,
            ..1.0 => Tone::Warn,
            _ => Tone::Down,
        }
    }

    fn share(&self) -> String {
        ratio(self.test.bad, self.test.probes).share()
    }
}

impl GatePage<'_> {
    fn meters(&self) -> impl Iterator<Item = Meter<'_>> {
        let evidence = &self.gate.evidence;
        let errors = Meter {
            name: "Errors",
            bad: "failed",
            test: &evidence.errors,
        };
        let latency = evidence.latency.as_ref().map(|test| Meter {
            name: "Latency",
            bad: "slow",
            test,
        });
        [errors].into_iter().chain(latency)
    }

    fn headline(&self) -> &'static str {
        match self.gate.decision.known() {
            Some(Decision::Promote) => "This version can ship",
            Some(Decision::Rollback) => "Roll this version back",
            Some(Decision::Pending) if self.frame.now < self.gate.evidence.warmup_until => {
                "Warming up"
            }
            Some(Decision::Pending) => "Collecting evidence",
            Some(Decision::Inconclusive) | None => "There is not enough evidence",
        }
    }

    /// Returns the state, name and detail of each requirement besides the two tests.
    fn conditions(&self) -> Vec<(State, String, &str)> {
        let evidence = &self.gate.evidence;
        let state = |holds| {
            if holds {
                ConditionState::Passing
            } else {
                ConditionState::NoData
            }
            .shown()
        };
        let mut all = vec![(
            state(evidence.has_independent_witnesses),
            "Independent agents".to_owned(),
            "Without agents that differ in both region and provider, the evidence is weak.",
        )];
        if let Some(version) = &self.gate.expect_version {
            let is_seen = evidence.version_seen == Some(true);
            all.push((
                state(is_seen),
                format!("Version {version}"),
                "The server must report this version.",
            ));
        }
        let rules = evidence.conditions.iter();
        all.extend(rules.map(|rule| {
            (
                rule.state.shown(),
                rule.name.capitalized().replacen("Promql", "PromQL", 1),
                &*rule.detail,
            )
        }));
        all
    }

    /// Returns the time until the current decision, which may be an override, or until now.
    fn elapsed(&self) -> String {
        self.gate
            .started_at
            .until(&self.gate.decided_at.unwrap_or(self.frame.now))
    }

    /// Returns the time until the gate's own decision, if it made one and the time is known.
    fn decided_after(&self) -> Option<String> {
        let decided_at = match &self.gate.overridden {
            Some(change) => change.own.as_ref()?.decided_at,
            None => self.gate.decided_at,
        };
        Some(self.gate.started_at.until(&decided_at?))
    }
}
