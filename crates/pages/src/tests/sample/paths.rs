//! Traceroutes and round trips.

use serde_json::{Value, json};

use super::{DAY, ago, noise};
use crate::{RoundTripHistory, RoundTripPoint};

/// Returns the traces of the affected agent `eu-1`, which has the given `end`, and of `us-1`. Each
/// hop is `*`, `ADDRESS` or `ADDRESS=MILLISECONDS`.
pub(crate) fn comparison(target: &str, end: &str, affected: &str, other: &str) -> Value {
    let agent = |region: &str, end: &str, hops: &str| {
        let hops = hops.split_whitespace().zip(1..).map(|(text, hop)| {
            let (address, ms) = text.split_once('=').unwrap_or((text, "1"));
            let answer = json!({"address": address, "rtt_us": ms.parse::<u64>().unwrap() * 1000});
            json!({"hop": hop, "answers": Vec::from_iter((text != "*").then_some(answer))})
        });
        json!({
            "agent": format!("{region}-1"), "region": region, "provider": "hetzner", "failing": region == "eu",
            "trace": {"target": format!("{target}:443"), "protocol": "tcp", "end": end, "hops": hops.collect::<Value>(), "elapsed_us": 1},
        })
    };
    json!({
        "summary": "The paths from eu-1 and us-1 differ.",
        "agents": [agent("eu", end, affected), agent("us", "reached", other)],
    })
}

/// Returns traces that are `age` seconds old. The agents in `eu` take a slow detour from hop 3, whose
/// name ends with `suffix`.
pub(crate) fn routes(agents: &[&str], age: i64, suffix: &str) -> Value {
    let routes = agents.iter().zip(1..).map(|(agent, number)| {
        let timed = |age, rest| {
            let hops = format!("192.0.2.{number} 192.0.2.{}=3 {rest}", 100 + number);
            let traces = comparison("203.0.113.80", "reached", &hops, "");
            json!({"at": ago(age), "trace": traces["agents"][0]["trace"]})
        };
        let usual = "198.18.0.9=9 203.0.113.1=19 203.0.113.80=20";
        let detour = agent.starts_with("eu").then_some("198.51.100.77=400 * 203.0.113.1=419 203.0.113.80=420");
        json!({
            "agent": agent, "region": agent[..2], "provider": "hetzner", "first_changed_hop": detour.and(Some(3)),
            "trace": timed(age, detour.unwrap_or(usual)), "usual_trace": timed(3 * DAY, usual),
        })
    });
    json!({
        "monitor": "docs", "pending": false, "routes": routes.collect::<Value>(),
        "names": {"198.51.100.77": format!("ae-7.sin.transit.example{suffix}"), "198.18.0.9": "be-2.fra.peering.example"},
    })
}

/// Returns an hour in which `eu` becomes slow, and `us-1` loses packets and briefly times out.
pub(crate) fn round_trips(agent: &str) -> RoundTripHistory {
    let points = (1..=60).map(|minutes| {
        let base = if agent.starts_with("eu") && minutes <= 25 {
            420.0
        } else {
            20.0
        };
        let median = base * (0.97 + noise(minutes) / 16.0);
        let is_lossy = agent.starts_with("us-1");
        let is_cut = is_lossy && (31..34).contains(&minutes);
        let point = RoundTripPoint {
            spread_ms: (!is_cut).then(|| {
                [
                    base * 0.95,
                    median,
                    median * (1.0 + noise(minutes * 7) / 4.0),
                ]
            }),
            probes: 4,
            lossy: if is_cut {
                4
            } else {
                u64::from(is_lossy && minutes % 9 == 0)
            },
        };
        (ago(minutes * 60), point)
    });
    RoundTripHistory {
        agent: agent.to_owned(),
        usual_ms: Some(20.0),
        points: points.collect(),
    }
}
