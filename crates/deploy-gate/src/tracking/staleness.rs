//! Decides when a decision no longer answers a repeated request, so that a new gate starts.

use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use super::history::{History, differ};
use super::unix_ms;
use crate::Ms;

/// A client that has been told of a rollback, and asks again after this pause, is trying again.
const RETRY_PAUSE: Ms = 30_000;

/// What has happened since a gate was decided.
#[derive(Debug, Clone, Copy, Default)]
pub struct Present {
    /// Whether the monitor has an outage, or the latest probes of most agents failed.
    pub is_failing: bool,
    /// Since when the verdict has been `up`.
    pub up_since: Option<Ms>,
    /// When the client that started the gate last received its rollback.
    pub reported_at: Option<Ms>,
}

/// What a request with the key of a gate receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// The gate as it is.
    Same,
    /// `pending`, until the armed gate rolls back or the probes succeed again.
    Withheld,
    /// An error, until the gate with this ID is decided. A new gate would end that one, and the
    /// request may only be a late poll.
    Blocked(u64),
    /// A new gate.
    New,
}

impl Present {
    /// Returns whether the probes contradict a promotion. A person's decision does not rest on them.
    #[must_use]
    pub fn contradicts(&self, gate: &Gate) -> bool {
        self.is_failing && gate.decision == Decision::Promote && gate.overridden.is_none()
    }

    /// A controller that polls must learn of a rollback before its key can start another gate.
    fn is_retry(&self, gate: &Gate, now: Ms) -> bool {
        let has_moved_on = |(since, reported_at): (Ms, Ms)| {
            Some(since) > gate.decided_at.map(unix_ms) || reported_at + RETRY_PAUSE <= now
        };
        gate.decision == Decision::Rollback
            && gate.overridden.is_none()
            && !self.is_failing
            && self
                .up_since
                .zip(self.reported_at)
                .is_some_and(has_moved_on)
    }
}

impl History {
    /// Decides whether a request with the key of `gate` is a new attempt.
    #[must_use]
    pub fn repeat(&self, gate: &Gate, present: Present, now: Ms) -> Repeat {
        let mut successors = self
            .gates
            .iter()
            .filter(|it| it.id > gate.id && differ(it.version.as_ref(), gate.version.as_ref()));
        let pending = successors.clone().find(|it| it.decided_at.is_none());
        let is_replaced = gate.decision == Decision::Promote && successors.next().is_some();
        match (present.contradicts(gate), pending) {
            (true, _) if gate.armed_until.is_some() => Repeat::Withheld,
            (true, Some(other)) => Repeat::Blocked(other.id),
            (true, None) => Repeat::New,
            (false, None) if is_replaced || present.is_retry(gate, now) => Repeat::New,
            (false, _) => Repeat::Same,
        }
    }
}

#[cfg(test)]
mod tests {
    use api_types::Time;

    use super::*;

    #[test]
    fn a_rollback_stands_until_it_is_known_and_the_client_tries_again() {
        let mut gate = Gate::new(1, "docs", Time::from_unix_ms(0));
        (gate.decision, gate.decided_at) =
            (Decision::Rollback.into(), Some(Time::from_unix_ms(10_000)));
        for (up_since, reported_at, expected) in [
            (Some(20_000), None, Repeat::Same),
            (Some(20_000), Some(50_000), Repeat::New),
            (None, Some(11_000), Repeat::Same),
            (Some(0), Some(50_000), Repeat::Same),
            (Some(0), Some(11_000), Repeat::New),
        ] {
            let present = Present {
                is_failing: false,
                up_since,
                reported_at,
            };
            assert_eq!(
                History::default().repeat(&gate, present, 60_000),
                expected,
                "{present:?}"
            );
        }
    }

    #[test]
    fn a_contradicted_promotion_ends_no_running_gate() {
        let at = Time::from_unix_ms(0);
        let [mut gate, next] = [1, 2].map(|id| {
            let mut gate = Gate::new(id, "docs", at);
            gate.version = Some(id.to_string());
            gate
        });
        (gate.decision, gate.decided_at) = (Decision::Promote.into(), Some(at));
        let (mut history, present) = (
            History::default(),
            Present {
                is_failing: true,
                ..Present::default()
            },
        );
        assert_eq!(history.repeat(&gate, present, 1), Repeat::New);
        history.gates.push(next);
        assert_eq!(history.repeat(&gate, present, 1), Repeat::Blocked(2));
        gate.armed_until = Some(at);
        assert_eq!(history.repeat(&gate, present, 1), Repeat::Withheld);
    }
}
