//! The leader's end of a link to one data plane.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use verdict::Ms;

use super::{Owners, Route, STALE_AFTER};
use crate::cluster::messages::Messages;
use crate::control::requests::RequestHandler;
use crate::fleet::requests::Request;
use crate::identity::roster::{self, Member};
use crate::replica::protocol::{self, Call, MAX_BATCH, Reply, ToLeader, ToOwner};
use crate::scheduling::assignment::Assigner;
use crate::scheduling::placement::Update;
use crate::status::monitor_states::Digest;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The queue of messages for one replica, and the calls that wait for its reply.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) replica: String,
    /// Changes cannot wait, so this has no limit. A replica that stops reading is disconnected.
    queue: mpsc::UnboundedSender<ToOwner>,
    calls: Mutex<BTreeMap<u64, oneshot::Sender<Reply>>>,
    next_call: AtomicU64,
    /// The latest digest of the replica.
    pub(super) digest: Mutex<Option<Box<Digest>>>,
}

impl Link {
    /// Creates a link, and returns it with the receiver of its queue.
    pub(super) fn new(replica: String) -> (Arc<Self>, mpsc::UnboundedReceiver<ToOwner>) {
        #[expect(clippy::disallowed_methods, reason = "see `Link::queue`")]
        let (queue, queued) = mpsc::unbounded_channel();
        let link = Self {
            replica,
            queue,
            calls: Mutex::default(),
            next_call: AtomicU64::default(),
            digest: Mutex::default(),
        };
        (Arc::new(link), queued)
    }

    /// Queues a message. It is dropped if the link has ended.
    pub(super) fn send(&self, message: ToOwner) {
        let _ = self.queue.send(message);
    }

    /// Makes a call. Returns `None` if there is no reply in time.
    pub(super) async fn call(&self, call: Call) -> Option<Reply> {
        let number = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (sender, reply) = oneshot::channel();
        self.calls.lock().insert(number, sender);
        self.queue.send(ToOwner::Call(number, call)).ok()?;
        // A late reply or the end of the link removes the entry.
        timeout(CALL_TIMEOUT, reply).await.ok()?.ok()
    }
}

impl Owners {
    /// Serves the link from a replica's data plane until it ends.
    pub(crate) async fn serve_link(
        &self,
        replica: String,
        (sender, receiver): Messages,
        assigner: &Assigner,
        requests: &RequestHandler,
    ) {
        let (link, queued) = Link::new(replica);
        self.add_link(&link);
        let (subscribed, subscriptions) = mpsc::channel(model::monitor::SHARDS.into());
        let loaded = &assigner.assignments.loaded;
        if loaded.is_open() {
            tokio::select! {
                () = write(queued, &sender) => {}
                () = self.read(&link, receiver, subscribed, requests) => {}
                () = self.send_state(&link, subscriptions, assigner, &sender) => {}
            }
        } else {
            link.send(ToOwner::Loading);
            // The replica then connects again, and repeats its subscriptions and summaries.
            tokio::select! {
                () = write(queued, &sender) => {}
                () = self.read_while_loading(&link, receiver, requests) => {}
                () = loaded.wait() => {}
            }
        }
        for route in self.routes.lock().iter_mut() {
            route.link.take_if(|known| Arc::ptr_eq(known, &link));
        }
        self.remove_link(&link);
        link.calls.lock().clear();
    }

    /// Handles the messages that verdicts depend on, which need no loaded monitor.
    async fn read_while_loading(
        &self,
        link: &Arc<Link>,
        mut receiver: mpsc::Receiver<Bytes>,
        requests: &RequestHandler,
    ) {
        while let Some(bytes) = receiver.recv().await {
            for message in protocol::decode(&bytes) {
                if let ToLeader::Request(request @ Request::Confirm { .. }) = message {
                    requests.handle(request);
                } else if let ToLeader::Digest(digest) = message {
                    self.set_digest(link, digest);
                }
            }
        }
    }

    async fn read(
        &self,
        link: &Arc<Link>,
        mut receiver: mpsc::Receiver<Bytes>,
        subscribed: mpsc::Sender<(u64, Vec<u16>)>,
        requests: &RequestHandler,
    ) {
        while let Some(bytes) = receiver.recv().await {
            for message in protocol::decode(&bytes) {
                match message {
                    ToLeader::Subscribe { number, shards } => {
                        let mut routes = self.routes.lock();
                        for shard in &shards {
                            if let Some(route) = routes.get_mut(usize::from(*shard)) {
                                route.link = Some(Arc::clone(link));
                            }
                        }
                        if subscribed.try_send((number, shards)).is_err() {
                            return;
                        }
                    }
                    ToLeader::Summaries(summaries) => {
                        for (id, summary) in summaries {
                            if self
                                .link_of(id.shard())
                                .is_some_and(|it| Arc::ptr_eq(&it, link))
                            {
                                self.summaries.update(id.as_str(), summary);
                            }
                        }
                    }
                    ToLeader::Progress {
                        shards,
                        stored_before,
                        is_backlog_stalled,
                        last_evidence,
                    } => {
                        if self.is_misrouted(link, &shards, Instant::now()) {
                            return;
                        }
                        self.record_progress(link, &shards, stored_before, is_backlog_stalled);
                        self.last_evidence
                            .fetch_max(last_evidence.unwrap_or_default(), Ordering::Relaxed);
                    }
                    ToLeader::Digest(digest) => self.set_digest(link, digest),
                    ToLeader::Sync(number) => link.send(ToOwner::Synced(number)),
                    ToLeader::Request(request) => requests.handle(request),
                    ToLeader::Reply(number, reply) => {
                        if let Some(caller) = link.calls.lock().remove(&number) {
                            let _ = caller.send(reply);
                        }
                    }
                }
            }
        }
    }

