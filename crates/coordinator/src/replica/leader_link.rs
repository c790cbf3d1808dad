//! A data plane's end of its link to the leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::MonitorId;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::protocol::{self, Call, MAX_BATCH, Refusal, Reply, ToLeader, ToOwner};
use super::shards::Shards;
use crate::cluster::messages;
use crate::cluster::peers::{Peers, Purpose};
use crate::cluster::view::{LEADER, LEASE_TIME, Replica, View};
use crate::fleet::connections::Fleet;
use crate::fleet::requests::Request;
use crate::monitors::contracts::Contracts;
use crate::scheduling::placement::Update;
use crate::status::detail;
use crate::status::monitor_states::MonitorStates;
use crate::status::reader::{StatusReader, Unavailable};

/// How often the leader is sent the progress of this data plane.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Changes of summaries are collected for this long, so that they are sent together.
const SUMMARY_DELAY: Duration = Duration::from_millis(10);
const SUMMARIES_PER_MESSAGE: usize = 512;
/// How often the digest is checked for changes.
const DIGEST_INTERVAL: Duration = Duration::from_millis(50);
/// The next check is later by this much for each byte of the digest, which limits the traffic and
/// the time spent under the lock when many monitors fail.
const DIGEST_DELAY_PER_BYTE: Duration = Duration::from_micros(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The link has ended.
struct Closed;

/// Keeps a data plane connected to whichever replica is the leader.
#[derive(Debug)]
pub(crate) struct LeaderLink {
    pub(crate) peers: Arc<Peers>,
    pub(crate) view: watch::Receiver<Arc<View>>,
    pub(crate) shards: Arc<Shards>,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) contracts: Arc<Contracts>,
    pub(crate) fleet: Arc<Fleet>,
}

