//! Holds a relay's backend sessions open: one for each live replica.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{StreamExt as _, StreamMap};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;

use super::messages::{self, FromBackend, Hello, ToBackend};
use super::router::BackendId;
use super::{Replicas, backend};
use crate::grpc::intake::Intake;

/// Maximum number of messages queued for one backend. This holds more frames than an agent's credit
/// allows, unless the frames are small.
const QUEUE_CAPACITY: usize = 128;
/// How long to wait before opening another session with a replica.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The ID of a replica, or `None` for this one.
type Target = Option<String>;

struct Link {
    target: Target,
    queue: mpsc::Sender<ToBackend>,
    /// Stops the task that writes to the pipe, which waits forever if the replica is frozen.
    _writer: Option<DropGuard>,
}

/// The open sessions, and the replicas that are waiting for one.
pub(super) struct Links {
    intake: Arc<Intake>,
    replicas: Arc<dyn Replicas>,
    hello: Hello,
    open: BTreeMap<BackendId, Link>,
    responses: StreamMap<BackendId, BoxStream<'static, FromBackend>>,
    /// When to connect to each replica that has no session.
    retries: BTreeMap<Target, Instant>,
}

impl Links {
    pub(super) fn new(intake: Arc<Intake>, replicas: Arc<dyn Replicas>, hello: Hello) -> Self {
        Self {
            intake,
            replicas,
            hello,
            open: BTreeMap::new(),
            responses: StreamMap::new(),
            retries: BTreeMap::new(),
        }
    }

    /// Sets the other live replicas. Returns the sessions that this closes.
    pub(super) fn set_replicas(
        &mut self,
        others: &BTreeSet<String>,
        now: Instant,
    ) -> Vec<BackendId> {
        let is_live = |target: &Target| target.as_ref().is_none_or(|id| others.contains(id));
        let gone = self.open.iter().filter(|(_, link)| !is_live(&link.target));
        let gone: Vec<BackendId> = gone.map(|(backend, _)| *backend).collect();
        for backend in &gone {
            self.close(*backend, now);
        }
        self.retries.retain(|target, _| is_live(target));
        for target in others.iter().cloned().map(Some).chain([None]) {
            if self.open.values().all(|link| link.target != target) {
                self.retries.entry(target).or_insert(now);
            }
        }
        gone
    }

    /// Closes a session, and schedules the next one with its replica.
    pub(super) fn close(&mut self, backend: BackendId, now: Instant) {
        self.responses.remove(&backend);
        if let Some(link) = self.open.remove(&backend) {
            self.retries.insert(link.target, now + RETRY_DELAY);
        }
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.retries.values().min().copied()
    }

    /// Opens the sessions that are due, and returns them.
    pub(super) fn connect_due(&mut self, now: Instant) -> Vec<BackendId> {
        let due = self.retries.extract_if(.., |_, at| *at <= now);
        let due: Vec<Target> = due.map(|(target, _)| target).collect();
        due.into_iter().map(|target| self.connect(target)).collect()
    }

    fn connect(&mut self, target: Target) -> BackendId {
        self.hello.attempt += 1;
        let id = self.hello.attempt;
        let (queue, requests) = mpsc::channel(QUEUE_CAPACITY);
        // A new queue has capacity.
        let _ = queue.try_send(ToBackend::Hello(self.hello.clone()));
        let closed = tokio_stream::once(Status::unavailable("the session ended").into());
        let writer = if let Some(replica) = &target {
            let pipe = self.replicas.open(replica);
            let responses = messages::decode(pipe.receiver);
            self.responses.insert(id, Box::pin(responses.chain(closed)));
            let stop = CancellationToken::new();
            let write = messages::encode(requests, pipe.sender);
            tokio::spawn(stop.clone().run_until_cancelled_owned(write));
            Some(stop.drop_guard())
        } else {
            let (sender, responses) = mpsc::channel(backend::QUEUE_CAPACITY);
            let responses = ReceiverStream::new(responses);
            self.responses.insert(id, Box::pin(responses.chain(closed)));
            let requests = ReceiverStream::new(requests);
            tokio::spawn(backend::serve(Arc::clone(&self.intake), requests, sender));
            None
        };
        self.open.insert(
            id,
            Link {
                target,
                queue,
                _writer: writer,
            },
        );
        id
    }

    /// Waits for a message from any session. A session's last message is `Closed`.
    pub(super) async fn next(&mut self) -> Option<(BackendId, FromBackend)> {
        self.responses.next().await
    }

    /// Queues a message. Returns `false` if the queue is full. A message for a session that has
    /// ended is dropped, because [`Self::next`] is about to report the reason.
    pub(super) fn send(&self, backend: BackendId, message: ToBackend) -> bool {
        let Some(link) = self.open.get(&backend) else {
            return true;
        };
        !matches!(
            link.queue.try_send(message),
            Err(mpsc::error::TrySendError::Full(_))
        )
    }

    /// Queues a message for every session whose queue is not full.
    pub(super) fn broadcast(&self, message: &ToBackend) {
        for backend in self.open.keys() {
            self.send(*backend, message.clone());
        }
    }

    /// Returns the sessions whose queue is full.
    pub(super) fn full(&self) -> impl Iterator<Item = BackendId> {
        let full = self
            .open
            .iter()
            .filter(|(_, link)| link.queue.capacity() == 0);
        full.map(|(backend, _)| *backend)
    }
}
