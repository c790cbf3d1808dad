//! The metrics that `blackbox_exporter` also has, with the same names and meanings (see
//! `prober/handler.go`, `prober/http.go`, `prober/tls.go` and `prober/utils.go` in its version
//! 0.28).
//!
//! A blackbox probe is one HTTP exchange plus redirects, but an MCP probe has several exchanges.
//! Each help text states whether the metric sums them or which one it describes.
//!
//! Omitted are metrics that do not apply (`probe_failed_due_to_regex`, `probe_http_content_length`)
//! and those that would put server-supplied text into labels (`probe_ssl_last_chain_info`).

use std::net::{IpAddr, SocketAddr};

use model::report::Tls;
use model::{CheckId, Phase, Reason, Report, Step};

use super::ProbeResult;
use super::page::{Kind, Page, seconds};

/// Maps the phases of `blackbox_exporter` to Parallax phases. Its `processing` phase starts once
/// the connection is established, so it includes sending the request.
const PHASES: [(&str, &[Phase]); 5] = [
    ("resolve", &[Phase::Dns]),
    ("connect", &[Phase::Connect]),
    ("tls", &[Phase::Tls]),
    ("processing", &[Phase::Send, Phase::Wait]),
    ("transfer", &[Phase::Receive]),
];

/// Writes the blackbox-compatible metrics of a probe.
pub(super) fn write(page: &mut Page, result: &ProbeResult) {
    let report = &result.report;
    let help = "1 if the probe succeeded (outcome ok or degraded), otherwise 0";
    page.gauge("probe_success", help, u8::from(result.is_success()));
    let help = "Duration of the probe in seconds, including all exchanges and closing the session";
    page.gauge("probe_duration_seconds", help, seconds(result.took_us));
    let help = "Timeout of the probe in seconds, excluding the time for closing the session";
    page.gauge("probe_timeout_seconds", help, result.limit.as_secs_f64());
    let total_us = |phases: &[Phase]| -> u64 {
        let steps = report.steps.iter();
        let spent = steps.flat_map(|step| phases.iter().filter_map(|p| step.phases_us.get(p)));
        spent.sum()
    };
    let help = "Time spent on DNS lookups in seconds, summed over all connections";
    let resolved = seconds(total_us(&[Phase::Dns]));
    page.gauge("probe_dns_lookup_time_seconds", help, resolved);
    address(page, report);
    let help = "Duration of each HTTP phase in seconds, summed over all exchanges and connections \
                of the probe";
    page.family(Kind::Gauge, "probe_http_duration_seconds", help);
    for (label, phases) in PHASES {
        page.sample(&[("phase", label)], seconds(total_us(phases)));
    }
    let status = status(report);
    let help = "HTTP status code of the failed exchange, or of the last exchange before the \
                session was closed; 0 if there was no response";
    page.gauge("probe_http_status_code", help, status);
    let connection = report.connection.as_ref();
    let version = connection.and_then(|connection| connection.http_version.as_deref());
    let help = "HTTP version of the probe's first connection";
    page.gauge("probe_http_version", help, version.unwrap_or("0"));
    let help = "1 if the probe followed any redirect, otherwise 0";
    page.gauge(
        "probe_http_redirects",
        help,
        u8::from(is_redirected(report)),
    );
    let is_tls = status != 0 && report.url.is_https();
    let help = "1 if the response was received over TLS, otherwise 0";
    page.gauge("probe_http_ssl", help, u8::from(is_tls));
    if let Some(tls) = connection.and_then(|connection| connection.tls.as_ref()) {
        write_tls(page, tls);
    }
}

/// Returns `true` if the probe followed a redirect instead of failing on it.
fn is_redirected(report: &Report) -> bool {
    let mut checks = report.checks.iter();
    let has_redirect = checks.any(|check| check.id == CheckId::HttpRedirect && !check.passed);
    has_redirect && report.outcome.reason() != Some(Reason::HttpRedirect)
}

fn address(page: &mut Page, report: &Report) {
    let connection = report.connection.as_ref();
    let address = connection.and_then(|c| c.address.parse::<SocketAddr>().ok());
    let ip = address.map(|address| address.ip().to_canonical());
    let protocol = match ip {
        None => 0,
        Some(IpAddr::V4(_)) => 4,
        Some(IpAddr::V6(_)) => 6,
    };
    let help = "IP version (4 or 6) of the probe's first connection";
    page.gauge("probe_ip_protocol", help, protocol);
    let hash = ip.map_or(0, |ip| match ip {
        IpAddr::V4(ip) => fnv1a(&ip.octets()),
        IpAddr::V6(ip) => fnv1a(&ip.octets()),
    });
    let help = "Hash of the target's IP address, for detecting address changes";
    page.gauge("probe_ip_addr_hash", help, hash);
}

fn write_tls(page: &mut Page, tls: &Tls) {
    if let Some(end) = tls.earliest_not_after {
        let help = "Earliest expiry in the presented certificate chain as a Unix timestamp, even \
                    if the chain was rejected";
        page.gauge(
            "probe_ssl_earliest_cert_expiry",
            help,
            tls.or_earlier_classical(end),
        );
    }
    if let Some(end) = tls.path_not_after {
        let help = "Earliest expiry among the presented certificates on the trusted path, \
                    excluding the root, as a Unix timestamp";
        page.gauge(
            "probe_ssl_last_chain_expiry_timestamp_seconds",
            help,
            tls.or_earlier_classical(end),
        );
    }
    if let Some(version) = &tls.version {
        let help = "The negotiated TLS version";
        page.family(Kind::Info, "probe_tls_version", help);
        page.sample(&[("version", &format!("TLS {version}"))], 1);
    }
    if let Some(cipher) = &tls.cipher_suite {
        let help = "The negotiated TLS cipher suite";
        page.family(Kind::Info, "probe_tls_cipher", help);
        page.sample(&[("cipher", cipher)], 1);
    }
}

/// Returns the HTTP status that represents the whole probe, or 0 if there is none.
fn status(report: &Report) -> u16 {
    if let Some(failed) = report.failed_step() {
        return failed.http_status.unwrap_or(0);
    }
    // Skip the session close and the deliberately invalid requests, whose status does not reflect
    // the service's health.
    let steps = report.steps.iter().rev();
    let mut counted =
        steps.filter(|step| !matches!(step.step, Step::Close | Step::Origin | Step::Strict));
    counted.find_map(|step| step.http_status).unwrap_or(0)
}

/// Computes the 32-bit FNV-1a hash (draft-eastlake-fnv), like Go's `hash/fnv`.
fn fnv1a(bytes: &[u8]) -> u32 {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    bytes.iter().fold(0x811c_9dc5, step)
}

#[cfg(test)]
mod tests {
    /// The test vectors of draft-eastlake-fnv-21, section 6.
    #[test]
    fn hash_matches_fnv_1a_test_vectors() {
        let table: [(&[u8], u32); 3] = [
            (b"", 0x811c_9dc5),
            (b"a", 0xe40c_292c),
            (b"foobar", 0xbf9c_f968),
        ];
        for (bytes, hash) in table {
            assert_eq!(super::fnv1a(bytes), hash);
        }
    }
}
