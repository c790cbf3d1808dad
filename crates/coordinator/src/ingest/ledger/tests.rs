use delivery::SEQUENCES;
use model::{MonitorDefinition, MonitorId};
use prost::Message as _;
use store::MemoryStore;
use verdict::Witness;

use super::*;
use crate::base::clock::MonotonicClock;
use crate::ingest::spool_epochs::Spool;

const SECOND: Duration = Duration::from_secs(1);

/// The ingestion components without any networking, and one agent that is assigned `docs`.
struct Fixture {
    memory: MemoryStore,
    store: DynStore,
    states: MonitorStates,
    admission: Admission,
    fleet: Fleet,
    ledger: Ledger,
    identity: Identity,
    now: Instant,
}

const fn spool(epoch: u64, is_known: bool) -> Spool {
    Spool {
        epoch,
        token: 1,
        is_known,
    }
}

fn docs() -> MonitorId {
    "docs".parse().unwrap()
}

async fn fixture() -> Fixture {
    let memory = MemoryStore::new(1);
    let store = DynStore::new(memory.clone());
    let now = tokio::time::Instant::now().into_std();
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let monitor = store.put_monitor(&docs(), spec).await.unwrap().monitor;
    let states = MonitorStates::new(MonotonicClock::new(
        now,
        "2026-01-01T00:00:00Z".parse().unwrap(),
    ));
    states.set(&monitor, now);
    let witness = Witness {
        agent: "a".to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        ..Witness::default()
    };
    states.assign("docs", vec![witness], now);
    let admission = Admission::default();
    admission.assign(&docs(), SECOND, &["a".to_owned()], states.clock.ms(now));
    let identity = Identity {
        agent: "a".to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        is_private: false,
    };
    let fleet = Fleet::default();
    assert!(fleet.stream_opened(&identity, "", now));
    Fixture {
        ledger: Ledger::open(&store).await.unwrap(),
        memory,
        store,
        states,
        admission,
        fleet,
        identity,
        now,
    }
}

fn outcome(slot: u64) -> v1::Record {
    let mut outcome = v1::ProbeOutcome {
        monitor_id: "docs".to_owned(),
        slot,
        ..Default::default()
    };
    outcome.set_kind(v1::OutcomeKind::Ok);
    v1::Record {
        kind: Some(v1::record::Kind::Outcome(outcome)),
        ..Default::default()
    }
}

/// Returns an in-place gap that replaces the sequence numbers `first` to `last`.
fn gap(first: u64, last: u64) -> v1::Record {
    let gap = v1::Gap {
        first_seq: first,
        end_seq: last,
        in_place: true,
        ..Default::default()
    };
    v1::Record {
        kind: Some(v1::record::Kind::Gap(gap)),
        ..Default::default()
    }
}

impl Fixture {
    async fn upload(
        &self,
        session: u64,
        first_seq: u64,
        records: Vec<v1::Record>,
    ) -> Result<AppliedSlice, LedgerError> {
        let delivery = Delivery {
            identity: &self.identity,
            session: Some((&self.fleet, session)),
            spool_epoch: 7,
            boot_id: "b",
            sent_at_us: 9,
            received: self.now,
            wall: "2026-01-01T00:00:00Z".parse().unwrap(),
            is_replayed: false,
        };
        let slice = v1::Slice {
            lane: docs().lane().into(),
            first_seq,
            records,
        };
        self.ledger
            .apply(&self.store, &self.states, &self.admission, &delivery, slice)
            .await
    }

    async fn states(&self, is_known: bool, oldest_seq: u64, end_seq: u64) -> LaneStates {
        let starts = [v1::LaneStart {
            lane: docs().lane().into(),
            oldest_seq,
            end_seq: Some(end_seq),
        }];
        self.opened(&spool(7, is_known), &starts).await.unwrap()
    }

    /// Opens a new stream for a spool.
    async fn opened(
        &self,
        spool: &Spool,
        starts: &[v1::LaneStart],
    ) -> Result<LaneStates, LedgerError> {
        let states = self.ledger.lane_states(
            &self.store,
            &self.fleet,
            "a",
            self.fleet.new_session("a"),
            spool,
            starts,
        );
        states.await
    }

    /// Runs stall detection until the stall state equals `expected`.
    async fn until_stalled(&self, expected: bool) {
        let mut stalled = self.ledger.stalled();
        tokio::select! {
            () = self.ledger.watch_store(self.store.durable()) => panic!("the store is open"),
            () = wait_for_stall_state(&mut stalled, expected) => {}
        }
    }

