//! Probe results over time.

use serde_json::{Value, json};

use super::{DAY, NOW, ago, noise};
use crate::Histogram;

/// Returns the age in seconds of the start of each interval, oldest first.
fn intervals(seconds: u64, step: u64) -> impl Iterator<Item = i64> {
    (0..(seconds / step) as i64)
        .rev()
        .map(move |index| index * step as i64 + NOW % step as i64)
}

/// Returns the number of probes, and of failed probes, in an interval.
fn counts(monitor: &str, age: i64, step: i64) -> (i64, i64) {
    let seed = monitor.bytes().map(i64::from).sum::<i64>();
    // The age of each outage's start, and its length.
    let mut outages = vec![((seed % 29) * DAY + 40_000, seed % 4 * 110)];
    match monitor {
        "docs" => outages.extend([(272, 272), (9 * DAY, 540)]),
        "search" => outages.extend([(4 * DAY, 2100), (17 * DAY, 300)]),
        _ => {}
    }
    let overlap =
        |(start, length): &(i64, i64)| (age.min(*start) - (age - step).max(start - length)).max(0);
    (
        step.min(age) * 8 / 15,
        outages.iter().map(overlap).sum::<i64>() * 8 / 15,
    )
}

pub(in crate::tests) fn history(monitor: &str, seconds: u64, step: u64) -> Value {
    let summary = |probes: i64, failed: i64| {
        json!({
            "uptime": 1.0 - failed as f64 / probes as f64, "phases": [],
            "results": [{"outcome": "ok", "count": probes - failed}, {"outcome": "failed", "reason": "server_5xx", "count": failed}],
        })
    };
    let (mut all, mut all_failed) = (0, 0);
    let points: Value = intervals(seconds, step)
        .map(|age| {
            let (probes, failed) = counts(monitor, age, step as i64);
            (all, all_failed) = (all + probes, all_failed + failed);
            let mut point = summary(probes, failed);
            point["at"] = json!(ago(age));
            point
        })
        .collect();
    let latency = |mean: f64| json!({"p50_ms": mean, "p90_ms": mean, "p99_ms": mean, "max_ms": mean, "mean_ms": mean, "samples": all - all_failed});
    let mut total = summary(all, all_failed);
    total["latency"] = latency(164.0);
    let phases = [
        ("dns", 12.0),
        ("connect", 27.0),
        ("tls", 35.0),
        ("wait", 82.0),
        ("receive", 8.0),
    ];
    total["phases"] = phases.iter().map(|(phase, mean)| json!({"step": "initialize", "phase": phase, "latency": latency(*mean)})).collect();
    let results = total["results"].as_array_mut().unwrap();
    results.push(json!({"outcome": "degraded", "count": all / 900 + 9}));
    results.push(
        json!({"outcome": "inconclusive", "reason": "prober_internal", "count": all / 9000 + 1}),
    );
    results.retain(|result| result["count"] != 0);
    json!({
        "monitor": monitor, "from": points[0]["at"], "to": ago(NOW % step as i64 - step as i64), "step_seconds": step,
        "regions": [], "percentile_error": 0.004, "total": total, "points": points,
    })
}

pub(in crate::tests) fn histograms(monitor: &str, seconds: u64, step: u64) -> Vec<Histogram> {
    let histogram = |age: i64| {
        let (probes, failed) = counts(monitor, age, step as i64);
        let daily = 1.0 + 0.14 * (age as f64 / DAY as f64 * std::f64::consts::TAU).sin();
        let release = if (1500..2300).contains(&age) || (8 * DAY..10 * DAY).contains(&age) {
            1.5
        } else {
            1.0
        };
        let samples = (0..(probes - failed).min(200)).map(|index| {
            let seed = age * 1000 + index * 2;
            let base = [84e3, 118e3, 142e3, 196e3][index as usize % 4];
            let tail = if noise(seed + 1) > 0.97 { 1.45 } else { 1.0 };
            (
                (base * daily * release * tail * (0.82 + 0.36 * noise(seed))) as u64,
                1,
            )
        });
        let mut buckets: Vec<_> = samples.collect();
        buckets.sort_unstable();
        Histogram {
            at: ago(age),
            buckets,
        }
    };
    intervals(seconds, step).map(histogram).collect()
}
