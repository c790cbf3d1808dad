//! Detects that one agent's path to a target has become slow or lossy, from its scheduled probes.

mod addresses;
mod extent;
mod gauge;

use std::net::IpAddr;

use model::{CheckId, Class, Outcome};

use crate::Ms;
pub(crate) use addresses::AddressHistory;
pub(crate) use gauge::Gauge;
use gauge::{Debounce, Margin};

/// A change must last for this long, and for three probes. So must its end.
pub(crate) const MIN_DURATION: Ms = 300_000;
/// For a round trip, if a neighbouring agent agrees.
const SHARED_MARGIN: Margin = (0.25, 50.0);
const LONE_MARGIN: Margin = (0.5, 150.0);
const SERVER_MARGIN: Margin = (0.5, 500.0);
/// A path is lossy if this many of the latest probes lost packets, over at least [`MIN_LOSS_SPAN`].
const MIN_MARKS: u32 = 5;
const MIN_LOSS_SPAN: Ms = 120_000;
/// The number of those probes. Short intervals need more to cover the span.
pub(crate) const MIN_LOSS_WINDOW: Ms = 20;
const MAX_LOSS_WINDOW: Ms = 32;
/// A probe is marked as lossy with this many signs of loss. One is common on a healthy path.
const MIN_SIGNS: u32 = 2;
/// Linux waits at least this long before it sends a packet again.
const MIN_STALL_US: u32 = 200_000;
/// The round trips of a TCP handshake and a TLS 1.2 handshake.
const HANDSHAKE_ROUND_TRIPS: u32 = 3;
/// A path reorders packets if this many of its latest eight otherwise clean probes had a gap.
const USUAL_GAPS: u32 = 3;

/// What an agent measured in one probe. Older agents and proxied probes measure nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Timing {
    /// The connection's minimum round trip. The kernel measures it, so a busy agent does not raise it.
    pub round_trip_us: Option<u32>,
    /// The wait for responses that round trips do not explain.
    pub server_us: Option<u32>,
    /// Identifies how the agent's release measures that wait.
    pub method: u8,
    /// The number of packets that the agent sent again.
    pub retransmits: Option<u32>,
    /// The number of packets that reached the agent after a gap.
    pub out_of_order: Option<u32>,
    /// The duration of the DNS lookup.
    pub dns_us: Option<u32>,
    /// The duration of the TLS handshake.
    pub tls_us: Option<u32>,
    /// The duration of the TCP and TLS handshakes.
    pub handshake_us: Option<u32>,
    /// The wait for responses that round trips explain.
    pub network_us: Option<u32>,
    /// The address that the probe connected to.
    pub address: Option<IpAddr>,
}

/// How far a symptom has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trend {
    Normal,
    /// Neither normal nor rising, or not measured.
    Unclear,
    /// Present in several probes, but not for long enough.
    Rising,
    /// Established, but absent from the latest probes.
    Fading,
    Established,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measure {
    Loss,
    RoundTrip,
    /// A smaller rise of the round trip, which one agent cannot establish.
    SharedRoundTrip,
    ServerTime,
    /// Probes take longer than the monitor's `max_total`.
    OverLimit,
}

/// One agent's path to one target.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Path {
    pub(crate) round_trip: Gauge,
    pub(crate) server: Gauge,
    /// The [`Timing::method`] of that gauge's baselines.
    pub(crate) method: u8,
    lone: Debounce,
    over_limit: Debounce,
    /// One bit for each of the latest probes, newest lowest: those that lost packets, and those that failed.
    pub(crate) marks: u32,
    pub(crate) failures: u32,
    pub(crate) probes: u8,
    is_lossy: bool,
    /// Whether the latest probe was slow, perhaps through the agent's own load.
    is_in_doubt: bool,
    /// Whether the latest established symptom has really gone, rather than become usual.
    pub(crate) has_recovered: bool,
    /// One bit for each of the latest probes without another sign of loss: those that had a gap.
    gaps: u8,
    /// One bit for each of the latest probes: those with a retransmission or a stall.
    repeats: u8,
    /// How much of the latest probe's duration a farther address explains.
    pub(crate) detour_ms: u16,
}

stored_as_tuple!(Path {
    round_trip,
    server,
    lone,
    over_limit,
    marks,
    failures,
    probes,
    is_lossy,
    is_in_doubt,
    has_recovered
} without method, gaps, repeats, detour_ms);

impl Path {
    /// Records a scheduled probe. If `is_strained`, the agent's own load may explain its duration.
    pub(crate) fn record(
        &mut self,
        outcome: &Outcome,
        timing: Timing,
        is_strained: bool,
        interval: Ms,
    ) {
        let interval = interval.max(1);
        let before = *self;
        let signs = self.count_signs_of_loss(timing, is_strained);
        // A timeout that the agent may have caused is no sign of loss.
        if !(is_strained && outcome.reason().is_some_and(model::Reason::is_timeout)) {
            self.record_loss(outcome, signs, interval);
        }
        if let Some(us) = timing.round_trip_us {
            let gauge = &mut self.round_trip;
            gauge.record(us, SHARED_MARGIN, interval);
            if gauge.samples > 1 || self.lone.is_on {
                self.lone.record(
                    gauge.exceeds(gauge.baseline, LONE_MARGIN, self.lone.is_on),
                    interval,
                );
            }
        }
        if outcome.reason().is_none() {
            let mut server = self.server;
            if let Some(us) = timing.server_us {
                server.record(us, SERVER_MARGIN, interval);
            }
            let is_over = matches!(outcome, Outcome::Degraded { checks } if checks.contains(&CheckId::PerfTotal));
            self.is_in_doubt =
                is_strained && (is_over || server.exceeds(server.baseline, SERVER_MARGIN, true));
            if !self.is_in_doubt {
                self.server = server;
                self.over_limit.record(is_over, interval);
            }
            if timing.round_trip_us.is_none() {
                // The agent does not measure phases, or no longer does.
                (self.round_trip, self.server, self.lone) = Default::default();
            }
        }
        if before.has_symptom() || self.has_symptom() {
            let is_high = |gauge: &Gauge, margin| {
                gauge.state.is_on && gauge.exceeds(gauge.usual.into(), margin, true)
            };
            self.has_recovered = !self.has_symptom()
                && !is_high(&before.round_trip, SHARED_MARGIN)
                && !is_high(&before.server, SERVER_MARGIN);
        }
    }

