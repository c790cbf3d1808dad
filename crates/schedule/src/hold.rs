//! Pauses ("holds") probes of targets that rate-limit.
//!
//! A monitor that receives HTTP 429 is paused for the requested time. The limit may apply to the
//! whole origin, so the origin's other monitors also pause, for a shorter time, and then try for
//! themselves. The coordinator can also request a pause because other agents were rate-limited.
//! Missed slots report which of the two causes applies.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Minimum duration of a pause.
pub(crate) const SHORTEST: Duration = Duration::from_secs(1);
/// Maximum duration of a pause, whatever the origin requests.
pub(crate) const LONGEST: Duration = Duration::from_secs(3600);
/// Maximum time for which an origin's other monitors pause because one was rate-limited. The
/// coordinator's back-off requests have the same limit.
pub(crate) const LONGEST_OF_OTHERS: Duration = Duration::from_secs(300);
/// Maximum number of entries. Beyond it, the entry that expires first is evicted. A gateway may
/// rate-limit every monitor of an agent, and each monitor's health URL too.
const MAX_ENTRIES: usize = 65_536;
/// Minimum number of entries at which expired ones are swept.
const MIN_SWEEP_SIZE: usize = 64;

/// Why an agent has paused its probes of an origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Held {
    /// The origin rate-limited this agent.
    Limited,
    /// The coordinator requested the pause because the origin rate-limited other agents.
    Told,
}

#[derive(Debug, Clone, Copy, Default)]
struct Deadlines {
    limited: Option<Instant>,
    requested: Option<Instant>,
    /// Before this time, [`Holds::hold_others`] does not pause the origin again.
    grace_until: Option<Instant>,
}

impl Deadlines {
    fn end(&self) -> Option<Instant> {
        self.limited.max(self.requested)
    }

    /// Returns when the entry can be removed.
    fn expires_at(&self) -> Option<Instant> {
        self.end().max(self.grace_until)
    }
}

/// The active pauses, keyed by origin or by an individual rate-limited target. They are not
/// persisted, so a restarted agent may send one request too early.
#[derive(Debug, Default)]
pub struct Holds {
    origins: BTreeMap<String, Deadlines>,
    /// Number of entries that triggers the next sweep: twice as many as remained after the last
    /// one.
    sweep_at_len: usize,
}

impl Holds {
    /// Pauses an origin for `pause` from now, clamped between [`SHORTEST`] and [`LONGEST`]. An
    /// existing longer pause is kept.
    pub fn hold(&mut self, origin: &str, why: Held, pause: Duration, now: Instant) {
        self.sweep(now);
        let until = now + pause.clamp(SHORTEST, LONGEST);
        let held = self.origins.entry(origin.to_owned()).or_default();
        let end = match why {
            Held::Limited => &mut held.limited,
            Held::Told => &mut held.requested,
        };
        *end = (*end).max(Some(until));
        if self.origins.len() > MAX_ENTRIES {
            let first = self
                .origins
                .iter()
                .min_by_key(|(_, held)| held.expires_at());
            if let Some(first) = first.map(|(origin, _)| origin.clone()) {
                self.origins.remove(&first);
            }
        }
    }

    /// Pauses all monitors of an origin because one of them was rate-limited. `pause` is clamped
    /// between [`SHORTEST`] and [`LONGEST_OF_OTHERS`].
    ///
    /// Further calls are ignored until `turn` after the pause has ended, so that each monitor gets
    /// to probe once.
    pub fn hold_others(&mut self, origin: &str, pause: Duration, turn: Duration, now: Instant) {
        let grace_until = self.origins.get(origin).and_then(|held| held.grace_until);
        if grace_until.is_some_and(|end| end > now) {
            return;
        }
        let pause = pause.clamp(SHORTEST, LONGEST_OF_OTHERS);
        self.hold(origin, Held::Limited, pause, now);
        if let Some(held) = self.origins.get_mut(origin) {
            held.grace_until = Some(now + pause + turn);
        }
    }

    /// Returns when the origin's pause ends, or `None` if it is not paused.
    #[must_use]
    pub fn until(&self, origin: &str, now: Instant) -> Option<Instant> {
        let end = self.origins.get(origin)?.end();
        end.filter(|end| *end > now)
    }

    /// Returns why the origin is paused, or `None` if it is not.
    #[must_use]
    pub fn held(&self, origin: &str, now: Instant) -> Option<Held> {
        let held = self.origins.get(origin)?;
        let is_active = |end: Option<Instant>| end.is_some_and(|end| end > now);
        if is_active(held.limited) {
            Some(Held::Limited)
        } else {
            is_active(held.requested).then_some(Held::Told)
        }
    }

