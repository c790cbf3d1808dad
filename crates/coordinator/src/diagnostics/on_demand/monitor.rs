//! An on-demand probe of a stored monitor, with its headers and credential.
//!
//! The caller cannot change the destination, so the secrets go to no other target. They
//! are sent only to agents that the monitor is assigned to, which already have them.

use std::collections::BTreeSet;
use std::time::Duration;

use model::monitor::Timeout;
use model::regional::{ALL_REGIONS, Absence, RegionalProbe};
use model::{Monitor, MonitorDefinition, Usage, required_capabilities};
use rpc::{encode_probe, v1};
use verdict::transition::Said;

use super::selection::{Availability, Candidate, MAX_AGENTS};
use super::{AgentSelection, MAX_TIMEOUT, OVERHEAD, OnDemandError, OnDemandRunner, ProbeRequest};
use crate::credentials::Credentials;
use crate::credentials::disclosure_log::DisclosureLog;
use crate::scheduling::assignment::Assignments;

/// A request to probe a monitor.
#[derive(Debug)]
pub(crate) struct MonitorRun<'a> {
    pub(crate) monitor: &'a Monitor,
    /// What to probe: the monitor's definition, or an edit of it with the same destination.
    pub(crate) definition: MonitorDefinition,
    /// Empty selects all regions of the monitor's agents.
    pub(crate) regions: Vec<String>,
    /// The default is long enough for the monitor's `total_timeout`.
    pub(crate) timeout: Option<Duration>,
    /// Whether the caller may change the monitor, and so decides which tools it calls.
    pub(crate) may_write: bool,
}

impl OnDemandRunner {
    /// Probes a monitor from one agent in each region, and from those for which it fails.
    /// Returns the reports and a sentence for each
    /// way in which the probe differed from a scheduled one, or `None` if no agent may run it.
    pub(crate) async fn run_monitor(
        &self,
        key: &str,
        run: MonitorRun<'_>,
        assignments: &Assignments,
        credentials: &Credentials,
    ) -> Result<Option<(RegionalProbe, Vec<String>)>, OnDemandError> {
        let monitor = run.monitor;
        let mut members = self.members().await?;
        self.exclude_outdated(&run.definition, &mut members);
        // The agents of an earlier version may not be allowed to have this version's secrets.
        let assigned = assignments.is_current(monitor);
        let assigned = assigned.then(|| assignments.watchers(&monitor.id));
        let assigned = assigned.flatten().unwrap_or_default();
        let Some(mut selection) = select(&run, &assigned, &mut members) else {
            return Ok(None);
        };
        let detail = self.status.detail(&monitor.id, None).await.ok().flatten();
        if let Some(detail) = detail.filter(|it| it.place.is_some()) {
            add_affected(&mut selection, &detail.verdict.evidence.failing, &members);
        }
        let choices = selection.choose(&members).map_err(OnDemandError::Fields)?;
        let (spec, mut notes) = reduce(&run.definition, run.may_write);
        let item = v1::ScheduleItem {
            monitor_id: monitor.id.to_string(),
            generation: monitor.generation,
            probe: Some(encode_probe(&spec)),
            ..Default::default()
        };
        let Some(item) = credentials.add_token(&monitor.id, item) else {
            return Ok(None);
        };
        let available = choices.iter().filter(|it| it.unavailable.is_none());
        for location in available.filter_map(|choice| choice.agent.as_ref()) {
            DisclosureLog::record_one(&self.store, &location.agent, &item).await?;
        }
        let mut encoded = item.probe.unwrap_or_default();
        encoded.trial_of = item.monitor_id;
        if spec.authorization.is_some() && encoded.access_token.is_empty() {
            notes.push("The probe had no access token, because none has been obtained.".into());
        }
        let default_timeout = MAX_TIMEOUT.min(spec.timeout(Timeout::Total).duration() + OVERHEAD);
        let request = ProbeRequest {
            spec,
            selection,
            timeout: run.timeout.unwrap_or(default_timeout),
        };
        let probe = self.dispatch(key, &request, encoded, choices).await?;
        Ok(Some((probe, notes)))
    }

    /// Makes the agents unavailable that would silently ignore a field, and so report a failure
    /// that the monitor does not have.
    pub(super) fn exclude_outdated(&self, spec: &MonitorDefinition, members: &mut [Candidate]) {
        let options = required_capabilities(spec);
        for member in members {
            let agent = &member.location.agent;
            let is_able = options
                .iter()
                .all(|it| self.commands.knows_option(agent, it));
            if matches!(member.availability, Availability::Ready(_)) && !is_able {
                member.availability = Availability::Unavailable(
                    Absence::NotSupported,
                    "runs a release that cannot apply all of these settings on demand; upgrade it",
                );
            }
        }
    }
}

