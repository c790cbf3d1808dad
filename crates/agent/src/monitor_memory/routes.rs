//! Remembers the monitors to whose servers this host has no route.

use std::collections::HashMap;
use std::net::IpAddr;

#[derive(Debug, Clone, Copy)]
pub(crate) struct MissingRoute {
    pub(crate) address: IpAddr,
    /// Whether the host still has a route to the address at which the server last responded.
    pub(crate) has_name_changed: bool,
}

/// For each monitor that has been probed, the route that its latest probe lacked.
#[derive(Debug, Default)]
pub(crate) struct MissingRoutes(HashMap<Box<str>, Option<MissingRoute>>);

impl MissingRoutes {
    pub(crate) fn handle_probe(&mut self, monitor: &str, missing: Option<MissingRoute>) {
        match self.0.get_mut(monitor) {
            Some(known) => *known = missing,
            None => drop(self.0.insert(monitor.into(), missing)),
        }
    }

    pub(crate) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }

    /// Returns whether a monitor lacks a route of one family. After a start, that is unknown until
    /// all `monitors` have been probed.
    pub(crate) fn lacks(&self, is_family: fn(&IpAddr) -> bool, monitors: usize) -> Option<bool> {
        let lacks = self
            .0
            .values()
            .flatten()
            .any(|missing| is_family(&missing.address));
        (lacks || self.0.len() >= monitors).then_some(lacks)
    }

    /// Returns `true` if routes are missing, and all of them only because a name has changed.
    pub(crate) fn are_intact(&self) -> bool {
        let mut all = self.0.values().flatten().peekable();
        all.peek().is_some() && all.all(|missing| missing.has_name_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_intact_only_if_every_missing_one_is_due_to_a_changed_name() {
        let missing = |has_name_changed| {
            Some(MissingRoute {
                address: [192, 0, 2, 1].into(),
                has_name_changed,
            })
        };
        let mut routes = MissingRoutes::default();
        routes.handle_probe("works", None);
        assert!(!routes.are_intact());
        routes.handle_probe("moved", missing(true));
        assert!(routes.are_intact());
        routes.handle_probe("lost", missing(false));
        assert!(!routes.are_intact());
    }
}
