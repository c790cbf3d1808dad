//! Prints the decisions of deploy gates.

pub(crate) mod text;

use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use clap::ValueEnum;
use serde::Serialize;

use super::{Format, escape_commands, github, junit, markdown, pretty, write_termination_message};
use crate::{exit, style};

/// Output format of the gate commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum GateFormat {
    /// The decision and its evidence
    Text,
    /// One JSON document
    Json,
    /// JUnit XML test results
    Junit,
    /// GitHub Actions annotations, step summary and step outputs
    Github,
}

/// Returns the decision for several gates. A decision that this version does not know is not a
/// promotion.
pub(crate) fn overall(gates: &[Gate]) -> Decision {
    let worst = gates.iter().min_by_key(|gate| gate.rank());
    let decision = worst.and_then(|gate| gate.decision.known().copied());
    decision.unwrap_or(Decision::Inconclusive)
}

pub(super) const fn exit_code(decision: Decision) -> u8 {
    match decision {
        Decision::Promote => exit::HEALTHY,
        Decision::Rollback => exit::UNHEALTHY,
        Decision::Pending | Decision::Inconclusive => exit::INCONCLUSIVE,
    }
}

/// Returns the gates with the worst decision first.
pub(crate) fn worst_first(gates: &[Gate]) -> Vec<Gate> {
    let mut gates = gates.to_vec();
    gates.sort_by_key(|gate| gate.rank());
    gates
}

/// Prints gates with the worst first, or `document` in the JSON format. Returns the exit status.
pub(crate) fn report(
    gates: &[Gate],
    document: &impl Serialize,
    format: GateFormat,
) -> std::io::Result<u8> {
    let gates = &worst_first(gates);
    let decision = overall(gates);
    let code = exit_code(decision);
    let (rendered, syntax) = match format {
        GateFormat::Text => (text::render(gates), Format::Human),
        GateFormat::Json => (pretty(document), Format::Json),
        GateFormat::Junit => (junit::gates::render(gates), Format::Junit),
        GateFormat::Github => (gates.iter().map(annotation).collect(), Format::Github),
    };
    style::print(&escape_commands(rendered, syntax))?;
    if let Some(gate) = gates.first() {
        write_termination_message(&text::headline(gate));
        if format == GateFormat::Github && github::is_runner() {
            let summary: String = gates.iter().map(summary).collect();
            github::publish_texts(&summary, &outputs(gate, decision, code));
        }
    }
    Ok(code)
}

pub(super) fn annotation(gate: &Gate) -> String {
    let is_promoted = gate.decision == Decision::Promote;
    let command = if is_promoted { "notice" } else { "error" };
    let title = github::property(&text::title(gate));
    format!(
        "::{command} title={title}::{}\n",
        github::data(&text::headline(gate))
    )
}

/// Renders the Markdown for GitHub's step summary.
pub(super) fn summary(gate: &Gate) -> String {
    let mark = if gate.decision == Decision::Promote {
        "✅"
    } else {
        "❌"
    };
    let mut out = format!("### {mark} {}\n\n", markdown::text(&text::title(gate)));
    for line in std::iter::once(text::headline(gate)).chain(text::notes(gate)) {
        out += &format!("{}\n\n", markdown::text(&line));
    }
    out += "| region | agents | probes | failed | slow |\n|---|---:|---:|---:|---:|\n";
    for row in text::regions(gate) {
        out += &format!(
            "| {} |\n",
            row.map(|cell| markdown::text(&cell)).join(" | ")
        );
    }
    out + "\n"
}

/// Renders the step outputs as `name=value` lines. No value contains a newline.
fn outputs(gate: &Gate, decision: Decision, code: u8) -> String {
    let last_promoted = gate.last_promoted_version.as_deref().unwrap_or_default();
    format!(
        "decision={}\nverdict={}\ngate-id={}\nlast-promoted-version={}\nexit-code={code}\n",
        decision.as_str(),
        text::headline(gate),
        gate.id,
        crate::table::text(last_promoted),
    )
}

#[cfg(test)]
mod tests {
    use api_types::gates::Gate;
    use api_types::{Lenient, Time};

    use super::*;

    #[test]
    fn only_promotions_of_all_gates_promote() {
        let gate = |decision| Gate {
            decision,
            ..Gate::new(1, "docs", Time::default())
        };
        let promoted = || gate(Decision::Promote.into());
        for (other, expected) in [
            (Decision::Promote.into(), Decision::Promote),
            (Decision::Rollback.into(), Decision::Rollback),
            (Decision::Pending.into(), Decision::Pending),
            (Decision::Inconclusive.into(), Decision::Inconclusive),
            (Lenient::Unknown("newer".into()), Decision::Inconclusive),
        ] {
            assert_eq!(overall(&[promoted(), gate(other)]), expected);
        }
    }
}
