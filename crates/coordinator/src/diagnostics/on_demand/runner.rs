//! Executes a run, from agent selection to the combined result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::monitor::FieldError;
use model::regional::{Absence, NoReport, RegionalProbe, RegionalResult};
use model::{Monitor, MonitorDefinition, Report, Step};
use rpc::{encode_probe, v1};
use store::{DynStore, StoreError};
use tokio_util::sync::CancellationToken;

use super::selection::{Availability, Candidate, Choice};
use super::{OnDemand, OnDemandError, ProbeRequest};
use crate::base::token_hash;
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::identity::roster::{self, Location};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::reader::StatusReader;

/// The part of a run's timeout that is reserved for delivering the agent's response.
const DELIVERY_MARGIN: Duration = Duration::from_secs(1);
/// On-demand probes can always use an origin's request limit divided by this number, even if
/// scheduled probes use up the whole limit.
const MIN_BUDGET_DIVISOR: u32 = 4;

/// Runs on-demand probes: selects the agents, applies the quotas and waits for the reports.
#[derive(Debug)]
pub(crate) struct OnDemandRunner {
    pub(crate) store: DynStore,
    pub(crate) on_demand: Arc<OnDemand>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) status: StatusReader,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) shutdown: CancellationToken,
}

impl OnDemandRunner {
    /// Runs a probe on the selected agents and waits for their results. Dropping the future cancels
    /// the probe on the agents too.
    ///
    /// # Errors
    /// Fails without probing if the request is invalid, a limit is reached or an internal error
    /// occurs.
    pub(crate) async fn run(
        &self,
        key: &str,
        probe: &ProbeRequest,
    ) -> Result<RegionalProbe, OnDemandError> {
        let mut members = self.members().await?;
        self.exclude_outdated(&probe.spec, &mut members);
        let choices = probe
            .selection
            .choose(&members)
            .map_err(OnDemandError::Fields)?;
        let encoded = encode_probe(&probe.spec);
        self.dispatch(key, probe, encoded, choices).await
    }

