//! Combines the state machine's findings and the network observations into a report.

mod certificates;
mod readings;

use std::time::Duration;

use auth::Refusal;
use mcp::{
    EraRecord, Findings, Listing, Plan, RawResponse, Sequence, idempotent_tools, sent_arguments,
    take_call_results, take_failing_response, take_later_tools,
};
use model::report::{CheckReport, HealthReport, Http3Report, SCHEMA_VERSION};
use model::response::{Captured, url_secrets};
use model::{CheckId, Client, Outcome, Report, Severity, Step, instance, mask};

use crate::access::{self, Access};
use crate::addresses::Comparison;
use crate::clock::now;
use crate::health::Health;
use crate::job::Job;
use crate::observer::Facts;
use crate::redact::{self, Scrubber, Sent};
use crate::results::CallResults;
use crate::summary::summary;
use crate::{http3_probe, late_finding, response};
use certificates::check_certificates;
pub(crate) use certificates::expiry_problem;
pub use readings::Readings;

/// Everything that one probe produced.
#[derive(Debug)]
pub struct Survey {
    /// The probe's report.
    pub report: Report,
    /// The negotiation result, for use in an [`mcp::EraCache`].
    pub era: Option<EraRecord>,
    /// The complete tool list, if [`Plan::keep_listing`] requested it. Credentials that the server
    /// echoed in it are redacted.
    pub listing: Option<Listing>,
    /// The response that failed the probe, without secrets.
    pub response: Option<Captured>,
    /// The other measurements.
    pub readings: Readings,
}

impl Survey {
    const fn new(
        report: Report,
        era: Option<EraRecord>,
        listing: Option<Listing>,
        readings: Readings,
    ) -> Self {
        Self {
            report,
            era,
            listing,
            response: None,
            readings,
        }
    }
}

/// A finished sequence and the data collected alongside it.
pub(crate) struct Probed {
    pub(crate) plan: Plan,
    pub(crate) sequence: Box<Sequence>,
    pub(crate) facts: Facts,
    pub(crate) received_bytes: u64,
    pub(crate) health: Option<Health>,
    /// The result of the HTTP/3 probe, if one was run.
    pub(crate) http3: Option<Http3Report>,
    /// The authorization results.
    pub(crate) access: Access,
    /// The `WWW-Authenticate` values of the first 401 response.
    pub(crate) challenges: Option<Vec<String>>,
    /// The strings to redact from the report.
    pub(crate) secrets: Vec<String>,
    /// The other header values, which are redacted only from failures, like those of the query.
    pub(crate) header_values: Vec<String>,
    pub(crate) wall: jiff::Timestamp,
    pub(crate) elapsed: Duration,
}

/// The reason that the sequence never started.
pub(crate) enum NotStarted {
    /// No token could be obtained.
    Refused(Refusal, Box<Access>),
    /// The probe was cancelled while it was obtaining a token.
    Cancelled,
}

/// Builds the report for a probe whose sequence never started.
pub(crate) fn without_token(job: Job, ended: NotStarted) -> Survey {
    let began = now();
    let mut sequence = Sequence::new(job.plan.clone().for_side_session(), began);
    let mut access = match ended {
        NotStarted::Refused(refusal, mut access) => {
            match access.unanswered_since {
                Some(since) => sequence = access::unanswered_sequence(&job.plan, &refusal, since),
                None => {
                    access::record_token_failure(&refusal, &mut access, sequence.findings_mut())
                }
            }
            *access
        }
        NotStarted::Cancelled => {
            sequence.handle_cancel(began);
            Access::default()
        }
    };
    access::check(&job, None, &mut access, sequence.findings_mut());
    let probed = Probed {
        secrets: redact::secrets(&job),
        header_values: redact::header_values(&job.headers),
        plan: job.plan,
        sequence: Box::new(sequence),
        facts: Facts::default(),
        received_bytes: 0,
        health: None,
        http3: None,
        access,
        challenges: None,
        wall: job.wall,
        elapsed: Duration::ZERO,
    };
    assemble(probed, None)
}

