//! Sample data: twelve monitors and eight agents in four regions. `docs` has an outage after a
//! deploy, `tickets` has a regional fault, and the tool list of `billing` has changed.

mod history;
mod monitors;
mod paths;
mod probes;
mod records;

use api_types::Time;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(super) use history::{histograms, history};
pub(crate) use monitors::*;
pub(crate) use paths::{comparison, round_trips, routes};
pub(super) use probes::{phases, probes, regions};
pub(super) use records::*;

/// 2026-11-20T14:05:02Z.
const NOW: i64 = 1_795_183_502;
const HOUR: i64 = 3600;
const DAY: i64 = 86_400;

/// The name, region and provider of each agent.
const AGENTS: [(&str, &str, &str); 8] = [
    ("ap-1", "ap", "aws"),
    ("ap-2", "ap", "vultr"),
    ("eu-1", "eu", "hetzner"),
    ("eu-2", "eu", "aws"),
    ("sa-1", "sa", "gcp"),
    ("sa-2", "sa", "vultr"),
    ("us-1", "us", "gcp"),
    ("us-2", "us", "hetzner"),
];

/// Returns the time `seconds` before the pages are rendered.
pub(super) fn ago(seconds: i64) -> Time {
    Time::from_unix_ms((NOW - seconds).unsigned_abs() * 1000)
}

/// Returns a number from 0 to 1 that looks random but depends only on `seed`.
fn noise(seed: i64) -> f64 {
    let mixed = seed
        .unsigned_abs()
        .wrapping_add(1)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (mixed >> 40) as f64 / f64::from(1 << 24)
}

/// Decodes sample data.
#[derive(Debug, Clone, Copy)]
pub(super) struct Decoder {
    /// Text to append to every field that a user or a target can set.
    pub(super) suffix: &'static str,
}

impl Decoder {
    pub(super) fn decode<T: DeserializeOwned>(self, mut json: Value) -> T {
        self.append("", &mut json);
        serde_json::from_value(json).unwrap()
    }

