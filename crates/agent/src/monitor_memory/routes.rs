//! Remembers the monitors to whose servers this host has no route.

use std::collections::HashMap;
use std::net::IpAddr;

/// For each monitor that has been probed, the address that its latest probe had no route to.
#[derive(Debug, Default)]
pub(crate) struct MissingRoutes(HashMap<Box<str>, Option<IpAddr>>);

impl MissingRoutes {
    pub(crate) fn handle_probe(&mut self, monitor: &str, unroutable: Option<IpAddr>) {
        match self.0.get_mut(monitor) {
            Some(known) => *known = unroutable,
            None => drop(self.0.insert(monitor.into(), unroutable)),
        }
    }

    pub(crate) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }

    /// Returns whether a monitor lacks a route of one family. After a start, that is unknown until
    /// all `monitors` have been probed.
    pub(crate) fn lacks(&self, is_family: fn(&IpAddr) -> bool, monitors: usize) -> Option<bool> {
        let lacks = self.0.values().flatten().any(is_family);
        (lacks || self.0.len() >= monitors).then_some(lacks)
    }
}