    /// Returns a fixture whose store is full and stalled on the first outcome, and its session.
    async fn full() -> (Self, u64) {
        let fixture = fixture().await;
        let session = fixture.fleet.new_session("a");
        fixture.memory.set_full(true);
        fixture.upload(session, 0, vec![outcome(0)]).await.unwrap();
        fixture.until_stalled(true).await;
        (fixture, session)
    }

    /// Frees the store, and resends the unacknowledged records on a new stream.
    async fn recover(&self, records: Vec<v1::Record>) {
        self.memory.set_full(false);
        self.until_stalled(false).await;
        let session = self.fleet.new_session("a");
        let result = self.upload(session, 0, records).await.unwrap();
        assert!(result.position.is_some());
    }

    /// Returns the number of probes counted in the monitor states.
    fn counted(&self) -> u64 {
        let mut counted = 0;
        self.states.for_each_region(self.now, |row| {
            counted += row
                .counters
                .results()
                .values()
                .map(|c| c.count)
                .sum::<u64>();
        });
        counted
    }

    /// Returns the sequence numbers of the stored records.
    async fn stored(&self) -> Vec<u64> {
        let stored = self.store.evidence(0, None, 1000).await.unwrap();
        let mut all: Vec<u64> = stored
            .into_iter()
            .flat_map(|stored| stored.records)
            .map(|(seq, _)| seq)
            .collect();
        all.sort_unstable();
        all
    }
}

#[tokio::test]
async fn counts_each_lost_record_once() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    let records = (0..10).map(outcome).collect();
    fixture.upload(session, 0, records).await.unwrap();
    // The spool dropped 5 to 19, unaware that 5 to 9 had already arrived.
    let rest = vec![gap(5, 19), outcome(20), outcome(21)];
    let result = fixture.upload(session, 19, rest.clone()).await.unwrap();
    let applied = &result.applied;
    assert_eq!((applied.prefix_end(), applied.lost()), (22, 10));
    fixture.upload(session, 19, rest).await.unwrap();
    assert_eq!((fixture.counted(), fixture.states.losses().1), (12, 10));
    // A new coordinator on the same store continues from the same total.
    let ledger = Ledger::open(&fixture.store).await.unwrap();
    let again = Fixture { ledger, ..fixture };
    let states = again.states(true, 22, 22).await;
    assert_eq!((states.lanes[0].1.lost(), states.lost), (10, 0));
}

#[tokio::test]
async fn does_not_store_gaps_or_empty_or_oversized_records() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    let padded = |record| v1::Record {
        other_boot_id: "x".repeat(limits::MAX_RECORD_BYTES),
        ..record
    };
    let records = [v1::Record::default(), gap(0, 0), outcome(0)].map(padded);
    let records = records.into_iter().chain([outcome(1)]).collect();
    let result = fixture.upload(session, 0, records).await.unwrap();
    assert_eq!(result.applied.prefix_end(), 4, "all are acknowledged");
    assert_eq!((fixture.stored().await, fixture.counted()), (vec![3], 1));
}

/// The agent used a different coordinator before, and has no further records in this lane.
#[tokio::test]
async fn records_sent_to_another_store_are_not_lost_even_after_a_restart() {
    let mut fixture = fixture().await;
    for is_known in [false, true] {
        let states = fixture.states(is_known, 22, 22).await;
        assert_eq!((states.lost, states.lanes[0].1.prefix_end()), (0, 22));
        let ledger = Ledger::open(&fixture.store).await.unwrap();
        fixture = Fixture { ledger, ..fixture };
    }
}

#[tokio::test]
async fn huge_claims_do_not_overflow_the_loss_counters() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    let states = fixture.states(true, u64::MAX, u64::MAX).await;
    assert_eq!(states.lost, SEQUENCES);
    for _ in 0..3 {
        fixture.states.count_lost_records(u64::MAX);
    }
    assert_eq!(fixture.states.losses().1, u64::MAX);
    let beyond = fixture
        .upload(session, u64::MAX - 1, vec![outcome(0)])
        .await;
    assert!(matches!(beyond, Err(LedgerError::NoLane { .. })));
}

/// The older stream may be in the middle of a frame when the newer one opens.
#[tokio::test]
async fn replaced_stream_cannot_apply_records() {
    let fixture = fixture().await;
    let old = fixture.fleet.new_session("a");
    fixture.upload(old, 0, vec![outcome(0)]).await.unwrap();
    let new = fixture.fleet.new_session("a");
    let late = fixture.upload(old, 1, vec![outcome(1)]).await;
    assert_eq!(late, Err(LedgerError::Fenced));
    fixture.upload(new, 1, vec![outcome(1)]).await.unwrap();
    assert_eq!(fixture.counted(), 2);
}

