//! Keeps the network delay out of the clock offset that the coordinator shows.
//!
//! The coordinator compares a heartbeat's wall clock with its own on arrival. The agent therefore
//! sends the time at which it expects the heartbeat to arrive. Like NTP (RFC 5905 §8), it assumes
//! that each direction takes half of the round trip.

use std::time::Duration;

use rpc::v1;

/// Limits the error if the coordinator was busy while the agent connected.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The time that a message takes to reach the coordinator.
#[derive(Debug, Clone, Copy)]
pub(super) struct OneWayDelay {
    ms: i64,
}

impl OneWayDelay {
    /// Estimates the delay from the durations of a connection's TLS handshake and first request.
    /// Each takes at least one round trip. Unlike the TCP handshake, neither ends at a proxy.
    pub(super) fn estimate(handshake: Option<Duration>, request: Duration) -> Self {
        let round_trip = handshake.unwrap_or(request).min(request);
        let ms = round_trip.min(MAX_ROUND_TRIP).as_millis() / 2;
        Self {
            ms: i64::try_from(ms).unwrap_or_default(),
        }
    }

    /// Advances the wall clock of a heartbeat. Returns other messages unchanged.
    pub(super) const fn add_to(self, mut request: v1::ReportRequest) -> v1::ReportRequest {
        if let Some(v1::report_request::Message::Heartbeat(heartbeat)) = &mut request.message {
            heartbeat.wall_unix_ms += self.ms;
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_half_of_the_shortest_round_trip() {
        let ms = Duration::from_millis;
        for (handshake, request, delay) in [(220, 900, 110), (440, 220, 110), (9000, 8000, 500)] {
            let estimate = OneWayDelay::estimate(Some(ms(handshake)), ms(request));
            assert_eq!(estimate.ms, delay);
        }
    }
}
