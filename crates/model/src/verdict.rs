//! Verdicts about targets, and faults of the mesh's own agents.

crate::closed_words! {
    /// The mesh's conclusion about the state of a target.
    pub enum Verdict ("verdict") {
        /// Independent agents can reach the target.
        Up = "up",
        /// The target responds everywhere, but has intermittent errors, is slow or violates checks.
        Degraded = "degraded",
        /// Some witnesses cannot reach the target, and one regional or provider fault explains
        /// this.
        Regional = "regional",
        /// Some witnesses cannot reach the target, and no single network fault explains this.
        Partial = "partial",
        /// The target fails for a quorum of independent agents, or for every live agent of a
        /// small fleet, and works for no independent agent.
        Outage = "outage",
        /// The target rejects a quorum of witnesses because they have no valid credential.
        AuthWalled = "auth_walled",
        /// The target rate-limits a quorum of witnesses.
        RateLimited = "rate_limited",
        /// There is not enough evidence for a verdict.
        Unknown = "unknown",
        /// The monitor is in a maintenance window.
        Maintenance = "maintenance",
    }
}

crate::closed_words! {
    /// A problem with an agent. `silent` and `quarantined` remove its vote, and `self_test` and `lag`
    /// excuse the failures that they can cause.
    pub enum Fault ("agent fault") {
        /// The coordinator has received nothing from the agent for three heartbeat intervals.
        Silent = "silent",
        /// The agent failed its self-test: it cannot reach hosts that should always be reachable.
        SelfTest = "self_test",
        /// The agent starts its scheduled probes late because its machine is overloaded.
        Lag = "lag",
        /// The agent disagrees with all other agents about most targets at several hosting
        /// providers. This is only reported, and its votes still count.
        Minority = "minority",
        /// An operator quarantined the agent. Its results are stored but do not count towards
        /// verdicts.
        Quarantined = "quarantined",
    }
}

crate::closed_words! {
    /// Additional information that accompanies a verdict.
    pub enum Flag ("verdict flag") {
        /// There are so few independent agents that two of them form a quorum, or that the
        /// verdict rests on one.
        WeakQuorum = "weak_quorum",
        /// The witnesses' self-tests reached too few canaries to confirm that their own networks
        /// work.
        WeaklyAttested = "weakly_attested",
        /// The server's tool list differs from the contract.
        ContractDrift = "contract_drift",
        /// The server rejects a credential that used to work, so it was probably revoked or
        /// changed.
        CredentialRefused = "credential_refused",
        /// The target repeatedly fails and recovers.
        Flapping = "flapping",
    }
}

crate::closed_words! {
    /// Where a failure is, based on comparing a monitor with its twin, which probes the same server
    /// from inside its network.
    pub enum Side ("side") {
        /// Neither monitor is failing.
        Neither = "neither",
        /// The server works from inside, so the failure is in its public entry point.
        Entry = "entry",
        /// The server also fails from inside.
        Server = "server",
        /// The server fails only from inside.
        Inside = "inside",
        /// One of the two monitors has too little evidence.
        Unknown = "unknown",
    }
}
