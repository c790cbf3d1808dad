//! Incidents, deliveries, deploys, gates and SLOs.

use serde_json::{Value, json};

use super::monitors::{OUTAGE, REGIONAL};
use super::{AGENTS, DAY, HOUR, ago, noise};

fn incident(
    id: u64,
    monitor: &str,
    title: &str,
    summary: &str,
    age: i64,
    lasted: Option<i64>,
) -> Value {
    let is_outage = title.ends_with("is down");
    let (severity, verdict, reason) = if is_outage {
        ("critical", "outage", "server_5xx")
    } else {
        ("warning", "regional", "tls_timeout")
    };
    let witnesses = AGENTS.iter().map(|(agent, region, provider)| {
        let fails = is_outage || *region == "eu";
        json!({"agent": agent, "region": region, "provider": provider, "state": if fails { "failing" } else { "ok" }, "reason": fails.then_some(reason)})
    });
    json!({
        "id": id, "revision": 1, "kind": "availability", "severity": severity, "title": title, "monitors": [monitor],
        "state": if lasted.is_some() { "resolved" } else { "open" }, "resolved_at": lasted.map(|lasted| ago(age - lasted)),
        "drill": false, "manual": false, "muted": false, "reopened": 0, "timeline_dropped": 0, "summary": summary,
        "since": ago(age + 18), "opened_at": ago(age), "raised_at": ago(age), "updated_at": ago(age),
        "regions": if is_outage { vec!["ap", "eu", "sa", "us"] } else { vec!["eu"] },
        "scope": if is_outage { "protocol" } else { "region:eu" }, "change": "no deploy in the preceding 30 minutes",
        "members": [{
            "monitor": monitor, "labels": {}, "owner": format!("Team {monitor}"), "runbook": "https://wiki.example.com/runbooks/mcp",
            "server": format!("{monitor}.example.com:443"), "severity": severity, "regions": [], "summary": summary, "since": ago(age),
            "state": if lasted.is_some() { "recovered" } else { "failing" },
        }],
        "evidence": {
            "monitor": monitor, "at": ago(age), "verdict": verdict, "why": if is_outage { OUTAGE } else { REGIONAL },
            "independent": 4, "independent_failing": 4, "independent_ok": 0, "witnesses": witnesses.collect::<Value>(),
        },
        "timeline": [{"at": ago(age), "event": "opened", "text": summary, "monitor": monitor, "verdict": verdict, "public": false}],
    })
}

pub(in crate::tests) fn incidents() -> Value {
    let failing = "HTTP 5xx from the server on initialize, seen by 4 of 4 independent agents";
    let regional = "TLS handshake timed out, seen by 1 of 4 independent agents";
    let mut outage = incident(42, "docs", "docs is down", failing, 254, None);
    outage["change"] = json!("deploy 1.5.0 by ci, 41 s before the first failure");
    outage["deploy"] = json!({"id": 7, "monitor": "docs", "kind": "deploy", "version": "1.5.0", "url": "https://ci.example.com/runs/8812", "at": ago(313)});
    let entries = [
        (252, "delivery", "ops received incident.opened", None, false),
        (
            251,
            "delivery",
            "pager received incident.opened",
            None,
            false,
        ),
        (
            170,
            "note",
            "The new pods fail their database migration. Rolling back to 1.4.2.",
            Some("on-call"),
            false,
        ),
        (
            96,
            "note",
            "We have found the cause and are restoring the previous version.",
            Some("on-call"),
            true,
        ),
    ];
    let entries = entries.map(|(age, event, text, actor, public)| json!({"at": ago(age), "event": event, "text": text, "actor": actor, "public": public}));
    outage["timeline"].as_array_mut().unwrap().extend(entries);
    let mut acknowledged = incident(
        41,
        "tickets",
        "tickets is unreachable from eu",
        regional,
        566,
        None,
    );
    acknowledged["state"] = json!("acknowledged");
    acknowledged["acknowledged_by"] = json!("on-call");
    acknowledged["acknowledged_at"] = json!(ago(430));
    json!([
        outage,
        acknowledged,
        incident(40, "search", "search is down", failing, 4 * DAY, Some(2100)),
        incident(
            39,
            "crm",
            "crm is unreachable from eu",
            regional,
            6 * DAY + 5 * HOUR,
            Some(780)
        ),
        incident(38, "docs", "docs is down", failing, 9 * DAY, Some(540)),
    ])
}

