//! The periods in which agents had no valid token. A server is right to refuse their probes then.

use std::ops::Range;

use auth::renewal::{Ms, Record};
use model::{MonitorId, Reason};
use serde::{Deserialize, Serialize};
use window::{Counted, Rollup};

use super::Credentials;

/// Maximum number of periods for one monitor. The oldest is evicted.
const MAX_LAPSES: usize = 128;
/// How long a new token may take to reach agents, which must first reconnect after a restart.
const DELIVERY_TIME: Ms = 60_000;

/// A monitor's periods without a valid token, oldest first. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lapses(Vec<Range<Ms>>);

impl Lapses {
    /// Returns these periods, and that of the token in `record` if it is no longer valid at `at`.
    pub(super) fn until(&self, record: &Record, at: Ms) -> Self {
        let start = record.access.as_ref().and_then(|access| {
            // The time of a revocation is unknown, but it follows the last renewal.
            if record.refused.is_some() {
                Some(access.got_at)
            } else {
                access.ends_at
            }
        });

        let mut periods = self.0.clone();
        periods.extend(
            start
                .filter(|start| *start <= at)
                .map(|start| start..at + DELIVERY_TIME),
        );
        periods.drain(..periods.len().saturating_sub(MAX_LAPSES));
        Self(periods)
    }

    /// Removes the refusals of a missing or invalid token from the graded rollup of `period`. Grading
    /// has already turned the refusals of a lockout into failures, so those remain.
    pub(crate) fn excuse(&self, graded: &mut Rollup, period: &Range<Ms>) {
        // Only a probe without a token has these reasons.
        for reason in [Reason::AuthRequired, Reason::AuthMalformed] {
            graded.results.remove(&Counted::Failed(reason));
        }

        if self
            .0
            .iter()
            .any(|lapse| lapse.start < period.end && period.start < lapse.end)
        {
            graded
                .results
                .remove(&Counted::Failed(Reason::AuthTokenRejected));
        }
    }
}

impl Credentials {
    /// Returns a monitor's lapses up to `now`, or `None` unless the coordinator obtains its tokens.
    pub(crate) fn lapses(&self, id: &MonitorId, now: Ms) -> Option<Lapses> {
        let state = self.lock();
        let status = state.known.get(id)?.status.as_ref()?;
        Some(status.lapses.until(&status.record, now))
    }
}

#[cfg(test)]
mod tests {
    use auth::Secret;
    use auth::renewal::Access;

    use super::*;
    use crate::credentials::entry::Entry;

    #[test]
    fn only_refusals_of_an_expired_or_missing_token_are_excused() {
        let record = Record {
            access: Some(Access {
                token: Secret::new("a"),
                got_at: 0,
                ends_at: Some(50),
            }),
            ..Record::default()
        };
        for (reason, renewed_at, expected) in [
            (Reason::AuthTokenRejected, 90, 1.0),
            (Reason::AuthTokenRejected, 40, 0.5),
            // Grading gives this reason to the refusals of a lockout.
            (Reason::Client4xx, 90, 0.5),
            (Reason::AuthRequired, 40, 1.0),
            (Reason::Forbidden, 90, 0.5),
        ] {
            let entry = Entry {
                lapses: Lapses::default().until(&record, renewed_at),
                ..Entry::default()
            };
            let mut rollup = Rollup {
                results: [(Counted::Ok, 5), (Counted::Failed(reason), 5)].into(),
                ..Rollup::default()
            };

            let stored = Entry::read(&entry.write()).unwrap();
            stored.lapses.excuse(&mut rollup, &(0..100));

            assert_eq!(rollup.uptime(), Some(expected), "{reason} {renewed_at}");
        }
    }
}
