//! The traceroute state machine: chooses the next packet and builds the path from the replies.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use model::trace::{Hop, HopAnswer, MAX_HOPS, Protocol, TRIES, Trace, TraceEnd};

/// Maximum duration of a traceroute.
pub const TIME: Duration = Duration::from_secs(10);
/// Timeout for one reply. It is shorter than TCP's initial retransmission timeout (RFC 6298 §2.1),
/// so that each attempt sends exactly one packet.
pub const PATIENCE: Duration = Duration::from_millis(950);
/// Minimum time between packets.
const PACKET_INTERVAL: Duration = Duration::from_millis(50);
/// Number of hops whose attempts are interleaved.
const HOPS_PER_GROUP: u32 = 4;
/// Hops up to this far beyond the last responding one are tried three times. More distant hops are
/// tried once.
const RETRY_DISTANCE: u8 = 6;
/// Maximum number of packets sent to discover the path MTU.
const MAX_MTU_PROBES: u8 = 3;

/// What a packet tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asks {
    /// Which router is this many hops away.
    Hop(u8),
    /// Whether a UDP datagram as large as the route's MTU reaches the target.
    Size,
}

/// A packet to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packet {
    /// Identifies the packet in the call to [`Tracer::handle`].
    pub id: u32,
    /// What the packet tests.
    pub asks: Asks,
    /// The protocol to use if the packet tests a hop.
    pub protocol: Protocol,
}

/// The reply to a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    /// The hop limit ran out at this router.
    Passed(IpAddr),
    /// The target accepted the connection or responded.
    Accepted,
    /// The target reported that the port is closed.
    Refused,
    /// A router, or this host (`None`), blocked the packet by policy.
    Prohibited(Option<IpAddr>),
    /// A router, or this host (`None`), has no route to the target.
    Unreachable(Option<IpAddr>),
    /// The packet was too large for a link with this MTU.
    TooBig(u32),
    /// A packet of this many bytes reached the target.
    Fits(u32),
    /// A hop responded, but the kernel did not report its address. This happens for TCP before
    /// Linux 5.8.
    Unnamed,
}

/// The action that the caller should take next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Send this packet now.
    Send(Packet),
    /// Wait for replies, at most until this time.
    Wait(Instant),
    /// The traceroute is complete.
    End,
}

/// The state of one traceroute.
#[derive(Debug)]
pub struct Tracer {
    target: SocketAddr,
    protocol: Protocol,
    max_hops: u8,
    began: Instant,
    /// When the next packet may be sent.
    next_at: Instant,
    /// The current index in the sequence of hop attempts.
    position: u32,
    /// Hops at or beyond this distance are not probed, because the path is known to end there.
    hop_limit: u8,
    next_id: u32,
    in_flight: BTreeMap<u32, (Asks, Instant)>,
    /// The replies received, by hop.
    answers: BTreeMap<u8, Vec<HopAnswer>>,
    /// The hop at which the path ended, how it ended, and the address that reported it.
    end: Option<(u8, TraceEnd, Option<IpAddr>)>,
    /// Number of MTU probes that may still be sent.
    mtu_probes_left: u8,
    is_mtu_probe_due: bool,
    mtu: Option<u32>,
}

impl Tracer {
    /// Starts a traceroute to `target`. `max_hops` is capped at [`MAX_HOPS`].
    #[must_use]
    pub fn new(target: SocketAddr, protocol: Protocol, max_hops: u8, now: Instant) -> Self {
        let max_hops = max_hops.clamp(1, MAX_HOPS);
        Self {
            target,
            protocol,
            max_hops,
            began: now,
            next_at: now,
            position: 0,
            hop_limit: max_hops + 1,
            next_id: 0,
            in_flight: BTreeMap::new(),
            answers: BTreeMap::new(),
            end: None,
            mtu_probes_left: MAX_MTU_PROBES,
            is_mtu_probe_due: true,
            mtu: None,
        }
    }

    /// Returns the next action.
    pub fn poll(&mut self, now: Instant) -> Next {
        let deadline = self.began + TIME;
        if now >= deadline {
            return Next::End;
        }
        let Some(asks) = self.next_probe() else {
            return if self.in_flight.is_empty() {
                Next::End
            } else {
                Next::Wait(deadline)
            };
        };
        if now < self.next_at {
            return Next::Wait(self.next_at);
        }
        self.next_at = now + PACKET_INTERVAL;
        if asks == Asks::Size {
            self.is_mtu_probe_due = false;
            self.mtu_probes_left -= 1;
        } else {
            self.position += 1;
        }
        let id = self.next_id;
        self.next_id += 1;
        self.in_flight.insert(id, (asks, now));
        Next::Send(Packet {
            id,
            asks,
            protocol: self.protocol,
        })
    }

    /// Records the reply to a packet, or its timeout (`None`). Call this once for each packet.
    pub fn handle(&mut self, id: u32, reply: Option<Reply>, now: Instant) {
        let Some((asks, sent)) = self.in_flight.remove(&id) else {
            return; // The packet was sent before the switch to UDP.
        };
        let rtt = now.saturating_duration_since(sent);
        match (asks, reply) {
            (_, None) => {}
            (Asks::Size, Some(reply)) => self.handle_mtu_reply(reply),
            (Asks::Hop(hop), Some(reply)) => self.handle_hop_reply(hop, reply, rtt),
        }
    }

