//! The addresses at which a verdict's probes fail, and those that work meanwhile.

use std::fmt;
use std::net::IpAddr;

use super::Evidence;

/// The released evidence has no field for addresses, so its explanations list them with these prefixes.
const FAILS_AT: &str = "fails_at:";
const WORKS_AT: &str = "works_at:";

/// The two sides of a fault that only some addresses have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressSplit {
    /// The addresses that explain every failed probe.
    pub failing: Vec<IpAddr>,
    /// The addresses that have worked since those began to fail.
    pub working: Vec<IpAddr>,
}

impl AddressSplit {
    /// Returns the addresses that a transition has recorded.
    #[must_use]
    pub fn of(evidence: &Evidence) -> Option<Self> {
        let [failing, working] = [FAILS_AT, WORKS_AT].map(|prefix| {
            let entries = evidence.explanations.iter();
            Vec::from_iter(
                entries.filter_map(|entry| entry.strip_prefix(prefix)?.parse::<IpAddr>().ok()),
            )
        });
        (!failing.is_empty()).then_some(Self { failing, working })
    }

    pub(crate) fn record_in(&self, evidence: &mut Evidence) {
        for (prefix, addresses) in [(FAILS_AT, &self.failing), (WORKS_AT, &self.working)] {
            evidence
                .explanations
                .extend(addresses.iter().map(|address| format!("{prefix}{address}")));
        }
    }
}

impl fmt::Display for AddressSplit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The server fails at {}, but works at {}",
            list(&self.failing),
            list(&self.working)
        )
    }
}

pub(crate) fn list(addresses: &[IpAddr]) -> String {
    Vec::from_iter(addresses.iter().map(IpAddr::to_string)).join(", ")
}