pub(crate) fn assemble(mut probed: Probed, comparison: Option<Comparison>) -> Survey {
    let comparison = comparison.unwrap_or_default();
    examine(&mut probed, &comparison);
    hide_query_values(&mut probed);
    let idempotent_tools = idempotent_tools(&probed.sequence);
    let (plan, facts) = (probed.plan, probed.facts);
    let health = probed.health.map(|health| health.report);
    let arguments = sent_arguments(&probed.sequence);
    let (mut findings, outcome) = probed.sequence.finish();
    let raw = take_failing_response(&mut findings);
    let later_tools = take_later_tools(&mut findings);
    let results = take_call_results(&mut findings);
    let (secrets, headers) = (&probed.secrets, &probed.header_values);
    let readings = Readings {
        is_own_limit: raw.as_ref().is_some_and(|raw| raw.is_own_limit),
        out_of_order: facts.out_of_order,
        needless_retransmits: facts.needless_retransmits,
        addresses: facts.addresses,
        results: CallResults::new(results, &plan.url, secrets, headers, &arguments),
        ..Readings::of(&findings, &plan)
    };
    let checks = findings.examined(&plan.severities);
    let era = era_of(&findings, &checks);
    let total_us: u64 = findings.steps.iter().map(|step| step.total_us).sum();
    let from_health = health.as_ref().and_then(|it| health_retry_after(it, &plan));
    let mut instances = instances(facts.instances, findings.instances, health.as_ref()).into_iter();
    let mut report = Report {
        schema_version: SCHEMA_VERSION,
        url: plan.url,
        started_at: probed.wall.to_string(),
        outcome,
        summary: String::new(),
        era: findings.era,
        protocol_version: findings.revision,
        transport: findings.transport,
        server: findings.server,
        more_servers: findings.more_servers,
        connection: facts.connection,
        more_connections: facts.more_connections,
        auth: probed.access.auth,
        credential: probed.access.credential,
        edge: facts.edge,
        instance: instances.next(),
        more_instances: instances.collect(),
        alt_svc: facts.alt_svc,
        http3: probed.http3,
        addresses: comparison.addresses,
        differences: comparison.differences,
        received_bytes: probed.received_bytes,
        tools: findings.tools,
        idempotent_tools,
        lists: findings.lists,
        largest_response_bytes: findings.largest_response,
        contract: None,
        health,
        retry_after_seconds: findings.retry_after.or(from_health),
        steps: findings.steps,
        checks: checks.into_iter().map(|(check, _)| check).collect(),
        total_us,
        own_us: own_us(probed.elapsed.saturating_sub(readings.untimed), total_us),
    };
    if let Some(detail) = later_tools {
        late_finding::note_later_tools(&mut report, detail);
    }
    let survey = Survey::new(report, era, findings.listing, readings);
    let sent = || Sent::new(probed.header_values, &arguments);
    finish(survey, raw.as_ref(), probed.secrets, sent)
}

/// Adds the URL's query values to the texts that a server's response may not repeat.
fn hide_query_values(probed: &mut Probed) {
    let query_values = redact::query_values(&probed.plan.url);
    let is_no_tool = |value: &String| probed.plan.calls.iter().all(|call| call.name != *value);
    probed.header_values.extend(query_values.filter(is_no_tool));
}

/// Returns the part of a probe's duration that no step took, in microseconds.
fn own_us(elapsed: Duration, total_us: u64) -> u64 {
    let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
    elapsed_us.saturating_sub(total_us)
}

/// Removes the secrets from everything that a probe produced, and summarises its report.
fn finish(
    mut survey: Survey,
    raw: Option<&RawResponse>,
    mut secrets: Vec<String>,
    sent: impl FnOnce() -> Sent,
) -> Survey {
    let (report, readings) = (&mut survey.report, &mut survey.readings);
    readings.is_browser_challenge = raw.is_some_and(|raw| raw.is_browser_challenge);
    if let Some(listing) = &mut survey.listing {
        redact::listing(listing, &secrets);
    }
    // Regions compare these names, so they must not depend on the outcome.
    identities(report).for_each(|text| redact::text(text, &secrets));
    report.quotes_mut().for_each(mask::in_place);

    // A failed assertion quotes the result, even if its severity leaves the probe healthy.
    let has_quote = report
        .violations()
        .iter()
        .any(|check| check.id == CheckId::CallExpected);
    if report.outcome == Outcome::Ok && !has_quote {
        report
            .quotes_mut()
            .for_each(|text| redact::text(text, &secrets));
    } else {
        // Error pages quote requests in many forms. The search is too costly for every probe.
        let health_url = report.health.as_ref().map(|health| &health.url);
        let in_urls = health_url
            .into_iter()
            .chain([&report.url])
            .flat_map(url_secrets);
        secrets.extend(in_urls.filter(|secret| secret.len() >= redact::MIN_SECRET_LEN));
        let sent = sent();
        secrets.extend_from_slice(&sent.credentials);
        let scrubber = Scrubber::new(&secrets);
        report.quotes_mut().for_each(|text| scrubber.scrub(text));
        // Unlike the other values that were sent, these are also redacted from a degraded probe.
        let in_query = redact::query_values(&report.url).filter(|it| sent.values.contains(it));
        let in_query = Vec::from_iter(in_query);
        report
            .quotes_mut()
            .for_each(|text| redact::text(text, &in_query));
        if has_quote || !matches!(report.outcome, Outcome::Degraded { .. }) {
            secrets.extend_from_slice(&sent.keys);
            let scrubber = Scrubber::new(&secrets).with_values(&sent);
            errors(report).for_each(|text| scrubber.scrub(text));
            survey.response = raw.map(|raw| response::capture(raw, &scrubber));
            response::add_quote(report, survey.response.as_ref());
            readings.redirect =
                raw.and_then(|raw| response::redirect(raw, report.url.as_url(), &scrubber));
        }
    }

    readings.results.add_note(report);
    report.summary = summary(report);
    survey
}

