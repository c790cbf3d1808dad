//! Keys and values of the rollups column family.
//!
//! A rollup's key is level, time partition, monitor ID, 0, start time and region. Old partitions
//! can therefore be deleted by range, and a monitor's rollups are adjacent within a partition. The
//! keys for rollup progress sort before all rollups: 0, hour, level and lane.
//!
//! There can be a minute rollup for every result, which makes it too expensive to read and rewrite
//! each one. They are therefore written as *increments*: one row with a monitor's new counts in all
//! regions, whose key has [`INCREMENT`] and a unique number in place of the region. Readers add up
//! the increments, and the plain minute rollups that release 0.1.0 wrote.

use model::{MonitorId, Phase, Step};
use prost::Message as _;
use store::{RollupKey, StoreError};
use window::{Counted, Distribution, Level, Rollup};

use crate::error::corrupt;

/// Marks the key of an increment. No region starts with this byte, because it is not valid UTF-8.
const INCREMENT: u8 = u8::MAX;

/// The rollup at each index belongs to the region at that index.
#[derive(Clone, PartialEq, prost::Message)]
struct IncrementRow {
    #[prost(string, repeated, tag = "1")]
    regions: Vec<String>,
    #[prost(message, repeated, tag = "2")]
    rollups: Vec<RollupRow>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RollupRow {
    #[prost(message, repeated, tag = "1")]
    results: Vec<ResultRow>,
    #[prost(message, optional, tag = "2")]
    duration: Option<LatencyRow>,
    #[prost(message, repeated, tag = "3")]
    phases: Vec<PhaseRow>,
}

/// A result count. The strings are the values used in metrics and the API, which never change.
#[derive(Clone, PartialEq, prost::Message)]
struct ResultRow {
    #[prost(string, tag = "1")]
    outcome: String,
    #[prost(string, tag = "2")]
    reason: String,
    #[prost(uint64, tag = "3")]
    count: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PhaseRow {
    #[prost(string, tag = "1")]
    step: String,
    #[prost(string, tag = "2")]
    phase: String,
    #[prost(message, optional, tag = "3")]
    latencies: Option<LatencyRow>,
}

/// A latency histogram. For each bucket, `steps` holds its distance from the previous bucket and
/// then its count.
#[derive(Clone, PartialEq, prost::Message)]
struct LatencyRow {
    #[prost(uint64, repeated, tag = "1")]
    steps: Vec<u64>,
    #[prost(uint64, tag = "2")]
    sum_us: u64,
    #[prost(uint64, tag = "3")]
    max_us: u64,
}

/// Returns the key byte of a level. Never reuse a number.
const fn level_byte(level: Level) -> u8 {
    match level {
        Level::Minute => 1,
        Level::Hour => 2,
        Level::Day => 3,
    }
}

/// Returns the key prefix of the time partition that contains `at`.
pub(crate) fn partition_prefix(level: Level, at: u64) -> Vec<u8> {
    let partition = u32::try_from(at / level.piece_seconds()).unwrap_or(u32::MAX);
    [&[level_byte(level)], &partition.to_be_bytes()[..]].concat()
}

/// Returns the key prefix of a monitor's rollups in the partition that contains `at`.
pub(crate) fn monitor_prefix(level: Level, at: u64, monitor: &MonitorId) -> Vec<u8> {
    [
        &partition_prefix(level, at)[..],
        monitor.as_str().as_bytes(),
        &[0],
    ]
    .concat()
}

/// Returns the key prefix of a monitor's rollups for the period that contains `at`.
pub(crate) fn period_prefix(level: Level, at: u64, monitor: &MonitorId) -> Vec<u8> {
    let begin = u32::try_from(at / level.seconds()).unwrap_or(u32::MAX);
    [
        &monitor_prefix(level, at, monitor)[..],
        &begin.to_be_bytes(),
    ]
    .concat()
}

/// Returns the database key of a rollup.
pub(crate) fn key(key: &RollupKey) -> Vec<u8> {
    let prefix = period_prefix(key.level, key.begin, &key.monitor);
    [&prefix[..], key.region.as_bytes()].concat()
}

/// Returns the database key of an increment to the monitor and period of `key`.
pub(crate) fn increment_key(key: &RollupKey, write_id: u64) -> Vec<u8> {
    let prefix = period_prefix(key.level, key.begin, &key.monitor);
    [&prefix[..], &[INCREMENT], &write_id.to_be_bytes()].concat()
}

/// Decodes the start time and region from the part of a key that follows [`monitor_prefix`]. An
/// increment has no region.
pub(crate) fn time_and_region(
    level: Level,
    rest: &[u8],
) -> Result<(u64, Option<String>), StoreError> {
    let read = || {
        let (begin, region) = rest.split_first_chunk()?;
        let region = if region.first() == Some(&INCREMENT) {
            None
        } else {
            Some(String::from_utf8(region.to_vec()).ok()?)
        };
        Some((
            u64::from(u32::from_be_bytes(*begin)) * level.seconds(),
            region,
        ))
    };
    read().ok_or_else(corrupt_rollup)
}

/// Returns the key prefix of the rollup progress for one hour and level.
pub(crate) fn progress_prefix(level: Level, hour: u32) -> Vec<u8> {
    [&progress_hour_prefix(hour)[..], &[level_byte(level)]].concat()
}

/// Returns the key prefix of the rollup progress for one hour at all levels.
pub(crate) fn progress_hour_prefix(hour: u32) -> Vec<u8> {
    [&[0], &hour.to_be_bytes()[..]].concat()
}

fn corrupt_rollup() -> StoreError {
    corrupt("a rollup")
}

/// Encodes the rollups of one monitor and period as an increment.
pub(crate) fn encode_increment(rollups: &[(RollupKey, Rollup)]) -> Vec<u8> {
    let row = IncrementRow {
        regions: rollups.iter().map(|(key, _)| key.region.clone()).collect(),
        rollups: rollups
            .iter()
            .map(|(_, rollup)| rollup_row(rollup))
            .collect(),
    };
    row.encode_to_vec()
}

/// Decodes the output of [`encode_increment`] into regions and their rollups.
pub(crate) fn decode_increment(bytes: &[u8]) -> Result<Vec<(String, Rollup)>, StoreError> {
    let row = IncrementRow::decode(bytes).map_err(|_| corrupt_rollup())?;
    let rows = row.regions.into_iter().zip(row.rollups);
    rows.map(|(region, row)| Ok((region, from_row(row)?)))
        .collect()
}

/// Encodes a rollup.
pub(crate) fn encode(rollup: &Rollup) -> Vec<u8> {
    rollup_row(rollup).encode_to_vec()
}

fn rollup_row(rollup: &Rollup) -> RollupRow {
    let results = rollup.results.iter().map(|(category, count)| {
        let (outcome, reason) = category.words();
        ResultRow {
            outcome: outcome.to_owned(),
            reason: reason.to_owned(),
            count: *count,
        }
    });
    let phases = rollup.phases.iter();
    let phases = phases.map(|((step, phase), latencies)| PhaseRow {
        step: step.to_string(),
        phase: phase.to_string(),
        latencies: latency_row(latencies),
    });
    RollupRow {
        results: results.collect(),
        duration: latency_row(&rollup.duration),
        phases: phases.collect(),
    }
}

fn latency_row(latencies: &Distribution) -> Option<LatencyRow> {
    if latencies.count() == 0 {
        return None;
    }
    let mut previous = 0;
    let steps = latencies.steps().flat_map(|(step, count)| {
        let distance = step - previous;
        previous = step;
        [u64::from(distance), count]
    });
    Some(LatencyRow {
        steps: steps.collect(),
        sum_us: latencies.sum_us(),
        max_us: latencies.max_us(),
    })
}

/// Decodes the output of [`encode`].
pub(crate) fn decode(bytes: &[u8]) -> Result<Rollup, StoreError> {
    from_row(RollupRow::decode(bytes).map_err(|_| corrupt_rollup())?)
}

fn from_row(row: RollupRow) -> Result<Rollup, StoreError> {
    let mut rollup = Rollup {
        duration: decode_latencies(row.duration)?,
        ..Rollup::default()
    };
    for result in row.results {
        let category =
            Counted::parse(&result.outcome, &result.reason).ok_or_else(corrupt_rollup)?;
        rollup.results.insert(category, result.count);
    }
    for phase in row.phases {
        let step: Step = phase.step.parse().map_err(|_| corrupt_rollup())?;
        let name: Phase = phase.phase.parse().map_err(|_| corrupt_rollup())?;
        let latencies = decode_latencies(phase.latencies)?;
        rollup.phases.insert((step, name), latencies);
    }
    Ok(rollup)
}

fn decode_latencies(row: Option<LatencyRow>) -> Result<Distribution, StoreError> {
    let Some(row) = row else {
        return Ok(Distribution::default());
    };
    let mut at = 0_u64;
    let mut steps = Vec::with_capacity(row.steps.len() / 2);
    for pair in row.steps.chunks(2) {
        let [distance, count] = *pair else {
            return Err(corrupt_rollup());
        };
        at = at.saturating_add(distance);
        steps.push((u16::try_from(at).map_err(|_| corrupt_rollup())?, count));
    }
    Distribution::new(steps, row.sum_us, row.max_us).map_err(|_| corrupt_rollup())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Outcome, Reason};
    use proptest::prelude::*;
    use window::MissedReason;

