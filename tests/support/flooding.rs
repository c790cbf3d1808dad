//! What floods a coordinator: an agent that says too much, messages that are too large, connections that say
//! nothing, keys that nobody knows.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rpc::{limits, v1};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpSocket;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tonic::{Code, Streaming};

use crate::member::Member;

/// Before somebody who was cut off connects again.
const AGAIN: Duration = Duration::from_secs(1);

/// A monitor as outcomes name it: those of another generation are not judged.
#[derive(Debug, Clone)]
pub struct Watched {
    id: model::MonitorId,
    generation: u64,
}

impl Watched {
    /// The one that the API shows so.
    ///
    /// # Panics
    /// Where that is no monitor.
    #[must_use]
    pub fn of(shown: &serde_json::Value) -> Self {
        Self {
            id: shown["id"].as_str().unwrap().parse().unwrap(),
            generation: shown["generation"].as_u64().unwrap(),
        }
    }
}

/// A stream on which a member of the mesh hands outcomes in, as many as it likes.
pub struct Report {
    requests: mpsc::Sender<v1::ReportRequest>,
    answers: Streaming<v1::ReportResponse>,
    session: u64,
    /// Frames that may be on their way: who sends more is cut off.
    credit: usize,
    /// The next sequence of each lane.
    next: BTreeMap<u16, u64>,
}

impl Report {
    /// Opens one.
    ///
    /// # Panics
    /// Where the coordinator does not take it.
    pub async fn open(member: &Member) -> Self {
        let (requests, mut answers) = member.report().await;
        let opened = answers.message().await.unwrap().unwrap().message;
        let Some(v1::report_response::Message::Opened(opened)) = opened else {
            panic!("{opened:?}");
        };
        Self {
            requests,
            answers,
            session: opened.session,
            credit: opened.credit_records as usize / limits::FRAME_RECORDS,
            next: BTreeMap::new(),
        }
    }

    /// Hands in so many more outcomes of a monitor; how many of its lane are acknowledged then.
    ///
    /// # Panics
    /// Where the coordinator does not take them.
    pub async fn hand_in(&mut self, monitor: &Watched, count: u64) -> u64 {
        let next = self.next.entry(monitor.id.lane()).or_default();
        let frames = frames(self.session, monitor, *next, count);
        *next += count;
        let waiting = frames.len();
        let on_the_way = Semaphore::new(self.credit);
        let sending = async {
            for frame in frames {
                on_the_way.acquire().await.unwrap().forget();
                self.requests.send(frame).await.unwrap();
            }
        };
        let hearing = async {
            let mut acknowledged = 0;
            for _ in 0..waiting {
                let answer = self.answers.message().await.unwrap().unwrap().message;
                let Some(v1::report_response::Message::Ack(ack)) = answer else {
                    panic!("{answer:?}");
                };
                acknowledged = ack.lanes[0].prefix_end;
                on_the_way.add_permits(1);
            }
            acknowledged
        };
        tokio::join!(sending, hearing).1
    }
}

/// So many outcomes, from a sequence on, as frames of one lane.
fn frames(session: u64, monitor: &Watched, first: u64, count: u64) -> Vec<v1::ReportRequest> {
    let lane = monitor.id.lane();
    let outcome = |seq: u64| v1::ProbeOutcome {
        monitor_id: monitor.id.to_string(),
        generation: monitor.generation,
        slot: seq,
        started_at_us: seq,
        kind: v1::OutcomeKind::Ok.into(),
        total_us: 20_000,
        ..Default::default()
    };
    let record = |seq: u64| v1::Record {
        kind: Some(v1::record::Kind::Outcome(outcome(seq))),
        ..Default::default()
    };
    let all_end = first + count;
    let firsts = (first..all_end).step_by(limits::FRAME_RECORDS);
    let frames = firsts.map(|first| {
        let end = all_end.min(first + limits::FRAME_RECORDS as u64);
        v1::EvidenceFrame {
            session,
            slices: vec![v1::Slice {
                lane: lane.into(),
                first_seq: first,
                records: (first..end).map(record).collect(),
            }],
            sent_at_us: end,
        }
    });
    let message = |frame| Some(v1::report_request::Message::Frame(frame));
    frames
        .map(|frame| v1::ReportRequest {
            message: message(frame),
        })
        .collect()
}