    fn sweep(&mut self, now: Instant) {
        if self.origins.len() < self.sweep_at_len {
            return;
        }
        self.origins
            .retain(|_, held| held.expires_at().is_some_and(|end| end > now));
        self.sweep_at_len = (self.origins.len() * 2).clamp(MIN_SWEEP_SIZE, MAX_ENTRIES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(
        clippy::disallowed_methods,
        reason = "the tests need an arbitrary starting instant"
    )]
    fn start() -> Instant {
        Instant::now()
    }

    const A: &str = "https://a.example";
    const B: &str = "https://b.example";

    #[test]
    fn pause_lasts_as_requested_within_limits() {
        let s = Duration::from_secs;
        let table = [
            (s(30), s(30)),
            (Duration::ZERO, SHORTEST),
            (s(3600), s(3600)),
            (s(1_000_000), LONGEST),
        ];
        for (asked, held) in table {
            let t = start();
            let mut holds = Holds::default();
            holds.hold(A, Held::Limited, asked, t);
            let last = t + held - Duration::from_millis(1);
            assert_eq!(holds.held(A, last), Some(Held::Limited), "{asked:?}");
            assert_eq!(holds.held(A, t + held), None, "{asked:?}");
            assert_eq!(holds.held(B, t), None);
        }
    }

    #[test]
    fn longest_pause_applies_and_own_rate_limit_is_reported_first() {
        let t = start();
        let s = Duration::from_secs;
        let mut holds = Holds::default();
        holds.hold(A, Held::Told, s(60), t);
        holds.hold(A, Held::Limited, s(30), t);
        holds.hold(A, Held::Told, s(10), t);
        let table = [
            (0, Some(Held::Limited)),
            (29, Some(Held::Limited)),
            (30, Some(Held::Told)),
            (59, Some(Held::Told)),
            (60, None),
        ];
        for (after, held) in table {
            assert_eq!(holds.held(A, t + s(after)), held, "{after}");
            let until = held.map(|_| t + s(60));
            assert_eq!(holds.until(A, t + s(after)), until, "{after}");
        }
    }

    /// A permanently rate-limited monitor must not block the origin's other monitors.
    #[test]
    fn other_monitors_pause_and_then_get_a_turn() {
        let (t, s) = (start(), Duration::from_secs);
        let minute = s(60);
        let mut holds = Holds::default();
        // In seconds: time of the rate limit, requested pause, end of the other monitors' pause.
        let table = [
            (0, 86_400, Some(300)),
            (10, 600, Some(300)),
            (301, 60, None),
            (359, 60, None),
            (360, 54, Some(414)),
            (420, 54, None),
            (474, 0, Some(475)),
        ];
        for (after, pause, end) in table {
            holds.hold_others(A, s(pause), minute, t + s(after));
            let until = holds.until(A, t + s(after));
            assert_eq!(until, end.map(|end| t + s(end)), "after {after} s");
            let held = until.map(|_| Held::Limited);
            assert_eq!(holds.held(A, t + s(after)), held, "after {after} s");
        }
    }

    /// Individual targets pause for longer than the origin, but must not evict its entry.
    #[test]
    fn origin_stays_paused_when_a_gateway_limits_every_monitor() {
        let (t, hour) = (start(), Duration::from_secs(3600));
        let mut holds = Holds::default();
        holds.hold_others(A, hour, hour, t);
        for n in 0..20_000 {
            holds.hold(&format!("docs-{n}"), Held::Limited, hour, t);
        }
        assert_eq!(holds.held(A, t), Some(Held::Limited));
        assert_eq!(holds.held("docs-0", t), Some(Held::Limited));
    }

    #[test]
    fn entries_expire_and_are_bounded() {
        let t = start();
        let mut holds = Holds::default();
        for n in 0..=MAX_ENTRIES {
            let pause = Duration::from_secs(10 + n as u64 % 1000);
            holds.hold(&format!("https://{n}.example"), Held::Limited, pause, t);
        }
        assert_eq!(holds.origins.len(), MAX_ENTRIES);
        assert_eq!(
            holds.held("https://0.example", t),
            None,
            "the entry that expires first is evicted"
        );
        holds.hold(A, Held::Limited, SHORTEST, t + LONGEST);
        assert_eq!(holds.origins.len(), 1);
    }
}
