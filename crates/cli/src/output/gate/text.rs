//! Describes gates in sentences and tables. All text from the API is escaped.

use std::time::Duration;

use api_types::Time;
use api_types::gate_evidence::{Decision, ShareTest};
use api_types::gates::Gate;
use model::monitor::GateSpec;

use crate::table::{join, plural, prose, seconds, table, text};

/// Renders each gate's decision, notes and regions.
pub(in crate::output) fn render(gates: &[Gate]) -> String {
    let one = |gate: &Gate| {
        let mut lines: Vec<String> = (gates.len() > 1).then(|| title(gate)).into_iter().collect();
        lines.push(headline(gate));
        lines.extend(notes(gate));
        let mut out = lines.join("\n") + "\n";
        if !gate.evidence.regions.is_empty() {
            let head = ["REGION", "AGENTS", "PROBES", "FAILED", "SLOW"].map(str::to_owned);
            let rows: Vec<_> = std::iter::once(head).chain(regions(gate)).collect();
            out += &format!("\n{}", table(&rows));
        }
        out
    };
    gates.iter().map(one).collect::<Vec<_>>().join("\n")
}

/// Renders each gate's title and headline, after an empty line.
pub(crate) fn overview(gates: &[Gate]) -> String {
    let one = |gate: &Gate| format!("\n{}\n{}\n", title(gate), headline(gate));
    gates.iter().map(one).collect::<Vec<_>>().concat()
}

/// Returns the gate's number, monitor and version.
pub(in crate::output) fn title(gate: &Gate) -> String {
    let subject = std::iter::once(&gate.monitor).chain(&gate.version);
    format!("Gate {}: {}", gate.id, join(subject, " "))
}

/// Returns the decision with its time and reason.
pub(in crate::output) fn headline(gate: &Gate) -> String {
    let decision = text(&gate.decision).to_uppercase();
    format!(
        "{decision} after {}: {}",
        short(elapsed(gate)),
        prose(&gate.why)
    )
}

/// Returns the lines that follow the headline.
pub(super) fn notes(gate: &Gate) -> Vec<String> {
    let conditions = gate.evidence.conditions.iter();
    let mut lines: Vec<String> = conditions
        .map(|it| {
            format!(
                "{}: {} ({})",
                text(&it.name),
                text(&it.state),
                prose(&it.detail)
            )
        })
        .collect();
    if !gate.excluded_agents.is_empty() {
        let agents = join(&gate.excluded_agents, ", ");
        lines.push(format!(
            "Excluded, because they failed before the deploy: {agents}"
        ));
    }
    let armed = |until| format!("The gate can still roll back until {}.", seconds(until));
    lines.extend(gate.armed_until.map(armed));
    if gate.decision != Decision::Promote {
        let version = gate.last_promoted_version.as_ref();
        lines.extend(version.map(|version| format!("Last promoted version: {}", text(version))));
    }
    lines
}

/// Returns each region with its numbers of agents, probes, failed probes and slow probes.
pub(super) fn regions(gate: &Gate) -> impl Iterator<Item = [String; 5]> {
    gate.evidence.regions.iter().map(|it| {
        [
            text(&it.region),
            text(it.agents),
            text(it.probes),
            text(it.failed),
            text(it.slow),
        ]
    })
}

/// Returns the lines that announce a gate, and anything that already stands in its way.
pub(crate) fn plan(gate: &Gate) -> String {
    let evidence = &gate.evidence;
    let after_warmup = |until| short(between(evidence.warmup_until, until));
    let mut lines = format!(
        "{}. Probing every {} from {} for {} to {}, after a warm-up of {}.\n",
        title(gate),
        short(Duration::from_millis(gate.interval_ms)),
        plural(gate.agents.into(), "agent", "agents"),
        after_warmup(evidence.observe_until),
        after_warmup(evidence.timeout_at),
        short(between(gate.started_at, evidence.warmup_until)),
    );
    let requested = gate.rules.known().map(GateSpec::effective_interval);
    if let Some(requested) = requested.filter(|it| it.as_millis() < u128::from(gate.interval_ms)) {
        let requested = short(requested);
        lines +=
            &format!("The request caps or `idle_stream` do not allow a probe every {requested}.\n");
    }
    if !evidence.missing.is_empty() {
        lines += &format!("{}\n", prose(&gate.why));
    }
    lines
}