    /// The agent cannot count what the server sends again, so gaps and stalls stand for loss on the way back.
    fn count_signs_of_loss(&mut self, timing: Timing, is_strained: bool) -> u32 {
        let has_stalled =
            timing
                .handshake_us
                .zip(timing.round_trip_us)
                .is_some_and(|(handshake, round_trip)| {
                    handshake.saturating_sub(round_trip.saturating_mul(HANDSHAKE_ROUND_TRIPS))
                        >= MIN_STALL_US
                });
        let repeats = timing
            .retransmits
            .unwrap_or(0)
            .max((has_stalled && !is_strained).into());
        let has_gap = timing.out_of_order > Some(0);
        self.repeats = self.repeats << 1 | u8::from(repeats > 0);
        // The gaps that loss causes must not become usual.
        if repeats == 0 && self.repeats.count_ones() <= 1 && timing.out_of_order.is_some() {
            self.gaps = self.gaps << 1 | u8::from(has_gap);
        }
        repeats.saturating_add((has_gap && self.gaps.count_ones() < USUAL_GAPS).into())
    }

    fn record_loss(&mut self, outcome: &Outcome, signs: u32, interval: Ms) {
        let reason = outcome.reason();
        let is_timeout =
            reason.is_some_and(|reason| reason.is_timeout() && reason.class() == Class::Network);
        let is_hit = is_timeout || signs >= MIN_SIGNS;
        // A probe that fails early sends too few packets to show that the loss has ended.
        if self.is_lossy && !is_hit && reason.is_some_and(|reason| reason.class() == Class::Network)
        {
            return;
        }
        let has_failed = is_hit
            && reason.is_some_and(|reason| reason.is_timeout() || reason.class() == Class::Network);
        // Consecutive failures are one break in the path.
        let is_repeat = has_failed && self.failures & 1 == 1;
        let window = (2 * MIN_LOSS_SPAN / interval).clamp(MIN_LOSS_WINDOW, MAX_LOSS_WINDOW);
        let push = |bits: u32, is_set| (bits << 1 | u32::from(is_set)) & u32::MAX >> (32 - window);
        (self.marks, self.failures) = (
            push(self.marks, is_hit && !is_repeat),
            push(self.failures, has_failed),
        );
        self.probes = (self.probes + 1).min(window as u8);
        let span = self
            .marks
            .checked_ilog2()
            .map_or(0, |oldest| oldest - self.marks.trailing_zeros());
        let has_lasted = Ms::from(span) >= (MIN_LOSS_SPAN / interval).min(window * 3 / 4);
        let count = self.marks.count_ones();
        self.is_lossy =
            self.is_lossy && (count > 1 || has_failed) || count >= MIN_MARKS && has_lasted;
    }

    pub(crate) const fn has_symptom(&self) -> bool {
        self.is_lossy
            || self.round_trip.state.is_on
            || self.server.state.is_on
            || self.over_limit.is_on
    }

    /// Returns whether the loss shows in more than timeouts, which a failing server also causes.
    pub(crate) const fn loses_packets_in_successes(&self) -> bool {
        (self.marks & !self.failures).count_ones() > 1
    }

    /// Returns whether the latest probe lacks an established slowness. Loss spares many probes anyway.
    pub(crate) fn is_easing(&self, measure: Measure) -> bool {
        measure != Measure::Loss && self.trend(measure) == Trend::Fading
    }

    /// Returns whether a measure is back at its value from before the latest rise.
    pub(crate) fn is_as_before(&self, measure: Measure) -> bool {
        let is_back = |gauge: &Gauge, margin| {
            gauge.usual > 0 && !gauge.exceeds(gauge.usual.into(), margin, true)
        };
        match measure {
            Measure::Loss | Measure::OverLimit => self.trend(measure) < Trend::Fading,
            Measure::RoundTrip | Measure::SharedRoundTrip => {
                is_back(&self.round_trip, SHARED_MARGIN)
            }
            Measure::ServerTime => is_back(&self.server, SERVER_MARGIN),
        }
    }

    pub(crate) fn trend(&self, measure: Measure) -> Trend {
        let least = if self.is_in_doubt {
            Trend::Unclear
        } else {
            Trend::Normal
        };
        match measure {
            Measure::Loss => match (self.is_lossy, self.marks.count_ones()) {
                (true, MIN_MARKS..) if self.marks & 0b11 != 0 => Trend::Established,
                (true, _) => Trend::Fading,
                (false, 0) => Trend::Normal,
                (false, 1 | 2) => Trend::Unclear,
                (false, _) => Trend::Rising,
            },
            Measure::RoundTrip => self.lone.trend(),
            Measure::SharedRoundTrip => self.round_trip.trend(SHARED_MARGIN),
            Measure::ServerTime => self.server.trend(SERVER_MARGIN).max(least),
            Measure::OverLimit => self.over_limit.trend().max(least),
        }
    }
}