/// Sends a frame of 10 MB: the code with which the stream ends.
pub async fn too_large(member: &Member) -> Code {
    let (requests, mut answers) = member.report().await;
    let record = v1::Record {
        other_boot_id: "x".repeat(10 << 20),
        ..Default::default()
    };
    let frame = v1::EvidenceFrame {
        session: 1,
        slices: vec![v1::Slice {
            records: vec![record],
            ..Default::default()
        }],
        ..Default::default()
    };
    let message = Some(v1::report_request::Message::Frame(frame));
    // The stream may end before all of it is sent.
    let _ = requests.send(v1::ReportRequest { message }).await;
    loop {
        match answers.message().await {
            Ok(Some(_)) => {}
            Ok(None) => return Code::Ok,
            Err(status) => return status.code(),
        }
    }
}

/// Connections on which nothing is ever said. Those that are cut off come again; all end when it is dropped.
pub struct Silence {
    open: Arc<AtomicUsize>,
    opened: Arc<AtomicUsize>,
    _connections: JoinSet<()>,
}

impl Silence {
    /// Connects from each of these addresses, as often as it is named.
    pub fn begin(to: SocketAddr, from: impl IntoIterator<Item = Ipv4Addr>) -> Self {
        let (open, opened) = (Arc::default(), Arc::default());
        let mut connections = JoinSet::new();
        for from in from {
            let (open, opened) = (Arc::clone(&open), Arc::clone(&opened));
            connections.spawn(silent(to, from, open, opened));
        }
        Self {
            open,
            opened,
            _connections: connections,
        }
    }

    /// How many there are now.
    #[must_use]
    pub fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// How many there ever were.
    #[must_use]
    pub fn opened(&self) -> usize {
        self.opened.load(Ordering::Relaxed)
    }
}

async fn silent(to: SocketAddr, from: Ipv4Addr, open: Arc<AtomicUsize>, opened: Arc<AtomicUsize>) {
    loop {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        if let Ok(mut stream) = socket.connect(to).await {
            open.fetch_add(1, Ordering::Relaxed);
            opened.fetch_add(1, Ordering::Relaxed);
            // Either end of it is one.
            let _ = stream.read_u8().await;
            open.fetch_sub(1, Ordering::Relaxed);
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// A client of the API with a key that is not known, on one connection.
pub struct Stranger {
    request: String,
    answers: Lines<BufReader<OwnedReadHalf>>,
    write: OwnedWriteHalf,
}

impl Stranger {
    /// Connects from an address.
    ///
    /// # Panics
    /// Where it cannot.
    pub async fn connect(from: Ipv4Addr, to: SocketAddr) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        let (read, write) = socket.connect(to).await.unwrap().into_split();
        Self {
            request: format!(
                "GET /api/v1/monitors HTTP/1.1\r\nhost: {to}\r\nauthorization: Bearer plxk_file_0123456789\r\n\r\n"
            ),
            answers: BufReader::new(read).lines(),
            write,
        }
    }

    /// Asks so often, without waiting for answers between; how often it was refused.
    ///
    /// # Panics
    /// Where the connection ends.
    pub async fn ask(&mut self, count: usize) -> usize {
        let asking = async {
            for _ in 0..count {
                self.write.write_all(self.request.as_bytes()).await.unwrap();
            }
        };
        let hearing = async {
            let mut refused = 0;
            while refused < count {
                let line = self.answers.next_line().await.unwrap().unwrap();
                // Bodies have no end of line: the next head follows on the same one.
                refused +=
                    usize::from(line.contains("HTTP/1.1 401") || line.contains("HTTP/1.1 429"));
            }
            refused
        };
        tokio::join!(asking, hearing).1
    }
}
