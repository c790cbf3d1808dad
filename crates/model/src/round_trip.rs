//! The round-trip time of a probe's network path.

use crate::report::Connection;

/// Returns the minimum round-trip time of a connection in microseconds, or `None` if it used a proxy.
/// The smoothed value would include the server's delayed acknowledgements.
#[must_use]
pub fn round_trip_us(connection: &Connection) -> Option<u64> {
    let quic = connection.quic.as_ref().and_then(|quic| quic.min_rtt_us);
    let measured = [connection.kernel_rtt_us, connection.kernel_min_rtt_us, quic];
    measured.into_iter().flatten().filter(|us| *us > 0).min()
}