/// Evaluates the checks on data that was collected outside the sequence.
fn examine(probed: &mut Probed, comparison: &Comparison) {
    let sequence = &mut *probed.sequence;
    if let Some(connection) = &probed.facts.connection {
        let days = probed.plan.expect.certificate_days;
        check_certificates(connection, days, probed.wall, sequence);
    }
    if let Some((severity, detail)) = &probed.facts.deviation {
        let findings = sequence.findings_mut();
        findings.violate_mildly(CheckId::NetTls, *severity, Step::Close, detail);
    }
    check_health(probed.health.as_ref(), sequence);
    comparison.examine(sequence.findings_mut());
    if let Some(detail) = &probed.facts.fallback {
        let findings = sequence.findings_mut();
        findings.violate_mildly(CheckId::NetAddresses, Severity::Note, Step::Close, detail);
    }
    if let Some(result) = &probed.http3 {
        http3_probe::examine(result, sequence.findings_mut());
    }
}

/// Returns the health endpoint's `Retry-After` delay. It only applies to the target if both have
/// the same origin.
fn health_retry_after(result: &HealthReport, plan: &Plan) -> Option<u64> {
    let is_same_origin = result.url.origin() == plan.url.origin();
    result.retry_after_seconds.filter(|_| is_same_origin)
}

/// Merges the instance names from response headers, results and the health endpoint.
fn instances(
    mut named: Vec<String>,
    from_results: Vec<String>,
    health: Option<&HealthReport>,
) -> Vec<String> {
    let from_health = health.and_then(|result| result.instance.clone());
    for name in from_results.into_iter().chain(from_health) {
        instance::add(&mut named, name);
    }
    named
}

fn check_health(health: Option<&Health>, sequence: &mut Sequence) {
    // The prober's own fault says nothing about the endpoint.
    let is_judged = |health: &&Health| health.report.reason != Some(model::Reason::ProberInternal);
    let Some(health) = health.filter(is_judged) else {
        return;
    };

    let (id, step) = (CheckId::HealthExpected, Step::Close);
    let detail = health.report.detail.as_deref().unwrap_or_default();
    let findings = sequence.findings_mut();
    if health.is_over_limit {
        findings.leave_unchecked(id, step, detail);
    } else {
        findings.demand(health.report.passed, id, step, detail);
    }
}

/// Returns the negotiation result to cache. There is none if `server/discover` breaks a client,
/// because later probes would skip that request and miss the fault.
fn era_of(findings: &Findings, checks: &[(CheckReport, Option<Step>)]) -> Option<EraRecord> {
    let is_broken = |it: &CheckReport| it.id == CheckId::EraAnswered && it.breaks(Client::Python);
    if checks.iter().any(|(check, _)| is_broken(check)) {
        return None;
    }
    Some(EraRecord {
        revision: findings.revision?,
        transport: findings.transport?,
    })
}

/// Returns the names and versions by which the server identifies itself.
fn identities(report: &mut Report) -> impl Iterator<Item = &mut String> {
    let servers = report.server.iter_mut().chain(&mut report.more_servers);
    let servers = servers.flat_map(|it| [&mut it.name, &mut it.version]);
    servers
        .chain(&mut report.instance)
        .chain(&mut report.more_instances)
}

/// Returns the details of the failed steps and violated checks, which a summary may quote.
fn errors(report: &mut Report) -> impl Iterator<Item = &mut String> {
    let steps = report.steps.iter_mut().filter(|it| it.reason.is_some());
    let checks = report.checks.iter_mut().filter(|it| !it.passed);
    let steps = steps.flat_map(|it| it.detail.iter_mut().chain(&mut it.quote));
    steps.chain(checks.filter_map(|it| it.detail.as_mut()))
}

#[cfg(test)]
mod tests;