/// Returns the line that explains why a command has not started a new gate.
pub(crate) fn repeated(gate: &Gate) -> String {
    format!(
        "{} has the same key and is already decided. `parallax gate run` without --key starts a \
         new gate.\n",
        title(gate)
    )
}

/// Returns a line with what has changed about a pending gate since it was `shown`, if anything has.
pub(crate) fn progress(gate: &Gate, shown: &Gate) -> Option<String> {
    let totals = |gate: &Gate| {
        let evidence = &gate.evidence;
        let mut parts = vec![counts(&evidence.errors, "failed")];
        parts.extend(evidence.latency.as_ref().map(|test| counts(test, "slow")));
        parts.extend(
            (evidence.uncounted > 0).then(|| format!("{} not counted", evidence.uncounted)),
        );
        parts.join(", ")
    };
    // The totals already have the figures.
    let words = |sentence: &str| sentence.replace(|c: char| c.is_ascii_digit() || c == '.', "");
    let known: Vec<String> = shown.why.split(". ").map(words).collect();
    let is_new = gate
        .why
        .split(". ")
        .any(|sentence| !known.contains(&words(sentence)));
    let totals_before = totals(shown);
    let news = match (is_new, totals(gate)) {
        (true, _) if gate.why.starts_with(|c: char| c.is_ascii_digit()) => prose(&gate.why),
        (true, totals) => format!("{totals}. {}", prose(&gate.why)),
        (false, totals) if totals == totals_before => return None,
        (false, totals) => format!("{totals}."),
    };
    Some(format!(
        "{} {}: {news}\n",
        text(&gate.monitor),
        short(elapsed(gate))
    ))
}

/// Returns a phrase such as `9 of 96 failed`.
pub(in crate::output) fn counts(test: &ShareTest, word: &str) -> String {
    format!("{} of {} {word}", test.bad, test.probes)
}

/// Returns the time from the start of a gate to its decision, or to now.
pub(in crate::output) fn elapsed(gate: &Gate) -> Duration {
    let end = gate
        .decided_at
        .unwrap_or_else(|| telemetry::clock::wall().into());
    between(gate.started_at, end)
}

fn between(from: Time, to: Time) -> Duration {
    to.0.duration_since(from.0).try_into().unwrap_or_default()
}

/// Formats a duration as `45s`, `5m` or `2m05s`.
fn short(duration: Duration) -> String {
    match (duration.as_secs() / 60, duration.as_secs() % 60) {
        (0, seconds) => format!("{seconds}s"),
        (minutes, 0) => format!("{minutes}m"),
        (minutes, seconds) => format!("{minutes}m{seconds:02}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_only_what_has_changed() {
        let gate = |probes| {
            let mut gate = Gate::new(1, "docs", Time::default());
            gate.evidence.errors.probes = probes;
            gate.why = format!("0 of {probes} probes failed (0.0%). More probes are needed.");
            gate
        };
        let news =
            |gate: &Gate, shown: &Gate| Some(progress(gate, shown)?.split_once(": ")?.1.to_owned());
        let start = Gate::new(1, "docs", Time::default());
        assert_eq!(news(&gate(4), &start), Some(gate(4).why + "\n"));
        assert_eq!(
            news(&gate(12), &gate(4)).as_deref(),
            Some("0 of 12 failed.\n")
        );
        assert_eq!(news(&gate(12), &gate(12)), None);
    }
}
