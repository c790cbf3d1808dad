//! A simulated agent, which speaks the real protocol but takes its outcomes from the script.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use hyper_util::rt::TokioIo;
use model::{Failure, Outcome, Phase, Reason, Step};
use rpc::v1::evidence_service_client::EvidenceServiceClient;
use rpc::v1::record::Kind;
use rpc::v1::schedule_service_client::ScheduleServiceClient;
use rpc::v1::{report_request, report_response, watch_request, watch_response};
use rpc::{convert, limits, v1};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Endpoint;

use super::script::{Error, FAULTY_REGION, Fault, Script, Time};

/// Canary names for the self-test, which always succeeds. Nothing connects to them.
const CANARIES: [&str; 3] = ["a.example:443", "b.example:443", "c.example:443"];
const ALL_CANARIES: u64 = 0b111;
const QUEUE_CAPACITY: usize = 64;

pub(super) enum Command {
    Start,
    Stop,
    Connect(DuplexStream),
    Disconnect,
}

/// A scheduled probe that an agent has made.
#[derive(Debug, Clone, Copy)]
pub(super) struct Probe {
    pub(super) agent: usize,
    pub(super) at: Time,
    pub(super) interval: Time,
    pub(super) has_failed: bool,
}

/// The agent's only monitor. It survives a restart, as on a disk.
struct Schedule {
    item: v1::ScheduleItem,
    /// When the slot `item.next_slot` starts.
    next_at: Instant,
}

impl Schedule {
    fn advance(&mut self) {
        self.item.next_slot += 1;
        self.next_at += Duration::from_millis(self.item.interval_ms.into());
    }
}

/// The records of the monitor's lane. A record's index is its sequence number.
#[derive(Default)]
struct Spool {
    epoch: u64,
    token: u64,
    lane: u32,
    /// Each record, with the number of the process that wrote it.
    records: Vec<(Kind, u32)>,
    acknowledged: usize,
    sent: usize,
}

struct Link {
    session: u64,
    /// The coordinator ends the watch stream if this is dropped.
    _watch_requests: mpsc::Sender<v1::WatchRequest>,
    commands: Streaming<v1::WatchResponse>,
    reports: mpsc::Sender<v1::ReportRequest>,
    acks: Streaming<v1::ReportResponse>,
    heartbeat_at: Instant,
}

#[expect(
    clippy::large_enum_variant,
    reason = "a value exists only while its message is handled"
)]
enum Received {
    Command(watch_response::Message),
    Ack(v1::ReportAck),
    HeartbeatDue,
    Closed,
}

pub(super) struct Agent {
    number: usize,
    script: Arc<Script>,
    rng: Rng,
    /// The number of the latest process.
    boot: u32,
    /// When that process started. `None` while the agent is stopped.
    started: Option<Instant>,
    schedule: Option<Schedule>,
    spool: Spool,
    link: Option<Link>,
    probes: Vec<Probe>,
}

impl Agent {
    pub(super) fn new(number: usize, script: Arc<Script>) -> Self {
        Self {
            number,
            rng: Rng::with_seed(script.seed * 100 + number as u64),
            script,
            boot: 0,
            started: None,
            schedule: None,
            spool: Spool::default(),
            link: None,
            probes: Vec::new(),
        }
    }

