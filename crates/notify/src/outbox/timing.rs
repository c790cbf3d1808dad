//! What the outbox knows about the clock and about its own absences.

use super::{MINUTE, Ms, Outbox};

/// After a longer absence, as with a restored backup, the stored incidents may be over.
const LONG_ABSENCE: Ms = 10 * MINUTE;
/// How long reminders and escalations then wait for fresh results. New alerts do not wait.
const RESULTS_WAIT: Ms = 5 * MINUTE;

/// When reminders are sent, and when old deliveries are deleted.
#[derive(Debug, Default)]
pub struct Timing {
    /// The time by which deliveries expire. It does not follow a jump of the clock.
    pub trusted: Option<Ms>,
    /// When the coordinator last ran.
    pub last_active: Option<Ms>,
    held_until: Ms,
}

impl Timing {
    /// Returns the timing of an outbox.
    pub const fn of(outbox: &mut Outbox) -> &mut Self {
        &mut outbox.timing
    }

    /// Records that the coordinator is running. Call this before any other input.
    pub fn handle_activity(&mut self, now: Ms) {
        let was_absent = self
            .last_active
            .replace(now)
            .is_some_and(|at| at + LONG_ABSENCE < now);
        let latest = now + RESULTS_WAIT;
        self.held_until = if was_absent {
            latest
        } else {
            self.held_until.min(latest)
        };
    }

    /// Returns the end of the wait for fresh results, for an incident from before the absence.
    pub(super) fn hold(&self, raised_at: Ms, now: Ms) -> Option<Ms> {
        (now < self.held_until && raised_at + RESULTS_WAIT < self.held_until)
            .then_some(self.held_until)
    }
}