pub(in crate::tests) fn deliveries() -> Value {
    let delivery = |id: &str, channel: &str, state: &str, detail: &str, age: i64| {
        json!({
            "id": id, "channel": channel, "event": "incident.opened", "incident": 42, "summary": "#42 docs is down",
            "state": state, "created_at": ago(254), "attempts": 1, "finished_at": ago(age), "detail": detail,
        })
    };
    json!([
        delivery(
            "d1",
            "audit-hook",
            "dead",
            "HTTP 422: unknown event type",
            253
        ),
        delivery("d2", "ops", "delivered", "HTTP 200", 252),
        delivery("d3", "pager", "delivered", "HTTP 202", 251),
    ])
}

pub(in crate::tests) fn deploys() -> Value {
    let deploys = [
        (
            8,
            "search",
            "deploy",
            "3.12.0",
            "running",
            150,
            Some(("Synced", "Progressing")),
        ),
        (
            7,
            "docs",
            "deploy",
            "1.5.0",
            "succeeded",
            313,
            Some(("Synced", "Degraded")),
        ),
        (6, "docs", "config", "", "succeeded", 2330, None),
        (
            5,
            "billing",
            "deploy",
            "2.8.1",
            "succeeded",
            2 * HOUR,
            Some(("Synced", "Healthy")),
        ),
        (
            4,
            "crm",
            "deploy",
            "0.31.0",
            "failed",
            3 * DAY + 8000,
            Some(("OutOfSync", "Healthy")),
        ),
        (3, "docs", "deploy", "1.4.2", "succeeded", 8 * DAY, None),
        (
            2,
            "docs",
            "deploy",
            "1.4.0",
            "succeeded",
            19 * DAY + 5000,
            None,
        ),
    ];
    let deploys = deploys.iter().map(|(id, monitor, kind, version, result, age, gitops)| json!({
        "id": id, "monitors": [monitor], "kind": kind, "version": version, "result": result, "at": ago(*age), "key": "",
        "revision": format!("{:07x}", (noise(*age) * 2.6e8) as u32), "actor": "ci", "url": "https://ci.example.com/runs/8812",
        "sync": gitops.map(|state| state.0), "health": gitops.map(|state| state.1),
    }));
    deploys.collect()
}

pub(in crate::tests) fn deploy_detail() -> Value {
    let row = |region: Option<&str>, probes: u64, p50: f64| {
        json!({
            "monitor": "docs", "region": region,
            "before": {"probes": probes * 6, "failed": 0, "error_rate": 0.0, "p50_ms": p50, "p95_ms": p50 * 1.4},
            "after": {"probes": probes, "failed": probes * 7 / 8, "error_rate": 0.875, "p50_ms": p50 * 1.1, "p95_ms": p50 * 2.3},
        })
    };
    let mut detail = deploys()[1].take();
    detail["comparison"] = json!([
        row(None, 160, 131.0),
        row(Some("ap"), 40, 196.0),
        row(Some("eu"), 40, 84.0),
        row(Some("sa"), 40, 142.0),
        row(Some("us"), 40, 118.0),
    ]);
    detail
}

pub(in crate::tests) fn gates() -> Value {
    let gate = |id: u64,
                monitor: &str,
                version: &str,
                age: i64,
                decision: &str,
                why: &str,
                (bad, rollback): (u64, f64)| {
        json!({
            "id": id, "monitor": monitor, "key": version, "deploy": id, "version": version, "expect_version": version,
            "last_promoted_version": if monitor == "docs" { "1.4.2" } else { "3.11.4" }, "decision": decision, "why": why, "actor": "ci",
            "started_at": ago(age), "decided_at": (decision != "pending").then(|| ago(age - 65)), "interval_ms": 5000, "agents": 8, "rules": {},
            "evidence": {
                "warmup_until": ago(age - 30), "observe_until": ago(age - 330), "timeout_at": ago(age - 630),
                "has_independent_witnesses": true, "uncounted": 0, "version_seen": true,
                "errors": {"probes": 192, "bad": bad * 4, "acceptable": 0.01, "limit": 0.05, "promote_progress": 0.0, "rollback_progress": rollback},
                "latency": {"probes": 192 - bad * 4, "bad": 4, "acceptable": 0.05, "limit": 0.1, "promote_progress": 0.82, "rollback_progress": 0.0},
                "regions": AGENTS.chunks(2).map(|agents| json!({"region": agents[0].1, "agents": 2, "probes": 48, "failed": bad, "slow": 1})).collect::<Value>(),
                "conditions": [{"name": "promql memory", "state": "passing", "detail": "0.61, at most 0.9"}],
                "missing": if decision == "pending" { vec!["The share of failed probes is not yet shown to be below 5%."] } else { vec![] },
            },
        })
    };
    json!([
        gate(
            8,
            "search",
            "3.12.0",
            150,
            "pending",
            "8 of 192 probes failed (4.2%, acceptable 1%).",
            (2, 0.46)
        ),
        gate(
            7,
            "docs",
            "1.5.0",
            313,
            "rollback",
            "Failures remain when any one region or provider is excluded.",
            (21, 1.0)
        ),
    ])
}

