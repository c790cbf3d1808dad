//! Detects stuck rollouts, in which several server versions keep responding at one address.
//!
//! The server's name and version are untrusted input. They are escaped and truncated, and only a
//! few are stored. A version is reported only after it has responded for longer than a rollout
//! takes, so a server that returns a new version every time is never reported.

use model::Outcome;
use model::report::ServerInfo;

use super::ballot::Ballots;
use crate::{Ms, Seen};

/// Maximum number of tracked versions. The least recently seen one is evicted.
const MAX_VERSIONS: usize = 8;
/// Names and versions are each truncated to this many characters.
const MAX_NAME_CHARS: usize = 48;
/// A rollout that takes this long counts as stuck. For comparison, Kubernetes allows ten minutes
/// without progress (`progressDeadlineSeconds`).
const MAX_ROLLOUT_DURATION: Ms = 900_000;
/// A version that has not responded for this long counts as gone. This is long enough to see a
/// version that runs on only one of ten replicas.
const VERSION_TTL: Ms = 600_000;

/// A server version, with the times at which it was first and last seen.
#[derive(Debug)]
struct ServerVersion {
    name: String,
    since: Ms,
    last: Ms,
}

/// The recently seen versions of one server.
#[derive(Debug, Default)]
pub(crate) struct ServerVersions(Vec<ServerVersion>);

impl ServerVersions {
    /// Returns the index of a version, adding it if necessary, and whether another version was
    /// evicted.
    fn find_or_insert(&mut self, server: &ServerInfo, now: Ms) -> (usize, bool) {
        let text = |text: &str| model::text::line(text, MAX_NAME_CHARS);
        let name = format!("{} {}", text(&server.name), text(&server.version));
        if let Some(index) = self.0.iter().position(|known| known.name == name) {
            return (index, false);
        }
        let new = ServerVersion {
            name,
            since: now,
            last: now,
        };
        if self.0.len() < MAX_VERSIONS {
            self.0.reserve_exact(1); // most monitors only ever see one version
            self.0.push(new);
            return (self.0.len() - 1, false);
        }
        let oldest = (0..self.0.len()).min_by_key(|index| self.0[*index].last);
        let index = oldest.unwrap_or(0);
        self.0[index] = new;
        (index, true)
    }

    fn current(&self, now: Ms) -> impl Iterator<Item = &ServerVersion> {
        let known = self.0.iter();
        known.filter(move |known| now.saturating_sub(known.last) <= VERSION_TTL)
    }

    /// Returns whether at most one version is currently responding.
    pub(crate) fn has_single_version(&self, now: Ms) -> bool {
        self.0.len() <= 1 || self.current(now).count() <= 1
    }

    /// Returns the versions that have overlapped for longer than a rollout takes, joined by ` + `.
    pub(crate) fn stuck_versions(&self, now: Ms) -> Option<String> {
        let overlaps_another = |one: &&ServerVersion| {
            self.current(now).any(|other| {
                let overlap = one.last.min(other.last);
                let overlap = overlap.saturating_sub(one.since.max(other.since));
                one.name != other.name && overlap >= MAX_ROLLOUT_DURATION
            })
        };
        let overlapping = self.current(now).filter(overlaps_another);
        let names: Vec<&str> = overlapping.map(|known| known.name.trim_end()).collect();
        (names.len() > 1).then(|| names.join(" + "))
    }

    /// Records the version that responded to an agent. A result without a version means that it is
    /// unchanged.
    pub(crate) fn record(&mut self, ballots: &mut Ballots, index: usize, seen: &Seen, now: Ms) {
        if !matches!(seen.outcome, Outcome::Ok | Outcome::Degraded { .. }) {
            return;
        }
        if let Some(server) = &seen.server {
            let (position, was_evicted) = self.find_or_insert(server, now);
            let server_version = u8::try_from(position + 1).unwrap_or(0);
            if was_evicted {
                let before = ballots.iter_mut();
                let before = before.filter(|ballot| ballot.server_version == server_version);
                before.for_each(|ballot| ballot.server_version = 0);
            }
            ballots[index].server_version = server_version;
        }
        let position = usize::from(ballots[index].server_version).checked_sub(1);
        if let Some(known) = position.and_then(|position| self.0.get_mut(position)) {
            if now.saturating_sub(known.last) > VERSION_TTL {
                known.since = now; // a version that returns starts a new rollout
            }
            known.last = now;
        }
    }
}
