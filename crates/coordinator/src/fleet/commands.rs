//! Sends immediate requests to agents over their open watch streams: confirmation probes, pauses,
//! on-demand probes, traceroutes, tool list uploads, certificate renewals and peer lists.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rpc::v1::watch_response::Message;
use rpc::{unknown_options, v1};
use tokio::sync::mpsc;

/// Maximum number of commands queued for a slow agent. Further commands are dropped. Dropped
/// confirmation requests are counted. The limit allows for thousands of monitors that fail at once,
/// and a queue only allocates memory for the commands that it holds.
const QUEUE_CAPACITY: usize = 16_384;

/// An open watch stream.
#[derive(Debug)]
struct Stream {
    number: u64,
    sender: mpsc::Sender<Message>,
    unknown_options: Vec<&'static str>,
    /// `false` if the agent probes through a proxy, or its platform has no traceroute.
    can_trace: bool,
}

/// The command queues of the connected agents.
#[derive(Debug, Default)]
pub(crate) struct Commands {
    agents: Mutex<BTreeMap<String, Stream>>,
    next_stream: AtomicU64,
    confirmations_requested: AtomicU64,
    confirmations_dropped: AtomicU64,
    pauses_sent: AtomicU64,
}

impl Commands {
    /// Registers an agent's watch stream, replacing any older one. Returns the stream's number and
    /// the receiver of its commands.
    pub(crate) fn open(
        &self,
        agent: &str,
        hello: &v1::WatchHello,
    ) -> (u64, mpsc::Receiver<Message>) {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let number = self.next_stream.fetch_add(1, Ordering::Relaxed);
        let stream = Stream {
            number,
            sender,
            unknown_options: unknown_options(hello),
            can_trace: hello.traces,
        };
        self.lock().insert(agent.to_owned(), stream);
        (number, receiver)
    }

    /// Unregisters a stream, unless a newer stream of the same agent has replaced it.
    pub(crate) fn close(&self, agent: &str, number: u64) {
        let mut agents = self.lock();
        if agents
            .get(agent)
            .is_some_and(|stream| stream.number == number)
        {
            agents.remove(agent);
        }
    }

    /// Asks an agent for a confirmation probe. The request is dropped if the agent is disconnected
    /// or its queue is full.
    pub(crate) fn request_confirmation(&self, agent: &str, request: v1::ConfirmationRequest) {
        let number = self.confirmations_requested.fetch_add(1, Ordering::Relaxed);
        let request = v1::ConfirmationRequest {
            confirmation_id: format!("c{number}"),
            ..request
        };
        if self.send(agent, Message::Confirm(request)).is_none() {
            self.confirmations_dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Asks an agent to pause probing targets. A disconnected agent misses the request, and backs
    /// off when the target rate-limits it too.
    pub(crate) fn request_pause(&self, agent: &str, hold: v1::Hold) {
        if self.send(agent, Message::Hold(hold)).is_some() {
            self.pauses_sent.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Asks an agent to upload a tool list. If the agent is disconnected, the request is dropped,
    /// and an agent is asked again a minute later.
    pub(crate) fn request_tool_list(&self, agent: &str, request: v1::SurfaceRequest) {
        let _ = self.send(agent, Message::Surface(request));
    }

    /// Returns whether an agent has an open watch stream.
    pub(crate) fn is_connected(&self, agent: &str) -> bool {
        self.lock().contains_key(agent)
    }

    /// Returns whether an agent is connected and knows a monitor option.
    pub(crate) fn knows_option(&self, agent: &str, name: &str) -> bool {
        self.lock()
            .get(agent)
            .is_some_and(|it| !it.unknown_options.contains(&name))
    }

    /// Returns whether an agent is connected and can run a traceroute.
    pub(crate) fn can_trace(&self, agent: &str) -> bool {
        self.lock()
            .get(agent)
            .is_some_and(|stream| stream.can_trace)
    }

    /// Requests a traceroute. Returns the number of the stream, or `None` if it was not queued.
    pub(crate) fn request_trace(&self, agent: &str, request: v1::TraceRequest) -> Option<u64> {
        self.send(agent, Message::Trace(request))
    }

    /// Starts or cancels an on-demand probe. Returns the number of the stream, or `None` if the
    /// message was not queued.
    pub(crate) fn send_on_demand(&self, agent: &str, message: Message) -> Option<u64> {
        self.send(agent, message)
    }

    /// Asks one agent, or all connected agents if `agent` is `None`, to renew their certificates.
    /// An agent whose queue is full renews on its normal schedule.
    pub(crate) fn request_renewal(&self, agent: Option<&str>, request: v1::RenewalRequest) {
        let agents = self.lock();
        let recipients = agents
            .iter()
            .filter(|(name, _)| agent.is_none_or(|agent| agent == *name));
        for (_, stream) in recipients {
            let _ = stream.sender.try_send(Message::Renewal(request));
        }
    }

    /// Sends an agent its peer list. Returns whether the list was queued.
    pub(crate) fn send_peers(&self, agent: &str, list: v1::PeerList) -> bool {
        self.send(agent, Message::Peers(list)).is_some()
    }

    /// Queues a message and returns the stream's number. Returns `None` if the agent is not
    /// connected or its queue is full.
    fn send(&self, agent: &str, message: Message) -> Option<u64> {
        let agents = self.lock();
        let stream = agents.get(agent)?;
        let sent = stream.sender.try_send(message);
        sent.is_ok().then_some(stream.number)
    }

    /// Returns the number of pause requests sent.
    pub(crate) fn pause_count(&self) -> u64 {
        self.pauses_sent.load(Ordering::Relaxed)
    }

    /// Returns the number of confirmation probes requested, and how many of those were dropped.
    pub(crate) fn confirmation_counts(&self) -> (u64, u64) {
        let requested = self.confirmations_requested.load(Ordering::Relaxed);
        (
            requested,
            self.confirmations_dropped.load(Ordering::Relaxed),
        )
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Stream>> {
        self.agents.lock()
    }
}