    fn append(self, field: &str, json: &mut Value) {
        const FREE_TEXT: &str = "why summary title text detail name version description what tool \
            pointer comment actor owner team error revision sync health change scope agent region \
            provider channel monitor monitors missing acknowledged_by last_promoted_version server";
        match json {
            Value::String(text) if FREE_TEXT.split(' ').any(|name| name == field) => {
                text.push_str(self.suffix)
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.append(field, item)),
            Value::Object(fields) => fields
                .iter_mut()
                .for_each(|(name, value)| self.append(name, value)),
            Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

pub(super) fn recipients(monitor: &str) -> Value {
    let chat = json!({
        "channel": "ops", "type": "slack", "routes": ["everything"], "state": "ok",
        "last_success_at": ago(600),
    });
    let pager = json!({
        "channel": "pager", "type": "pagerduty", "routes": ["outages"], "after": "15m",
        "state": "failing", "failing_since": ago(300), "error": "the service responded with 503",
    });
    let summary = format!(
        "An outage of {monitor} would reach 1 channel at once. Another channel is not working."
    );
    json!({
        "monitor": monitor, "would_page": true, "summary": summary, "outage": [chat, pager],
        "warning": [chat],
    })
}

pub(super) fn agents() -> Value {
    let agents = AGENTS.iter().zip(0..).map(|((id, region, provider), index)| json!({
        "id": id, "region": region, "provider": provider, "private": false, "labels": {},
        "enrolled_at": ago(90 * DAY), "recoveries": 0, "certificate_generation": 3, "connected": true,
        "state": "healthy", "fault": (*id == "sa-2").then_some("lag"),
        "disagreement": {"ratio": noise(index) / 200.0, "compared": 17_280},
        "version": "0.2.0", "heard_at": NOW - 1 - index % 4, "dropped_records": 0,
        "spool_records": if *id == "sa-2" { 214 } else { 0 }, "spool_in_memory": false,
        "scheduler_lag_seconds": 0.0,
    }));
    agents.collect()
}

pub(super) fn peers() -> Value {
    let rtt = [
        [34, 168, 305, 152],
        [168, 9, 196, 88],
        [305, 196, 6, 118],
        [152, 88, 118, 21],
    ];
    let agents = AGENTS.iter().enumerate().map(|(from, (agent, region, provider))| {
        let others = AGENTS.iter().enumerate().filter(|(to, _)| *to != from);
        let paths: Value = others.map(|(to, (peer, region, provider))| json!({
            "peer": peer, "region": region, "provider": provider, "connected": true,
            "rtt_ms": f64::from(rtt[from / 2][to / 2]) * (0.92 + noise(((from + 1) * (to + 1)) as i64) / 6.0),
            "jitter_ms": 0.4, "loss": if (from, to) == (5, 0) { 0.12 } else { 0.0 }, "samples": 300,
        })).collect();
        json!({"agent": agent, "region": region, "provider": provider, "paths": paths})
    });
    json!({"as_of": ago(0), "agents": agents.collect::<Value>()})
}

pub(super) fn channels() -> Value {
    json!([
        {"channel": "audit-hook", "state": "failing", "pending": 0, "dead": 1, "error": "HTTP 422: unknown event type"},
        {"channel": "ops", "state": "ok", "pending": 0, "dead": 0, "last_success_at": ago(95)},
        {"channel": "pager", "state": "ok", "pending": 0, "dead": 0, "last_success_at": ago(251)},
        {"channel": "team-email", "state": "untested", "pending": 0, "dead": 0},
    ])
}

pub(super) fn probe() -> Value {
    let report = |rtt: u64, fails: bool| {
        let step = |name: &str, phases: Value| {
            json!({
                "step": name, "warm": true, "exchanges": 1, "phases_us": phases,
                "total_us": phases.as_object().unwrap().values().filter_map(Value::as_u64).sum::<u64>(),
            })
        };
        let mut steps = vec![
            step(
                "initialize",
                json!({"dns": 11_400, "connect": rtt, "tls": rtt + 6200, "send": 90, "wait": rtt + 18_000, "receive": 420}),
            ),
            step("initialized", json!({"send": 60, "wait": rtt + 2100})),
            step(
                "tools_list",
                json!({"send": 70, "wait": rtt + 34_000, "receive": 8900}),
            ),
            step("close", json!({"send": 50, "wait": rtt + 1500})),
        ];
        let mut outcome = json!({"kind": "ok"});
        if fails {
            steps.truncate(3);
            steps[2]["reason"] = json!("server_5xx");
            steps[2]["detail"] = json!("HTTP 503 Service Unavailable");
            outcome = json!({"kind": "failed", "step": "tools_list", "phase": "wait", "reason": "server_5xx"});
        }
        json!({
            "schema_version": 1, "url": "https://wiki.example.com/mcp", "started_at": ago(2), "outcome": outcome,
            "summary": if fails { "The server answered tools/list with HTTP 503." } else { "The server works and lists 6 tools." },
            "protocol_version": "2025-11-25", "server": {"name": "wiki-mcp", "version": "2.3.0"},
            "tools": (!fails).then_some(6), "received_bytes": 9120, "largest_response_bytes": 7800, "checks": [], "own_us": 300,
            "total_us": steps.iter().filter_map(|step| step["total_us"].as_u64()).sum::<u64>(), "steps": steps,
        })
    };
    json!({
        "id": "p1", "url": "https://wiki.example.com/mcp", "started_at": ago(2), "elapsed_us": 900_000,
        "results": [
            {"region": "ap", "agent": "ap-1", "report": report(48_000, true)},
            {"region": "eu", "agent": "eu-1", "report": report(22_000, false)},
            {"region": "sa", "no_report": {"reason": "busy", "detail": "The agent is busy. Try again in a few seconds."}},
            {"region": "us", "agent": "us-1", "report": report(9000, false)},
        ],
    })
}
