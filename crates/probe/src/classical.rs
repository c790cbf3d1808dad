//! Checks the classical certificate of a server that presents an ML-DSA certificate.
//!
//! The probe prefers ML-DSA like the current SDK clients. Older clients get the server's other
//! certificate, which can expire on its own. The check is one handshake, and sends no request.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use dial::{Alpn, Dialer, Hello};
use model::report::{ClassicalCertificate, ClassicalState, KeyType, Tls};
use model::{CheckId, Report, Severity};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::periodic::Periodic;
use crate::report::expiry_problem;
use crate::{Job, Survey, driver, late_finding};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const CLIENTS: &str = "Python with OpenSSL before 3.5 and other clients without ML-DSA";

/// The result of a check.
#[derive(Debug, Clone, Default)]
pub struct ClassicalResult {
    /// What the latest handshake with a result has shown.
    certificate: Option<Box<ClassicalCertificate>>,
    /// Whether the check has degraded the probe, or had no result.
    pub(crate) needs_recheck: bool,
}

/// A violation that the classical certificate causes.
struct Finding {
    check: CheckId,
    degrades: bool,
    detail: String,
}

fn tls_of(report: &mut Report) -> Option<&mut Tls> {
    report.connection.as_mut()?.tls.as_mut()
}

/// Returns whether the probe got an ML-DSA certificate.
pub(crate) fn applies_to(report: &Report) -> bool {
    let tls = report.connection.as_ref().and_then(|it| it.tls.as_ref());
    let leaf = tls.and_then(|tls| tls.chain.first());
    leaf.and_then(|leaf| leaf.key)
        .is_some_and(KeyType::is_ml_dsa)
}

/// Adds the classical certificate to a report. A failed probe only repeats what is known about it.
pub(crate) async fn check(
    dialer: &Dialer,
    job: &Job,
    survey: &mut Survey,
    deadline: Instant,
    cancel: &CancellationToken,
) {
    let Periodic {
        may_reuse,
        previous,
    } = &job.periodic.classical;
    let degrades = |certificate: Option<&ClassicalCertificate>| {
        let finding = certificate.and_then(|certificate| finding(certificate, job));
        finding.is_some_and(|finding| finding.degrades)
    };
    let mut certificate = previous.certificate.clone();
    // A certificate that has become due since its check may have been renewed.
    let is_newly_due = !previous.needs_recheck && degrades(certificate.as_deref());
    let has_succeeded = survey.report.outcome.reason().is_none();

    if has_succeeded && (!may_reuse || is_newly_due) {
        let deadline = deadline.min(now() + HANDSHAKE_TIMEOUT);
        let handshake =
            tokio::time::timeout_at(deadline.into(), handshake(dialer, job, &survey.report));
        let found = cancel.run_until_cancelled(handshake).await;
        let found = found.and_then(Result::ok).flatten();

        let needs_recheck = found.is_none() || degrades(found.as_ref());
        certificate = found.map(Box::new).or(certificate);
        survey.readings.classical = Some(ClassicalResult {
            certificate: certificate.clone(),
            needs_recheck,
        });
    }

    let finding = certificate.as_deref().and_then(|it| finding(it, job));
    let Some(tls) = tls_of(&mut survey.report) else {
        return;
    };
    let own_expiry = tls.not_after();
    tls.classical = certificate;
    let expires_first = tls.not_after() < own_expiry;
    if has_succeeded && let Some(finding) = finding {
        add(finding, expires_first, &mut survey.report);
    }
}

/// Connects to the probe's address without offering ML-DSA. Returns `None` if that shows nothing.
async fn handshake(dialer: &Dialer, job: &Job, report: &Report) -> Option<ClassicalCertificate> {
    let endpoint = driver::endpoint(dialer, job, &job.plan.url)?;
    let address = report.connection.as_ref()?.address.parse::<SocketAddr>();
    let known = Vec::from_iter(address.map(|address| address.ip()));
    let dialer = dialer.clone().imitating(Hello::WithoutMlDsa);

    let dialed = dialer.dial(&endpoint, job.origin, Alpn::Any, &known, &|_| {});
    let (state, detail, tls) = match dialed.await {
        Ok(connection) => (ClassicalState::Valid, None, connection.tls?),
        Err(error) if error.is_hello_declined => (ClassicalState::Absent, None, Tls::default()),
        Err(error) => {
            let tls = error.tls.filter(|tls| !tls.faults.is_empty())?;
            (ClassicalState::Rejected, Some(error.detail), *tls)
        }
    };
    Some(ClassicalCertificate {
        state,
        detail,
        not_after: tls.not_after(),
        chain: tls.chain,
    })
}

fn finding(certificate: &ClassicalCertificate, job: &Job) -> Option<Finding> {
    let (check, detail) = match certificate.state {
        ClassicalState::Absent => {
            let detail = format!("the server has no classical certificate for {CLIENTS}");
            (CheckId::NetTls, detail)
        }
        ClassicalState::Rejected => {
            let cause = certificate.detail.as_deref().unwrap_or_default();
            let detail = format!("{CLIENTS} reject the classical certificate: {cause}");
            (CheckId::NetTls, detail)
        }
        ClassicalState::Valid => {
            let (end, days) = (certificate.not_after?, job.plan.expect.certificate_days);
            let problem = expiry_problem(&certificate.chain, end, days, job.wall)?;
            let detail = format!("the classical certificate {problem}; it serves {CLIENTS}");
            (CheckId::NetCertExpiry, detail)
        }
    };
    let is_note = certificate.state == ClassicalState::Absent
        || job.plan.severities.get(&check) == Some(&Severity::Note);
    Some(Finding {
        check,
        degrades: !is_note,
        detail,
    })
}

/// Adds a finding to a report. If both certificates expire soon, the report names the earlier one.
fn add(finding: Finding, expires_first: bool, report: &mut Report) {
    let is_replaced = |id| id == finding.check && id == CheckId::NetCertExpiry && expires_first;
    let mut checks = report.checks.iter_mut();
    match checks.find(|check| !check.passed && is_replaced(check.id)) {
        Some(check) => check.detail = Some(finding.detail),
        None => late_finding::add(report, finding.check, finding.degrades, finding.detail),
    }
}
