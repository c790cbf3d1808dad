//! Remembers the address at which each monitor's server last responded, also across restarts.
//!
//! If a name later has no routable address, the route to that address shows whether the name or
//! this host has changed.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use dial::{LocalFailure, lacks_route};
use model::{Report, Step};
use rpc::v1::PreviousRoute;

use crate::disk::{Disk, ReachedAddress};
use crate::item::{Item, Items};

/// A new address of the same family is stored at most this often, because CDNs rotate addresses.
const STORE_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
struct Entry {
    /// The [`Item::destination`] that has responded to this process.
    responded: Option<u64>,
    /// `None` after a response through a proxy.
    latest: Option<ReachedAddress>,
    stored: Option<ReachedAddress>,
    stored_at: Option<Instant>,
}

impl Entry {
    fn should_store(&self, now: Instant) -> bool {
        let without_address = |reached: ReachedAddress| {
            let is_ipv4 = reached.address.is_ipv4();
            let route = (
                is_ipv4,
                is_dns64(reached.address),
                reached.had_default_route,
            );
            (reached.destination, route)
        };
        let is_due = self.stored_at.is_none_or(|at| at + STORE_INTERVAL <= now);
        self.latest.map(without_address) != self.stored.map(without_address)
            || is_due && self.latest != self.stored
    }
}

#[derive(Debug)]
pub(crate) struct Reached {
    monitors: HashMap<Box<str>, Entry>,
    /// Asks the kernel. Tests replace it.
    lacks_route: fn(IpAddr) -> bool,
}

impl Reached {
    pub(crate) fn restore(stored: Vec<(String, ReachedAddress)>) -> Self {
        let entries = stored.into_iter().map(|(monitor, reached)| {
            let entry = Entry {
                latest: Some(reached),
                stored: Some(reached),
                ..Entry::default()
            };
            (monitor.into(), entry)
        });
        Self {
            monitors: entries.collect(),
            lacks_route,
        }
    }

    /// Records a probe that had no local failure. Any HTTP response of the target counts.
    pub(crate) fn handle_probe(
        &mut self,
        item: &Item,
        report: &Report,
        disk: Option<&Disk>,
        now: Instant,
    ) {
        let mut responses = report
            .steps
            .iter()
            .filter(|step| step.http_status.is_some());
        if !responses.any(|step| step.step != Step::Authorize) {
            return;
        }

        let latest = direct_address(report).map(|address| ReachedAddress {
            destination: item.destination,
            address,
            had_default_route: self.has_default_route(address),
        });
        let entry = self.monitors.entry(item.monitor[..].into()).or_default();
        entry.responded = Some(item.destination);
        entry.latest = latest;

        if let Some(disk) = disk
            && entry.should_store(now)
        {
            disk.reached(&item.monitor, entry.stored, latest);
            entry.stored = latest;
            entry.stored_at = Some(now);
        }
    }

    /// Returns whether the monitor's server has responded to this process.
    pub(crate) fn has_responded(&self, item: &Item) -> bool {
        let entry = self.monitors.get(&item.monitor[..]);
        entry.is_some_and(|entry| entry.responded == Some(item.destination))
    }

    /// Returns the address at which the server last responded, and the state of the route to it.
    pub(crate) fn previous_route(
        &self,
        item: &Item,
        failure: &LocalFailure,
    ) -> Option<(IpAddr, PreviousRoute)> {
        let reached = self.monitors.get(&item.monitor[..])?.latest?;
        let unroutable = match failure {
            LocalFailure::NoRoute { address, .. } => Some(*address),
            LocalFailure::Denied(_) => None,
        };
        // The resolver invented a DNS64 address, so its absence is no change of the name.
        let has_dns64_stopped = unroutable.is_some() && is_dns64(reached.address);
        if reached.destination != item.destination || has_dns64_stopped {
            return None;
        }

        // The route may have returned since the probe failed.
        let is_lost = unroutable == Some(reached.address) || (self.lacks_route)(reached.address);
        let route = if !is_lost {
            PreviousRoute::Intact
        } else if reached.had_default_route && !self.has_default_route(reached.address) {
            PreviousRoute::FamilyLost
        } else {
            PreviousRoute::Lost
        };
        Some((reached.address, route))
    }

    pub(crate) fn remove(&mut self, monitor: &str, disk: Option<&Disk>) {
        if let (Some(entry), Some(disk)) = (self.monitors.remove(monitor), disk) {
            disk.reached(monitor, entry.stored, None);
        }
    }

    /// Deletes the entries of monitors that are not in the schedule.
    pub(crate) fn retain(&mut self, items: &Items, disk: Option<&Disk>) {
        let monitors = self.monitors.keys();
        let unknown = Vec::from_iter(monitors.filter(|monitor| !items.contains(monitor)).cloned());
        for monitor in unknown {
            self.remove(&monitor, disk);
        }
    }

    /// Only a default route leads to these documentation addresses. Nothing is sent.
    fn has_default_route(&self, family: IpAddr) -> bool {
        !(self.lacks_route)(match family {
            IpAddr::V4(_) => Ipv4Addr::new(203, 0, 113, 1).into(),
            IpAddr::V6(_) => Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1).into(),
        })
    }
}

fn direct_address(report: &Report) -> Option<IpAddr> {
    let connection = report.connection.as_ref()?;
    let address: SocketAddr = connection.address.parse().ok()?;
    connection.proxy.is_none().then(|| address.ip())
}

/// Returns whether an address is in 64:ff9b::/96.
const fn is_dns64(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(ip) if matches!(ip.segments(), [0x64, 0xff9b, 0, 0, 0, 0, _, _]))
}

#[cfg(test)]
mod tests;
