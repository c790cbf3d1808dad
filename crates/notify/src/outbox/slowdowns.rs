//! Finds the incidents whose next message needs fresh figures.

use assessment::Cause;

use super::{Ms, Outbox};

/// How long before a message its figures are read. The caller asks at least once a second.
const LEAD_TIME: Ms = 3000;
/// Maximum number of incidents in one answer, because a page waits while they are read.
const MAX_INCIDENTS: usize = 32;

/// Returns the open incidents about slow servers for which a message or a digest may soon be due.
/// Pass each to [`Outbox::handle_incident_detail`] again, with its present figures.
#[must_use]
pub fn due_slowdowns(outbox: &Outbox, now: Ms) -> Vec<u64> {
    let is_slowdown = |id: &u64| {
        outbox.live.get(id).is_some_and(|live| {
            let mut members = live.context.facts.values();
            !live.incident.is_resolved() && members.any(|facts| Cause::Latency.is_in(Some(facts)))
        })
    };
    let soon = now + LEAD_TIME;

    let timers = outbox.timers.iter().take_while(|(at, _)| *at <= soon);
    let mut due = Vec::from_iter(timers.map(|(_, id)| *id));
    for (channel, queue) in &outbox.queues {
        if queue.digest.due_at.is_some_and(|at| at <= soon) {
            let awaits_digest = |id: &u64| {
                outbox
                    .thread(*id, channel)
                    .is_some_and(|it| it.awaits_digest)
            };
            due.extend(outbox.tracked.keys().copied().filter(awaits_digest));
        }
    }
    Vec::from_iter(due.into_iter().filter(is_slowdown).take(MAX_INCIDENTS))
}