    /// Returns the path as far as it is known.
    #[must_use]
    pub(crate) fn into_trace(mut self, now: Instant) -> Trace {
        let (_, end, by) = self.end.unwrap_or((0, TraceEnd::Silent, None));
        if let Some((hop, ..)) = self.end {
            // Discard replies from beyond the end. They belong to packets that were already in
            // flight on a longer path.
            self.answers.retain(|answered, _| *answered <= hop);
        }
        let last = self.answers.last_key_value().map_or(0, |(hop, _)| *hop);
        let hops = (1..=last).map(|hop| Hop {
            hop,
            answers: self.answers.remove(&hop).unwrap_or_default(),
        });
        Trace {
            target: self.target,
            protocol: self.protocol,
            end,
            by,
            hops: hops.collect(),
            mtu: self.mtu,
            elapsed_us: micros(now.saturating_duration_since(self.began)),
        }
    }

    /// Returns what to test next.
    fn next_probe(&mut self) -> Option<Asks> {
        let tries = u32::from(TRIES);
        let all = u32::from(self.max_hops).div_ceil(HOPS_PER_GROUP) * HOPS_PER_GROUP * tries;
        while self.position < all {
            let (group, offset) = (
                self.position / (HOPS_PER_GROUP * tries),
                self.position % (HOPS_PER_GROUP * tries),
            );
            let hop = u8::try_from(group * HOPS_PER_GROUP + offset % HOPS_PER_GROUP + 1)
                .unwrap_or(u8::MAX);
            let is_first = offset < HOPS_PER_GROUP;
            let last_responding = self.answers.last_key_value().map_or(0, |(hop, _)| *hop);
            if hop < self.hop_limit && (is_first || hop <= last_responding + RETRY_DISTANCE) {
                return Some(Asks::Hop(hop));
            }
            self.position += 1;
        }
        // Probe the MTU last. Routers rate-limit ICMP, and identifying them matters more.
        (self.is_mtu_probe_due && self.mtu_probes_left > 0).then_some(Asks::Size)
    }

    fn handle_mtu_reply(&mut self, reply: Reply) {
        match reply {
            // Retry only if the MTU decreased, so that the search converges.
            Reply::TooBig(mtu) if self.mtu.is_none_or(|known| mtu < known) => {
                self.mtu = Some(mtu);
                self.is_mtu_probe_due = true;
            }
            Reply::Fits(mtu) => self.mtu = Some(mtu),
            // Other replies, such as UDP being blocked, say nothing about the MTU.
            Reply::TooBig(_)
            | Reply::Passed(_)
            | Reply::Accepted
            | Reply::Refused
            | Reply::Prohibited(_)
            | Reply::Unreachable(_)
            | Reply::Unnamed => {}
        }
    }

    fn handle_hop_reply(&mut self, hop: u8, reply: Reply, rtt: Duration) {
        match reply {
            Reply::Passed(router) => {
                self.record_answer(hop, router, rtt);
                if self.is_loop(router) {
                    self.record_end(hop, TraceEnd::Loop, Some(router));
                }
            }
            Reply::Accepted => {
                self.record_answer(hop, self.target.ip(), rtt);
                self.record_end(hop, TraceEnd::Reached, None);
            }
            Reply::Refused => {
                self.record_answer(hop, self.target.ip(), rtt);
                self.record_end(hop, TraceEnd::Refused, None);
            }
            Reply::Prohibited(by) => self.record_rejection(hop, TraceEnd::Prohibited, by, rtt),
            Reply::Unreachable(by) => self.record_rejection(hop, TraceEnd::Unreachable, by, rtt),
            Reply::Unnamed if self.protocol == Protocol::Tcp => {
                // Restart from the first hop with UDP, for which every kernel reports the address.
                self.protocol = Protocol::Udp;
                self.position = 0;
                self.hop_limit = self.max_hops + 1;
                self.in_flight.retain(|_, (asks, _)| *asks == Asks::Size);
                self.answers.clear();
                self.end = None;
            }
            // Hop probes are small, so MTU replies do not apply. An unnamed UDP hop is ignored.
            Reply::Unnamed | Reply::TooBig(_) | Reply::Fits(_) => {}
        }
    }

    fn record_answer(&mut self, hop: u8, address: IpAddr, rtt: Duration) {
        let answers = self.answers.entry(hop).or_default();
        answers.push(HopAnswer {
            address,
            rtt_us: micros(rtt),
        });
    }

    fn record_rejection(&mut self, hop: u8, end: TraceEnd, by: Option<IpAddr>, rtt: Duration) {
        if let Some(by) = by {
            self.record_answer(hop, by, rtt);
        }
        self.record_end(hop, end, by);
    }

    /// Records an end of the path. There may be several routes, so reaching the target takes
    /// precedence over any router's error. Among equals, the nearest hop wins.
    fn record_end(&mut self, hop: u8, end: TraceEnd, by: Option<IpAddr>) {
        self.hop_limit = self.hop_limit.min(hop);
        let rank = |end: TraceEnd, hop: u8| (!end.is_there(), hop);
        let is_better =
            |(known_hop, known, _): (u8, TraceEnd, _)| rank(end, hop) < rank(known, known_hop);
        if self.end.is_none_or(is_better) {
            self.end = Some((hop, end, by));
        }
    }

    /// Returns `true` if a router responds at three or more distances with other routers in
    /// between. A router that responds only at consecutive distances is a NAT that hides the hops
    /// behind it, or lies on routes of different lengths.
    fn is_loop(&self, router: IpAddr) -> bool {
        let contains_router =
            |answers: &Vec<HopAnswer>| answers.iter().any(|answer| answer.address == router);
        let mut at = self
            .answers
            .iter()
            .filter(|(_, answers)| contains_router(answers));
        let (Some((first, _)), count, last) = (at.next(), 1 + at.clone().count(), at.next_back())
        else {
            return false;
        };
        let Some((last, _)) = last.filter(|_| count >= 3) else {
            return false;
        };
        let mut between = self.answers.range(first..last);
        between.any(|(_, answers)| !contains_router(answers))
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