impl LeaderLink {
    /// Runs until the task is aborted. `requests` holds what evaluation needs from the agents.
    pub(crate) async fn run(self, mut requests: mpsc::Receiver<Request>) {
        let mut view = self.view.clone();
        let (mut linked_at, mut has_warned) = (Instant::now(), false);
        loop {
            let leader = view.borrow_and_update().owner(LEADER).cloned();
            if let Some(leader) = leader {
                let is_leader =
                    |view: &View| view.owner(LEADER).is_some_and(|it| it.is_same(&leader));
                let result = tokio::select! {
                    result = self.link(&leader, &mut requests) => result,
                    _ = view.wait_for(|view| !is_leader(view)) => Ok(()),
                };
                self.shards.unsubscribe();
                // Nothing updates them until the next link, which sends them all again.
                self.states.withdraw_digests(Instant::now().into_std());
                match result {
                    Ok(()) => (linked_at, has_warned) = (Instant::now(), false),
                    Err(error) if !has_warned && linked_at.elapsed() > 2 * LEASE_TIME => {
                        has_warned = true;
                        let address = &leader.contact.address;
                        tracing::error!(%address, %error, "cannot connect to the leader; check its --cluster-advertise, and that the replicas can reach each other");
                    }
                    Err(_) => {}
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Serves one link until it ends. Fails if the link cannot be opened.
    async fn link(
        &self,
        leader: &Replica,
        requests: &mut mpsc::Receiver<Request>,
    ) -> std::io::Result<()> {
        let purpose = Purpose::Link(self.peers.id().to_owned());
        let (sender, receiver) = messages::spawn(self.peers.open(leader, purpose).await?);
        // These are out of date. Evaluators ask again for what they still need.
        while requests.try_recv().is_ok() {}
        let (resend, is_loading) = (Notify::new(), Notify::new());
        let report = async {
            tokio::select! {
                _ = self.report(&sender, &resend) => {}
                () = is_loading.notified() => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.receive(receiver, &sender, &resend, &is_loading) => {}
            () = report => {}
            _ = self.synchronise(&sender) => {}
            _ = share(&self.states, &sender) => {}
            _ = forward(requests, &sender) => {}
        }
        Ok(())
    }

    async fn receive(
        &self,
        mut receiver: mpsc::Receiver<Bytes>,
        sender: &mpsc::Sender<Bytes>,
        resend: &Notify,
        is_loading: &Notify,
    ) {
        let mut calls = JoinSet::new();
        while let Some(bytes) = receiver.recv().await {
            for message in protocol::decode(&bytes) {
                match message {
                    ToOwner::Update(update) => {
                        if let Update::RemoveAgent(agent) = &update {
                            self.fleet.remove(agent);
                        }
                        self.shards.apply(update);
                    }
                    ToOwner::Complete(number) => self.shards.complete(number).await,
                    ToOwner::Synced(number) => self.shards.admission.leader_sync.complete(number),
                    ToOwner::Digest(replica, digest) => {
                        let (digest, now) = (digest.map(|it| *it), Instant::now().into_std());
                        self.states.apply_digest(&replica, digest, now);
                    }
                    ToOwner::Loading => is_loading.notify_one(),
                    ToOwner::ResendSummaries => resend.notify_one(),
                    ToOwner::Call(number, call) => {
                        let (reply, sender) = (self.answer(call), sender.clone());
                        calls.spawn(async move {
                            let _ = send(&sender, &[ToLeader::Reply(number, reply.await)]).await;
                        });
                    }
                }
            }
            while calls.try_join_next().is_some() {}
            tokio::task::yield_now().await;
        }
    }

    fn answer(&self, call: Call) -> impl Future<Output = Reply> + use<> {
        let (states, contracts) = (Arc::clone(&self.states), Arc::clone(&self.contracts));
        let serving = self.shards.serving();
        let is_served = move |id: &MonitorId| serving.binary_search(&id.shard()).is_ok();
        async move {
            match call {
                Call::Details(requests) => {
                    let details = detail::answer(&states, &requests).await.into_iter();
                    let served = details
                        .zip(&requests)
                        .map(|(detail, request)| detail.filter(|_| is_served(&request.monitor)));
                    Reply::Details(served.collect())
                }
                Call::Approve(approval) if is_served(&approval.monitor) => {
                    Reply::Approved(contracts.approve(&approval).await.map_err(Refusal::from))
                }
                Call::Approve(_) => {
                    Reply::Approved(Err(Refusal::Unavailable(Unavailable.to_string())))
                }
            }
        }
    }

    /// Makes the round trips that report streams ask for, one at a time.
    async fn synchronise(&self, sender: &mpsc::Sender<Bytes>) -> Result<(), Closed> {
        let sync = &self.shards.admission.leader_sync;
        loop {
            let number = sync.next_request().await;
            // On a new link, the reply could overtake the monitors that the leader sends again.
            while self.shards.await_leader() {
                sleep(RETRY_DELAY).await;
            }
            send(sender, &[ToLeader::Sync(number)]).await?;
            sync.wait_for(number).await;
        }
    }

    /// Subscribes to new shards, and keeps the leader's summaries of the served ones current.
    async fn report(&self, sender: &mpsc::Sender<Bytes>, resend: &Notify) -> Result<(), Closed> {
        let reader = StatusReader::local(Arc::clone(&self.states));
        let mut shard_changes = self.shards.changes.subscribe();
        let mut changes = self.states.summaries().subscribe();
        let mut serving = Vec::new();
        for number in 0.. {
            shard_changes.mark_unchanged();
            let shards = self.shards.subscribe(number);
            if !shards.is_empty() {
                send(sender, &[ToLeader::Subscribe { number, shards }]).await?;
            }
            // The leader accepts reports only for the shards that are routed to this link.
            let before = std::mem::replace(&mut serving, self.shards.subscribed());
            if serving
                .iter()
                .any(|shard| before.binary_search(shard).is_err())
            {
                changes = self.states.summaries().subscribe();
            }
            let stored_before = reader.stored_before();
            loop {
                let changed = changes.drain(SUMMARIES_PER_MESSAGE);
                if changed.is_empty() {
                    break;
                }
                let changed = changed.into_iter().filter_map(|(name, summary)| {
                    let id: MonitorId = name.parse().ok()?;
                    serving
                        .binary_search(&id.shard())
                        .ok()
                        .map(|_| (id, summary))
                });
                send(sender, &[ToLeader::Summaries(changed.collect())]).await?;
            }
            let progress = ToLeader::Progress {
                shards: serving.clone(),
                stored_before,
                is_backlog_stalled: reader.is_backlog_stalled(),
                last_evidence: reader.last_evidence(),
            };
            send(sender, &[progress]).await?;
            tokio::select! {
                () = changes.changed() => sleep(SUMMARY_DELAY).await,
                () = resend.notified() => serving.clear(),
                _ = shard_changes.changed() => {}
                () = sleep(PROGRESS_INTERVAL) => {}
            }
        }
        Ok(())
    }
}

/// Sends the digest at once, and again whenever it has changed.
async fn share(states: &MonitorStates, sender: &mpsc::Sender<Bytes>) -> Result<(), Closed> {
    let mut sent = Bytes::new();
    loop {
        let digest = Box::new(states.digest(Instant::now().into_std()));
        let message = protocol::encode(&[ToLeader::Digest(digest)]);
        if message != sent {
            sender.send(message.clone()).await.map_err(|_| Closed)?;
            sent = message;
        }
        let size = u32::try_from(sent.len()).unwrap_or(u32::MAX);
        sleep(DIGEST_INTERVAL + DIGEST_DELAY_PER_BYTE * size).await;
    }
}

async fn forward(
    requests: &mut mpsc::Receiver<Request>,
    sender: &mpsc::Sender<Bytes>,
) -> Result<(), Closed> {
    let mut batch = Vec::new();
    while requests.recv_many(&mut batch, MAX_BATCH).await > 0 {
        let messages: Vec<ToLeader> = batch.drain(..).map(ToLeader::Request).collect();
        send(sender, &messages).await?;
    }
    Ok(())
}

async fn send(sender: &mpsc::Sender<Bytes>, messages: &[ToLeader]) -> Result<(), Closed> {
    sender
        .send(protocol::encode(messages))
        .await
        .map_err(|_| Closed)
}