    /// Sends `encoded`, which is the spec of `probe`, to the chosen agents within the quotas.
    pub(super) async fn dispatch(
        &self,
        key: &str,
        probe: &ProbeRequest,
        encoded: v1::ProbeSpec,
        choices: Vec<Choice>,
    ) -> Result<RegionalProbe, OnDemandError> {
        let began = tokio::time::Instant::now();
        let origin = probe.spec.url.origin();
        let available = choices
            .iter()
            .filter(|choice| choice.unavailable.is_none())
            .count();
        let held = self.on_demand.lock().holds.until(&origin, began.into_std());
        let _permit = if available == 0 || held.is_some() {
            None // no agent will probe, so no quota is used
        } else {
            let (requests, budget) = self.cost(&probe.spec, available)?;
            let quota_destination = quota_destination(&probe.spec);
            let admitted =
                self.on_demand
                    .admit(key, &quota_destination, requests, budget, began.into_std());
            Some(admitted?)
        };
        let id = token_hash::new_id()?;
        let agents = available;
        let shown = model::text::line(&origin, 120);
        tracing::info!(run = %id, %key, origin = %shown, agents, "on-demand probe started");
        let url = &probe.spec.url;
        let request = v1::OnDemandRequest {
            run_id: id.clone(),
            probe: Some(encoded),
            timeout_ms: millis(probe.timeout.saturating_sub(DELIVERY_MARGIN)),
        };
        let started_at = telemetry::clock::wall().to_string();
        let deadline = began + probe.timeout;
        let pause = held.map(|until| until.saturating_duration_since(began.into_std()));
        let results = choices.into_iter().map(async |choice| {
            let found = match (&choice.agent, choice.unavailable, pause) {
                (_, Some(unavailable), _) => Err(unavailable),
                (_, None, Some(pause)) => Err(paused_report(pause)),
                (Some(location), None, None) => {
                    self.ask(&location.agent, &request, url, deadline).await
                }
                (None, None, None) => Err(NoReport::new(Absence::NoAgent, "no agent is available")),
            };
            self.on_demand.count(&found);
            result(choice.region, choice.agent, found)
        });
        let results = futures_util::future::join_all(results).await;
        let reports = results
            .iter()
            .filter(|result| result.report.is_some())
            .count();
        tracing::info!(
            run = %id, %key, reports, results = results.len(),
            "on-demand probe finished"
        );
        Ok(RegionalProbe {
            id,
            url: url.clone(),
            started_at,
            elapsed_us: u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX),
            results,
        })
    }

    /// Asks one of a monitor's agents in each region for a confirmation probe, within the quotas of
    /// a run. These agents already have the monitor's secrets, and their results count as votes.
    /// Returns `false` if no agent is available.
    pub(crate) async fn probe_monitor(
        &self,
        key: &str,
        monitor: &Monitor,
    ) -> Result<bool, OnDemandError> {
        let witnesses = self.status.witnesses(&monitor.id).await;
        let mut witnesses = witnesses.map_err(StoreError::retryable)?;
        let (spec, now) = (&monitor.spec, tokio::time::Instant::now().into_std());
        witnesses.retain(|witness| {
            self.fleet.is_connected(&witness.agent) && self.status.fault(&witness.agent).0.is_none()
        });
        let agents = witnesses.into_iter().map(|it| (it.region, it.agent));
        let agents: BTreeMap<String, String> = agents.collect();
        if agents.is_empty() {
            return Ok(false);
        }
        let held = self.on_demand.lock().holds.until(&spec.url.origin(), now);
        if let Some(until) = held {
            let after = until.saturating_duration_since(now);
            let why = paused_report(after).detail;
            return Err(OnDemandError::TooMany { why, after });
        }
        let (requests, budget) = self.cost(spec, agents.len())?;
        let destination = quota_destination(spec);
        let _permit = self
            .on_demand
            .admit(key, &destination, requests, budget, now)?;
        let with_calls = spec.confirms_calls() && !spec.calls.is_empty();
        let to_step = if with_calls {
            Step::ToolsCall
        } else {
            Step::ToolsList
        };
        for agent in agents.values() {
            let request = v1::ConfirmationRequest {
                confirmation_id: String::new(),
                monitor_id: monitor.id.to_string(),
                generation: monitor.generation,
                to_step: to_step.to_string(),
                with_calls,
                is_complete: false,
            };
            self.commands.request_confirmation(agent, request);
        }
        Ok(true)
    }

    /// Returns the number of requests that a run sends to its origin, and the origin's per-minute
    /// budget for all runs. The budget is what scheduled probes leave of the origin's limit, but at
    /// least a quarter of that limit.
    fn cost(&self, spec: &MonitorDefinition, agents: usize) -> Result<(u32, u32), OnDemandError> {
        let agents = u32::try_from(agents).unwrap_or(u32::MAX);
        let requests = spec.requests_per_probe().saturating_mul(agents);
        let (cap, scheduled) = self.budgets.origin_budget(&spec.url.origin());
        let budget = cap
            .saturating_sub(scheduled)
            .max(cap / MIN_BUDGET_DIVISOR)
            .max(1);
        if requests > budget {
            let noun = if agents == 1 { "agent" } else { "agents" };
            let detail = format!(
                "probing from {agents} {noun} would send {requests} requests, but the on-demand \
                 limit for this origin is {budget} per minute; use fewer agents or fewer tool calls"
            );
            return Err(OnDemandError::Fields(vec![FieldError::new(
                "/regions", detail,
            )]));
        }
        Ok((requests, budget))
    }

    /// Returns all agents that are not revoked, with their availability.
    pub(super) async fn members(&self) -> Result<Vec<Candidate>, StoreError> {
        let now = tokio::time::Instant::now().into_std();
        let availability = |agent: &str| {
            let obstacle = if !self.commands.is_connected(agent) {
                "is not connected"
            } else if !self.fleet.is_alive(agent, now) {
                "is not responding or is shutting down"
            } else if self.status.fault(agent).0.is_some() {
                "has a fault, so its results would be unreliable"
            } else {
                return Availability::Ready(self.on_demand.pending_count(agent));
            };
            Availability::Unavailable(Absence::NoAgent, obstacle)
        };
        let members = roster::members(&self.store).await?.into_iter();
        let members = members.filter(|member| member.revoked_at_ms.is_none());
        let candidate = |member: roster::Member| Candidate {
            availability: availability(&member.location.agent),
            location: member.location,
        };
        Ok(members.map(candidate).collect())
    }
}

fn result(
    region: String,
    location: Option<Location>,
    found: Result<Report, NoReport>,
) -> RegionalResult {
    let (report, no_report) = match found {
        Ok(report) => (Some(report), None),
        Err(no_report) => (None, Some(no_report)),
    };
    let (agent, provider) = location
        .map(|location| (location.agent, location.provider))
        .unzip();
    RegionalResult {
        region,
        agent,
        provider,
        report,
        no_report,
    }
}

fn paused_report(pause: Duration) -> NoReport {
    let detail = "probing is paused because the target asked most agents to retry later";
    let mut held = NoReport::new(Absence::Held, detail);
    held.retry_after_seconds = Some(
        pause
            .as_millis()
            .div_ceil(1000)
            .try_into()
            .unwrap_or(u64::MAX),
    );
    held
}

/// Returns the destination whose quota a run uses: the address that `connect_to` redirects it to,
/// regardless of the URL's host name, or otherwise the target's origin.
fn quota_destination(spec: &MonitorDefinition) -> String {
    let url = spec.url.as_url();
    let endpoint = url
        .host()
        .map(|host| host.to_owned())
        .zip(url.port_or_known_default());
    let redirected = endpoint.and_then(|(host, port)| {
        let mut rules = spec.connect_to.iter();
        rules.find_map(|rule| rule.apply(&host, port))
    });
    redirected.map_or_else(
        || spec.url.origin(),
        |(host, port)| format!("{host}:{port}"),
    )
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
