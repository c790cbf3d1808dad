//! Gives a path the baselines of the address that each probe uses.
//!
//! Only the baselines are exchanged. A rise at all addresses is therefore found as fast as at one.

use std::net::IpAddr;

use super::{Gauge, Path, Timing};

/// The number of addresses that have baselines besides the current one.
const MAX_FORMER: usize = 2;

/// The part of a gauge that belongs to one address.
#[derive(Debug, Clone, Copy)]
struct Level {
    baseline: f32,
    usual: u16,
    samples: u8,
}

impl Level {
    /// Returns a gauge's level, and makes the gauge learn a new one.
    fn take(gauge: &mut Gauge) -> Self {
        Self {
            baseline: gauge.baseline,
            usual: gauge.normal(),
            samples: std::mem::take(&mut gauge.samples),
        }
    }

    const fn restore(self, gauge: &mut Gauge) {
        gauge.baseline = self.baseline;
        gauge.usual = self.usual;
        gauge.samples = self.samples;
    }
}

#[derive(Debug, Clone, Copy)]
struct Former {
    address: IpAddr,
    round_trip: Level,
    server: Level,
}

/// The addresses that one agent has used for one target.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressHistory {
    pub(crate) current: Option<IpAddr>,
    /// The lowest usual round trip of any former address, in milliseconds.
    nearest: Option<u16>,
    /// Newest first.
    former: Box<[Former]>,
}

stored_as_tuple!(Level {
    baseline,
    usual,
    samples
});
stored_as_tuple!(Former {
    address,
    round_trip,
    server
});
stored_as_tuple!(AddressHistory {
    current,
    nearest,
    former
});

impl AddressHistory {
    /// Prepares `path` for a probe. Call this before the path records it.
    pub(crate) fn select(&mut self, path: &mut Path, timing: Timing) {
        self.adopt_method(path, timing);

        let Some((new, round_trip_us)) = timing.address.zip(timing.round_trip_us) else {
            return;
        };
        let Some(old) = self.current.replace(new).filter(|old| *old != new) else {
            return;
        };
        let usual = path.round_trip.normal();
        self.nearest = self.nearest.into_iter().chain([usual]).min();
        let mut known = vec![Former {
            address: old,
            round_trip: Level::take(&mut path.round_trip),
            server: Level::take(&mut path.server),
        }];
        known.extend(&self.former);
        let mut found = known.iter().position(|former| former.address == new);
        // A name with more addresses than baselines shares them within a network.
        if found.is_none() && known.len() > MAX_FORMER {
            let neighbours =
                (0..known.len()).filter(|index| shares_prefix(known[*index].address, new));
            found = neighbours.min_by_key(|index| {
                u32::from(known[*index].round_trip.usual).abs_diff(round_trip_us / 1000)
            });
        }
        if let Some(found) = found.map(|index| known.remove(index)) {
            found.round_trip.restore(&mut path.round_trip);
            found.server.restore(&mut path.server);
        }
        known.truncate(MAX_FORMER);
        self.former = known.into();
    }

    /// Learns the server's usual time again if an upgrade of the agent has changed how it is measured.
    /// A slow server's time must not become usual, so that waits until it has recovered.
    fn adopt_method(&mut self, path: &mut Path, timing: Timing) {
        if timing.server_us.is_some() && timing.method != path.method && !path.server.state.is_on {
            path.method = timing.method;
            path.server = Gauge::default();
            for former in &mut self.former {
                former.server.samples = 0;
            }
        }
    }

    /// Returns how much shorter a probe would have been at the nearest address, in milliseconds.
    pub(crate) fn detour(&self, path: &Path, timing: Timing) -> u16 {
        let Some((nearest, round_trip_us)) = self.nearest.zip(timing.round_trip_us) else {
            return 0;
        };
        let in_transit = timing
            .network_us
            .unwrap_or(0)
            .saturating_add(timing.handshake_us.unwrap_or(0));
        let round_trips = in_transit as f32 / round_trip_us.max(1) as f32;
        (round_trips * (path.round_trip.baseline - f32::from(nearest))) as u16
    }
}

/// Returns whether two addresses are in one /24 or /48, the smallest networks that are routed separately.
fn shares_prefix(a: IpAddr, b: IpAddr) -> bool {
    match (a, b) {
        (IpAddr::V4(a), IpAddr::V4(b)) => a.octets()[..3] == b.octets()[..3],
        (IpAddr::V6(a), IpAddr::V6(b)) => a.segments()[..3] == b.segments()[..3],
        _ => false,
    }
}
