//! Tests of peer selection and path measurements.
//!
//! An agent pings its *peers*, and its *watchers* are the agents that ping it. A peer's *bit* is
//! the index, from 0 to 63, by which the agent's reports refer to that peer.

use super::*;

fn identity(agent: &str, is_private: bool) -> Identity {
    let (region, provider) = agent.split_once('-').unwrap();
    Identity {
        agent: agent.to_owned(),
        region: region.to_owned(),
        provider: provider.to_owned(),
        is_private,
    }
}

fn key(agent: &str) -> KeyHash {
    let mut key = [0; 32];
    key[..agent.len()].copy_from_slice(agent.as_bytes());
    key
}

fn from() -> Option<SocketAddr> {
    Some("203.0.113.9:50000".parse().unwrap())
}

/// Returns a `Peering` in which all of these agents are connected and reachable.
fn fleet(agents: &[&str], now: Instant) -> Peering {
    let peering = Peering::default();
    for agent in agents {
        peering.stream_opened(&identity(agent, false), key(agent), from(), 7444, now);
    }
    for check in peering.due_checks(100, now) {
        peering.record_check(&check, true, now);
    }
    peering
}

fn names(list: &v1::PeerList) -> Vec<(&str, u32)> {
    let peers = list.peers.iter();
    peers.map(|peer| (&peer.agent_id[..], peer.bit)).collect()
}

fn list_of(lists: &[(String, v1::PeerList)], agent: &str) -> v1::PeerList {
    let found = lists.iter().find(|(name, _)| name == agent);
    found.unwrap().1.clone()
}

#[test]
fn only_reachable_agents_become_peers_and_learn_their_watchers() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    // Add an unreachable agent, one without a peer port, and a private one.
    peering.stream_opened(&identity("ap-c", false), key("ap-c"), from(), 7444, now);
    peering.stream_opened(&identity("sa-d", false), key("sa-d"), from(), 0, now);
    peering.stream_opened(&identity("in-e", true), key("in-e"), from(), 7444, now);
    let checks = peering.due_checks(100, now);
    assert_eq!(checks.len(), 1, "{checks:?}");
    peering.record_check(&checks[0], false, now);
    let lists = peering.pending_lists();
    let mut peers_of_c: Vec<&str> = Vec::new();
    let list = list_of(&lists, "ap-c");
    peers_of_c.extend(names(&list).iter().map(|(name, _)| *name));
    peers_of_c.sort_unstable();
    assert_eq!(peers_of_c, ["eu-a", "us-b"]);
    assert_eq!(list.watcher_keys_sha256, [[0; 0]; 0]);
    let list = list_of(&lists, "eu-a");
    assert_eq!(names(&list), [("us-b", 0)]);
    let peer = &list.peers[0];
    assert_eq!(peer.address, "203.0.113.9:7444");
    assert_eq!(peer.public_key_sha256, key("us-b"));
    assert_eq!(
        list.watcher_keys_sha256.len(),
        4,
        "all other agents watch it"
    );
    assert_eq!(peering.pending_lists(), [], "no list has changed");
}

#[test]
fn resends_the_list_after_a_reconnect_or_a_failed_send() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    let first = peering.pending_lists();
    peering.stream_opened(&identity("eu-a", false), key("eu-a"), from(), 7444, now);
    let again = peering.pending_lists();
    assert_eq!(again.len(), 1);
    assert_eq!(list_of(&again, "eu-a"), list_of(&first, "eu-a"));
    peering.mark_unsent("us-b");
    assert_eq!(peering.pending_lists().len(), 1);
}

