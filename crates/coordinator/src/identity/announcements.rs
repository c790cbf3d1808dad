//! Announces each roster change that an agent causes exactly once. An announcement reassigns all
//! monitors and wakes every stream, so an agent that repeats its enrolment or keeps connecting
//! while locked must not trigger further ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::base::sync::ChangeSignal;
use crate::identity::roster::Member;

/// The enrolment time and lock time that were last announced for each member. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct RosterAnnouncements(Arc<Mutex<BTreeMap<String, Announced>>>);

type Announced = (u64, Option<u64>);

impl RosterAnnouncements {
    /// Notifies `changes`, unless the member's current state was already announced. Any later
    /// request can therefore announce a change, in case the request that made it was cancelled.
    pub(crate) fn announce(&self, member: &Member, changes: &ChangeSignal) {
        let state = (member.enrolled_at_ms, member.locked_at_ms);
        let mut announced = self.0.lock();
        if announced.insert(member.location.agent.clone(), state) != Some(state) {
            changes.notify();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_enrolment_and_each_lock_is_announced_once() {
        let (announced, changes) = (RosterAnnouncements::default(), ChangeSignal::default());
        for (agent, enrolled_at_ms, locked_at_ms, expected) in [
            ("a", 1, None, 1),
            ("b", 1, None, 2),
            ("a", 1, Some(5), 3),
            // An operator confirmed the agent, and then the copy connected again.
            ("a", 1, Some(9), 4),
            ("a", 12, None, 5),
        ] {
            let member = json!({
                "place": { "agent": agent, "region": "eu", "provider": "p" },
                "key_sha256": "", "generation": 0,
                "enrolled_at_ms": enrolled_at_ms, "locked_at_ms": locked_at_ms,
            });
            let member = serde_json::from_value(member).unwrap();
            for _ in 0..3 {
                announced.announce(&member, &changes);
                assert_eq!(*changes.subscribe().borrow(), expected, "{member:?}");
            }
        }
    }
}
