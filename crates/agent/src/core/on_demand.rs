//! On-demand probes, which a user requests through the coordinator's API and waits for.
//!
//! They have their own concurrency limit. They do not use a slot, are not spooled and do not count
//! towards latency windows or votes. A rate limit that they hit does not pause monitors, but a rate
//! limit that a monitor hit does pause them.

use std::collections::BTreeMap;
use std::time::Duration;

use dial::LocalFailures;
use model::{Reason, Report, TrialTools, Usage, is_old_revision};
use probe::Template;
use rpc::convert::ConvertError;
use rpc::v1::on_demand_result::Result as Reply;
use rpc::v1::watch_request::Message;
use rpc::v1::{OnDemandRefusal, OnDemandRefusalReason as RefusalReason};
use rpc::{decode_probe, limits, v1};
use tokio::task::{Id, JoinError, JoinSet};
use tokio_util::sync::CancellationToken;

use super::successes::WatchedCalls;
use super::{Core, now};
use crate::item;
use crate::metrics::ProbeCause;
use crate::origins::{BackoffPolicy, Requester};

/// Maximum number of concurrent on-demand probes, in addition to scheduled probes, confirmations
/// and `/probe` requests.
const MAX_CONCURRENT: usize = 8;
/// Fixed back-off times, because an on-demand probe has no interval to derive them from.
const BACKOFF: BackoffPolicy = BackoffPolicy {
    default_pause: Duration::from_secs(60),
    probe_cycle: Duration::from_secs(60),
    max_pause: None,
};
/// At most a fifth of the request's timeout is reserved for closing the session.
const CLOSE_TIME_DIVISOR: u32 = 5;

/// The running on-demand probes.
#[derive(Default)]
pub(super) struct OnDemand {
    probes: JoinSet<FinishedProbe>,
    running: BTreeMap<Id, Run>,
}

/// The result of an on-demand probe.
pub(super) struct FinishedProbe {
    /// The requester to pause if the probe was rate-limited. `None` if the request had custom
    /// headers or network overrides.
    requester: Option<Requester>,
    report: Report,
    tools: TrialTools,
    calls: WatchedCalls,
    /// The positions of the calls that gave a sound result.
    sound_calls: Vec<usize>,
}

/// The JSON of a reply.
#[derive(serde::Serialize)]
struct ReportWithTools<'a> {
    #[serde(flatten)]
    report: &'a Report,
    #[serde(flatten)]
    tools: &'a TrialTools,
}

struct Run {
    id: String,
    cancel: CancellationToken,
    /// Whether the coordinator is still waiting for the result.
    is_awaited: bool,
}

/// A validated on-demand request.
struct ParsedRequest {
    /// The monitor that the probe tries. Empty for none.
    monitor: String,
    template: Template,
    /// Whether the request has neither credentials, headers nor network overrides, and so reaches the target
    /// like any unauthenticated client.
    is_anonymous: bool,
    /// Whether the credential is an access token that the coordinator renews.
    is_renewed: bool,
}

impl ParsedRequest {
    /// Returns the identity under which this request's rate limits are tracked.
    fn requester(&self) -> Requester {
        let url = &self.template.plan.url;
        if self.is_anonymous {
            Requester::anonymous(url)
        } else {
            Requester::custom(url.origin())
        }
    }
}

impl OnDemand {
    pub(super) fn is_idle(&self) -> bool {
        self.probes.is_empty()
    }

    /// Waits for the next probe to finish. Returns `None` if none is running.
    pub(super) async fn join_next(&mut self) -> Option<Result<(Id, FinishedProbe), JoinError>> {
        self.probes.join_next_with_id().await
    }

    /// Cancels the probe with the given run ID, or all probes if `run` is `None`.
    pub(super) fn cancel(&mut self, run: Option<&str>) {
        let runs = self.running.values_mut();
        for entry in runs.filter(|entry| run.is_none_or(|run| run == entry.id)) {
            entry.is_awaited = false;
            entry.cancel.cancel();
        }
    }
}

