//! The properties of incidents that routes can match.

model::closed_words! {
    /// What an incident is about.
    pub enum IncidentKind ("incident kind") {
        /// A target is down, degraded or unreachable from some regions.
        Availability = "availability",
        /// A server's tools differ from the pinned contract.
        Contract = "contract",
        /// A certificate or credential expires soon.
        Expiry = "expiry",
        /// An SLO is using its error budget too quickly.
        Slo = "slo",
        /// The mesh itself has a fault.
        Mesh = "mesh",
        /// A user opened the incident.
        Manual = "manual",
    }
}

model::closed_words! {
    /// How urgent an incident is. `Critical` compares as greater than `Warning`.
    #[derive(Default)]
    pub enum IncidentSeverity ("severity") {
        /// Needs attention, but not at once.
        #[default]
        Warning = "warning",
        /// Needs attention now.
        Critical = "critical",
    }
}
