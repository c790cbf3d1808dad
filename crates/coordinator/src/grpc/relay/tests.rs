//! Tests of the relay with three replicas in one process, on one store.

use std::time::Duration;

use model::{MonitorDefinition, MonitorId};
use parking_lot::Mutex;
use store::MemoryStore;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use v1::report_response::Message as Response;

use super::*;
use crate::base::clock::MonotonicClock;
use crate::base::log_cap::AgentLogCaps;
use crate::base::sync::ChangeSignal;
use crate::grpc::intake::ControlPlane;
use crate::identity::announcements::RosterAnnouncements;
use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::MonitorStates;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the monitor that replica `index` owns at first.
fn monitor(index: usize) -> MonitorId {
    ["docs", "shop", "mail"][index].parse().unwrap()
}

fn lane(index: usize) -> u16 {
    monitor(index).lane()
}

struct Cluster {
    store: DynStore,
    intakes: Vec<Arc<Intake>>,
    /// The tasks that serve each replica's remote sessions.
    sessions: Mutex<[Vec<JoinHandle<()>>; 3]>,
    /// The replica that accepts connections but reads nothing.
    frozen: watch::Sender<Option<usize>>,
}

/// The cluster as one replica sees it.
struct View(Arc<Cluster>, usize);

impl Replicas for View {
    fn others(&self) -> watch::Receiver<BTreeSet<String>> {
        let others = (0..3).filter(|index| *index != self.1);
        watch::channel(others.map(|index| index.to_string()).collect()).1
    }

    fn open(&self, replica: &str) -> Pipe {
        let index: usize = replica.parse().unwrap();
        let (to_backend, requests) = mpsc::channel(1);
        let (responses, from_backend) = mpsc::channel(1);
        let (sender, mut sent) = mpsc::channel(1);
        let mut frozen = self.0.frozen.subscribe();
        tokio::spawn(async move {
            while let Some(bytes) = sent.recv().await {
                let _ = frozen.wait_for(|frozen| *frozen != Some(index)).await;
                let _ = to_backend.send(bytes).await;
            }
        });
        let pipe = Pipe {
            sender: responses,
            receiver: requests,
        };
        let serve = serve_backend(Arc::clone(&self.0.intakes[index]), pipe);
        self.0.sessions.lock()[index].push(tokio::spawn(serve));
        Pipe {
            sender,
            receiver: from_backend,
        }
    }
}

impl Cluster {
    async fn new() -> Arc<Self> {
        let store = DynStore::new(MemoryStore::new(1));
        let now = Instant::now().into_std();
        let intake = |_| {
            let clock = MonotonicClock::new(now, telemetry::clock::wall());
            Arc::new(Intake {
                store: store.clone(),
                ledger: Arc::new(Ledger::unowned()),
                admission: Arc::default(),
                states: Arc::new(MonitorStates::new(clock)),
                fleet: Arc::default(),
                log_caps: AgentLogCaps::default(),
                roster_changes: ChangeSignal::default(),
                announcements: RosterAnnouncements::default(),
                shutdown: tokio_util::sync::CancellationToken::new(),
                control: parking_lot::RwLock::default(),
                spare_epochs: Default::default(),
                newest_sessions: Mutex::default(),
            })
        };
        let cluster = Self {
            intakes: (0..3).map(intake).collect(),
            store,
            sessions: Mutex::default(),
            frozen: watch::Sender::new(None),
        };
        assert_eq!((0..3).map(lane).collect::<BTreeSet<_>>().len(), 3);
        for index in 0..3 {
            cluster.acquire(index, index).await;
        }
        Arc::new(cluster)
    }

    /// Makes `replica` the owner of monitor `index`.
    async fn acquire(&self, replica: usize, index: usize) {
        let (intake, id) = (&self.intakes[replica], monitor(index));
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let stored = self.store.put_monitor(&id, spec).await.unwrap().monitor;
        let now = Instant::now().into_std();
        intake.states.set(&stored, now);
        let (interval, now_ms) = (Duration::from_secs(1), intake.states.clock.ms(now));
        intake
            .admission
            .assign(&id, interval, &["a".to_owned()], now_ms);
        let fence = self.store.take_shard(id.lane()).await.unwrap();
        intake.ledger.acquire(&[(id.lane(), fence)]).await;
    }

