//! The probe counters of one period.

use api_types::slos::SloExclusions;
use serde::{Deserialize, Serialize};

/// The failure domains of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The agent's region, in lower case.
    pub region: String,
    /// The agent's provider, in lower case.
    pub provider: String,
}

impl Witness {
    fn is_independent_of(&self, other: &Self) -> bool {
        self.region != other.region && self.provider != other.provider
    }
}

/// The probes of one period. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub(crate) good: u64,
    pub(crate) failed: u64,
    pub(crate) slow: u64,
    pub(crate) excluded: SloExclusions,
    /// The counted probes that belong to an outage that paged, and the bad ones among them.
    pub(crate) paged: u64,
    pub(crate) paged_bad: u64,
    /// At most two witnesses of bad probes. See [`Self::add_witness`].
    pub(crate) witnesses: Vec<Witness>,
    /// Whether a monitor with only one independent witness had a bad probe.
    pub(crate) has_single_witness: bool,
}

impl Counts {
    /// Returns the number of probes that failed or were slow.
    #[must_use]
    pub const fn bad(&self) -> u64 {
        self.failed + self.slow
    }

    pub(crate) const fn total(&self) -> u64 {
        self.good + self.bad()
    }

    /// Adds the counts of another period.
    pub fn merge(&mut self, other: &Self) {
        self.good += other.good;
        self.failed += other.failed;
        self.slow += other.slow;
        self.excluded.maintenance += other.excluded.maintenance;
        self.excluded.inconclusive += other.excluded.inconclusive;
        self.excluded.blocked += other.excluded.blocked;
        self.excluded.no_vote += other.excluded.no_vote;
        self.excluded.mesh_anomaly += other.excluded.mesh_anomaly;
        self.excluded.regional += other.excluded.regional;
        self.paged += other.paged;
        self.paged_bad += other.paged_bad;
        self.has_single_witness |= other.has_single_witness;
        for witness in &other.witnesses {
            self.add_witness(witness);
        }
    }

    /// Records the witness of a bad probe.
    ///
    /// Witnesses without an independent pair all share one region or one provider. Any witness that
    /// is independent of a third of them is also independent of one of the first two, so two
    /// suffice.
    pub(crate) fn add_witness(&mut self, new: &Witness) {
        if self.has_independent_witnesses() || self.witnesses.contains(new) {
            return;
        }
        let mut known = self.witnesses.iter();
        if let Some(other) = known.find(|known| known.is_independent_of(new)) {
            self.witnesses = vec![other.clone(), new.clone()];
        } else if self.witnesses.len() < 2 {
            self.witnesses.push(new.clone());
        }
    }

    /// Returns whether two agents that differ in both region and provider had bad probes.
    pub(crate) fn has_independent_witnesses(&self) -> bool {
        matches!(&self.witnesses[..], [first, second] if first.is_independent_of(second))
    }
}
