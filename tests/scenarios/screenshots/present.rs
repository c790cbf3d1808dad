//! Causes the current faults: an outage after a deploy, a regional fault, a slowdown and contract
//! drift. It also starts a gate that stays undecided.

use std::time::Duration;

use serde_json::{Value, json};
use support::process::Daemon;
use support::processes::wall_ms;
use testbed::proxy::Fault;
use tokio::time::{Instant, sleep_until};

use crate::company::{self, AGENTS, DEPLOYS, SERVERS, SLOS, SLOW_SERVER};
use crate::network::Network;
use crate::site::Site;

/// After this time, each agent has the four probes that give a monitor its usual latency.
const LEARNING_TIME: Duration = Duration::from_secs(270);

/// The running agents, and the IDs of the records that the faults produced.
pub(crate) struct Present {
    _agents: Vec<Daemon>,
    pub(crate) outage: u64,
    pub(crate) regional: u64,
    pub(crate) tool_change: u64,
    pub(crate) bad_deploy: u64,
    pub(crate) failed_gate: u64,
    pub(crate) running_gate: u64,
}

impl Present {
    pub(crate) async fn start(site: &mut Site, network: &Network) -> Self {
        site.start(None).await;
        let agents = network.start_agents(site).await;
        let started = Instant::now();
        println!("waiting for the rollups, the SLOs and the first probes");
        until_healthy(site).await;

        println!("causing faults");
        let drifted = company::tools("tickets", true);
        network.servers["tickets"].script(|script| script.tools = Some(drifted));
        for agent in AGENTS.iter().filter(|agent| agent.region == "ap") {
            network.paths[&(agent.name, "search")].set(Fault::Refuse);
        }
        let (_, running_gate) = release(site, network, "inventory", "7.1.0").await;
        let (bad_deploy, failed_gate) = release(site, network, "checkout", "1.5.0").await;
        let has_probes = |count| {
            move |gate: &Value| gate["evidence"]["errors"]["probes"].as_u64() >= Some(count)
        };
        site.until(&format!("gates/{failed_gate}"), has_probes(24))
            .await;
        network.servers["checkout"].script(|script| script.status = Some(503));

        let outage = site.until_incident("checkout").await;
        let regional = site.until_incident("search").await;
        site.until("monitors/search/status", |it| it["scope"] == "region:ap")
            .await;
        site.until("monitors/tickets/contract", |it| it["drift"].is_object())
            .await;
        site.until(&format!("gates/{failed_gate}"), |it| {
            it["decision"] == "rollback"
        })
        .await;
        site.until(&format!("gates/{running_gate}"), has_probes(64))
            .await;
        slow_down(site, network).await;
        for (text, public) in [
            (
                "The new pods cannot reach the payment gateway. Rolling back to 1.4.2.",
                false,
            ),
            (
                "Checkout is failing after a release. We are rolling it back.",
                true,
            ),
        ] {
            let note = json!({ "text": text, "public": public });
            site.call("POST", &format!("incidents/{outage}/notes"), &note)
                .await;
        }
        let path = "incidents?monitor=tickets&kind=contract&state=open";
        let changes = site.until(path, |it| it["incidents"][0].is_object()).await;

        sleep_until(started + LEARNING_TIME).await;
        Self {
            _agents: agents,
            outage,
            regional,
            tool_change: changes["incidents"][0]["id"].as_u64().unwrap(),
            bad_deploy,
            failed_gate,
            running_gate,
        }
    }
}

/// Adds the SLOs and past deploys, and waits until the history is complete and all monitors are up.
async fn until_healthy(site: &Site) {
    for (name, objective) in SLOS {
        let slo = json!({ "monitors": [name], "objective": objective });
        site.call("PUT", &format!("slos/{name}"), &slo).await;
    }
    for (monitor, version, age) in DEPLOYS {
        company::deploy(site, monitor, version, site.now_ms - age).await;
    }
    site.until("monitors/docs/history", |it| !it["as_of"].is_null())
        .await;
    site.until("slo-statuses", |it| {
        let slos = it["slos"].as_array().unwrap();
        slos.len() == SLOS.len() && slos.iter().all(|slo| slo["backfilling"] == false)
    })
    .await;
    for (name, ..) in SERVERS {
        site.until(&format!("monitors/{name}/contract"), |it| {
            it["surfaces"][0]["held"] == true
        })
        .await;
        site.until(&format!("monitors/{name}/status"), |it| {
            it["verdict"] == "up"
        })
        .await;
    }
}

/// Slows a server down, and waits for the verdict. Its agents must have learned its usual latency.
async fn slow_down(site: &Site, network: &Network) {
    network.servers[SLOW_SERVER].script(|script| script.delay_ms = 900);

    let path = format!("monitors/{SLOW_SERVER}/status");
    site.until(&path, |status| {
        status["reason"] == "latency" && status["slow_regions"]["ap"].is_object()
    })
    .await;
}

/// Deploys a version and gates it. Returns the IDs of the deploy and the gate.
async fn release(site: &Site, network: &Network, monitor: &str, version: &str) -> (u64, u64) {
    network.servers[monitor].script(|script| version.clone_into(&mut script.version));
    let deploy = company::deploy(site, monitor, version, wall_ms()).await;
    // The limit is fixed, because a busy machine is slower than the synthetic baseline.
    let request = json!({
        "monitor": monitor, "deploy": deploy, "expect_version": version,
        "warmup": "5s", "for": "15m", "max_p95": "2s",
    });
    let gate = site.call("POST", "gates", &request).await;
    (deploy, gate["id"].as_u64().unwrap())
}