    /// Opens a stream through `replica`, and waits until all responsive replicas are routed to.
    async fn connect(self: &Arc<Self>, replica: usize, hello: v1::ReportHello) -> Agent {
        let identity = Identity {
            agent: "a".to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            is_private: false,
        };
        let view = Arc::new(View(Arc::clone(self), replica));
        let relay = Relay::open(Arc::clone(&self.intakes[replica]), view, identity, hello);
        let relay = relay.await.unwrap();
        let (requests, inbound) = mpsc::channel(64);
        let (sender, responses) = mpsc::channel(64);
        tokio::spawn(async move {
            let inbound = ReceiverStream::new(inbound);
            if let Err(status) = relay.run(inbound, &sender, std::future::pending()).await {
                let _ = sender.send(Err(status)).await;
            }
        });
        let mut agent = Agent {
            requests,
            responses,
            opened: v1::ReportOpened::default(),
        };
        agent.reopened().await;
        let responsive = 3 - usize::from(self.frozen.borrow().is_some());
        // On a busy machine, a replica can miss the first session.
        loop {
            let empty = (0..3).map(|index| slice(index, 0..0, v1::Reason::Unspecified));
            agent.send_slices(empty.collect()).await;
            let response = agent.next().await.unwrap();
            if let Response::Opened(opened) = response {
                agent.opened = opened;
            } else if matches!(response, Response::Ack(ack) if ack.lanes.len() == responsive) {
                return agent;
            } else {
                agent.reopened().await;
            }
        }
    }

    /// Returns the sequence numbers of the stored records of monitor `index`.
    async fn stored(&self, index: usize) -> Vec<u64> {
        let batches = self.store.evidence(0, None, usize::MAX).await.unwrap();
        let batches = batches
            .into_iter()
            .filter(|batch| batch.key.lane == lane(index));
        batches
            .flat_map(|batch| batch.records)
            .map(|(seq, _)| seq)
            .collect()
    }
}

struct Agent {
    requests: mpsc::Sender<Result<v1::ReportRequest, Status>>,
    responses: mpsc::Receiver<Result<v1::ReportResponse, Status>>,
    opened: v1::ReportOpened,
}

/// Returns the acknowledged prefix of each monitor's lane, or 0 if the lane is not mentioned.
fn prefixes(lanes: &[v1::LaneState]) -> [u64; 3] {
    [0, 1, 2].map(|index| {
        let states = lanes
            .iter()
            .filter(|state| state.lane == u32::from(lane(index)));
        states
            .map(|state| state.prefix_end)
            .max()
            .unwrap_or_default()
    })
}

fn slice(index: usize, seqs: std::ops::Range<u64>, reason: v1::Reason) -> v1::Slice {
    let record = |slot| v1::Record {
        kind: Some(v1::record::Kind::Outcome(v1::ProbeOutcome {
            monitor_id: monitor(index).to_string(),
            slot,
            kind: v1::OutcomeKind::Ok.into(),
            reason: reason.into(),
            ..Default::default()
        })),
        ..Default::default()
    };
    v1::Slice {
        lane: lane(index).into(),
        first_seq: seqs.start,
        records: seqs.map(record).collect(),
    }
}

impl Agent {
    async fn send(&self, message: Request) {
        let message = Some(message);
        self.requests
            .send(Ok(v1::ReportRequest { message }))
            .await
            .unwrap();
    }

    async fn send_slices(&self, slices: Vec<v1::Slice>) {
        let session = self.opened.session;
        self.send(Request::Frame(v1::EvidenceFrame {
            session,
            slices,
            sent_at_us: 0,
        }))
        .await;
    }

    /// Sends one frame with the records `seqs` of all three monitors.
    async fn upload(&self, seqs: std::ops::Range<u64>) {
        let slices = (0..3).map(|index| slice(index, seqs.clone(), v1::Reason::Unspecified));
        self.send_slices(slices.collect()).await;
    }

    async fn next(&mut self) -> Result<Response, Status> {
        let response = tokio::time::timeout(TIMEOUT, self.responses.recv()).await;
        Ok(response.unwrap().unwrap()?.message.unwrap())
    }

    async fn acknowledged(&mut self) -> [u64; 3] {
        let response = self.next().await.unwrap();
        let Response::Ack(ack) = response else {
            panic!("{response:?}");
        };
        prefixes(&ack.lanes)
    }

    async fn reopened(&mut self) -> [u64; 3] {
        let response = self.next().await.unwrap();
        let Response::Opened(opened) = response else {
            panic!("{response:?}");
        };
        assert!(opened.session > self.opened.session);
        self.opened = opened;
        prefixes(&self.opened.lanes)
    }

    /// Returns the hello of the next stream, for a spool whose lanes end at `end_seq`.
    fn hello(&self, end_seq: u64) -> v1::ReportHello {
        let start = |index| v1::LaneStart {
            lane: lane(index).into(),
            oldest_seq: 0,
            end_seq: Some(end_seq),
        };
        v1::ReportHello {
            epoch: self.opened.epoch,
            token: Some(self.opened.token),
            lanes: (0..3).map(start).collect(),
            ..Default::default()
        }
    }
}