fn has_secrets(spec: &MonitorDefinition) -> bool {
    spec.has_credential() || !spec.headers.is_empty()
}

/// Limits `members` to the `assigned` agents, and returns what to choose among them. A monitor
/// without agents, such as a paused one, is probed from its `regions` unless it has secrets.
fn select(
    run: &MonitorRun<'_>,
    assigned: &[String],
    members: &mut Vec<Candidate>,
) -> Option<AgentSelection> {
    let spec = &run.definition;
    if has_secrets(spec) || !assigned.is_empty() {
        members.retain(|member| assigned.contains(&member.location.agent));
    }
    members.first()?;
    let is_all = |region: &String| region.eq_ignore_ascii_case(ALL_REGIONS);
    let regions = if !run.regions.is_empty() && !run.regions.iter().any(is_all) {
        run.regions.clone()
    } else if !assigned.is_empty() {
        let regions = members.iter().map(|member| member.location.region.clone());
        regions.collect()
    } else if spec.regions.is_empty() {
        vec![ALL_REGIONS.to_owned()]
    } else {
        spec.regions.clone()
    };
    Some(AgentSelection {
        regions,
        agents: Vec::new(),
        labels: spec.agent_labels.clone(),
        per_region: 1,
    })
}

/// Adds the affected agents of the selected regions, as far as the limit allows. Another agent in the
/// same region could report that all is well.
fn add_affected(selection: &mut AgentSelection, affected: &[Said], members: &[Candidate]) {
    let regions = BTreeSet::from_iter(selection.regions.iter().map(|it| it.to_ascii_lowercase()));
    let agents = members.iter().map(|it| &it.location).filter(|it| {
        regions.contains(&it.region) && affected.iter().any(|said| said.agent == it.agent)
    });
    selection.agents = agents
        .take(MAX_AGENTS.saturating_sub(regions.len()))
        .map(|it| it.agent.clone())
        .collect();
}

/// Returns the part of a spec that runs on demand, and sentences that name the rest.
fn reduce(full: &MonitorDefinition, may_write: bool) -> (MonitorDefinition, Vec<String>) {
    let (mut spec, mut notes) = (full.clone(), Vec::new());
    let mut omitted = Usage::OnDemand.omitted(full);
    omitted.retain(|field| ["contract", "trace_context", "trace_header"].contains(&field.as_str()));
    // An on-demand probe has no trace.
    spec.trace_header = false;
    // This test takes longer than a person waits.
    omitted.extend(spec.idle_stream.take().map(|_| "idle_stream".to_owned()));
    if !omitted.is_empty() {
        notes.push(format!("This probe did not apply: {}.", omitted.join(", ")));
    }
    // Without the secrets, the caller could make the same calls through `POST /probes`.
    if has_secrets(full) && !may_write {
        let calls = std::mem::take(&mut spec.calls).into_iter();
        let mut skipped = Vec::new();
        for (call, is_repeatable) in calls.zip(model::flow::repeatable(&full.calls)) {
            if is_repeatable && full.confirms_calls() {
                spec.calls.push(call);
            } else {
                skipped.push(model::text::line(&call.name, 64));
            }
        }
        if !skipped.is_empty() {
            notes.push(format!(
                "This probe did not call: {}. With the monitor's credential, a key without the \
                 scope write makes only the idempotent calls that a confirmation makes.",
                skipped.join(", ")
            ));
        }
    }
    (spec, notes)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_key_that_may_write_causes_side_effects_with_the_credential() {
        let calls = json!([{ "name": "search" }, { "name": "charge", "idempotent": false }]);
        let secret = json!({ "x-tenant": "a" });
        for (headers, confirm_calls, may_write, expected) in [
            (&json!({}), true, false, "search charge"),
            (&secret, true, true, "search charge"),
            (&secret, true, false, "search"),
            (&secret, false, false, ""),
        ] {
            let spec = json!({
                "url": "https://a/mcp", "calls": calls, "headers": headers,
                "confirm_calls": confirm_calls,
            });
            let (spec, notes) = reduce(&serde_json::from_value(spec).unwrap(), may_write);
            let names: Vec<_> = spec.calls.iter().map(|call| &*call.name).collect();
            assert_eq!(names.join(" "), expected);
            assert_eq!(notes.concat().contains("charge"), names.len() < 2);
        }
    }
}
