//! Checks when the certificates of a connection expire.

use mcp::Sequence;
use model::report::{Certificate, Connection};
use model::{CheckId, Step, certificate_lifetime};

/// By default, `net.cert_expiry` is violated when a certificate expires within this many seconds
/// (14 days). A certificate that is valid for less than six weeks uses a third of its lifetime
/// instead, because it could otherwise be in violation for most of its life.
const CERTIFICATE_MARGIN: i64 = 14 * 86_400;

pub(super) fn check_certificates(
    connection: &Connection,
    days: Option<u32>,
    wall: jiff::Timestamp,
    sequence: &mut Sequence,
) {
    let Some(tls) = &connection.tls else { return };
    let Some(end) = tls.not_after() else { return };
    let problem = expiry_problem(&tls.chain, end, days, wall);
    let detail = problem.map(|problem| format!("a certificate in the chain {problem}"));
    let (id, findings) = (CheckId::NetCertExpiry, sequence.findings_mut());
    findings.demand(
        detail.is_none(),
        id,
        Step::Close,
        detail.unwrap_or_default(),
    );
}

/// Returns a phrase such as "expires in 3 d" if `end` is too soon. `days` replaces the default margin.
pub(crate) fn expiry_problem(
    chain: &[Certificate],
    end: i64,
    days: Option<u32>,
    wall: jiff::Timestamp,
) -> Option<String> {
    let left = end.saturating_sub(wall.as_second());
    let margin = days.map_or_else(|| margin(chain, end), |days| i64::from(days) * 86_400);
    (left < margin).then(|| format!("expires in {} d", left.div_euclid(86_400)))
}

/// Returns the warning margin in seconds, based on the lifetime of the certificate that expires at
/// `end`.
fn margin(chain: &[Certificate], end: i64) -> i64 {
    certificate_lifetime(chain, end).map_or(CERTIFICATE_MARGIN, |lifetime| {
        CERTIFICATE_MARGIN.min(lifetime / 3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    fn valid_for(days: i64, end: i64) -> Certificate {
        Certificate {
            not_before: end - days * DAY,
            not_after: end,
            ..Certificate::default()
        }
    }

    /// A fixed margin would flag a short-lived certificate for its entire life.
    #[test]
    fn margin_is_at_most_a_third_of_the_certificate_lifetime() {
        let end = 1_800_000_000;
        for (lifetime, days) in [(90, 14), (45, 14), (42, 14), (6, 2), (3, 1)] {
            let ca = valid_for(3650, end + 1000 * DAY);
            let chain = [valid_for(lifetime, end), ca];
            assert_eq!(margin(&chain, end), days * DAY, "{lifetime} d");
        }
        assert_eq!(margin(&[], end), CERTIFICATE_MARGIN);
    }
}
