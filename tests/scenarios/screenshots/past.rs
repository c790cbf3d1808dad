//! Creates the past incidents. For each step of one, it stores a verdict transition and runs the
//! coordinator with its clock set to that time, so the incident and its deliveries are real.

use serde_json::{Value, json};
use store::Store as _;

use crate::company::{self, AGENTS, Agent, DAY, EPISODES, Episode, MINUTE, SERVERS};
use crate::network::Network;
use crate::site::Site;

/// Configures the coordinator a month ago, and replays the incidents since.
pub(crate) async fn replay(site: &mut Site, network: &Network) {
    site.start(Some(site.now_ms - 31 * DAY)).await;
    company::configure(site, network).await;
    site.stop().await;
    // A status page has no data for the time before a monitor's first verdict.
    for (name, ..) in SERVERS {
        append(site, name, up("unknown", site.now_ms - 31 * DAY + MINUTE)).await;
    }
    for episode in &EPISODES {
        let began = site.now_ms - episode.age;
        append(site, episode.monitor, failure(episode, began)).await;
        site.start(Some(began)).await;
        let incident = format!("incidents/{}", site.until_incident(episode.monitor).await);
        if let Some(version) = episode.deploy {
            company::deploy(site, episode.monitor, version, began - 95_000).await;
            site.until(&incident, |it| it["deploy"].is_object()).await;
        }
        // A warning is sent later, in the next run.
        if episode.region.is_none() {
            until_delivered(site, &incident, "incident.opened").await;
        }
        site.stop().await;

        site.start(Some(began + 4 * MINUTE)).await;
        until_delivered(site, &incident, "incident.opened").await;
        let note = json!({ "note": episode.public_note, "public": true });
        site.call("POST", &format!("{incident}/ack"), &note).await;
        until_delivered(site, &incident, "incident.acknowledged").await;
        site.stop().await;

        let ended = began + episode.duration;
        append(site, episode.monitor, up(episode.verdict(), ended)).await;
        site.start(Some(ended + MINUTE)).await;
        until_delivered(site, &incident, "incident.resolved").await;
        site.stop().await;
    }
}

/// Waits until an event of an incident has been sent to all its channels.
async fn until_delivered(site: &Site, incident: &str, event: &str) {
    let path = incident.replace("incidents/", "deliveries?incident=");
    site.until(&path, |list| {
        let all = list["deliveries"].as_array().unwrap();
        all.iter().any(|it| it["event"] == event) && all.iter().all(|it| it["state"] != "pending")
    })
    .await;
}

/// Appends a transition in its stored format.
async fn append(site: &Site, monitor: &str, change: Value) {
    let (store, id) = (site.store(), monitor.parse::<model::MonitorId>().unwrap());
    let fence = store.take_shard(id.lane()).await.unwrap();
    let latest = store.transitions(&id, 1).await.unwrap();
    let number = latest.first().map_or(0, |(number, _)| *number);
    let row = json!({ "version": 1, "change": change }).to_string();
    assert!(
        store
            .transition(fence, &id, number, row.into())
            .await
            .unwrap()
    );
}

impl Episode {
    pub(crate) fn affects(&self, agent: &Agent) -> bool {
        self.region.is_none_or(|region| region == agent.region)
    }

    fn verdict(&self) -> &'static str {
        self.region.map_or("outage", |_| "regional")
    }

    pub(crate) fn reason(&self) -> model::Reason {
        self.region
            .map_or(model::Reason::Server5xx, |_| model::Reason::TcpTimeout)
    }
}

fn failure(episode: &Episode, at: u64) -> Value {
    let (failing, ok): (Vec<_>, Vec<_>) = AGENTS.iter().partition(|it| episode.affects(it));
    let reason = episode.reason();
    let vote = |agent: &&Agent| {
        json!({
            "agent": agent.name, "region": agent.region, "provider": agent.provider,
            "step": "discover", "reason": reason, "began": at - 4000, "in_a_row": 2,
        })
    };
    let (scope, why) = match episode.region {
        None => (
            "protocol".to_owned(),
            format!("The target is failing for 4 independent agents ({reason} during discover)"),
        ),
        Some(region) => (
            format!("region:{region}"),
            format!(
                "The target is failing in {region} ({reason} during discover), but 3 independent agents can reach it"
            ),
        ),
    };
    json!({
        "at": at, "since": at, "previous": "up", "verdict": episode.verdict(), "scope": scope,
        "reason": reason, "flags": [], "why": why, "page": episode.region.is_none(),
        "evidence": evidence(failing.iter().map(vote).collect(), &ok),
    })
}

fn up(previous: &str, at: u64) -> Value {
    json!({
        "at": at, "since": at, "previous": previous, "verdict": "up", "flags": [],
        "why": "4 independent agents can reach the target", "page": false,
        "evidence": evidence(Vec::new(), &AGENTS.each_ref()),
    })
}

/// Each independent agent has two agents.
fn evidence(failing: Vec<Value>, ok: &[&Agent]) -> Value {
    let ok: Vec<&str> = ok.iter().map(|agent| agent.name).collect();
    json!({
        "rule": "1", "quorum": 3, "about": "protocol", "independent": 4, "independent_eligible": 4,
        "independent_failing": failing.len() / 2, "independent_ok": ok.len() / 2,
        "failing": Value::Array(failing), "ok": ok, "abstaining": [], "span_ms": 6000, "explanations": [],
        "ttl_ms": 3 * MINUTE,
    })
}
