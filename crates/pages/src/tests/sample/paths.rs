//! Traceroutes for the picture of the paths.

use serde_json::{Value, json};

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