    #[test]
    fn rollup_round_trips() {
        let mut rollup = Rollup::default();
        assert_eq!(decode(&encode(&rollup)).unwrap(), rollup);
        for us in [1, 1, 255, 20_000, 20_001, 600_000_000] {
            rollup.add_outcome(&Outcome::Ok, us);
            let phase = rollup.phases.entry((Step::ToolsList, Phase::Wait));
            phase.or_default().add(us);
        }
        rollup.count(Counted::Failed(Reason::TcpTimeout));
        rollup.count(Counted::Missed(MissedReason::Held));
        assert_eq!(decode(&encode(&rollup)).unwrap(), rollup);
    }

    #[test]
    fn corrupt_rows_return_errors() {
        let latencies = |steps| RollupRow {
            duration: Some(LatencyRow {
                steps,
                ..LatencyRow::default()
            }),
            ..RollupRow::default()
        };
        for steps in [
            vec![1],
            vec![u64::MAX, 1, 1, 1],
            vec![9, 1, 0, 1],
            vec![9, 0],
        ] {
            assert!(
                decode(&latencies(steps.clone()).encode_to_vec()).is_err(),
                "{steps:?}"
            );
        }
        let unknown_outcome = RollupRow {
            results: vec![ResultRow {
                outcome: "gone".into(),
                ..ResultRow::default()
            }],
            ..RollupRow::default()
        };
        assert!(decode(&unknown_outcome.encode_to_vec()).is_err());
        assert!(decode(&[0x0a, 0xff]).is_err());
        assert!(time_and_region(Level::Minute, &[1, 2]).is_err());
    }

    proptest! {
        /// A monitor's keys sort by time, within and across partitions, and can be decoded.
        #[test]
        fn keys_sort_by_partition_monitor_and_time(a in 0u64..2_000_000_000, b in 0u64..2_000_000_000) {
            let docs: MonitorId = "docs".parse().unwrap();
            for level in Level::ALL {
                let at = |begin, region: &str| key(&RollupKey {
                    level,
                    begin: level.begin(begin),
                    monitor: docs.clone(),
                    region: region.to_owned(),
                });
                if level.begin(a) != level.begin(b) {
                    prop_assert_eq!(at(a, "x").cmp(&at(b, "a")), a.cmp(&b));
                }
                let prefix = monitor_prefix(level, a, &docs);
                let key = at(a, "eu");
                let rest = key.strip_prefix(&prefix[..]).unwrap();
                let read = time_and_region(level, rest).unwrap();
                prop_assert_eq!(read, (level.begin(a), Some("eu".to_owned())));
                prop_assert!(key > progress_prefix(level, u32::MAX));
            }
        }
    }
}
