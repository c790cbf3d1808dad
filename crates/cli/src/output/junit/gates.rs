//! JUnit XML for deploy gates: one suite per gate, with a test case for its decision and for each
//! condition. A rollback is a failure, and any other decision except a promotion is an error.

use api_types::gate_evidence::{ConditionState, Decision, GateCondition};
use api_types::gates::Gate;

use super::{Case, CaseResult, Suite, document};
use crate::output::gate::text;
use crate::table::prose;

const CLASS: &str = "parallax.gate";

pub(in crate::output) fn render(gates: &[Gate]) -> String {
    document(&gates.iter().map(suite).collect::<Vec<_>>())
}

pub(in crate::output) fn suite(gate: &Gate) -> Suite {
    let time_us = u64::try_from(text::elapsed(gate).as_micros()).unwrap_or_default();
    let (kind, message) = (prose(&gate.decision.to_string()), text::headline(gate));
    let decision = Case {
        class: CLASS,
        name: "decision".to_owned(),
        time_us,
        note: (gate.decision == Decision::Promote).then(|| message.clone()),
        end: match gate.decision.known() {
            Some(Decision::Promote) => CaseResult::Passed,
            Some(Decision::Rollback) => CaseResult::Failure { kind, message },
            Some(Decision::Pending | Decision::Inconclusive) | None => {
                CaseResult::Error { kind, message }
            }
        },
    };
    let evidence = &gate.evidence;
    let properties = [
        ("monitor", Some(gate.monitor.clone())),
        ("version", gate.version.clone()),
        ("decision", Some(gate.decision.to_string())),
        ("last_promoted_version", gate.last_promoted_version.clone()),
        ("errors", Some(text::counts(&evidence.errors, "failed"))),
        (
            "latency",
            evidence.latency.map(|test| text::counts(&test, "slow")),
        ),
    ];
    let properties = properties
        .into_iter()
        .filter_map(|(name, value)| Some((name, prose(&value?))));
    let conditions = evidence.conditions.iter().map(|it| condition(gate, it));
    Suite {
        name: text::title(gate),
        time_us,
        started_at: gate.started_at.to_string(),
        properties: properties.collect(),
        cases: std::iter::once(decision).chain(conditions).collect(),
    }
}

/// A condition fails only if its gate does, so the test counts agree with the exit status.
fn condition(gate: &Gate, condition: &GateCondition) -> Case {
    let (kind, message) = (
        prose(&condition.state.to_string()),
        prose(&condition.detail),
    );
    let note = Some(format!("{kind}: {message}"));
    let end = if gate.decision == Decision::Promote || condition.state == ConditionState::Passing {
        CaseResult::Passed
    } else if condition.state == ConditionState::Failing {
        CaseResult::Failure { kind, message }
    } else {
        CaseResult::Error { kind, message }
    };
    Case {
        class: CLASS,
        name: prose(&condition.name),
        time_us: 0,
        end,
        note,
    }
}
