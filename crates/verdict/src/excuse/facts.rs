//! What an agent reports about its own host during one probe.

use crate::Ms;

/// The facts that decide whether a result has an excuse. The default is that nothing is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HostFacts {
    /// Whether the probe completed a TLS handshake with the server.
    pub is_over_tls: bool,
    /// Whether the step that failed got an HTTP response.
    pub has_http_status: bool,
    /// `None` if the result has no facts about its host.
    pub durations: Option<Durations>,
    /// How long the canaries' names took to resolve after the probe.
    pub canary_lookup: Option<Ms>,
    /// Set if the host's kernel had no route for the connection, or rejected it.
    pub unsent: Option<PreviousRoute>,
    /// Whether several processes use the agent's identity, and this one has never reached the server.
    pub is_unproven_copy: bool,
    /// The result of [`ClockFacts::blame_agent`](super::ClockFacts::blame_agent).
    pub has_wrong_clock: bool,
    /// The latest self-test before the end of the probe.
    pub canaries: Canaries,
}

/// How long a probe took, and on what it spent that time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Durations {
    /// The whole probe.
    pub total: Ms,
    /// The time in which the process did not run.
    pub stalls: Ms,
    /// The time in DNS lookups.
    pub lookups: Ms,
}

/// The state of the host's route to the address at which the server last responded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PreviousRoute {
    /// The server has never responded to this agent.
    Never,
    /// The route still exists, so the server has changed, and not the host.
    Intact,
    /// That route is gone.
    Lost,
    /// The host's default route in that address family is gone too.
    FamilyLost,
}

/// Whether an agent reached its canaries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Canaries {
    /// The agent has none.
    #[default]
    Absent,
    /// The result does not say. Agents omit this while they are connected and healthy.
    Unreported,
    /// The self-test that began at this time passed.
    Passed(Ms),
    /// The self-test failed.
    Failed,
}

impl HostFacts {
    /// Returns whether a part of the probe took over half of its time.
    pub(super) fn fills_most(&self, part: impl Fn(Durations) -> Ms) -> bool {
        self.durations
            .is_some_and(|durations| part(durations) > durations.total / 2)
    }
}
