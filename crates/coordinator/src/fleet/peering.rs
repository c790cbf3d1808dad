//! Decides which agents measure the network paths to which other agents, and holds the results.
//!
//! An agent becomes a ping target only at the address that it connects from, and only after the
//! coordinator has reached it there and verified its key. An agent therefore cannot direct the
//! mesh's traffic at a third party. Agents that were never reached measure paths but are not targets.
//! The same applies to private agents, whose addresses must not be disclosed.

mod manager;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use peer::KeyHash;
use rpc::v1;
use schedule::peers::{Place, choose, watchers};

use crate::fleet::connections::Identity;

pub(crate) use manager::PeerManager;

/// How long an agent stays a peer after it disconnects or stops answering. Path measurements are most
/// useful then, but its address may eventually pass to a third party.
const DISCONNECT_GRACE: Duration = Duration::from_secs(3600);
/// How often reachability is checked again: for a reachable agent, and for an unreachable one.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);
const RETRY_DELAY: Duration = Duration::from_secs(120);
/// Measurements of this age or older are not reported.
const MAX_MEASUREMENT_AGE: Duration = Duration::from_secs(60);

/// The peering state of one agent.
#[derive(Debug)]
struct PeerState {
    identity: Identity,
    key: KeyHash,
    /// The address at which the agent claims to answer pings.
    address: Option<SocketAddr>,
    /// Whether the agent answers at `address`. `None` until it has been checked.
    is_reachable: Option<bool>,
    /// Whether other agents ping `address`. This outlasts a failed check.
    is_target: bool,
    /// The first of the checks that have failed in a row.
    unreachable_since: Option<Instant>,
    next_check: Instant,
    streams: u32,
    disconnected_at: Instant,
    /// The agent's peers, indexed by their bit number in its reports.
    bits: Vec<Option<String>>,
    sent_list: v1::PeerList,
    must_send: bool,
    measurements: Vec<v1::PeerPath>,
    measured_at: Instant,
}

/// The measured network path from an agent to one of its peers.
#[derive(Debug, Clone)]
pub(crate) struct Path {
    pub(crate) agent: Identity,
    pub(crate) peer: Identity,
    pub(crate) measurement: v1::PeerPath,
}

/// Whether other agents can reach an agent.
#[derive(Debug, Clone)]
pub(crate) struct PeerStatus {
    pub(crate) agent: Identity,
    /// `None` if the agent does not offer an address or has not been checked yet.
    pub(crate) is_reachable: Option<bool>,
}

/// A pending check that the agent with this key answers at this address.
#[derive(Debug, Clone)]
struct ReachabilityCheck {
    agent: String,
    address: SocketAddr,
    key: KeyHash,
}

/// The peer assignments and path measurements of all agents.
#[derive(Debug, Default)]
pub(crate) struct Peering {
    agents: Mutex<BTreeMap<String, PeerState>>,
}

impl Peering {
    /// Records that an agent opened a watch stream from the address `from`. `port` is where it
    /// answers other agents, or 0 if it does not.
    pub(crate) fn stream_opened(
        &self,
        identity: &Identity,
        key: KeyHash,
        from: Option<SocketAddr>,
        port: u32,
        now: Instant,
    ) {
        let port = u16::try_from(port).ok().filter(|port| *port > 0);
        let address = from
            .zip(port)
            .filter(|_| !identity.is_private)
            .map(|(from, port)| SocketAddr::new(from.ip().to_canonical(), port));
        let mut agents = self.lock();
        let state = agents
            .entry(identity.agent.clone())
            .or_insert_with(|| PeerState {
                identity: identity.clone(),
                key,
                address: None,
                is_reachable: None,
                is_target: false,
                unreachable_since: None,
                next_check: now,
                streams: 0,
                disconnected_at: now,
                bits: Vec::new(),
                sent_list: v1::PeerList::default(),
                must_send: true,
                measurements: Vec::new(),
                measured_at: now,
            });
        if state.address != address || state.key != key {
            (state.is_reachable, state.next_check) = (None, now);
            state.is_target = false;
        }
        state.identity = identity.clone();
        (state.address, state.key) = (address, key);
        state.streams += 1;
        state.must_send = true;
    }

    /// Records that one of an agent's watch streams closed.
    pub(crate) fn stream_closed(&self, agent: &str, now: Instant) {
        if let Some(state) = self.lock().get_mut(agent) {
            state.streams = state.streams.saturating_sub(1);
            state.disconnected_at = now;
        }
    }

    /// Stores an agent's path measurements. Measurements for an outdated peer list are ignored.
    pub(crate) fn record_paths(&self, agent: &str, paths: &[v1::PeerPath], now: Instant) {
        if let Some(state) = self.lock().get_mut(agent) {
            let revision = state.sent_list.revision;
            let paths = paths.iter().take(state.bits.len());
            let paths = paths.filter(|path| path.revision == revision);
            let by_bit: BTreeMap<u32, v1::PeerPath> = paths.map(|path| (path.bit, *path)).collect();
            state.measurements = by_bit.into_values().collect();
            state.measured_at = now;
        }
    }

    /// Removes agents that are not in `members`, have a different key, or have been disconnected
    /// for too long. `members` maps agent names to key hashes in hexadecimal.
    fn retain_members(&self, members: &BTreeMap<String, String>, now: Instant) {
        self.lock().retain(|agent, state| {
            let is_member = members.get(agent) == Some(&hex::encode(state.key));
            let is_recent = state.streams > 0
                || now.saturating_duration_since(state.disconnected_at) < DISCONNECT_GRACE;
            is_member && is_recent
        });
    }

