//! The faults of an agent's host that leave the agent its vote.

model::closed_words! {
    /// A fault of an agent's host.
    pub enum HostFault ("host fault") {
        /// The host has no IPv4 route to a server that it should probe.
        NoIpv4 = "no_ipv4",
        /// The host has no IPv6 route to a server that has no other address.
        NoIpv6 = "no_ipv6",
        /// The process repeatedly does not run for a second or more.
        Stalls = "stalls",
        /// Several running processes use the agent's identity.
        Copied = "copied",
        /// The host's clock differs from the coordinator's by more than a minute.
        Clock = "clock",
    }
}

impl HostFault {
    /// Returns a note for a table of agents.
    #[must_use]
    pub const fn note(self) -> &'static str {
        match self {
            Self::NoIpv4 => "no IPv4 route",
            Self::NoIpv6 => "no IPv6 route",
            Self::Stalls => "host stalls",
            Self::Copied => "several hosts use this identity",
            Self::Clock => "clock differs from the coordinator's",
        }
    }
}
