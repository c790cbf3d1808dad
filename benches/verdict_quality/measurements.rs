//! Turns a simulated probe into the outcome and the measurements that an agent reports.

use std::net::{IpAddr, Ipv4Addr};

use model::{Failure, Outcome, Phase, Reason, Step};
use verdict::{AddressReport, Ms, ProbeResult, Timing};

/// Each target has one address.
const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
/// The round trips of the TCP and TLS handshakes, and equally those of the two requests.
const ROUND_TRIPS: Ms = 2;

/// Returns the engine's input for a probe. Without `round_trip`, only its total time is known.
pub(crate) fn result(seen: ProbeResult, round_trip: Option<Ms>) -> ProbeResult {
    let has_connected = !matches!(
        &seen.outcome,
        Outcome::Failed(failure) if matches!(failure.phase, Phase::Dns | Phase::Connect)
    );
    let address = has_connected.then_some(ADDRESS);
    let micros = |ms: Ms| u32::try_from(ms * 1000).ok();
    let timing = match round_trip {
        Some(round_trip) if has_connected => Timing {
            round_trip_us: micros(round_trip),
            server_us: micros(seen.took.saturating_sub(2 * ROUND_TRIPS * round_trip)),
            retransmits: Some(0),
            out_of_order: Some(0),
            handshake_us: micros(ROUND_TRIPS * round_trip),
            network_us: micros(ROUND_TRIPS * round_trip),
            address,
            ..Timing::default()
        },
        Some(_) | None => Timing {
            address,
            ..Timing::default()
        },
    };

    ProbeResult {
        http_status: seen.outcome.reason().and_then(http_status),
        addresses: AddressReport {
            address,
            ..AddressReport::default()
        },
        timing: Some(timing),
        ..seen
    }
}

/// Returns the outcome for the names of a step and an error in a scenario.
pub(crate) fn outcome((step, err): &(String, String)) -> Outcome {
    let (step, phase) = match step.as_str() {
        "dns" => (Step::Initialize, Phase::Dns),
        "tcp" => (Step::Initialize, Phase::Connect),
        "tls" => (Step::Initialize, Phase::Tls),
        "tools_list" => (Step::ToolsList, Phase::Wait),
        _ => (Step::Initialize, Phase::Wait),
    };
    let reason = match (err.as_str(), phase) {
        ("nxdomain", _) => Reason::DnsNxdomain,
        ("cert_expired", _) => Reason::TlsCertExpired,
        ("http_401", _) => Reason::AuthTokenRejected,
        ("http_403", _) => Reason::Forbidden,
        ("http_429", _) => Reason::RateLimited,
        ("http_5xx", _) => Reason::Server5xx,
        ("jsonrpc_error", _) => Reason::McpRpcError,
        ("refused", _) => Reason::TcpRefused,
        (_, Phase::Dns) => Reason::DnsTimeout,
        (_, Phase::Connect) => Reason::TcpTimeout,
        (_, Phase::Tls) => Reason::TlsTimeout,
        (_, Phase::Send | Phase::Wait | Phase::Receive) => Reason::HttpTimeoutHeaders,
    };
    Outcome::of_failure(Failure {
        step,
        phase,
        reason,
    })
}

fn http_status(reason: Reason) -> Option<u16> {
    let statuses = [
        (Reason::AuthTokenRejected, 401),
        (Reason::Forbidden, 403),
        (Reason::RateLimited, 429),
        (Reason::Server5xx, 500),
    ];
    statuses
        .into_iter()
        .find_map(|(known, status)| (known == reason).then_some(status))
}
