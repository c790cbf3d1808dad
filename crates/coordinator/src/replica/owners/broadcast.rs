//! The state that every data plane needs, whichever shards it has: the digests of the other
//! replicas, and which agents are quarantined or revoked. A new link receives all of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Owners;
use super::link::Link;
use crate::replica::protocol::ToOwner;
use crate::scheduling::placement::Update;
use crate::status::monitor_states::Digest;

type Links = BTreeMap<String, Arc<Link>>;

impl Owners {
    /// Adds a link in place of the replica's earlier one, and sends it the other digests.
    pub(super) fn add_link(&self, link: &Arc<Link>) {
        let mut links = self.links.lock();
        links.insert(link.replica.clone(), Arc::clone(link));
        for other in links.values() {
            if let Some(digest) = other.digest.lock().clone() {
                link.send(ToOwner::Digest(other.replica.clone(), Some(digest)));
            }
        }
    }

    /// Removes a link and withdraws its digest, unless a newer link has replaced it.
    pub(super) fn remove_link(&self, link: &Arc<Link>) {
        let mut links = self.links.lock();
        if is_current(&links, link) {
            links.remove(&link.replica);
            for other in links.values() {
                other.send(ToOwner::Digest(link.replica.clone(), None));
            }
        }
    }

    /// Stores a replica's digest, and sends it to the other replicas.
    pub(super) fn set_digest(&self, link: &Arc<Link>, digest: Box<Digest>) {
        let links = self.links.lock();
        if is_current(&links, link) {
            for other in links.values().filter(|other| !Arc::ptr_eq(other, link)) {
                other.send(ToOwner::Digest(link.replica.clone(), Some(digest.clone())));
            }
            *link.digest.lock() = Some(digest);
        }
    }

    /// Sends an update to every replica.
    pub(super) fn broadcast(&self, update: &Update) {
        // The lock is held during delivery, so that `send_agents` cannot overtake a newer update.
        let mut agents = self.agents.lock();
        agents.extend(agent_of(update).map(|agent| (agent.clone(), update.clone())));
        for link in self.links.lock().values() {
            link.send(ToOwner::Update(update.clone()));
        }
    }

    /// Sends the state of every agent to one replica. An update that was broadcast takes precedence
    /// over `stored`, which may have been read before it.
    pub(super) fn send_agents(&self, link: &Link, stored: impl Iterator<Item = Update>) {
        let agents = self.agents.lock();
        let is_latest = |it: &Update| agent_of(it).is_some_and(|agent| !agents.contains_key(agent));
        for update in stored.filter(is_latest).chain(agents.values().cloned()) {
            link.send(ToOwner::Update(update));
        }
    }
}

fn is_current(links: &Links, link: &Arc<Link>) -> bool {
    let current = links.get(&link.replica);
    current.is_some_and(|current| Arc::ptr_eq(current, link))
}

const fn agent_of(update: &Update) -> Option<&String> {
    if let Update::Quarantine { agent, .. } | Update::RemoveAgent(agent) = update {
        return Some(agent);
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::sync::mpsc::UnboundedReceiver;

    use super::*;
    use crate::base::clock::MonotonicClock;
    use crate::scheduling::placement::RemoteOwners as _;

    fn owners() -> Owners {
        let now = tokio::time::Instant::now().into_std();
        Owners::new(MonotonicClock::new(now, jiff::Timestamp::UNIX_EPOCH))
    }

    fn connect(owners: &Owners, replica: &str) -> (Arc<Link>, UnboundedReceiver<ToOwner>) {
        let (link, queued) = Link::new(replica.to_owned());
        owners.add_link(&link);
        (link, queued)
    }

    fn drain(queued: &mut UnboundedReceiver<ToOwner>) -> Value {
        json!(Vec::from_iter(std::iter::from_fn(|| queued
            .try_recv()
            .ok())))
    }

    #[test]
    fn digest_reaches_the_other_replicas_until_its_link_ends() {
        let owners = owners();
        let (first, mut to_first) = connect(&owners, "first");
        let (_second, mut to_second) = connect(&owners, "second");
        owners.set_digest(&first, Box::default());
        let (_late, mut to_late) = connect(&owners, "late");
        let sent = json!([{ "Digest": ["first", Digest::default()] }]);
        assert_eq!(drain(&mut to_first), json!([]));
        assert_eq!(drain(&mut to_second), sent);
        assert_eq!(drain(&mut to_late), sent);

        let (again, mut to_again) = connect(&owners, "first");
        owners.set_digest(&first, Box::default());
        owners.remove_link(&first);
        assert_eq!(drain(&mut to_again), json!([]));
        assert_eq!(drain(&mut to_second), json!([]));
        owners.remove_link(&again);
        assert_eq!(
            drain(&mut to_second),
            json!([{ "Digest": ["first", null] }])
        );
    }

    #[test]
    fn new_link_receives_the_changes_of_agents_that_it_missed() {
        let quarantine = |agent: &str, is_quarantined| Update::Quarantine {
            agent: agent.to_owned(),
            is_quarantined,
        };
        let revoke = |agent: &str| Update::RemoveAgent(agent.to_owned());
        let owners = owners();
        owners.send(quarantine("b", false));
        owners.send(revoke("c"));
        let (link, mut queued) = connect(&owners, "late");
        let stored = [revoke("a"), quarantine("b", true), quarantine("c", false)];
        owners.send_agents(&link, stored.into_iter());
        let expected = [revoke("a"), quarantine("b", false), revoke("c")];
        assert_eq!(drain(&mut queued), json!(expected.map(ToOwner::Update)));
    }
}