impl Core {
    /// Starts an on-demand probe, or replies with the reason for refusing.
    pub(super) fn probe_on_demand(&mut self, request: &v1::OnDemandRequest) {
        if !model::monitor::is_id(&request.run_id) {
            return; // A reply could not refer to an invalid ID.
        }
        match self.may_probe_on_demand(request) {
            Ok(parsed) => self.start_on_demand(request.run_id.clone(), parsed),
            Err(refusal) => self.reply_on_demand(&request.run_id, Reply::Refusal(refusal)),
        }
    }

    fn may_probe_on_demand(
        &self,
        request: &v1::OnDemandRequest,
    ) -> Result<ParsedRequest, OnDemandRefusal> {
        if self.is_draining {
            return Err(refusal(
                RefusalReason::Draining,
                "this agent is shutting down",
            ));
        }
        let invalid = |error: ConvertError| refusal(RefusalReason::Rejected, &error.to_string());
        let parsed = read(request).map_err(invalid)?;
        if let Some(until) = self.origins.until(&parsed.requester(), now()) {
            let pause = until.saturating_duration_since(now());
            let detail = "requests to the target are paused because of a rate limit";
            let mut refusal = refusal(RefusalReason::Held, detail);
            refusal.retry_after_ms = u32::try_from(pause.as_millis()).unwrap_or(u32::MAX);
            return Err(refusal);
        }
        if self.on_demand.running.len() >= MAX_CONCURRENT {
            let detail = format!(
                "this agent is already running {MAX_CONCURRENT} on-demand probes; try again later"
            );
            return Err(refusal(RefusalReason::Busy, &detail));
        }
        Ok(parsed)
    }

    fn start_on_demand(&mut self, id: String, parsed: ParsedRequest) {
        // A rate limit applies to other callers only if the request was anonymous. Otherwise a
        // caller could block everyone else by redirecting the name or by sending a throttled
        // credential.
        let requester = parsed.is_anonymous.then(|| parsed.requester());
        let (template, wall) = (parsed.template, telemetry::clock::wall());
        let mut job = template.job(template.plan.clone(), &self.config.contact, wall);
        job.is_renewed = parsed.is_renewed;
        job.plan.keep_listing = true;
        // Detection would send a modern request to an old server whose handshake is failing.
        let known = self.eras.lookup(job.plan.url.as_url().as_str());
        job.plan.known = known.filter(|record| is_old_revision(record.revision));
        let (mut dialer, cancel) = (template.dialer(&self.dialer), self.cancel.child_token());
        LocalFailures::watch(&mut dialer);
        let run = Run {
            id,
            cancel: cancel.clone(),
            is_awaited: true,
        };
        self.logins.share(&mut job, false);
        job.checks_other_era = true;
        let item = self.schedule.items.get(&parsed.monitor);
        let calls = item.map(|item| self.successes.of_trial(item, &template));
        let task = self.on_demand.probes.spawn(async move {
            let survey = probe::survey(&dialer, &job, &cancel).await;
            let (mut report, readings) = (survey.report, survey.readings);
            readings.require_checks(&mut report);
            crate::probe_proxy::add_hint(&mut report);
            let mut offered = TrialTools::default();
            if let Some(mcp::Listing::Whole { tools, .. }) = &survey.listing {
                offered = TrialTools::new(tools);
            }
            offered.call_results = readings.results.previews();
            FinishedProbe {
                requester,
                report,
                tools: offered,
                calls: calls.unwrap_or_default(),
                sound_calls: readings.judged_calls.sound,
            }
        });
        self.metrics.started(ProbeCause::OnDemand);
        self.on_demand.running.insert(task.id(), run);
    }

