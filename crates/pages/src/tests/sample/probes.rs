//! Single probes, and the history of each region.

use api_types::PhasePercentiles;
use api_types::status::Status;
use serde_json::json;

use super::{Decoder, ago};
use crate::{Histogram, PhaseHistory, RegionHistory, StoredProbe, UsualProbe};

const REGIONS: [&str; 6] = [
    "ap-south",
    "ca-central",
    "eu-west",
    "sa-east",
    "us-east",
    "us-west",
];

/// Returns an hour of probes from three regions, newest first. Those of the last minutes failed.
pub(in crate::tests) fn probes(decoder: Decoder) -> Vec<StoredProbe> {
    let probes = (0..180_u8).filter(|index| !(90..99).contains(index)).map(|index| {
        let at = ago(i64::from(index) * 20 + 5);
        let mut record = json!({
            "at": at, "received_at": at, "agent": "agent-1", "provider": "alpha", "slot": 1,
            "region": REGIONS[usize::from(index % 3) * 2], "confirmation": index == 2,
            "outcome": { "kind": "ok" }, "total_ms": 180 + u32::from(index), "phases": [],
        });
        if index < 12 {
            let phase = |phase, ms| json!({ "step": "initialize", "phase": phase, "ms": ms });
            record["phases"] = json!([phase("connect", 30), phase("tls", 60), phase("wait", 90)]);
            record["outcome"] = json!({
                "kind": "failed", "step": "initialize", "phase": "wait", "reason": "upstream_5xx",
            });
        }
        let mut probe = StoredProbe {
            key: index.to_string(),
            record: serde_json::from_value(record).unwrap(),
            http_status: (index < 12).then_some(502),
            address: format!("192.0.2.1:443{}", decoder.suffix),
            tool: decoder.suffix.to_owned(),
            phases_us: [4, 20, 44, 60, 50].map(|ms| Some(ms * 1000)),
        };
        probe.record.region += decoder.suffix;
        probe.record.detail = (index < 12).then(|| format!("no upstream{}", decoder.suffix));
        probe
    });
    probes.collect()
}

pub(in crate::tests) fn regions(decoder: Decoder, histograms: &[Histogram]) -> Vec<RegionHistory> {
    let regions = (2..).zip(REGIONS).map(|(factor, region)| {
        let points = histograms.iter().map(|point| {
            let median = point.percentile(50);
            let median = median.map(|ms| ms * f64::from(factor) / 4.0);
            (point.at, (median, u64::from(median.is_none())))
        });
        RegionHistory {
            region: format!("{region}{}", decoder.suffix),
            points: points.collect(),
        }
    });
    regions.collect()
}

/// The first region has no phases, and only TLS has a history.
pub(in crate::tests) fn phases(
    status: &Status,
    regions: &[RegionHistory],
) -> (Status, PhaseHistory) {
    let mut detail = status.clone();
    for (index, region) in (0..).zip(&mut detail.regions) {
        let phases = [0.0, 20.0, 44.0, 60.0, 50.0].map(|ms| {
            let p50_ms = ms * f64::from(index);
            (p50_ms > 0.0).then_some(PhasePercentiles {
                p50_ms,
                p90_ms: None,
                p95_ms: p50_ms * 1.5,
                p99_ms: p50_ms * 2.0,
            })
        });
        region.phases = phases.into();
    }
    let mut history = PhaseHistory::default();
    history.phases[2] = regions.to_vec();
    let usual = UsualProbe {
        total_ms: 170.0,
        slow_from_ms: 340.0,
        phases_ms: [4.0, 20.0, 40.0, 56.0, 50.0].map(Some),
    };
    history.usual.insert("agent-1".to_owned(), usual);
    (detail, history)
}
