//! Reads the evidence in a coordinator's store.
//!
//! - A *spool* is an agent's buffer of records that wait to be uploaded. Its *epoch* distinguishes
//!   it from the agent's earlier spools, whose sequence numbers are unrelated.
//! - A *lane* is a partition of a spool, with its own sequence numbers.
//! - A *slot* identifies one scheduled probe of a monitor.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use prost::Message as _;
use rpc::v1;
use store::Store;
use store_rocksdb::{Durability, Options, RocksStore};

/// Agent, spool epoch and lane.
pub type Lane = (String, u64, u16);

/// For each sequence number, the outcome's monitor and whether latency windows include the outcome.
pub type Outcomes = BTreeMap<u64, (String, bool)>;

/// Agent, monitor and slot.
pub type Slot = (String, String, u64);

/// The stored outcome of a slot.
#[derive(Debug, Clone, Copy)]
pub struct Outcome {
    /// How many times the outcome is stored.
    pub count: u64,
    /// Whether the probe was `ok` or `degraded`. The others were cancelled when their agent stopped.
    pub is_ok: bool,
    /// When the coordinator received the outcome, in milliseconds since the Unix epoch.
    pub received_ms: u64,
}

/// All evidence in a coordinator's store.
#[derive(Default)]
pub struct StoredEvidence {
    /// Outcomes of scheduled probes.
    pub outcomes: BTreeMap<Slot, Outcome>,
    /// Number of confirmation probes by agent and monitor. These probes have no slot.
    pub confirmations: BTreeMap<(String, String), u64>,
    /// For each monitor, when its successful outcomes were received, including those of
    /// confirmation probes. In milliseconds since the Unix epoch.
    pub successes_received_ms: BTreeMap<String, Vec<u64>>,
    /// The outcomes of each lane.
    pub sequences: BTreeMap<Lane, Outcomes>,
    /// Latency windows for whole probes, each with its lane.
    pub windows: Vec<(Lane, v1::LatencyWindow)>,
    /// Number of records per agent that the coordinator counts as permanently lost.
    pub lost: BTreeMap<String, u64>,
    /// Number of windows encoded as HdrHistogram V2.
    pub hdr_windows: u64,
    /// Number of windows that are stored as a part of another one.
    pub window_parts: usize,
}

impl StoredEvidence {
    /// Reads all evidence from a coordinator's data directory.
    ///
    /// # Panics
    /// If the store cannot be read or contains a sequence number twice.
    pub async fn read(folder: &Path) -> Self {
        let options = Options {
            durability: Durability::Process,
            seed: 0,
            secrets_key: None,
        };
        Self::read_from(&RocksStore::open(folder, &options).unwrap()).await
    }

    /// Like [`Self::read`], for any store.
    pub async fn read_from(store: &impl Store) -> Self {
        let mut stored = Self::default();
        let mut after = None;
        let mut spools = BTreeSet::new();
        loop {
            let page = store.evidence(0, after, 1000).await.unwrap();
            let Some(last) = page.last() else {
                break;
            };
            after = Some(last.key);
            for batch in page {
                let from = batch.provenance;
                spools.insert((from.agent.clone(), from.spool_epoch));
                let lane = (from.agent, from.spool_epoch, batch.key.lane);
                for (seq, bytes) in batch.records {
                    let record = v1::Record::decode(&bytes[..]).unwrap();
                    stored.add_record(&lane, seq, record, from.received_at_ms);
                }
            }
        }
        for (agent, epoch) in spools {
            let lanes = store.applied(&agent, epoch).await.unwrap();
            let lost: u64 = lanes.iter().map(|(_, applied)| applied.lost()).sum();
            *stored.lost.entry(agent).or_default() += lost;
        }
        stored
    }

    fn add_record(&mut self, lane: &Lane, seq: u64, record: v1::Record, received_ms: u64) {
        match record.kind.unwrap() {
            v1::record::Kind::Outcome(outcome) => {
                // A probe is degraded if an outage begins between its main steps and its checks.
                let is_ok = matches!(
                    outcome.kind(),
                    v1::OutcomeKind::Ok | v1::OutcomeKind::Degraded
                );
                let lane_outcomes = self.sequences.entry(lane.clone()).or_default();
                let is_in_windows = is_ok && outcome.confirmation_id.is_empty();
                let previous =
                    lane_outcomes.insert(seq, (outcome.monitor_id.clone(), is_in_windows));
                assert!(previous.is_none(), "{lane:?} {seq} is stored twice");
                if is_ok {
                    let times = self.successes_received_ms.entry(outcome.monitor_id.clone());
                    times.or_default().push(received_ms);
                }
                if !outcome.confirmation_id.is_empty() {
                    let key = (lane.0.clone(), outcome.monitor_id);
                    *self.confirmations.entry(key).or_default() += 1;
                    return;
                }
                let slot = (lane.0.clone(), outcome.monitor_id, outcome.slot);
                let stored = self.outcomes.entry(slot).or_insert(Outcome {
                    count: 0,
                    is_ok,
                    received_ms,
                });
                stored.count += 1;
            }
            v1::record::Kind::Window(window) => {
                let parts = window.parts.iter().map(|part| &part.hdr_v2);
                let histograms = parts.chain([&window.hdr_v2]);
                self.hdr_windows += histograms.filter(|bytes| !bytes.is_empty()).count() as u64;
                self.window_parts += window.parts.len();
                if window.step() == v1::Step::Probe {
                    self.windows.push((lane.clone(), window));
                }
            }
            v1::record::Kind::Gap(_)
            | v1::record::Kind::Missed(_)
            | v1::record::Kind::SurfaceSeen(_)
            | v1::record::Kind::SurfacePart(_)
            | v1::record::Kind::Attestation(_) => {}
        }
    }

    /// Returns the number of successful outcomes.
    #[must_use]
    pub fn ok(&self) -> usize {
        self.outcomes.values().filter(|one| one.is_ok).count()
    }

    /// Returns the number of permanently lost records across all agents.
    #[must_use]
    pub fn gaps(&self) -> u64 {
        self.lost.values().sum()
    }

    /// Asserts that each whole-probe window counts exactly the outcomes in its sequence range.
    ///
    /// # Panics
    /// If a window has a different count.
    pub fn assert_windows_match_outcomes(&self) {
        for (lane, window) in &self.windows {
            let lane_outcomes = &self.sequences[lane];
            let in_range = lane_outcomes.range(window.first_seq..window.end_seq);
            let counted = in_range
                .filter(|(_, (monitor, is_ok))| *is_ok && *monitor == window.monitor_id)
                .count();
            assert_eq!(counted as u64, window.count, "{window:?}");
        }
    }
}