/// Two copies of an agent have different spools, and the older session finishes opening last.
#[tokio::test]
async fn replaced_stream_does_not_evict_the_newer_streams_spool() {
    let fixture = fixture().await;
    let old = fixture.fleet.new_session("a");
    let new = fixture.fleet.new_session("a");
    let records = (0..10).map(outcome).collect();
    fixture.upload(new, 0, records).await.unwrap();
    let other = spool(8, false);
    let late = fixture
        .ledger
        .lane_states(&fixture.store, &fixture.fleet, "a", old, &other, &[])
        .await;
    assert_eq!(late.unwrap_err(), LedgerError::Fenced);
    let result = fixture.upload(new, 10, vec![outcome(10)]).await.unwrap();
    assert_eq!(result.applied.prefix_end(), 11);
}

#[tokio::test]
async fn detects_a_restored_spool() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    let records = (0..10).map(outcome).collect();
    fixture.upload(session, 0, records).await.unwrap();
    assert!(!fixture.states(true, 0, 10).await.is_behind);
    assert!(fixture.states(true, 0, 9).await.is_behind);
    // A spool that does not report the lane at all is also behind.
    let other = v1::LaneStart {
        lane: u32::from(docs().lane()) ^ 1,
        end_seq: Some(5),
        ..Default::default()
    };
    for starts in [&[other][..], &[]] {
        let states = fixture.opened(&spool(7, true), starts).await;
        assert!(states.unwrap().is_behind, "{starts:?}");
    }
}

/// During a stall, records are evaluated but not acknowledged. Afterwards all of them are stored,
/// and none is counted twice.
#[tokio::test]
async fn records_are_evaluated_during_a_stall_and_stored_afterwards() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    let result = fixture.upload(session, 0, vec![outcome(0)]).await.unwrap();
    assert!(result.position.is_some());
    fixture.memory.set_full(true);
    fixture.upload(session, 1, vec![outcome(1)]).await.unwrap();
    let mut stalled = fixture.ledger.stalled();
    let watch = fixture.ledger.watch_store(fixture.store.durable());
    tokio::select! {
        () = watch => panic!("the store is open"),
        () = wait_for_stall_state(&mut stalled, true) => {}
    }
    for seq in 2..5 {
        let result = fixture.upload(session, seq, vec![outcome(seq)]).await;
        assert_eq!(result.unwrap().position, None);
    }
    assert_eq!(fixture.counted(), 5);
    // A stream that opens now gets the durable state without waiting.
    let states = fixture.states(true, 0, 5).await;
    assert_eq!(states.lanes[0].1.prefix_end(), 1);
    let session = fixture.fleet.new_session("a");
    let records = (1..6).map(outcome).collect();
    let result = fixture.upload(session, 1, records).await.unwrap();
    assert_eq!((result.position, fixture.counted()), (None, 6));

    fixture.memory.set_full(false);
    let watch = fixture.ledger.watch_store(fixture.store.durable());
    tokio::select! {
        () = watch => panic!("the store is open"),
        () = wait_for_stall_state(&mut stalled, false) => {}
    }
    let session = fixture.fleet.new_session("a");
    let records = (2..8).map(outcome).collect();
    let result = fixture.upload(session, 2, records).await.unwrap();
    assert!(result.position.is_some() && result.applied.prefix_end() == 8);
    assert_eq!(fixture.counted(), 8);
    assert_eq!(fixture.stored().await, [0, 1, 2, 3, 4, 5, 6, 7]);
}

/// A rejected record is not evaluated or stored when it is resent.
#[tokio::test]
async fn records_rejected_during_a_stall_are_not_stored_afterwards() {
    let (fixture, session) = Fixture::full().await;
    // One record is for a monitor that is not assigned to the agent.
    let records = || {
        let mut records = [0, 1, 2, 3].map(outcome);
        if let Some(v1::record::Kind::Outcome(outcome)) = &mut records[2].kind {
            outcome.monitor_id = "shop".to_owned();
        }
        records.to_vec()
    };
    let rest = records().split_off(1);
    fixture.upload(session, 1, rest).await.unwrap();
    assert_eq!(fixture.counted(), 3);
    fixture.recover(records()).await;
    assert_eq!(fixture.stored().await, [0, 1, 3]);
    assert_eq!(fixture.counted(), 3);
    assert_eq!(fixture.admission.rejection_counts()[0], ("unassigned", 1));
}