    /// Runs until `commands` is closed. Returns the scheduled probes that the agent has made.
    pub(super) async fn run(mut self, mut commands: mpsc::Receiver<Command>) -> Vec<Probe> {
        loop {
            let due = self.started.and(self.schedule.as_ref());
            let due = due.map(|schedule| schedule.next_at);
            tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(Command::Start) => self.start(),
                    Some(Command::Stop) => {
                        self.started = None;
                        self.link = None;
                    }
                    Some(Command::Connect(pipe)) => self.connect(pipe).await,
                    Some(Command::Disconnect) => self.link = None,
                    None => return self.probes,
                },
                received = receive(&mut self.link) => self.handle(received).await,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.probe_on_schedule();
                }
            }
            self.upload().await;
        }
    }

    fn start(&mut self) {
        let now = Instant::now();
        self.boot += 1;
        self.started = Some(now);
        if let Some(schedule) = &mut self.schedule {
            let interval = Duration::from_millis(schedule.item.interval_ms.into());
            let behind = now.duration_since(schedule.next_at).as_millis();
            let missed = u32::try_from(behind.div_ceil(interval.as_millis())).unwrap();
            schedule.item.next_slot += u64::from(missed);
            schedule.next_at += interval * missed;
        }
    }

    fn boot_id(&self, boot: u32) -> String {
        format!("boot-{}-{boot}", self.number)
    }

    /// Returns the agent's monotonic clock, which restarts with its process.
    fn clock_us(&self) -> u64 {
        1_000_000 + u64::try_from(self.started.unwrap().elapsed().as_micros()).unwrap()
    }

    async fn connect(&mut self, pipe: DuplexStream) {
        let mut pipe = Some(TokioIo::new(pipe));
        let connector = tower::service_fn(move |_| std::future::ready(pipe.take().ok_or("closed")));
        let endpoint = Endpoint::from_static("http://coordinator");
        let channel = endpoint.connect_with_connector(connector).await.unwrap();

        let (watch_requests, requests) = mpsc::channel(1);
        let message = Some(watch_request::Message::Hello(v1::WatchHello {
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            boot_id: self.boot_id(self.boot),
            ..support::member::hello()
        }));
        watch_requests
            .try_send(v1::WatchRequest { message })
            .unwrap();
        let mut client = ScheduleServiceClient::new(channel.clone());
        let commands = client.watch(ReceiverStream::new(requests)).await.unwrap();

        let (reports, requests) = mpsc::channel(QUEUE_CAPACITY);
        let message = Some(report_request::Message::Hello(self.report_hello()));
        reports.try_send(v1::ReportRequest { message }).unwrap();
        let mut client = EvidenceServiceClient::new(channel);
        let acks = client.report(ReceiverStream::new(requests)).await.unwrap();
        let mut acks = acks.into_inner();
        let first = acks.message().await.unwrap().unwrap().message;
        let Some(report_response::Message::Opened(opened)) = first else {
            panic!("the report stream began with {first:?}");
        };
        self.spool.epoch = opened.epoch;
        self.spool.token = opened.token;
        self.spool.sent = self.spool.acknowledged;
        self.link = Some(Link {
            session: opened.session,
            _watch_requests: watch_requests,
            commands: commands.into_inner(),
            reports,
            acks,
            heartbeat_at: Instant::now(),
        });
    }

    fn report_hello(&self) -> v1::ReportHello {
        v1::ReportHello {
            protocol_version: rpc::PROTOCOL_VERSION,
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            boot_id: self.boot_id(self.boot),
            epoch: self.spool.epoch,
            token: Some(self.spool.token),
            lanes: vec![v1::LaneStart {
                lane: self.spool.lane,
                oldest_seq: self.spool.acknowledged as u64,
                end_seq: Some(self.spool.records.len() as u64),
            }],
            references: CANARIES.map(str::to_owned).to_vec(),
        }
    }

    async fn handle(&mut self, received: Received) {
        use watch_response::Message;
        match received {
            Received::Command(Message::Snapshot(snapshot)) => {
                self.schedule = None;
                self.upsert(snapshot.items);
            }
            Received::Command(Message::Delta(delta)) => {
                if !delta.removed_monitor_ids.is_empty() {
                    self.schedule = None;
                }
                self.upsert(delta.upserts);
            }
            Received::Command(Message::Confirm(request)) => {
                if self.schedule.is_some() {
                    self.probe(0, request.confirmation_id);
                }
            }
            Received::Command(Message::GoAway(_)) | Received::Closed => self.link = None,
            Received::Command(_) => {}
            Received::Ack(ack) => {
                for lane in ack.lanes {
                    self.spool.acknowledged = usize::try_from(lane.prefix_end).unwrap();
                }
            }
            Received::HeartbeatDue => {
                let heartbeat = v1::Heartbeat {
                    sent_at_us: self.clock_us(),
                    tested_at_us: self.clock_us(),
                    wall_unix_ms: telemetry::clock::wall().as_millisecond(),
                    canaries_asked: ALL_CANARIES,
                    canaries_ok: ALL_CANARIES,
                    ..Default::default()
                };
                self.send(report_request::Message::Heartbeat(heartbeat))
                    .await;
            }
        }
    }

    fn upsert(&mut self, items: Vec<v1::ScheduleItem>) {
        for item in items.into_iter().filter(|item| item.probe.is_some()) {
            self.spool.lane = item.lane;
            let next_at = Instant::now() + Duration::from_millis(item.next_slot_in_ms.into());
            self.schedule = Some(Schedule { item, next_at });
        }
    }

    fn probe_on_schedule(&mut self) {
        let schedule = self.schedule.as_mut().unwrap();
        let slot = schedule.item.next_slot;
        let interval = Time::from(schedule.item.interval_ms / 1000);
        schedule.advance();
        let has_failed = self.probe(slot, String::new());
        self.probes.push(Probe {
            agent: self.number,
            at: telemetry::clock::wall().as_second(),
            interval,
            has_failed,
        });
    }

    /// Spools a probe, and the self-test that follows a failure. Returns `true` if the probe fails.
    fn probe(&mut self, slot: u64, confirmation_id: String) -> bool {
        let now = telemetry::clock::wall().as_second();
        let mut visits = self.script.visits.iter();
        let error = match visits.find_map(|visit| visit.fault_at(now)) {
            Some(Fault::Outage(error)) => Some(error),
            Some(Fault::Regional(error)) if self.number == FAULTY_REGION => Some(error),
            Some(Fault::Share(share)) if self.rng.f64() < share => Some(Error::Answered),
            Some(Fault::Regional(_) | Fault::Share(_)) | None => None,
        };
        let item = &self.schedule.as_ref().unwrap().item;
        let mut outcome = v1::ProbeOutcome {
            monitor_id: item.monitor_id.clone(),
            generation: item.generation,
            slot,
            confirmation_id,
            started_at_us: self.clock_us(),
            total_us: 1000,
            depth: v1::Step::ToolsList.into(),
            ..Default::default()
        };
        convert::outcome_into(&error.map_or(Outcome::Ok, failure), &mut outcome);
        let self_test = v1::Attestation {
            of_seq: self.spool.records.len() as u64,
            canaries_asked: ALL_CANARIES,
            canaries_ok: ALL_CANARIES,
            monitor_id: item.monitor_id.clone(),
            ..Default::default()
        };
        let records = &mut self.spool.records;
        records.push((Kind::Outcome(outcome), self.boot));
        if error.is_some() {
            records.push((Kind::Attestation(self_test), self.boot));
        }
        error.is_some()
    }

    /// Sends the records that the current stream has not carried, oldest first.
    async fn upload(&mut self) {
        while let Some(link) = &self.link
            && self.spool.sent < self.spool.records.len()
        {
            let record = |(kind, boot): &(Kind, u32)| v1::Record {
                kind: Some(kind.clone()),
                other_boot_id: if *boot == self.boot {
                    String::new()
                } else {
                    self.boot_id(*boot)
                },
            };
            let unsent = self.spool.records[self.spool.sent..].iter();
            let slice = v1::Slice {
                lane: self.spool.lane,
                first_seq: self.spool.sent as u64,
                records: unsent.take(limits::SLICE_RECORDS).map(record).collect(),
            };
            self.spool.sent += slice.records.len();
            let frame = v1::EvidenceFrame {
                session: link.session,
                slices: vec![slice],
                sent_at_us: self.clock_us(),
            };
            self.send(report_request::Message::Frame(frame)).await;
        }
    }

    async fn send(&mut self, message: report_request::Message) {
        let message = Some(message);
        if let Some(link) = &self.link
            && link
                .reports
                .send(v1::ReportRequest { message })
                .await
                .is_err()
        {
            self.link = None;
        }
    }
}

/// Waits for the next event of a connection. Never returns if there is no connection.
async fn receive(link: &mut Option<Link>) -> Received {
    let Some(link) = link else {
        return std::future::pending().await;
    };
    tokio::select! {
        biased;
        response = link.commands.message() => {
            let message = response.unwrap().and_then(|response| response.message);
            message.map_or(Received::Closed, Received::Command)
        }
        response = link.acks.message() => match response.unwrap().and_then(|it| it.message) {
            Some(report_response::Message::Ack(ack)) => Received::Ack(ack),
            _ => Received::Closed,
        },
        () = sleep_until(link.heartbeat_at) => {
            link.heartbeat_at += limits::HEARTBEAT;
            Received::HeartbeatDue
        }
    }
}

fn failure(error: Error) -> Outcome {
    let (phase, reason) = match error {
        Error::Answered => (Phase::Wait, Reason::Server5xx),
        Error::Unanswered => (Phase::Connect, Reason::TcpRefused),
    };
    Outcome::of_failure(Failure {
        step: Step::Discover,
        phase,
        reason,
    })
}
