//! Decides which leases a replica claims and releases. Every replica computes the same targets
//! from the same view, so they need not talk to each other.

use aws_lc_rs::digest::{SHA256, digest};

use super::view::{LEADER, Replica, View};

/// The changes that bring one replica's leases closer to the target.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LeasePlan {
    pub(crate) claim: Vec<u16>,
    pub(crate) release: Vec<u16>,
}

/// Returns what the replica `me` should do next.
///
/// A shard is claimed only once it has no live owner, so its previous owner always releases it
/// first. The leader keeps its lease until it drains, because a change interrupts every agent.
pub(crate) fn plan(view: &View, me: &str) -> LeasePlan {
    let candidates: Vec<&Replica> = view.live().filter(|one| !one.is_draining).collect();
    let is_candidate = candidates.iter().any(|replica| replica.id == me);
    let mut plan = LeasePlan::default();
    for lease in 0..=LEADER {
        let is_target = target(&candidates, lease).is_some_and(|replica| replica.id == me);
        let is_kept = is_target || (lease == LEADER && is_candidate);
        match view.owner(lease) {
            None if is_target => plan.claim.push(lease),
            Some(owner) if owner.id == me && !is_kept => plan.release.push(lease),
            None | Some(_) => {}
        }
    }
    plan
}

/// Selects a lease's owner by rendezvous hashing, which moves only the leases of the replica that
/// joins or leaves. Replicas of different releases must agree on this function.
fn target<'a>(candidates: &[&'a Replica], lease: u16) -> Option<&'a Replica> {
    let weight = |replica: &&Replica| {
        let hash = digest(&SHA256, format!("{lease} {}", replica.id).as_bytes());
        hash.as_ref().first_chunk::<16>().copied()
    };
    candidates.iter().copied().max_by_key(weight)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::view::Contact;

    fn join(view: &mut View, id: &str) {
        view.owners.resize(usize::from(LEADER) + 1, None);
        view.replicas.push(Replica {
            id: id.to_owned(),
            incarnation: 1,
            contact: Contact::default(),
            is_draining: false,
            is_expired: false,
        });
    }

    /// Carries out every replica's plans until none is left. Returns the leases that were claimed.
    fn settle(view: &mut View) -> Vec<u16> {
        let mut claimed = Vec::new();
        for _ in 0..2 {
            for index in 0..view.replicas.len() {
                let plan = plan(view, &view.replicas[index].id);
                for lease in plan.release {
                    view.owners[usize::from(lease)] = None;
                }
                for lease in plan.claim {
                    view.owners[usize::from(lease)] = Some(index);
                    claimed.push(lease);
                }
            }
        }
        for replica in &view.replicas {
            assert_eq!(plan(view, &replica.id), LeasePlan::default());
        }
        claimed.sort_unstable();
        claimed
    }

    fn leases_of(view: &View, id: &str) -> Vec<u16> {
        let is_held = |lease: &u16| view.owner(*lease).is_some_and(|owner| owner.id == id);
        (0..=LEADER).filter(is_held).collect()
    }

    fn three() -> View {
        let mut view = View::default();
        for id in ["a", "b", "c"] {
            join(&mut view, id);
            let claimed = settle(&mut view);
            assert_eq!(claimed, leases_of(&view, id), "only the newcomer claims");
        }
        view
    }

    #[test]
    fn spreads_shards_and_keeps_the_leader() {
        let view = three();
        assert_eq!(view.owner(LEADER).unwrap().id, "a");
        let counts = ["a", "b", "c"].map(|id| leases_of(&view, id).len());
        assert_eq!(counts.iter().sum::<usize>(), 257);
        assert!(counts.iter().all(|n| (60..=110).contains(n)), "{counts:?}");
    }

    #[test]
    fn moves_only_the_leases_of_a_replica_that_leaves() {
        for is_planned in [true, false] {
            let mut view = three();
            let held = leases_of(&view, "a");
            view.replicas[0].is_draining = is_planned;
            view.replicas[0].is_expired = !is_planned;
            assert_eq!(settle(&mut view), held);
            assert!(leases_of(&view, "a").is_empty());
        }
    }

    #[test]
    fn does_not_claim_from_a_live_owner() {
        let mut view = three();
        view.replicas[0].is_draining = true;
        assert_eq!(plan(&view, "b"), LeasePlan::default());
    }
}