fn figures(total: u64, failed: u64, objective: f64, days: f64) -> Value {
    let allowed = 1.0 - objective / 100.0;
    let (left, minutes) = (
        1.0 - failed as f64 / total as f64 / allowed,
        allowed * days * 1440.0,
    );
    json!({
        "total": total, "good": total - failed, "failed": failed, "slow": 0, "indicator": 100.0 - failed as f64 / total as f64 * 100.0,
        "budget_remaining": left, "budget_minutes": minutes, "budget_remaining_minutes": left * minutes,
        "excluded": {"maintenance": total / 720, "regional": total / 4100, "no_vote": total / 2300, "inconclusive": total / 21_000},
    })
}

pub(in crate::tests) fn slos() -> Value {
    let failures = |day: i64| {
        (noise(day) * 9.0) as u64
            + match day {
                0 => 145,
                9 => 288,
                _ => 0,
            }
    };
    let slo = |name: &str, objective: f64, failed: u64, burn: f64| {
        let mut left = 1.0;
        let allowed = 30.0 * 46_080.0 * (1.0 - objective / 100.0);
        let scale = failed as f64 / (0..30).map(failures).sum::<u64>() as f64 / allowed;
        let burn_down = (0..=120).rev().map(|step: i64| {
            left -= if step % 4 == 0 && step < 120 {
                failures(step / 4) as f64 * scale
            } else {
                0.0
            };
            json!({"at": ago(step * 6 * HOUR), "budget_remaining": left})
        });
        let days = (1..=20).map(|day| {
            let mut figures = figures(46_080, failures(20 - day), objective, 1.0);
            figures["date"] = json!(format!("2026-11-{day:02}"));
            figures
        });
        let mut report = figures(20 * 46_080, (0..20).map(failures).sum(), objective, 30.0);
        let mut status = figures(30 * 46_080, failed, objective, 30.0);
        let extend = |json: &mut Value, more: Value| {
            json.as_object_mut()
                .unwrap()
                .extend(more.as_object().unwrap().clone())
        };
        extend(
            &mut report,
            json!({"month": "2026-11", "complete": false, "days": days.collect::<Value>()}),
        );
        let rates = [
            ("5m", 12.0),
            ("30m", 2.0),
            ("1h", 1.0),
            ("2h", 0.5),
            ("6h", 0.17),
            ("1d", 0.04),
            ("3d", 0.015),
        ];
        extend(
            &mut status,
            json!({
                "name": name, "objective": objective, "window_days": 30, "include_regional": false, "monitors": [name], "monitor_count": 1,
                "as_of": ago(0), "backfilling": false, "burn_down": burn_down.collect::<Value>(), "report": report,
                "burn_rates": rates.map(|(window, share)| json!({"window": window, "rate": burn * share})),
                "alerts": if burn < 14.4 { vec![] } else { vec![json!({
                    "critical": true, "threshold": 14.4, "long_window": "1h", "long_rate": burn, "short_window": "5m", "short_rate": burn * 12.0, "single_witness": false,
                })] },
            }),
        );
        status
    };
    json!([
        slo("billing", 99.95, 96, 0.0),
        slo("docs", 99.9, (0..30).map(failures).sum(), 75.5),
        slo("search", 99.9, 1530, 0.4),
        slo("tickets", 99.5, 420, 0.2),
    ])
}