#[test]
fn peers_keep_their_bits_and_free_bits_are_reused() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b", "ap-c"], now);
    let before = list_of(&peering.pending_lists(), "eu-a");
    assert_eq!(names(&before), [("ap-c", 0), ("us-b", 1)]);
    let members = ["eu-a", "us-b", "sa-d"].map(|name| (name.to_owned(), hex::encode(key(name))));
    peering.retain_members(&members.into(), now);
    peering.stream_opened(&identity("sa-d", false), key("sa-d"), from(), 7444, now);
    for check in peering.due_checks(100, now) {
        peering.record_check(&check, true, now);
    }
    let after = list_of(&peering.pending_lists(), "eu-a");
    assert_eq!(names(&after), [("sa-d", 0), ("us-b", 1)]);
    assert_eq!(after.revision, before.revision + 1);
}

/// A disconnected agent stays a peer for a while. An agent whose key was replaced does not.
#[test]
fn disconnected_members_stay_peers_for_the_grace_period() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    peering.pending_lists();
    let members: BTreeMap<String, String> = ["eu-a", "us-b"]
        .map(|name| (name.to_owned(), hex::encode(key(name))))
        .into();
    peering.stream_closed("us-b", now);
    peering.retain_members(&members, now + DISCONNECT_GRACE / 2);
    assert_eq!(peering.pending_lists(), []);
    peering.retain_members(&members, now + DISCONNECT_GRACE);
    assert_eq!(names(&list_of(&peering.pending_lists(), "eu-a")), []);
    let other: BTreeMap<String, String> = [("eu-a".to_owned(), hex::encode(key("x")))].into();
    peering.retain_members(&other, now);
    assert!(peering.statuses().is_empty(), "its key has changed");
}

#[test]
fn a_peer_that_stops_answering_is_measured_for_the_grace_period() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    peering.pending_lists();
    let check_at = |at| {
        for check in peering.due_checks(100, at) {
            peering.record_check(&check, check.agent == "eu-a", at);
        }
        peering.pending_lists()
    };
    let first = now + RECHECK_INTERVAL;
    assert_eq!(check_at(first), []);
    assert_eq!(peering.statuses()[1].is_reachable, Some(false));
    assert_eq!(check_at(first + DISCONNECT_GRACE / 2), []);
    assert_eq!(
        names(&list_of(&check_at(first + DISCONNECT_GRACE), "eu-a")),
        []
    );
}

#[test]
fn reports_only_recent_measurements_for_the_current_list() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    let revision = list_of(&peering.pending_lists(), "eu-a").revision;
    let path = |bit, revision| v1::PeerPath {
        bit,
        revision,
        connected: true,
        // Ten pings were either answered or lost, and one of them was lost.
        judged: 10,
        lost: 1,
        ..Default::default()
    };
    let many = vec![path(0, revision + 1); 1000];
    peering.record_paths("eu-a", &many, now);
    assert!(peering.paths(now).is_empty());
    peering.record_paths("eu-a", &[path(0, revision)], now);
    // Duplicate measurements of one path produce one row.
    peering.record_paths("eu-a", &[path(0, revision), path(0, revision)], now);
    peering.record_paths("us-b", &[path(9, revision)], now);
    let shown = peering.paths(now);
    assert_eq!(shown.len(), 1);
    assert_eq!(
        (&shown[0].agent.agent[..], &shown[0].peer.agent[..]),
        ("eu-a", "us-b")
    );
    assert!(peering.paths(now + MAX_MEASUREMENT_AGE).is_empty());
}

/// A new address is checked before it is given to other agents.
#[test]
fn checks_a_changed_address_before_distributing_it() {
    let now = tokio::time::Instant::now().into_std();
    let peering = fleet(&["eu-a", "us-b"], now);
    peering.pending_lists();
    let moved = Some("203.0.113.77:50000".parse().unwrap());
    peering.stream_opened(&identity("us-b", false), key("us-b"), moved, 7444, now);
    assert_eq!(names(&list_of(&peering.pending_lists(), "eu-a")), []);
    let checks = peering.due_checks(100, now);
    assert_eq!(checks[0].address.to_string(), "203.0.113.77:7444");
    peering.record_check(&checks[0], true, now);
    let list = list_of(&peering.pending_lists(), "eu-a");
    assert_eq!(list.peers[0].address, "203.0.113.77:7444");
}