    /// Sends the state of the agents, and then the monitors of each subscription. Returns if the
    /// store fails, so that the replica connects and subscribes again.
    async fn send_state(
        &self,
        link: &Link,
        mut subscriptions: mpsc::Receiver<(u64, Vec<u16>)>,
        assigner: &Assigner,
        connection: &mpsc::Sender<Bytes>,
    ) {
        let sent = async {
            let members = roster::members(&assigner.store).await?;
            self.send_agents(link, members.into_iter().map(agent_update));
            while let Some((number, shards)) = subscriptions.recv().await {
                let (mut after, is_wanted) = (None, |shard| shards.contains(&shard));
                while let Some(next) = assigner.resend(after.as_ref(), is_wanted).await? {
                    after = Some(next);
                    // The link's queue has no limit, so go no faster than the replica reads.
                    while connection.capacity() < connection.max_capacity() {
                        tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
                    }
                }
                link.send(ToOwner::Complete(number));
            }
            Ok::<(), store::StoreError>(())
        };
        if let Err(error) = sent.await {
            tracing::warn!(replica = link.replica, %error, "cannot send monitors to a replica; retrying");
        }
    }

    /// Returns whether `link` serves an overdue shard that is not routed to it. A former owner's late
    /// subscription causes that. The link must then end, so that the replica subscribes again.
    fn is_misrouted(&self, link: &Arc<Link>, served: &[u16], now: Instant) -> bool {
        let is_misrouted = |route: &Route| {
            let is_routed = route.link.as_ref().is_some_and(|it| Arc::ptr_eq(it, link));
            let since = route.reported.or_else(|| self.loaded_at.get().copied());
            !is_routed && since.is_some_and(|at| now > at + STALE_AFTER)
        };
        let routes = self.routes.lock();
        let route_of = |shard: &u16| routes.get(usize::from(*shard));
        served.iter().filter_map(route_of).any(is_misrouted)
    }

    fn record_progress(
        &self,
        link: &Arc<Link>,
        shards: &[u16],
        stored_before: Ms,
        is_stalled: bool,
    ) {
        let is_routed =
            |route: &&mut Route| route.link.as_ref().is_some_and(|it| Arc::ptr_eq(it, link));
        let mut routes = self.routes.lock();
        let mut was_stale = false;
        for shard in shards {
            if let Some(route) = routes.get_mut(usize::from(*shard)).filter(is_routed) {
                route.reported = Some(Instant::now());
                route.served_since = route.served_since.or(route.reported);
                route.is_backlog_stalled = is_stalled;
                if std::mem::take(&mut route.is_stale) {
                    was_stale = true;
                } else {
                    route.stored_before = stored_before;
                }
            }
        }
        if was_stale {
            link.send(ToOwner::ResendSummaries);
        }
    }
}

async fn write(mut queued: mpsc::UnboundedReceiver<ToOwner>, sender: &mpsc::Sender<Bytes>) {
    let mut batch = Vec::new();
    while queued.recv_many(&mut batch, MAX_BATCH).await > 0 {
        if sender.send(protocol::encode(&batch)).await.is_err() {
            return;
        }
        batch.clear();
    }
}

/// Returns the update that gives an agent its stored state.
fn agent_update(member: Member) -> Update {
    let agent = member.location.agent;
    if member.revoked_at_ms.is_some() {
        return Update::RemoveAgent(agent);
    }
    Update::Quarantine {
        agent,
        is_quarantined: member.quarantined_at_ms.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock::MonotonicClock;

    #[test]
    fn owner_subscribes_again_if_its_shard_is_routed_to_a_former_owner() {
        let now = Instant::now();
        let owners = Owners::new(MonotonicClock::new(
            now.into_std(),
            jiff::Timestamp::UNIX_EPOCH,
        ));
        let [former, owner] = ["former", "owner"].map(|id| Link::new(id.to_owned()).0);
        owners.routes.lock()[1].link = Some(Arc::clone(&owner));
        owners.routes.lock()[2].link = Some(former);
        owners.expect_reports();
        let later = Instant::now() + 2 * STALE_AFTER;
        assert!(
            !owners.is_misrouted(&owner, &[1, 2], now),
            "it may be moving"
        );
        assert!(!owners.is_misrouted(&owner, &[1], later));
        assert!(owners.is_misrouted(&owner, &[1, 2], later));
    }
}
