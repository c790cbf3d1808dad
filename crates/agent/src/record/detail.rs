//! Describes what a probe has found: its failing check, its summary and the parts of its failure.

use model::check::CheckId;
use model::report::CheckReport;
use model::{Outcome, Report, lacks_legacy_era};
use probe::{Readings, check_naming_clients};
use rpc::{convert, limits, v1};

use super::{timing, truncate};

/// Adds the details of a problem. A success gets only its note, and its timings if it is traced.
pub(super) fn attach_detail(
    record: &mut v1::ProbeOutcome,
    report: &Report,
    readings: &Readings,
    is_traced: bool,
) {
    if report.outcome != Outcome::Ok {
        let detail = record.detail.insert(detail(report));
        if let Some(address) = timing::unreachable_address(report, readings) {
            detail.address = address.to_string();
        }
        return;
    }

    if is_traced {
        record.detail.get_or_insert_default().steps = timings(report);
    }
    if let Some(note) = note(report) {
        record.detail.get_or_insert_default().text = truncate(&note, limits::MAX_TEXT_BYTES);
    }
}

fn timings(report: &Report) -> Vec<v1::StepTiming> {
    let timings = report.steps.iter().flat_map(|step| {
        step.phases_us.iter().map(|(phase, us)| v1::StepTiming {
            step: convert::step(step.step).into(),
            phase: convert::phase(*phase).into(),
            us: *us,
        })
    });
    timings.collect()
}

/// Returns the first violated check among `ids` that has a finding.
fn first_violated<'a>(checks: &'a [CheckReport], ids: &[CheckId]) -> Option<&'a CheckReport> {
    let mut violated = checks.iter().filter(|check| !check.passed);
    violated.find(|check| ids.contains(&check.id) && check.detail.is_some())
}

/// Describes the first violated check among `ids`.
fn violation(checks: &[CheckReport], ids: &[CheckId]) -> Option<String> {
    let check = first_violated(checks, ids)?;
    let finding = check.detail.as_ref()?;
    Some(format!("The check {} fails: {finding}", check.id))
}

/// Returns what the monitor's status mentions about a successful probe.
fn note(report: &Report) -> Option<String> {
    const ONLY_MODERN: &str = "The server has no legacy era, so TypeScript SDK clients fail unless \
                               they use 2.x with versionNegotiation";
    let shown = [
        CheckId::NetAddresses,
        CheckId::HttpStatus,
        CheckId::RpcNoError,
        CheckId::SseIdle,
        CheckId::OriginExpected,
    ];
    violation(&report.checks, &shown)
        .or_else(|| lacks_legacy_era(report).then(|| ONLY_MODERN.to_owned()))
        .or_else(|| violation(&report.checks, &[CheckId::ListPagination]))
}

/// Returns the check that explains a degraded probe, or the ID of the check that fails a probe.
pub(super) fn failing_check(report: &Report) -> Option<v1::FailingCheck> {
    if report.outcome.reason() == Some(model::Reason::CheckViolated) {
        return report.violations().first().map(|check| v1::FailingCheck {
            id: check.id.to_string(),
            ..Default::default()
        });
    }
    let Outcome::Degraded { checks } = &report.outcome else {
        return None;
    };
    let naming_clients = check_naming_clients(report);
    let Some(check) = naming_clients.or_else(|| first_violated(&report.checks, checks)) else {
        return Some(v1::FailingCheck::default());
    };
    Some(v1::FailingCheck {
        id: check.id.to_string(),
        finding: truncate(check.detail.as_ref()?, limits::MAX_TEXT_BYTES),
        names_clients: naming_clients.is_some(),
    })
}

/// Returns the report's summary. That of a degraded probe ends with a cause, because lists of
/// probes show only the summary.
fn summary(report: &Report) -> String {
    if let Outcome::Degraded { checks } = &report.outcome
        && check_naming_clients(report).is_none()
        && let Some(cause) = violation(&report.checks, checks)
    {
        return format!("{}; {cause}", report.summary);
    }
    report.summary.clone()
}

fn failure_parts(report: &Report) -> Option<v1::FailureParts> {
    let Outcome::Failed(failure) = &report.outcome else {
        return None;
    };
    let finding = probe::finding(report, failure).unwrap_or_default();
    let step = report.failed_step();
    let call = step.and_then(|step| step.call);
    Some(v1::FailureParts {
        finding: truncate(&finding, limits::MAX_TEXT_BYTES),
        quote: step.and_then(|step| step.quote.clone()).unwrap_or_default(),
        rpc_code: step.and_then(|step| step.rpc_code),
        call_number: call.map_or(0, |call| call.number),
        call_count: call.map_or(0, |call| call.count),
    })
}

fn detail(report: &Report) -> v1::OutcomeDetail {
    let failed = report.failed_step();
    let connection = report.connection.as_ref();
    let leaf = connection
        .and_then(|c| c.tls.as_ref())
        .and_then(|tls| tls.chain.first());
    let text = truncate(&summary(report), limits::MAX_TEXT_BYTES);
    v1::OutcomeDetail {
        steps: timings(report),
        response_json: String::new(),
        address: connection
            .filter(|c| c.proxy.is_none())
            .map(|c| c.address.clone())
            .unwrap_or_default(),
        certificate_sha256: leaf
            .map(|cert| hex::decode(&cert.sha256).unwrap_or_default())
            .unwrap_or_default(),
        text,
        failure: failure_parts(report).map(Box::new),
        http_status: failed
            .and_then(|step| step.http_status)
            .unwrap_or_default()
            .into(),
        retry_after_seconds: report
            .retry_after_seconds
            .map_or(0, |seconds| u32::try_from(seconds).unwrap_or(u32::MAX)),
    }
}

#[cfg(test)]
mod tests {
    use super::{CheckId, CheckReport, Outcome, failing_check, summary, violation};

    #[test]
    fn failing_check_is_sent_in_a_field_and_in_the_released_spelling() {
        for (id, names_clients, ending) in [
            (CheckId::NetTls, false, "); The check net.tls fails: words"),
            (CheckId::EraAnswered, true, "); words"),
        ] {
            let outcome = Outcome::Degraded { checks: vec![id] };
            let mut report = crate::other_monitors::tests::report(outcome, None);
            report.checks.push(CheckReport {
                id,
                passed: false,
                severity: model::check::Severity::Degrade,
                source: String::new(),
                detail: Some("words".to_owned()),
            });
            report.summary = probe::summary(&report);
            assert!(summary(&report).ends_with(ending));
            report.summary = "Reworded".to_owned();
            let check = failing_check(&report).unwrap();
            assert_eq!((&*check.id, &*check.finding), (id.as_str(), "words"));
            assert_eq!(check.names_clients, names_clients);
        }
    }

    #[test]
    fn violation_names_the_check_and_its_finding() {
        let id = CheckId::NetAddresses;
        let check = |passed| CheckReport {
            id,
            passed,
            severity: model::check::Severity::Note,
            source: String::new(),
            detail: Some("2001:db8::1 is dead".to_owned()),
        };
        assert_eq!(
            violation(&[check(false)], &[id]).unwrap(),
            "The check net.addresses fails: 2001:db8::1 is dead"
        );
        assert_eq!(violation(&[check(true)], &[id]), None);
        assert_eq!(violation(&[check(false)], &[CheckId::NetTls]), None);
    }

    #[test]
    fn truncation_respects_character_boundaries() {
        assert_eq!(super::truncate("größe", 3), "gr");
        assert_eq!(super::truncate("größe", 4), "grö");
        assert_eq!(super::truncate("a", 9), "a");
    }
}
