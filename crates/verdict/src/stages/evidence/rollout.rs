//! Detects stuck rollouts, in which several server versions keep responding at one address.
//!
//! The server's name and version are untrusted input. They are escaped and truncated, and only a
//! few are stored. A version is reported only after it has responded for longer than a rollout
//! takes, so a server that returns a new version every time is never reported.

use model::Outcome;
use model::report::ServerInfo;

use super::ballot::Ballots;
use crate::agent_set::AgentSet;
use crate::{Ms, ProbeResult};

/// Maximum number of tracked versions. The least recently seen one is evicted.
const MAX_VERSIONS: usize = 8;
/// Names and versions are each truncated to this many characters.
const MAX_NAME_CHARS: usize = 48;
/// A rollout that takes this long counts as stuck. For comparison, Kubernetes allows ten minutes
/// without progress (`progressDeadlineSeconds`).
pub const MAX_ROLLOUT_DURATION: Ms = 900_000;
/// A version that has not responded for this long counts as gone. This is long enough to see a
/// version that runs on only one of ten replicas.
const VERSION_TTL: Ms = 600_000;

/// A server version, with the times at which it was first and last seen.
#[derive(Debug)]
pub(crate) struct ServerVersion {
    /// The server's name, a space and its version.
    name: String,
    version_start: usize,
    since: Ms,
    last: Ms,
    /// When it replaced another version for the first agent.
    pub(crate) adopted_at: Option<Ms>,
    /// When an agent last went back to it from a version that appeared later.
    returned_at: Option<Ms>,
}

impl ServerVersion {
    /// Returns the version, or the name of a server that states none.
    pub(crate) fn version(&self) -> &str {
        match &self.name[self.version_start..] {
            "" => self.name.trim_end(),
            version => version,
        }
    }

    const fn is_recent(&self, now: Ms) -> bool {
        now.saturating_sub(self.last) <= VERSION_TTL
    }
}

/// The recently seen versions of one server.
#[derive(Debug, Default)]
pub(crate) struct ServerVersions(Vec<ServerVersion>);

impl ServerVersions {
    /// Returns the index of a version, adding it if necessary, and whether another version was
    /// evicted.
    fn find_or_insert(&mut self, server: &ServerInfo, now: Ms) -> (usize, bool) {
        let text = |text: &str| model::text::line(text, MAX_NAME_CHARS);
        let version = text(&server.version);
        let name = format!("{} {version}", text(&server.name));
        if let Some(index) = self.0.iter().position(|known| known.name == name) {
            return (index, false);
        }
        let new = ServerVersion {
            version_start: name.len() - version.len(),
            name,
            since: now,
            last: now,
            adopted_at: None,
            returned_at: None,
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

    /// Returns each version that has responded recently, with the agents that got it last.
    pub(crate) fn recent<'a>(
        &'a self,
        ballots: &'a Ballots,
        now: Ms,
    ) -> impl Iterator<Item = (&'a ServerVersion, AgentSet)> {
        let numbered = self.0.iter().zip(1..);
        let recent = numbered.filter(move |(known, _)| known.is_recent(now));
        recent.map(|(known, number)| {
            (
                known,
                ballots.set_of(|index| ballots[index].server_version == number),
            )
        })
    }

    /// Returns whether an agent gets several versions in turn, as from mixed replicas.
    pub(crate) fn are_alternating(&self, now: Ms) -> bool {
        let mut returns = self.0.iter().filter_map(|known| known.returned_at);
        returns.any(|at| now.saturating_sub(at) <= VERSION_TTL)
    }

    /// Returns whether at most one version has responded recently.
    pub(crate) fn has_single_version(&self, now: Ms) -> bool {
        self.0.len() <= 1 || self.0.iter().filter(|known| known.is_recent(now)).count() <= 1
    }

    /// Returns the versions that have overlapped for longer than a rollout takes, joined by ` + `.
    /// If the rollout `is_known` to be stuck, any overlap suffices, because a restart loses the times.
    pub(crate) fn stuck_versions(
        &self,
        ballots: &Ballots,
        is_known: bool,
        now: Ms,
    ) -> Option<String> {
        // Without mixed replicas, a version is gone as soon as every agent has left it.
        let may_be_hidden =
            self.are_alternating(now) || ballots.iter().any(|ballot| ballot.server_version == 0);
        let running = || {
            let recent = self.recent(ballots, now);
            recent.filter_map(|(known, agents)| {
                (may_be_hidden || !agents.is_empty()).then_some(known)
            })
        };
        let overlaps_another = |one: &&ServerVersion| {
            running().any(|other| {
                let overlap = one.last.min(other.last);
                let overlap = overlap.saturating_sub(one.since.max(other.since));
                one.name != other.name && (is_known || overlap >= MAX_ROLLOUT_DURATION)
            })
        };

        let overlapping = running().filter(overlaps_another);
        let names: Vec<&str> = overlapping.map(|known| known.name.trim_end()).collect();
        (names.len() > 1).then(|| names.join(" + "))
    }

    /// Records that an agent got the version at `to` after the one at `from`.
    fn record_switch(&mut self, from: usize, to: usize, is_first_agent: bool, now: Ms) {
        let left_since = self.0[from].since;
        let version = &mut self.0[to];
        if version.is_recent(now) && version.since <= left_since {
            version.returned_at = Some(now);
        }
        if is_first_agent {
            version.adopted_at = Some(now);
        }
    }

    /// Records the version that responded to an agent. A result without a version means that it is
    /// unchanged.
    pub(crate) fn record(
        &mut self,
        ballots: &mut Ballots,
        index: usize,
        seen: &ProbeResult,
        now: Ms,
    ) {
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
            let previous = usize::from(ballots[index].server_version).checked_sub(1);
            if let Some(previous) = previous.filter(|previous| *previous != position) {
                let is_first = ballots
                    .iter()
                    .all(|ballot| ballot.server_version != server_version);
                self.record_switch(previous, position, is_first, now);
            }
            ballots[index].server_version = server_version;
        }
        let position = usize::from(ballots[index].server_version).checked_sub(1);
        if let Some(known) = position.and_then(|position| self.0.get_mut(position)) {
            if !known.is_recent(now) {
                known.since = now; // a version that returns starts a new rollout
            }
            known.last = now;
        }
    }
}