    /// Handles a finished on-demand probe and sends its report, unless it was cancelled.
    pub(super) fn handle_on_demand(&mut self, ended: Result<(Id, FinishedProbe), JoinError>) {
        let id = match &ended {
            Ok((id, _)) => *id,
            Err(error) => error.id(),
        };
        let outcome = ended.as_ref().ok().map(|(_, ended)| &ended.report.outcome);
        self.metrics.ended(ProbeCause::OnDemand, outcome);
        if let Ok((_, ended)) = &ended
            && let Some(requester) = &ended.requester
        {
            self.origins
                .handle_rate_limit(requester, &ended.report, BACKOFF, now());
        }
        if let Ok((_, ended)) = &ended {
            let disk = self.persistence.disk();
            self.successes
                .handle_trial(&ended.calls, &ended.sound_calls, disk);
        }
        let Some(run) = self.on_demand.running.remove(&id) else {
            return;
        };
        if !run.is_awaited {
            return;
        }
        let reply = match ended {
            Ok((_, ended)) => reply_for(&ended.report, &ended.tools),
            Err(error) => {
                // The task panicked.
                tracing::error!(%error, "on-demand probe task failed");
                Reply::Refusal(refusal(
                    RefusalReason::NoReport,
                    "internal error in the agent",
                ))
            }
        };
        self.reply_on_demand(&run.id, reply);
    }

    /// Sends the reply. If the link's queue is full, drops it; the coordinator's request then times
    /// out.
    fn reply_on_demand(&self, run: &str, reply: Reply) {
        let result = v1::OnDemandResult {
            run_id: run.to_owned(),
            result: Some(reply),
        };
        let _ = self.watch_sender.try_send(Message::OnDemand(result));
    }
}

/// Validates a request and shortens the plan's timeouts to fit the request's timeout.
fn read(request: &v1::OnDemandRequest) -> Result<ParsedRequest, ConvertError> {
    let probe = request.probe.as_ref();
    let probe = probe.ok_or_else(|| ConvertError::new("probe", "is missing"))?;
    let time = Duration::from_millis(request.timeout_ms.into());
    if time.is_zero() {
        return Err(ConvertError::new("timeout_ms", "must be greater than zero"));
    }
    let definition = decode_probe(probe)?;
    let mut template = item::template(&definition, &probe.access_token, Usage::OnDemand)?;
    let plan = &mut template.plan;
    plan.close_timeout = plan.close_timeout.min(time / CLOSE_TIME_DIVISOR);
    plan.total_timeout = plan.total_timeout.min(time - plan.close_timeout);
    let overrides = [
        &definition.sni,
        &definition.host_header,
        &definition.ca,
        &definition.client_cert,
    ];
    let has_overrides =
        !definition.connect_to.is_empty() || overrides.iter().any(|it| it.is_some());
    Ok(ParsedRequest {
        monitor: probe.trial_of.clone(),
        is_anonymous: !has_overrides && template.headers().is_empty(),
        is_renewed: !probe.access_token.is_empty(),
        template,
    })
}

/// Converts a report into a reply. A cancelled probe observed nothing, so it becomes a refusal.
fn reply_for(report: &Report, tools: &TrialTools) -> Reply {
    if report.outcome.reason() == Some(Reason::Cancelled) {
        return Reply::Refusal(refusal(
            RefusalReason::Draining,
            "this agent is shutting down",
        ));
    }
    match serde_json::to_vec(&ReportWithTools { report, tools }) {
        Ok(json) if json.len() <= limits::MAX_REPORT_BYTES => Reply::ReportJson(json),
        Ok(_) if !tools.tool_definitions.is_empty() || !tools.call_results.is_empty() => {
            reply_for(report, &TrialTools::default())
        }
        Ok(json) => {
            let detail = format!("the report is too large to send ({} bytes)", json.len());
            Reply::Refusal(refusal(RefusalReason::NoReport, &detail))
        }
        Err(_) => Reply::Refusal(refusal(
            RefusalReason::NoReport,
            "cannot serialize the report",
        )),
    }
}

fn refusal(reason: RefusalReason, detail: &str) -> OnDemandRefusal {
    OnDemandRefusal {
        reason: reason.into(),
        detail: model::text::line(detail, limits::MAX_TEXT_BYTES),
        retry_after_ms: 0,
    }
}

#[cfg(test)]
mod tests;
