//! The monitors, their verdicts and their tools.

use serde_json::{Value, json};

use super::{AGENTS, DAY, HOUR, ago, noise};

/// The name, team, verdict and age of the verdict of each monitor.
pub(in crate::tests) const MONITORS: [(&str, &str, &str, i64); 12] = [
    ("analytics", "data", "up", 12 * DAY),
    ("billing", "payments", "up", 6 * DAY + 4 * HOUR),
    ("calendar", "workspace", "up", 21 * DAY),
    ("code-review", "platform", "up", 3 * DAY + 7 * HOUR),
    ("crm", "sales", "up", 16 * DAY),
    ("docs", "docs", "outage", 254),
    ("files", "workspace", "up", 28 * DAY),
    ("inventory", "commerce", "up", 9 * HOUR),
    ("legacy-erp", "commerce", "maintenance", 1500),
    ("search", "platform", "degraded", 1320),
    ("tickets", "support", "regional", 566),
    ("warehouse", "data", "up", 19 * DAY),
];

pub(super) const OUTAGE: &str = "The target is failing for 4 independent agents (HTTP 5xx from \
    the server on initialize)";
pub(super) const REGIONAL: &str = "The target is failing for eu-1, eu-2 (TLS handshake timed out), \
    but 3 independent agents can reach it. Likely cause: region:eu.";
const UP: &str = "4 independent agents can reach the target.";

pub(in crate::tests) fn monitor(name: &str, team: &str) -> Value {
    json!({"id": name, "generation": 1, "managed_by": "api", "spec": {
        "url": format!("https://{name}.example.com/mcp"), "interval": "15s", "labels": {"team": team},
        "owner": format!("Team {team}"), "runbook": format!("https://wiki.example.com/runbooks/{name}"),
    }})
}

pub(crate) fn status(name: &str, verdict: &str, age: i64) -> Value {
    let (why, reason, ok) = match verdict {
        "outage" => (OUTAGE, Some("server_5xx"), 0),
        "regional" => (REGIONAL, Some("tls_timeout"), 3),
        "degraded" => (
            "The target is slower than usual for 6 of 8 agents.",
            Some("latency"),
            4,
        ),
        _ => (UP, None, 4),
    };
    let seed = name.bytes().map(i64::from).sum::<i64>();
    let regions = AGENTS.chunks(2).zip([196.0, 84.0, 142.0, 118.0]).map(|(agents, base)| {
        let fails = verdict == "outage" || verdict == "regional" && agents[0].1 == "eu";
        let p50 = base * (0.5 + noise(seed) + noise(seed + base as i64) / 4.0) * if verdict == "degraded" { 5.0 } else { 1.0 };
        let probes = agents.iter().map(|agent| json!({
            "agent": agent.0, "probe_at": ago(6), "latency_ms": p50, "era": "legacy", "protocol_version": "2025-11-25",
            "outcome": if fails { json!({"kind": "failed", "step": "initialize", "phase": "wait", "reason": reason}) } else { json!({"kind": "ok"}) },
            "detail": (verdict == "outage").then_some("HTTP 503: upstream connect error"),
            "server": {"name": format!("{name}-mcp"), "version": "1.5.0"},
        }));
        json!({
            "region": agents[0].1, "state": if fails { "failing" } else { "ok" }, "reason": reason.filter(|_| fails),
            "last_probe_at": ago(base as i64 % 11 + 2), "certificate_ends_at": ago(-61 * DAY), "agents": probes.collect::<Value>(),
            "latency": {"p50_ms": p50, "p95_ms": p50 * 1.3, "p99_ms": p50 * 1.7, "samples": 40, "window_seconds": 300},
        })
    });
    let has_drift = name == "billing";
    json!({
        "monitor": name, "generation": 1, "url": format!("https://{name}.example.com/mcp"), "as_of": ago(0),
        "verdict": verdict, "reason": reason, "why": why, "since": ago(age), "warnings": [],
        "flags": if has_drift { vec!["contract_drift"] } else { vec![] },
        "contract_drift": has_drift.then(|| contract(true)["drift"].take()),
        "witnesses": {
            "assigned": 8, "independent": 4, "quorum": 3, "independent_failing": 4 - ok, "independent_ok": ok,
            "failing": [], "ok": Vec::from_iter(AGENTS.iter().take(2 * ok).map(|agent| agent.0)), "abstaining": [], "explanations": [],
        },
        "load": {"requests_per_minute": 128.0, "agents": 8, "requests_per_probe": 4, "origin_requests_per_minute": 128.0, "cap": 600},
        "scope": (verdict == "regional").then_some("region:eu"),
        "trace": (verdict == "regional").then(trace), "regions": regions.collect::<Value>(),
    })
}

