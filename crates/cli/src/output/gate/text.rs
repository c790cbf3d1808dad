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

/// Returns a line about a pending gate.
pub(crate) fn progress(gate: &Gate) -> String {
    let slow = gate.evidence.latency.as_ref();
    let slow = slow.map_or_else(
        || "latency untested".to_owned(),
        |test| counts(test, "slow"),
    );
    let (monitor, failed) = (text(&gate.monitor), counts(&gate.evidence.errors, "failed"));
    format!(
        "{monitor} {}: {failed}, {slow}. {}\n",
        short(elapsed(gate)),
        prose(&gate.why)
    )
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
