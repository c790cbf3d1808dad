//! Stores the address at which each monitor's server last responded.
//!
//! The rows are in the table of numbers, where older releases ignore them. The key is
//! `reached MONITOR ADDRESS HAD_DEFAULT_ROUTE`, and the value is the destination's hash.

use std::net::IpAddr;

use super::{Disk, Request};

pub(super) const PREFIX: &str = "reached ";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReachedAddress {
    /// The [`crate::item::Item::destination`] that led to the address.
    pub(crate) destination: u64,
    pub(crate) address: IpAddr,
    /// Whether the host then had a default route of the address's family.
    pub(crate) had_default_route: bool,
}

impl ReachedAddress {
    fn key(&self, monitor: &str) -> String {
        format!(
            "{PREFIX}{monitor} {} {}",
            self.address, self.had_default_route
        )
    }
}

/// Reads a row whose key lacks the [`PREFIX`]. Returns its monitor and its content.
pub(super) fn parse((key, destination): (String, u64)) -> Option<(String, ReachedAddress)> {
    let mut words = key.split(' ');
    let monitor = words.next()?.to_owned();
    let reached = ReachedAddress {
        destination,
        address: words.next()?.parse().ok()?,
        had_default_route: words.next()?.parse().ok()?,
    };
    Some((monitor, reached))
}

impl Disk {
    /// Replaces the row `old` of a monitor with `new`.
    pub(crate) fn reached(
        &self,
        monitor: &str,
        old: Option<ReachedAddress>,
        new: Option<ReachedAddress>,
    ) {
        let deletion = old.map(|old| (old.key(monitor), None));
        let insertion = new.map(|new| (new.key(monitor), Some(new.destination)));
        for (name, number) in deletion.into_iter().chain(insertion) {
            self.request(Request::Number { name, number }, false);
        }
    }
}