/// Each broken stream leaves a separate run of decisions.
#[tokio::test]
async fn fragmented_uploads_during_a_stall_count_once() {
    let (fixture, session) = Fixture::full().await;
    for seq in (1..60).step_by(2) {
        fixture
            .upload(session, seq, vec![outcome(seq)])
            .await
            .unwrap();
    }
    assert_eq!(fixture.counted(), 31);
    let all = || (0..60).map(outcome).collect::<Vec<_>>();
    fixture.upload(session, 0, all()).await.unwrap();
    assert_eq!(fixture.counted(), 60);
    fixture.recover(all()).await;
    assert_eq!(fixture.counted(), 60);
    assert_eq!(fixture.stored().await, (0..60).collect::<Vec<_>>());
}

/// The number of runs is limited. Beyond the limit, records are evaluated only once they can be
/// stored.
#[tokio::test]
async fn records_beyond_the_run_limit_wait_and_count_once() {
    let (fixture, session) = Fixture::full().await;
    let pieces = 300;
    for seq in (1..2 * pieces).step_by(2) {
        let piece = vec![outcome(seq)];
        let result = fixture.upload(session, seq, piece).await.unwrap();
        assert_eq!(result.position, None);
    }
    let evaluated = fixture.counted();
    assert!((200..pieces).contains(&evaluated), "{evaluated}");
    fixture
        .recover((0..2 * pieces).map(outcome).collect())
        .await;
    assert_eq!(fixture.counted(), 2 * pieces);
    assert_eq!(fixture.stored().await.len() as u64, 2 * pieces);
}

/// An agent that keeps starting new spools does not increase memory use.
#[tokio::test]
async fn only_an_agents_latest_spool_stays_in_memory() {
    let fixture = fixture().await;
    for epoch in 1..=100 {
        let starts: Vec<v1::LaneStart> = (0..256)
            .map(|lane| v1::LaneStart {
                lane,
                ..Default::default()
            })
            .collect();
        let states = fixture.opened(&spool(epoch, false), &starts).await;
        assert_eq!(states.unwrap().lanes.len(), 256);
    }
    for lane in &fixture.ledger.lanes {
        assert_eq!(lane.spools.lock().await.count(), 1);
    }
}

/// A replica applies a lane only while it owns it, and only after it has read the lane's state.
#[tokio::test]
async fn new_owner_continues_from_the_stored_state() {
    let first = fixture().await;
    let (lane, records) = (docs().lane(), || (0..5).map(outcome).collect::<Vec<_>>());
    let session = first.fleet.new_session("a");
    first.upload(session, 0, vec![outcome(0)]).await.unwrap();
    let ledger = Ledger::unowned();
    let second = Fixture { ledger, ..first };
    let skipped = Ok(AppliedSlice::skipped(lane));
    assert_eq!(second.upload(session, 0, records()).await, skipped);
    let fence = second.store.take_shard(lane).await.unwrap();
    second.ledger.acquire(&[(lane, fence)]).await;
    assert_eq!(second.upload(session, 0, records()).await, skipped);
    assert_eq!(second.states(true, 0, 5).await.owned, [(lane, fence)]);
    let session = second.fleet.new_session("a");
    second.upload(session, 0, records()).await.unwrap();
    second.ledger.release(&second.store, &[lane]).await.unwrap();
    assert_eq!(second.upload(session, 5, vec![outcome(5)]).await, skipped);
    assert_eq!(second.stored().await, [0, 1, 2, 3, 4]);
    assert_eq!(second.counted(), 5);
}

#[tokio::test]
async fn release_waits_until_appends_are_durable() {
    let fixture = fixture().await;
    let session = fixture.fleet.new_session("a");
    fixture.memory.set_full(true);
    fixture.upload(session, 0, vec![outcome(0)]).await.unwrap();
    let lanes = [docs().lane()];
    let mut release = std::pin::pin!(fixture.ledger.release(&fixture.store, &lanes));
    assert!(futures_util::FutureExt::now_or_never(&mut release).is_none());
    assert!(!fixture.ledger.owns(lanes[0]));
    fixture.memory.set_full(false);
    release.await.unwrap();
}

#[test]
fn recognises_an_encoded_window() {
    let window = v1::Record {
        kind: Some(v1::record::Kind::Window(v1::LatencyWindow::default())),
        other_boot_id: "before".to_owned(),
    };
    assert!(is_window(&window.encode_to_vec()));
    assert!(!is_window(&outcome(0).encode_to_vec()));
}