pub(in crate::tests) fn addresses() -> Value {
    json!([
        { "address": "203.0.113.80", "state": "ok", "ok": ["ap-1", "us-1"], "failing": [] },
        {
            "address": "2001:db8::80", "state": "suspect", "reason": "tcp_timeout", "since": ago(40),
            "ok": [], "failing": ["us-1"],
        },
    ])
}

pub(crate) fn network_finding(symptom: &str, region: &str) -> Value {
    let agents = AGENTS.iter().filter(|agent| agent.1 == region);
    json!({
        "symptom": symptom, "since": ago(1500), "place": format!("region:{region}"),
        "agents": Vec::from_iter(agents.map(|agent| agent.0)), "addresses": ["203.0.113.80"],
        "summary": format!("The round trip from {region} is 420 ms, and is usually 20 ms"),
    })
}

pub(in crate::tests) fn trace() -> Value {
    let agent = |(name, region, provider): (&str, &str, &str), end: &str, hops: &[(&str, u64)]| {
        let hops = hops
            .iter()
            .zip(1..)
            .map(|((address, rtt_us), hop)| match *address {
                "" => json!({"hop": hop, "answers": []}),
                _ => json!({"hop": hop, "answers": [{"address": address, "rtt_us": rtt_us}]}),
            });
        json!({
            "agent": name, "region": region, "provider": provider, "failing": end != "reached",
            "trace": {"target": "203.0.113.80:443", "protocol": "tcp", "end": end, "hops": hops.collect::<Value>(), "elapsed_us": 2_000_000},
        })
    };
    json!({
        "summary": "The path from eu-1 ends after 198.51.100.9, which the path from us-1 passes.",
        "last_common_hop": "198.51.100.9",
        "agents": [
            agent(AGENTS[2], "silent", &[("192.0.2.1", 400), ("192.0.2.77", 3100), ("198.51.100.9", 81_000), ("", 0), ("", 0)]),
            agent(AGENTS[6], "reached", &[("192.0.2.129", 300), ("198.51.100.9", 7200), ("198.51.100.34", 8100), ("203.0.113.1", 8800), ("203.0.113.80", 9000)]),
        ],
    })
}

pub(in crate::tests) fn transitions() -> Value {
    let changes = [
        (9 * DAY, "up", "outage", OUTAGE),
        (9 * DAY - 540, "outage", "up", UP),
        (
            2200,
            "up",
            "degraded",
            "The target is slower than usual for 5 of 8 agents.",
        ),
        (1480, "degraded", "up", UP),
        (254, "up", "outage", OUTAGE),
    ];
    let transitions = changes.iter().zip(1..).map(|((age, previous, verdict, why), seq)| json!({
        "seq": seq, "at": ago(*age), "since": ago(*age), "verdict": verdict, "previous": previous, "flags": [],
        "why": why, "page": *verdict == "outage",
        "evidence": {
            "rule": "1", "quorum": 3, "about": "protocol", "independent": 4, "independent_eligible": 4, "independent_failing": 4,
            "independent_ok": 0, "failing": [], "ok": [], "abstaining": [], "span_ms": 0, "explanations": [], "ttl_ms": 0,
        },
    }));
    transitions.collect()
}

pub(in crate::tests) fn contract(has_drift: bool) -> Value {
    let changed = json!({
        "fingerprint": format!("sha256:{}", "b7e41c09".repeat(8)), "pinned": false, "class": "breaking", "regions": ["eu"],
        "agents": [{"agent": "eu-1", "region": "eu", "since": ago(2 * HOUR), "at": ago(9), "credential": [], "generation": 1}],
        "changes": {"breaking": 1, "security_relevant": 1, "additive": 1, "cosmetic": 0, "changes": [
            {"class": "breaking", "tool": "create_invoice", "pointer": "/inputSchema/required/2", "what": "the argument `currency` is now required"},
            {"class": "security_relevant", "tool": "refund", "pointer": "/annotations/destructiveHint", "what": "destructiveHint changed from true to false"},
            {"class": "additive", "tool": "list_disputes", "pointer": "", "what": "the tool was added"},
        ]},
    });
    json!({
        "monitor": "billing", "as_of": ago(0), "watched": true, "surfaces": [], "history": [],
        "pin": {"fingerprint": format!("sha256:{}", "3fa9d27c".repeat(8)), "by": "approval", "actor": "release-bot", "comment": "released with 1.4", "at": ago(11 * DAY)},
        "drift": has_drift.then(|| json!({"worst": "breaking", "since": ago(2 * HOUR), "mixed": true, "surfaces": []})),
        "seen": if has_drift { vec![changed] } else { vec![] },
    })
}

pub(in crate::tests) fn tools() -> Value {
    json!({"schema_version": 1, "fingerprint": "", "seen": {}, "tools": [
        {"name": "fetch_page", "description": "Returns one page as Markdown."},
        {"name": "list_versions", "description": "Lists the published versions of a product."},
        {"name": "search", "description": "Searches the documentation and returns the best passages with their URLs."},
    ]})
}
