//! Carries which authorization server or protocol era fails.

use model::{CheckId, Client, Era, Outcome, Report, Step, TargetUrl};

use crate::v1;

/// The longest DNS name, with a port.
const MAX_HOST_BYTES: usize = 259;

/// Returns the name of an authorization server in incidents: the host of its URL, with the port
/// unless that is the default.
#[must_use]
pub fn issuer_host(url: &str) -> Option<String> {
    let url: TargetUrl = url.parse().ok()?;
    let host = url.as_url().authority();
    (host.len() <= MAX_HOST_BYTES).then(|| host.to_owned())
}

/// Records the authorization server or the era that a report blames.
pub fn attach_failing_part(record: &mut v1::ProbeOutcome, report: &Report) {
    let violated = |id| report.checks.iter().find(|it| it.id == id && !it.passed);
    let is_at_issuer = match &report.outcome {
        Outcome::Ok | Outcome::Inconclusive { .. } => return,
        Outcome::Degraded { checks } => checks.contains(&CheckId::AuthAs),
        Outcome::Failed(failure) => {
            let check = violated(CheckId::AuthAs);
            failure.step == Step::Authorize
                && check.is_some_and(|it| it.severity != model::Severity::Note)
        }
    };
    let auth = report.auth.as_ref().filter(|_| is_at_issuer);
    let issuer = auth.and_then(|it| it.issuer.as_ref().or(it.authorization_servers.first()));
    record.failing_issuer = issuer.and_then(|it| issuer_host(it)).unwrap_or_default();
    record.breaks_modern_era =
        violated(CheckId::EraAnswered).is_some_and(|it| it.breaks(Client::Python));
}

/// Returns the era that still works, if `era.answered` degrades the probe.
#[must_use]
pub fn working_era(record: &v1::ProbeOutcome) -> Option<Era> {
    let mut checks = record.degraded_checks.iter();
    checks.find(|it| *it == CheckId::EraAnswered.as_str())?;
    if record.breaks_modern_era {
        Some(Era::Legacy)
    } else {
        record.era.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issuer_is_named_by_its_host_and_an_unusual_port() {
        for (url, host) in [
            ("https://Login.example:443/tenant", Some("login.example")),
            ("http://[::1]:8080", Some("[::1]:8080")),
            ("login", None),
        ] {
            assert_eq!(issuer_host(url).as_deref(), host);
        }
    }

    #[test]
    fn era_of_the_probe_works_unless_it_is_blamed() {
        let mut record = v1::ProbeOutcome {
            era: "modern".to_owned(),
            ..Default::default()
        };
        assert_eq!(working_era(&record), None);
        record.degraded_checks.push("era.answered".to_owned());
        assert_eq!(working_era(&record), Some(Era::Modern));
        record.breaks_modern_era = true;
        assert_eq!(working_era(&record), Some(Era::Legacy));
    }
}
