//! Compares two traces: where their paths diverge, and where each one ends.

use std::net::IpAddr;

use api_types::{added_delay, is_private};
use model::trace::{Trace, TraceEnd};

use super::AgentTrace;

/// Returns the last hop of the first trace that is also in the second. A private address identifies
/// a router only within one network, so it counts only if the target's address is private too.
pub(super) fn last_common_hop(traces: &[AgentTrace]) -> Option<IpAddr> {
    let [first, second, ..] = traces else {
        return None;
    };
    let is_inside = is_private(first.trace.target.ip());
    let is_common = |ip: &IpAddr| second.trace.passes(*ip) && (is_inside || !is_private(*ip));
    let hops = first.trace.hops.iter().rev();
    let mut answers = hops.flat_map(|hop| hop.answers.iter().map(|answer| answer.address));
    let target = first.trace.target.ip();
    answers.find(|ip| *ip != target && is_common(ip))
}

/// Returns a human-readable summary of the traces. The first trace is the failing agent's.
/// `is_stalled` means that its probes connect and then time out, while another agent succeeds.
pub(super) fn summary(traces: &[AgentTrace], is_stalled: bool) -> String {
    let [first, rest @ ..] = traces else {
        return String::new();
    };
    let may_be_mtu = is_stalled && first.trace.end == TraceEnd::Reached;
    let Some(second) = rest.first() else {
        return if may_be_mtu {
            describe_stall(first)
        } else {
            describe_end(first)
        };
    };
    let (one, other) = (&first.trace, &second.trace);
    let mut parts = Vec::new();
    if may_be_mtu && one.target != other.target {
        parts.push(format!(
            "the server at {} may be hanging: probes from {} time out after connecting to it, and \
             {} uses another address, {}; if that server works, look for an MTU black hole on the path",
            one.target, first.agent, second.agent, other.target
        ));
    } else if may_be_mtu {
        parts.push(describe_stall(first));
    } else if one.end == TraceEnd::Reached && other.end == TraceEnd::Reached {
        parts.push(if one.target == other.target {
            format!(
                "packets from both agents reach {}, so the path is not blocked",
                one.target
            )
        } else {
            let (one, other) = (one.target, other.target);
            format!(
                "packets from both agents reach the target, but at different addresses: \
                 {one} and {other}"
            )
        });
    } else {
        if one.target != other.target {
            let (one, other) = (one.target, other.target);
            parts.push(format!(
                "the agents use different addresses, {one} ({}) and {other} ({})",
                first.agent, second.agent
            ));
        }
        parts.push(match last_common_hop(traces) {
            Some(hop) => format!("last common hop {hop}"),
            None => "no hop in common".to_owned(),
        });
        parts.push(describe_end(first));
        if other.end != TraceEnd::Reached {
            parts.push(describe_end(second));
        }
    }
    if let (Some(narrow), Some(wide)) = (one.mtu, other.mtu)
        && narrow < wide
    {
        let (first, second) = (&first.agent, &second.agent);
        parts.push(format!(
            "the path MTU is {narrow} bytes from {first} but {wide} bytes from {second}"
        ));
    }
    parts.join("; ")
}

/// Says where the first agent's round trip rises, if one part of its path stands out.
pub(super) fn delay(traces: &[AgentTrace]) -> Option<String> {
    let first @ AgentTrace { agent, trace, .. } = traces.first()?;
    let usual = first.usual.as_ref().map(|it| &it.trace);
    let delay = added_delay(trace, usual)?;
    let name = |number: u8| {
        let hop = trace.hops.iter().find(|it| it.hop == number);
        hop.and_then(|it| it.answers.first()).map_or_else(
            || "the agent".to_owned(),
            |it| format!("hop {number} ({})", it.address),
        )
    };
    Some(format!(
        "the path from {agent} adds {} ms between {} and {}, and that delay continues to {}",
        delay.us / 1000,
        name(delay.after),
        name(delay.at),
        trace.target
    ))
}

/// Describes a path that carries a trace and a TCP handshake, but perhaps no full-sized packets.
fn describe_stall(AgentTrace { agent, trace, .. }: &AgentTrace) -> String {
    format!(
        "small packets from {agent} reach {}, but its probes time out after connecting, which \
         suggests an MTU black hole: check the MTU and MSS clamping of tunnels on the path, and \
         that firewalls allow the ICMP errors for oversized packets",
        trace.target
    )
}

/// Describes how an agent's trace ends.
fn describe_end(traces: &AgentTrace) -> String {
    let (agent, trace) = (&traces.agent, &traces.trace);
    let target = trace.target;
    let by = |by: IpAddr| match hop_number(trace, by) {
        Some(hop) => format!("hop {hop} ({by})"),
        None => by.to_string(),
    };
    match (trace.end, trace.by) {
        (TraceEnd::Reached, _) => format!("packets from {agent} reach {target}"),
        (TraceEnd::Refused, _) => format!("{target} refuses connections from {agent}"),
        (TraceEnd::Silent, _) => match trace.last_hop() {
            Some((hop, address)) => {
                format!("{agent} gets no response after hop {hop} ({address})")
            }
            None => format!("{agent} gets no response from any hop"),
        },
        (TraceEnd::Loop, Some(ip)) => {
            format!("packets from {agent} enter a routing loop at {}", by(ip))
        }
        (TraceEnd::Loop, None) => format!("packets from {agent} enter a routing loop"),
        (TraceEnd::Prohibited, Some(ip)) => format!("{} blocks packets from {agent}", by(ip)),
        (TraceEnd::Prohibited, None) => format!("the host of {agent} blocks the outgoing packets"),
        (TraceEnd::Unreachable, Some(ip)) => {
            format!(
                "{} has no route to the target for packets from {agent}",
                by(ip)
            )
        }
        (TraceEnd::Unreachable, None) => format!("the host of {agent} has no route to the target"),
    }
}

/// Returns the number of the first hop at which `router` responded.
fn hop_number(trace: &Trace, router: IpAddr) -> Option<u8> {
    let answers = |hop: &&model::trace::Hop| hop.answers.iter().any(|it| it.address == router);
    trace.hops.iter().find(answers).map(|hop| hop.hop)
}

#[cfg(test)]
mod tests;
