//! What evaluation needs from the agents.
//!
//! In a cluster, these requests travel from the owner of a shard to the leader, which holds the
//! agents' watch streams.

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use verdict::{Ms, Transition};

/// Maximum number of waiting requests. It allows for an outage of thousands of monitors at once.
const QUEUE_CAPACITY: usize = 65_536;

/// One request about a monitor.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// An agent should probe now. See `v1::ConfirmationRequest` for the fields.
    Confirm {
        agent: String,
        monitor: String,
        generation: u64,
        to_step: String,
        /// Always 0. A replica of release 0.10.0 requires it.
        timeout_ms: u32,
        with_calls: bool,
        is_complete: bool,
    },
    /// All probes of the monitor's origin should pause for this long.
    Pause { monitor: String, pause: Ms },
    /// Traceroutes may explain this transition.
    Trace {
        monitor: String,
        transition: Box<Transition>,
    },
    /// An agent should upload a tool list.
    ToolList {
        agent: String,
        monitor: String,
        fingerprint: String,
    },
}

/// The queue of requests. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Requests(mpsc::Sender<Request>);

impl Requests {
    /// Creates the queue and its receiver.
    pub(crate) fn channel() -> (Self, mpsc::Receiver<Request>) {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        (Self(sender), receiver)
    }

    /// Queues a request, or drops it if the queue is full. No verdict depends on a request, because
    /// scheduled probes continue.
    pub(crate) fn send(&self, request: Request) {
        let _ = self.0.try_send(request);
    }
}
