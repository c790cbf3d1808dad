//! Tests one address of a target with the target's own network settings.

use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Duration;

use dial::{Dialer, Hello, Progress};
use model::{Reason, Report};
use tokio_util::sync::CancellationToken;

use crate::{Job, driver, report};

/// Connects to `address` and, for https, performs a full TLS handshake.
///
/// # Errors
/// Returns the reason for the failure.
pub async fn handshake_at(
    dialer: &Dialer,
    job: &Job,
    address: IpAddr,
    timeout: Duration,
) -> Result<(), Reason> {
    let endpoint = driver::endpoint(dialer, job, &job.plan.url).ok_or(Reason::ProberInternal)?;
    let endpoint = endpoint.pinned(address);
    let connected = OnceLock::new();
    let watch = |progress: Progress<'_>| {
        if let Progress::Connected(_) = progress {
            connected.get_or_init(|| ());
        }
    };
    let dialer = dialer.clone().imitating(Hello::Node);
    let dialing = dialer.dial(&endpoint, job.origin, job.alpn, &[], &watch);
    match tokio::time::timeout(timeout, dialing).await {
        Ok(result) => result.map(drop).map_err(|error| error.reason),
        Err(_) if connected.get().is_some() => Err(Reason::TlsTimeout),
        Err(_) => Err(Reason::TcpTimeout),
    }
}

/// Runs the job's sequence against `address`.
pub async fn probe_at(
    dialer: &Dialer,
    job: &Job,
    address: IpAddr,
    cancel: &CancellationToken,
) -> Report {
    let endpoint =
        driver::endpoint(dialer, job, &job.plan.url).map(|endpoint| endpoint.pinned(address));
    let probed = driver::run_sequence(dialer, job, endpoint, None, cancel).await;
    report::assemble(*probed, None).report
}