/// Returns a cluster, and an agent that has uploaded two records per monitor through replica 0.
async fn started() -> (Arc<Cluster>, Agent) {
    let cluster = Cluster::new().await;
    let hello = v1::ReportHello {
        token: Some(0),
        ..Default::default()
    };
    let mut agent = cluster.connect(0, hello).await;
    agent.upload(0..2).await;
    assert_eq!(agent.acknowledged().await, [2, 2, 2]);
    (cluster, agent)
}

#[tokio::test]
async fn a_moved_lane_is_resent_to_its_new_owner_and_counts_once() {
    let (cluster, mut agent) = started().await;
    let first = agent.opened.clone();
    let released = [lane(1)];
    cluster.intakes[1]
        .ledger
        .release(&cluster.store, &released)
        .await
        .unwrap();
    agent.upload(2..4).await;
    assert_eq!(agent.acknowledged().await, [4, 0, 4]);
    cluster.acquire(2, 1).await;
    assert_eq!(agent.reopened().await, [4, 2, 4]);
    assert_eq!(
        (agent.opened.epoch, agent.opened.token),
        (first.epoch, first.token)
    );
    // A frame that crossed the new `ReportOpened` gets no acknowledgement.
    let session = std::mem::replace(&mut agent.opened.session, first.session);
    agent.upload(4..5).await;
    agent.opened.session = session;
    agent.upload(0..6).await;
    assert_eq!(agent.acknowledged().await, [6, 6, 6]);
    for index in 0..3 {
        assert_eq!(cluster.stored(index).await, [0, 1, 2, 3, 4, 5]);
    }
}

/// Replica 1 learns about its monitor late. The monitor of replica 2 was deleted.
#[tokio::test]
async fn results_that_overtake_their_assignment_wait_for_the_leader() {
    let (cluster, mut agent) = started().await;
    for index in [1, 2] {
        cluster.intakes[index].admission.remove(&monitor(index));
    }
    agent.upload(2..3).await;
    assert_eq!(agent.acknowledged().await, [3, 0, 0]);
    let (late, agents) = (&cluster.intakes[1], ["a".to_owned()]);
    let now_ms = late.states.clock.ms(Instant::now().into_std());
    late.admission.assign(&monitor(1), TIMEOUT, &agents, now_ms);
    for (index, acknowledged) in [(1, [3, 3, 0]), (2, [3, 3, 3])] {
        let sync = &cluster.intakes[index].admission.leader_sync;
        sync.complete(sync.next_request().await);
        agent.reopened().await;
        agent.upload(2..3).await;
        assert_eq!(agent.acknowledged().await, acknowledged);
    }
    assert_eq!(cluster.stored(1).await, [0, 1, 2]);
    assert_eq!(cluster.stored(2).await, [0, 1]);
}

#[tokio::test]
async fn a_broken_session_is_replaced() {
    let (cluster, mut agent) = started().await;
    cluster.sessions.lock()[1]
        .iter()
        .for_each(JoinHandle::abort);
    assert_eq!(agent.reopened().await, [2, 2, 2]);
    agent.upload(2..3).await;
    assert_eq!(agent.acknowledged().await, [3, 3, 3]);
    assert!(
        cluster
            .intakes
            .iter()
            .all(|intake| intake.fleet.is_connected("a"))
    );
}

/// The frozen replica still claims its lane, but another one takes it over with a higher token.
#[tokio::test]
async fn a_frozen_replica_does_not_use_up_the_credit() {
    let (cluster, mut agent) = started().await;
    cluster.frozen.send_replace(Some(2));
    let ends = || (1..=24).map(|frame| 2 + 64 * frame);
    for end in ends() {
        agent.upload(end - 64..end).await;
    }
    for end in ends() {
        assert_eq!(agent.acknowledged().await, [end, end, 0]);
    }
    cluster.acquire(1, 2).await;
    assert_eq!(agent.reopened().await, [1538, 1538, 2]);
    cluster.frozen.send_replace(None);
    assert_eq!(agent.reopened().await, [1538, 1538, 2]);
    agent.upload(2..4).await;
    assert_eq!(agent.acknowledged().await, [1538, 1538, 4]);
    assert_eq!(cluster.stored(2).await, [0, 1, 2, 3]);
}

#[test]
fn a_replica_that_waits_for_its_flush_keeps_its_session() {
    let now = Instant::now();
    let mut router = Router::new(1, std::iter::empty(), now);
    router.add_backend(1, now);
    let claims = vec![messages::Claim {
        lane: lane(0).into(),
        fence: 1,
    }];
    router.handle_lanes(
        1,
        messages::Lanes {
            claims,
            states: Vec::new(),
        },
        now,
    );
    let frame = v1::EvidenceFrame {
        session: router.poll_session(now).unwrap().0,
        slices: vec![slice(0, 0..1, v1::Reason::Unspecified)],
        sent_at_us: 0,
    };
    router.split(frame, now).unwrap();
    // The store flushes once a second, and a busy database takes as long for the write.
    assert_eq!(
        router.poll_unresponsive(true, now + Duration::from_secs(2)),
        None
    );
    assert_eq!(
        router.poll_unresponsive(true, now + Duration::from_secs(5)),
        Some(1)
    );
}

