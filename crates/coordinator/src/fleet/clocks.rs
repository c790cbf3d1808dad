//! Compares the agents' clocks with the coordinator's.

use std::time::Instant;

use verdict::clocks_agree;

use super::connections::Fleet;
use crate::identity::roster::Location;

impl Fleet {
    /// Returns whether a live agent other than `agent` has the coordinator's time. The local agent does
    /// not count, because it reads the same clock.
    pub(crate) fn confirms_own_clock(&self, agent: &str, now: Instant) -> bool {
        let offsets = self.reports.clock_offsets();
        offsets.iter().any(|(other, seconds)| {
            other != agent
                && other != Location::LOCAL_AGENT
                && clocks_agree(*seconds)
                && self.is_alive(other, now)
        })
    }

    /// Describes the first of `agents` whose clock differs from the coordinator's.
    pub(crate) fn clock_disagreement<'a>(
        &self,
        agents: impl IntoIterator<Item = &'a str>,
    ) -> Option<String> {
        let offsets = self.reports.clock_offsets();
        agents.into_iter().find_map(|agent| {
            let seconds = *offsets.get(agent).filter(|seconds| !clocks_agree(**seconds))?;
            let direction = if seconds < 0 { "behind" } else { "ahead of" };
            let minutes = seconds.unsigned_abs().saturating_add(30) / 60;
            let offset = jiff::SignedDuration::from_mins(minutes.cast_signed());
            Some(format!(
                "The clock of agent {agent} is {offset:#} {direction} the coordinator's, so compare the \
                 certificate's dates with a clock that you trust"
            ))
        })
    }
}
