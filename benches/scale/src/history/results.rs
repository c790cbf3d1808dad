//! Generates evidence and rollups, for monitors that are probed once a minute.

use std::time::Duration;

use model::Monitor;
use prost::Message as _;
use rpc::{convert, limits};
use store::{Batch, EvidenceKey, History as _, Provenance, RollupKey, Store as _};
use store_rocksdb::RocksStore;
use window::{Level, Rollup};

use super::{DAY, now};
use crate::deployment::agent_name;
use crate::generator::records::{Cause, Content, Entry, Outcome, SERIES, latency};
use crate::workload::Workload;

/// This fills the percentiles and, from 25,000 results a minute on, the replay after a restart.
const EVIDENCE_MINUTES: u64 = 60;
const WINDOW_SAMPLES: u8 = 5;
const FRAME_MS: u64 = limits::FRAME_AGE.as_millis() as u64;
/// Number of different rollups from which those of hours and days are drawn.
const VARIANTS: usize = 500;

/// Writes rollups for the `days` before the evidence, and returns their number.
pub(super) async fn rollups(
    store: &RocksStore,
    level: Level,
    days: u64,
    monitors: &[Monitor],
    agents: u32,
) -> anyhow::Result<u64> {
    let variants = Vec::from_iter((0..VARIANTS).map(|_| rollup(level)));
    let draw = || match level {
        Level::Minute => rollup(level),
        Level::Hour | Level::Day => variants[fastrand::usize(..VARIANTS)].clone(),
    };
    let end = level.begin(now() - EVIDENCE_MINUTES * 60);
    let starts = Vec::from_iter((end - days * DAY..end).step_by(level.seconds() as usize));
    let mut position = 0;
    // In the order of the keys, which saves compactions.
    for partition in starts.chunk_by(|a, b| a / level.piece_seconds() == b / level.piece_seconds())
    {
        for monitor in monitors {
            let keys = partition.iter().flat_map(|&begin| {
                (0..agents).map(move |agent| RollupKey {
                    level,
                    begin,
                    monitor: monitor.id.clone(),
                    region: format!("region-{agent}"),
                })
            });
            position += 1;
            let through = EvidenceKey {
                hour: 0,
                lane: 0,
                position,
            };
            let written = store.roll_up(
                level,
                position - 1,
                through,
                keys.map(|key| (key, draw())).collect(),
            );
            anyhow::ensure!(written.await?, "the store already has a generated past");
        }
    }
    Ok((starts.len() * monitors.len()) as u64 * u64::from(agents))
}

/// Only hours have phases here, because no page reads those of days.
fn rollup(level: Level) -> Rollup {
    let mut rollup = Rollup::default();
    for _ in 0..level.seconds() / 60 {
        rollup.add_outcome(&model::Outcome::Ok, latency(SERIES[0].3));
        for &(step, phase, _, lowest) in SERIES[1..].iter().filter(|_| level == Level::Hour) {
            if let (Ok(step), Ok(phase)) = (
                convert::step_from(step.into()),
                convert::phase_from(phase.into()),
            ) {
                rollup
                    .phases
                    .entry((step, phase))
                    .or_default()
                    .add(latency(lowest));
            }
        }
    }
    rollup
}

/// One monitor at one agent.
struct Pair {
    offset_ms: u64,
    monitor: u32,
    agent: usize,
    /// The first sequence number of the open latency windows.
    first_seq: u64,
}

/// Appends the evidence of the last hour, and returns the number of results.
pub(super) async fn evidence(
    store: &RocksStore,
    monitors: &[Monitor],
    agents: u32,
) -> anyhow::Result<u64> {
    let workload = Workload::new(monitors.len() as u32, agents, 1, Duration::from_secs(60));
    let mut pairs = Vec::from_iter((0..workload.monitors * agents).map(|n| Pair {
        offset_ms: fastrand::u64(..60_000),
        monitor: n / agents,
        agent: (n % agents) as usize,
        first_seq: 0,
    }));
    pairs.sort_by_key(|pair| pair.offset_ms);
    let mut lanes = Vec::new();
    for lane in 0..model::monitor::LANES {
        lanes.push((
            store.take_shard(lane).await?,
            vec![100_000; agents as usize],
        ));
    }
    let end = now() / 60;
    for slot in end - EVIDENCE_MINUTES..end {
        for pair in &mut pairs {
            let monitor = &monitors[pair.monitor as usize];
            let lane = monitor.id.lane();
            let (fence, seqs) = &mut lanes[usize::from(lane)];
            let (seq, provenance) = (seqs[pair.agent], pair.provenance(slot));
            let contents = pair.probe(slot, seq, provenance.sent_at_us);
            seqs[pair.agent] += contents.len() as u64;
            let records = contents.into_iter().map(|content| {
                let entry = Entry {
                    monitor: pair.monitor,
                    generation: monitor.generation,
                    content,
                };
                entry.record(&workload).encode_to_vec()
            });
            let batch = Batch {
                provenance,
                lane,
                applied: delivery::Applied::default(),
                records: (seq..).zip(records).collect(),
            };
            store.append(*fence, batch).await?;
        }
    }
    Ok(pairs.len() as u64 * EVIDENCE_MINUTES)
}

impl Pair {
    fn provenance(&self, slot: u64) -> Provenance {
        let (agent, received_at_ms) = (self.agent, slot * 60_000 + self.offset_ms);
        let uptime_ms = received_at_ms % (365 * DAY * 1000) + (agent as u64 + 1) * 1_234_567;
        Provenance {
            agent: agent_name(agent),
            region: format!("region-{agent}"),
            provider: format!("provider-{}", agent % 5),
            spool_epoch: 1_000_000_000_000_000 + agent as u64,
            boot_id: format!("{:032x}", fastrand::Rng::with_seed(agent as u64).u128(..)),
            sent_at_us: uptime_ms * 1000 + fastrand::u64(..1000),
            received_at_ms,
        }
    }

    /// Returns an outcome with the sequence number `seq`, and the latency windows that it closes.
    fn probe(&mut self, slot: u64, seq: u64, sent_at_us: u64) -> Vec<Content> {
        let mut contents = vec![Content::Outcome(Outcome {
            cause: Cause::Slot(slot),
            ended_at_us: sent_at_us - fastrand::u64(..FRAME_MS * 1000),
            failure: None,
            has_responder: (slot + self.offset_ms).is_multiple_of(60),
        })];
        if (slot + self.offset_ms).is_multiple_of(WINDOW_SAMPLES.into()) {
            let first = std::mem::replace(&mut self.first_seq, seq + 1);
            contents.extend(SERIES.chunks(SERIES.len()).map(|series| Content::Windows {
                series,
                samples: WINDOW_SAMPLES,
                seqs: first..seq + 1,
            }));
        }
        contents
    }
}