#[tokio::test]
async fn the_store_supplies_the_state_of_an_unreachable_lane() {
    let (cluster, old) = started().await;
    cluster.frozen.send_replace(Some(2));
    let mut agent = cluster.connect(1, old.hello(2)).await;
    assert_eq!(prefixes(&agent.opened.lanes), [2, 2, 2]);
    agent.upload(2..3).await;
    assert_eq!(agent.acknowledged().await, [3, 3, 0]);
    cluster.frozen.send_replace(None);
    assert_eq!(agent.reopened().await, [3, 3, 2]);
    agent.upload(2..3).await;
    assert_eq!(agent.acknowledged().await, [3, 3, 3]);
}

#[tokio::test]
async fn a_stream_through_another_replica_fences_the_older_one() {
    let (cluster, mut old) = started().await;
    let mut new = cluster.connect(1, old.hello(2)).await;
    assert_eq!(new.opened.epoch, old.opened.epoch);
    old.upload(2..3).await;
    assert_eq!(old.next().await.unwrap_err().code(), Code::Aborted);
    assert_eq!(cluster.stored(0).await, [0, 1]);
    new.upload(2..4).await;
    assert_eq!(new.acknowledged().await, [4, 4, 4]);
}

#[tokio::test]
async fn an_older_stream_cannot_take_over_by_reconnecting() {
    let (cluster, mut old) = started().await;
    let of_old = std::mem::take(&mut cluster.sessions.lock()[2]);
    let mut new = cluster.connect(1, old.hello(2)).await;
    of_old.iter().for_each(JoinHandle::abort);
    assert_eq!(old.next().await.unwrap_err().code(), Code::Aborted);
    new.upload(2..4).await;
    assert_eq!(new.acknowledged().await, [4, 4, 4]);
}

#[tokio::test]
async fn a_restored_spool_gets_a_new_epoch() {
    let (cluster, old) = started().await;
    let mut restored = cluster.connect(1, old.hello(1)).await;
    assert_ne!(restored.opened.epoch, old.opened.epoch);
    assert_eq!(prefixes(&restored.opened.lanes), [0, 0, 0]);
    restored.upload(0..1).await;
    assert_eq!(restored.acknowledged().await, [1, 1, 1]);
}

#[tokio::test]
async fn rejects_an_unknown_lane_and_an_unknown_session() {
    let (_cluster, mut agent) = started().await;
    let mut beyond = slice(0, 2..3, v1::Reason::Unspecified);
    beyond.lane = limits::LANES;
    agent.send_slices(vec![beyond]).await;
    assert_eq!(
        agent.next().await.unwrap_err().code(),
        Code::InvalidArgument
    );
    let (_cluster, mut agent) = started().await;
    agent.opened.session += 1;
    agent.upload(2..3).await;
    assert_eq!(agent.next().await.unwrap_err().code(), Code::Aborted);
}

/// Records the number of paths in each heartbeat, and of records in each report of rejections.
#[derive(Debug, Default)]
struct Leader(Mutex<Vec<(&'static str, usize)>>);

impl ControlPlane for Leader {
    fn record_paths(&self, _: &str, paths: &[v1::PeerPath], _: std::time::Instant) {
        self.0.lock().push(("paths", paths.len()));
    }

    fn report_rejections(&self, _: &str, frame: &v1::EvidenceFrame, _: u64) {
        self.0
            .lock()
            .push(("rejections", frame.slices[0].records.len()));
    }
}

#[tokio::test]
async fn the_leader_receives_paths_and_rejections_of_all_lanes() {
    let (cluster, mut agent) = started().await;
    let leader = Arc::new(Leader::default());
    cluster.intakes[2].set_control(Some(leader.clone()));
    let heartbeat = v1::Heartbeat {
        peers: vec![v1::PeerPath::default(); 3],
        ..Default::default()
    };
    agent.send(Request::Heartbeat(heartbeat)).await;
    let rejected = slice(1, 2..4, v1::Reason::AuthTokenRejected);
    agent
        .send_slices(vec![rejected, slice(0, 2..3, v1::Reason::Unspecified)])
        .await;
    agent.upload(0..5).await;
    assert_eq!(agent.acknowledged().await, [3, 4, 0]);
    assert_eq!(agent.acknowledged().await, [5, 5, 5]);
    assert_eq!(*leader.0.lock(), [("paths", 3), ("rejections", 2)]);
}
