//! The demo's last step: a release that is slow but not down, which a deploy gate rolls back.

use std::time::Duration;

use serde_json::json;

use super::runner::Runner;
use super::step::RECOVERY_TIMEOUT;
use super::table::Row;
use super::{StepName, messages};
use crate::mesh::api::{Api, Gate, UP};
use crate::mesh::progress::{Waiting, line, seconds};
use crate::mesh::wait_for;
use crate::server::script::Script;
use crate::world::messages::Message;

const MONITOR: &str = "tickets";
const VERSION: &str = "1.5.1";
/// The time that the release adds to each response, in milliseconds. A probe makes several requests.
const DELAY_MS: u64 = 400;
const MAX_P95: &str = "500ms";
const ROLLBACK: &str = "rollback";
/// Longer than the gate's warm-up and timeout together.
const DECISION_TIMEOUT: Duration = Duration::from_secs(200);

/// Returns the step's row before it has run.
pub(super) fn row() -> Row {
    let expected = format!("gate {ROLLBACK}; no outage");
    Row::named(StepName::Deploy.word(), expected)
}

/// Deploys the slow release, gates it, and restores the server. `admin` can record deploys.
pub(super) async fn run(runner: &Runner<'_>, admin: &Api) -> anyhow::Result<Row> {
    let mut row = row();
    // The comparison of latencies restarts two agents.
    let recovered = runner.recover(RECOVERY_TIMEOUT).await?;
    row.problems.extend(recovered.problem);
    line(&format!(
        "\n {} · A release of the server {MONITOR} works, but is much slower",
        row.step
    ));
    line(&format!(
        "     inject    {MONITOR}: version {VERSION} adds {DELAY_MS} ms to each response"
    ));
    let release = Script {
        version: VERSION.to_owned(),
        delay_ms: DELAY_MS,
        ..Script::default()
    };
    runner.world.script(MONITOR, &release).await?;
    let waiting = Waiting::new();
    let started = start_gate(admin).await?;
    let gate = decision(admin, started.id).await?;
    let took = waiting.elapsed();
    let status = runner.api.status(MONITOR).await?;
    row.observed = format!("gate {}, {MONITOR} {}", gate.decision, status.short());
    row.took = Some(took);
    let (observed, took) = (&row.observed, seconds(took));
    line(&format!("     observed  {observed} after {took}"));
    line(&format!("     why       {}", gate.why));
    // The verdict becomes `degraded` once the monitor has a latency baseline.
    if gate.decision == ROLLBACK && [UP, "degraded"].contains(&status.verdict.as_str()) {
        let (page, start) = (
            format!("gates/{}", gate.id),
            format!("ROLLBACK: {MONITOR} {VERSION} "),
        );
        let is_match = |it: &Message| it.page == page && it.headline.starts_with(&start);
        messages::wait_for_message(&runner.world, is_match, &mut row).await?;
    } else {
        row.problems.push(format!("expected {}", row.expected));
    }
    line("     repair    restoring the previous version, as a pipeline would");
    runner.world.script(MONITOR, &Script::default()).await?;
    let key = format!("demo-rollback-{}", gate.id);
    let rollback = json!({ "monitors": [MONITOR], "kind": ROLLBACK, "actor": "demo", "key": key });
    admin.record_deploy(&rollback).await?;
    let recovered = runner.recover(RECOVERY_TIMEOUT).await?;
    row.problems.extend(recovered.problem);
    row.print_result("Result as expected: the gate rolled back a release that caused no outage");
    Ok(row)
}

/// Records the deploy and starts its gate, with rules that decide within about half a minute.
async fn start_gate(admin: &Api) -> anyhow::Result<Gate> {
    // The key makes each run of the demo a new deploy with a new gate.
    let key = format!("demo-{}", telemetry::clock::wall().as_millisecond());
    let deploy = json!({ "monitors": [MONITOR], "version": VERSION, "actor": "demo", "key": key });
    let request = json!({
        "monitor": MONITOR, "deploy": admin.record_deploy(&deploy).await?, "key": key,
        "warmup": "5s", "interval": "2s", "for": "1m", "timeout": "3m", "max_p95": MAX_P95,
    });
    let gate = admin.start_gate(&request).await?;
    let (id, address) = (gate.id, admin.address());
    line(&format!(
        "     gate      p95 must stay below {MAX_P95}: http://{address}/ui/gates/{id}"
    ));
    Ok(gate)
}

/// Waits for a gate's decision. Returns the pending gate on timeout.
async fn decision(api: &Api, id: u64) -> anyhow::Result<Gate> {
    wait_for(DECISION_TIMEOUT, async || {
        Ok((api.gate(id).await?.decision != "pending").then_some(()))
    })
    .await?;
    api.gate(id).await
}