    /// Returns up to `limit` reachability checks that are due.
    fn due_checks(&self, limit: usize, now: Instant) -> Vec<ReachabilityCheck> {
        let mut agents = self.lock();
        let due = agents
            .iter_mut()
            .filter(|(_, state)| state.next_check <= now);
        let checks = due.filter_map(|(agent, state)| {
            let address = state.address?;
            state.next_check = now + RETRY_DELAY;
            Some(ReachabilityCheck {
                agent: agent.clone(),
                address,
                key: state.key,
            })
        });
        checks.take(limit).collect()
    }

    /// Records the result of a check, unless the agent's address or key has changed meanwhile.
    fn record_check(&self, check: &ReachabilityCheck, is_reachable: bool, now: Instant) {
        if let Some(state) = self.lock().get_mut(&check.agent)
            && state.address == Some(check.address)
            && state.key == check.key
        {
            state.is_reachable = Some(is_reachable);
            let since = state.unreachable_since.unwrap_or(now);
            state.unreachable_since = (!is_reachable).then_some(since);
            state.is_target = is_reachable || state.is_target && now < since + DISCONNECT_GRACE;
            state.next_check = now
                + if is_reachable {
                    RECHECK_INTERVAL
                } else {
                    RETRY_DELAY
                };
        }
    }

    /// Returns the peer lists to send: those that changed, and those of newly connected agents.
    fn pending_lists(&self) -> Vec<(String, v1::PeerList)> {
        let mut agents = self.lock();
        let candidates = agents.iter().map(|(agent, state)| Place {
            agent,
            region: &state.identity.region,
            provider: &state.identity.provider,
            is_reachable: state.is_target,
        });
        let candidates: Vec<Place<'_>> = candidates.collect();
        let chosen = choose(&candidates);
        let watchers = watchers(&chosen);
        let mut wanted = BTreeMap::new();
        for (agent, peers) in &chosen {
            let keys = watchers.get(agent).into_iter().flatten();
            let keys = keys.filter_map(|watcher| Some(agents.get(*watcher)?.key.to_vec()));
            let peers = peers.iter().filter_map(|name| {
                let state = agents.get(*name)?;
                let peer = v1::Peer {
                    agent_id: (*name).to_owned(),
                    address: state.address?.to_string(),
                    public_key_sha256: state.key.to_vec(),
                    bit: 0,
                };
                Some((peer.agent_id.clone(), peer))
            });
            let list = v1::PeerList {
                watcher_keys_sha256: keys.collect(),
                ..Default::default()
            };
            wanted.insert(
                (*agent).to_owned(),
                (peers.collect::<BTreeMap<_, _>>(), list),
            );
        }
        let mut lists = Vec::new();
        for (agent, (peers, list)) in wanted {
            if let Some(state) = agents.get_mut(&agent)
                && state.update_list(peers, list)
            {
                lists.push((agent, state.sent_list.clone()));
            }
        }
        lists
    }

    /// Marks an agent's list to be sent again, because it could not be delivered.
    fn mark_unsent(&self, agent: &str) {
        if let Some(state) = self.lock().get_mut(agent) {
            state.must_send = true;
        }
    }

    /// Returns all paths with a recent measurement.
    pub(crate) fn paths(&self, now: Instant) -> Vec<Path> {
        let agents = self.lock();
        let is_recent = |state: &&PeerState| {
            now.saturating_duration_since(state.measured_at) < MAX_MEASUREMENT_AGE
        };
        let mut paths = Vec::new();
        for state in agents.values().filter(is_recent) {
            for measurement in &state.measurements {
                let bit = usize::try_from(measurement.bit).unwrap_or(usize::MAX);
                let peer = state.bits.get(bit).and_then(Option::as_ref);
                if let Some(peer) = peer.and_then(|peer| agents.get(peer)) {
                    paths.push(Path {
                        agent: state.identity.clone(),
                        peer: peer.identity.clone(),
                        measurement: *measurement,
                    });
                }
            }
        }
        paths
    }

    /// Returns the reachability of all agents, sorted by name.
    pub(crate) fn statuses(&self) -> Vec<PeerStatus> {
        let agents = self.lock();
        let status = |state: &PeerState| PeerStatus {
            agent: state.identity.clone(),
            is_reachable: state.address.and(state.is_reachable),
        };
        agents.values().map(status).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, PeerState>> {
        self.agents.lock()
    }
}

impl PeerState {
    /// Replaces the peer list. Existing peers keep their bit numbers. Returns whether the list must
    /// be sent to the agent.
    fn update_list(
        &mut self,
        mut peers: BTreeMap<String, v1::Peer>,
        mut list: v1::PeerList,
    ) -> bool {
        for bit in &mut self.bits {
            bit.take_if(|peer| !peers.contains_key(peer));
        }
        for name in peers.keys() {
            if !self.bits.iter().flatten().any(|peer| peer == name) {
                match self.bits.iter_mut().find(|bit| bit.is_none()) {
                    Some(free) => *free = Some(name.clone()),
                    None => self.bits.push(Some(name.clone())),
                }
            }
        }
        for (bit, name) in self.bits.iter().enumerate() {
            let peer = name.as_ref().and_then(|name| peers.remove(name));
            list.peers.extend(peer.map(|peer| v1::Peer {
                bit: u32::try_from(bit).unwrap_or(u32::MAX),
                ..peer
            }));
        }
        list.revision = self.sent_list.revision;
        let is_new = list != self.sent_list;
        if is_new {
            list.revision += 1;
            self.sent_list = list;
        }
        std::mem::take(&mut self.must_send) || is_new
    }
}

#[cfg(test)]
mod tests;
