//! Reads what an outcome says about its target's addresses.

use std::net::IpAddr;

use model::{Outcome, Step};
use rpc::{convert, v1};
use verdict::{AddressReport, Attempt, AttemptKind, DnsFacts, ProbeResult};

/// Maximum number of checks that are read from one outcome.
const MAX_CHECKS: usize = 16;

pub(crate) fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or(<[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Skips a check that cannot be read, because the outcome is still valid.
pub(super) fn of(record: &v1::ProbeOutcome, seen: &ProbeResult) -> AddressReport {
    let attempt = |check: &v1::AddressCheck| {
        Some(Attempt {
            address: ip(&check.address)?,
            kind: match (check.is_part_of_probe, check.is_request) {
                (true, _) => AttemptKind::Probe,
                (false, true) => AttemptKind::Request,
                (false, false) => AttemptKind::Handshake,
            },
            error: match check.reason {
                0 => None,
                code => Some(convert::reason_from(code).ok()?),
            },
            began: (seen.began + check.started_at_us / 1000)
                .saturating_sub(record.started_at_us / 1000)
                .min(seen.began + seen.took),
        })
    };
    AddressReport {
        address: probed_address(record, seen),
        attempts: record
            .address_checks
            .iter()
            .take(MAX_CHECKS)
            .filter_map(attempt)
            .collect(),
        dns: record.dns_facts.as_ref().map(|it| DnsFacts {
            has_public_ipv4: it.has_public_ipv4,
            has_public_ipv6: it.has_public_ipv6,
            private_address: ip(&it.private_address),
        }),
    }
}

/// Returns the address that a probe's outcome is about.
fn probed_address(record: &v1::ProbeOutcome, seen: &ProbeResult) -> Option<IpAddr> {
    match &seen.outcome {
        // Checks call no tools and do not log in, so they could not confirm such a failure.
        Outcome::Failed(failure) if seen.tool.is_some() || failure.step == Step::Authorize => None,
        Outcome::Failed(_) | Outcome::Ok | Outcome::Degraded { .. } => {
            ip(&record.timing.as_ref()?.address)
        }
        Outcome::Inconclusive { .. } => None,
    }
}
