//! The addresses at which a verdict's probes fail, and those that work meanwhile.

use std::fmt;
use std::net::IpAddr;

/// The two sides of a fault that only some addresses have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressSplit {
    /// The addresses that explain every failed probe.
    pub failing: Vec<IpAddr>,
    /// The addresses that have worked since those began to fail.
    pub working: Vec<IpAddr>,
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
