//! Decides whether agents may send the parts of latency windows to a cluster.
//!
//! Release 0.5.0 ignores parts. A cluster therefore accepts them only while all live replicas read
//! them, and only after the schema's version prevents that release from joining.

use std::sync::Arc;
use std::time::Duration;

use store_postgres::{PostgresStore, allow_window_parts, allows_window_parts};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::cluster::view::View;

/// How long all live replicas must support parts before the schema's version is raised. Until then, an
/// upgrade can be rolled back, and an older replica that was only restarting can return.
const ROLLBACK_PERIOD: Duration = Duration::from_secs(3600);
/// How often the version is read during that period, and the delay after an error.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// One replica's progress towards accepting parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// A live replica ignores parts, or none is known.
    Mixed,
    /// All live replicas have supported parts since this time, but the schema may not allow them yet.
    Upgraded(Instant),
    /// The rollback period is over, so the schema's version must be raised.
    Raising,
    Accepting,
}

impl State {
    /// Returns the state after the replica has seen `view` at `now`.
    fn next(self, view: &View, now: Instant) -> Self {
        let has_old_replica = view
            .live()
            .any(|replica| !replica.contact.reads_window_parts);
        if has_old_replica || view.live().next().is_none() {
            return Self::Mixed;
        }
        match self {
            Self::Mixed => Self::Upgraded(now),
            Self::Upgraded(since) if now >= since + ROLLBACK_PERIOD => Self::Raising,
            Self::Upgraded(_) | Self::Raising | Self::Accepting => self,
        }
    }
}

/// Keeps `accepts` up to date until the view's sender is dropped.
pub(super) async fn negotiate(
    store: PostgresStore,
    mut view: watch::Receiver<Arc<View>>,
    accepts: watch::Sender<bool>,
) {
    let mut state = State::Mixed;
    loop {
        state = state.next(&view.borrow_and_update(), Instant::now());
        let is_allowed = match state {
            State::Mixed => Ok(false),
            State::Upgraded(_) => allows_window_parts(&store).await,
            State::Raising => {
                tracing::info!(
                    "all replicas are upgraded; raising the database schema to version 2, which release 0.5.0 cannot use"
                );
                allow_window_parts(&store).await.map(|()| true)
            }
            State::Accepting => Ok(true),
        };
        match is_allowed {
            Ok(true) => state = State::Accepting,
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot read or raise the version of the database schema; retrying");
            }
        }
        let is_accepting = state == State::Accepting;
        accepts.send_if_modified(|value| std::mem::replace(value, is_accepting) != is_accepting);
        if let Ok(Err(_closed)) = timeout(POLL_INTERVAL, view.changed()).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::view::Replica;

    /// A replica's row as release 0.5.0 writes it.
    const OLD: &str = r#"{"address":"10.0.0.1:7444","endpoint":null}"#;
    const NEW: &str = r#"{"address":"10.0.0.2:7444","endpoint":null,"reads_window_parts":true}"#;

    fn view_of(contacts: &[&str]) -> View {
        let replica = |contact: &&str| Replica {
            id: (*contact).to_owned(),
            incarnation: 1,
            contact: serde_json::from_str(contact).unwrap(),
            is_draining: false,
            is_expired: false,
        };
        View {
            replicas: contacts.iter().map(replica).collect(),
            ..View::default()
        }
    }

    #[test]
    fn the_schema_is_raised_an_hour_after_the_last_old_replica_left() {
        let start = Instant::now();
        let at = |minutes| start + Duration::from_mins(minutes);
        let history: [(u64, &[&str], State); 7] = [
            (0, &[], State::Mixed),
            (100, &[NEW, OLD], State::Mixed),
            (200, &[NEW], State::Upgraded(at(200))),
            (259, &[NEW, OLD], State::Mixed),
            (260, &[NEW], State::Upgraded(at(260))),
            (319, &[NEW, NEW], State::Upgraded(at(260))),
            (320, &[NEW, NEW], State::Raising),
        ];
        let mut state = State::Mixed;
        for (minute, contacts, expected) in history {
            state = state.next(&view_of(contacts), at(minute));
            assert_eq!(state, expected, "minute {minute}");
        }
    }

    #[test]
    fn parts_are_accepted_until_an_old_replica_joins() {
        let next = |contacts| State::Accepting.next(&view_of(contacts), Instant::now());
        assert_eq!(next(&[NEW, NEW]), State::Accepting);
        assert_eq!(next(&[NEW, OLD]), State::Mixed);
    }
}
