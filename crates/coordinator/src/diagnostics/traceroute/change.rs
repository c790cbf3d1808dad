//! Compares a trace with the agent's usual one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use model::trace::{Hop, Trace};

use super::AgentTrace;

/// A smaller rise of the round trip is within the noise of three packets.
const MIN_RISE_US: u64 = 25_000;

/// Returns the /24 or /48 of an address. Load balancing varies the addresses within it.
pub(super) fn prefix(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & (u32::MAX << 8)).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 80)).into(),
    }
}

pub(super) struct ChangedHop {
    pub(super) number: u8,
    address: IpAddr,
    usual: IpAddr,
}

fn shares_prefix(hop: &Hop, others: &[Hop]) -> bool {
    let mut others = others.iter().flat_map(|it| &it.answers);
    others.any(|other| {
        hop.answers
            .iter()
            .any(|it| prefix(it.address) == prefix(other.address))
    })
}

/// Returns the first hop that enters a new network or omits a usual one. Hops that are silent in
/// either trace are ignored, and so is a usual network at another hop number.
pub(super) fn first_changed_hop(trace: &Trace, usual: &Trace) -> Option<ChangedHop> {
    let is_complete = trace.end.is_there() && trace.hops.iter().all(|it| !it.answers.is_empty());
    trace.hops.iter().enumerate().find_map(|(index, hop)| {
        let before = usual.hops.get(index).or(usual.hops.last())?;
        let changed = ChangedHop {
            number: hop.hop,
            address: hop.answers.first()?.address,
            usual: before.answers.first()?.address,
        };
        let is_omitted = is_complete && !shares_prefix(before, &trace.hops);
        (is_omitted || !shares_prefix(hop, &usual.hops)).then_some(changed)
    })
}

fn fastest_us(hops: &[Hop]) -> Option<u64> {
    hops.iter()
        .flat_map(|it| &it.answers)
        .map(|it| it.rtt_us)
        .min()
}

/// Returns the round trip to the target, if the trace got there.
pub(super) fn round_trip_us(trace: &Trace) -> Option<u64> {
    if !trace.end.is_there() {
        return None;
    }
    fastest_us(std::slice::from_ref(trace.hops.last()?))
}

pub(super) fn has_risen(us: u64, usual_us: u64) -> bool {
    us.saturating_sub(usual_us) >= MIN_RISE_US.max(usual_us / 4)
}

/// Describes how the route and the round trip differ from the usual ones.
pub(super) fn describe(seen: &AgentTrace) -> Vec<String> {
    let Some(usual) = &seen.usual else {
        return Vec::new();
    };
    let agent = &seen.agent;
    let mut parts = Vec::from_iter(first_changed_hop(&seen.trace, &usual.trace).map(|hop| {
        format!(
            "the route from {agent} leaves the usual one at hop {} ({} instead of {})",
            hop.number, hop.address, hop.usual
        )
    }));
    if let (Some(us), Some(usual_us)) = (round_trip_us(&seen.trace), round_trip_us(&usual.trace))
        && has_risen(us, usual_us)
    {
        parts.push(format!(
            "the round trip from {agent} is {} ms instead of the usual {} ms",
            us / 1000,
            usual_us.div_ceil(1000)
        ));
    }
    parts
}
