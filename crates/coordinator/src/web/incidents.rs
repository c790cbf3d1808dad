//! The pages of incidents, and their forms.

use std::collections::BTreeSet;

use api_types::contract::Contract;
use api_types::deliveries::Delivery;
use api_types::failures::IncidentDetail;
use api_types::incidents::{Incident, IncidentKind, IncidentList, MemberState};
use api_types::member_facts::FactsByMonitor;
use api_types::status::Status;
use api_types::status_pages::ChangedIncident;
use assessment::Cause;
use axum::Extension;
use axum::extract::Path;
use model::credential::CredentialState;
use model::monitor::Grant;
use notify::next_step;
use pages::{IncidentFilters, IncidentPage, IncidentsPage, Surroundings, ToolLists};
use serde_json::{Value, json};

use super::client::{decode, encode, with_query};
use super::failure::Failure;
use super::visit::{Page, Visit, done};
use super::{charts, tool_lists};
use crate::access::keys::Scope;

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let visit = visit.with_snoozes().await?;
    let (state, monitor) = (visit.query.get("state"), visit.query.get("monitor").trim());
    let states = if state == "open" {
        "open,acknowledged"
    } else {
        state
    };
    let parameters = [
        ("state", states),
        ("monitor", monitor),
        ("after", visit.query.get("after")),
        ("limit", "50"),
    ];
    let filters = IncidentFilters {
        search: visit.query.get("search"),
        severity: visit.query.get("severity"),
        kind: visit.query.get("kind"),
        from: visit.time("from")?,
        to: visit.end_time()?,
    };

    let mut list: IncidentList = visit
        .api
        .get(&(with_query("/incidents", &parameters) + &filters.query()))
        .await?;
    visit.retitle(&mut list.incidents);
    let url = visit.url(
        "/ui/incidents",
        &[
            "state", "monitor", "after", "search", "severity", "kind", "from", "to",
        ],
    );
    let frame = visit.frame(&url).await?;
    let marks = visit.state().features.incidents.false_alarms().await?;
    let false_alarms = marks.among(&list.incidents);
    let closings = visit
        .state()
        .features
        .incidents
        .closings(&list.incidents)
        .await?;
    let next = list.next_after.map(|id| id.to_string());
    visit.render(&IncidentsPage {
        frame,
        incidents: &list.incidents,
        state,
        monitor,
        next: next.as_deref(),
        false_alarms: &false_alarms,
        closings: &closings,
        filters,
    })
}

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    page(visit, &id).await
}

pub(super) async fn page(visit: Visit, id: &str) -> Page {
    let visit = visit.with_snoozes().await?;
    let api = &visit.api;
    let detail: IncidentDetail = api.get(&format!("/incidents/{}", encode(id))).await?;
    let mut incident = detail.incident;
    visit.retitle([&mut incident]);
    let mut status = None::<Status>;
    if let Some(evidence) = &incident.evidence {
        let monitor = format!("/monitors/{}", encode(&evidence.monitor));
        status = api.find(&format!("{monitor}/status")).await?;
    }
    let (contract, tool_lists) = tools(&visit, &incident, &detail.facts).await?;
    let deliveries = deliveries(&visit, incident.id).await?;
    let ignorable = visit
        .state()
        .features
        .incidents
        .ignorable(incident.id)
        .await?;
    let around = charts::around(&visit, &incident).await;
    let url = format!("/ui/incidents/{}", incident.id);
    let frame = visit.frame(&url).await?;
    visit.render(&IncidentPage {
        frame,
        incident: &incident,
        deliveries: &deliveries,
        status: status.as_ref(),
        trace: detail.trace.as_ref(),
        deploy: None,
        contract: contract.as_ref(),
        tool_lists: &tool_lists,
        failures: &detail.failures,
        facts: &detail.facts,
        ignorable: &ignorable,
        ended_logins: &ended_logins(&visit, &incident, &detail.facts),
        gitops: &detail.gitops,
        false_alarm: incident.false_alarm.as_ref(),
        hidden_deliveries: detail.hidden_deliveries,
        closes_at: detail.closes_at,
        public_acknowledgement: visit
            .state()
            .features
            .status_pages
            .public_acknowledgement(&incident),
        surroundings: around
            .as_ref()
            .map(|(history, regions)| Surroundings { history, regions }),
        next_step: &next_step(&incident, &detail.failures, &detail.facts),
    })
}

/// Returns the contract and the tool lists of an incident about tools that still differ, or else the
/// lists of the approval that has closed it.
async fn tools(
    visit: &Visit,
    incident: &Incident,
    facts: &FactsByMonitor,
) -> Result<(Option<Contract>, ToolLists), Failure> {
    if incident.kind != IncidentKind::Contract {
        return Ok(Default::default());
    }
    let contract_of = async |monitor: &str| {
        let path = format!("/monitors/{}/contract", encode(monitor));
        visit.api.find::<Contract>(&path).await
    };

    let differing = incident
        .members
        .iter()
        .filter(|it| it.state != MemberState::Recovered);
    if let Some(member) = differing.max_by_key(|it| (it.until.is_none(), it.since)) {
        let contract = contract_of(&member.monitor).await?;
        let lists = tool_lists::load(visit, contract.as_ref()).await;
        return Ok((contract, lists));
    }

    let mut approvals = facts
        .iter()
        .filter_map(|(name, own)| Some((name, own.approved.as_ref()?.at)));
    if let Some((monitor, at)) = approvals.next()
        && let Some(contract) = contract_of(monitor).await?
    {
        return Ok((None, tool_lists::load_approval(visit, &contract, at).await));
    }
    Ok(Default::default())
}

/// Returns the deliveries of an incident that the key may read. As in the API, only administrators
/// get their text.
async fn deliveries(visit: &Visit, incident: u64) -> Result<Vec<Delivery>, Failure> {
    let monitors = visit.key.monitors.clone().map(BTreeSet::from_iter);
    let incidents = &visit.state().features.incidents;
    let mut deliveries = incidents.deliveries(incident, monitors.as_ref()).await?;
    if !visit.has_scope(Scope::Admin) {
        for delivery in &mut deliveries {
            delivery.summary.clear();
        }
    }
    Ok(deliveries)
}

pub(super) async fn acknowledge(
    Extension(visit): Extension<Visit>,
    Path(id): Path<String>,
) -> Page {
    act(visit, &id, "ack", json!({}), "acknowledged").await
}

pub(super) async fn note(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let is_public = visit.form.get("public") == "true";
    let body = json!({ "text": visit.form.get("text"), "public": is_public });
    act(visit, &id, "notes", body, "noted").await
}

pub(super) async fn resolve(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let snooze = Some(visit.form.get("snooze")).filter(|snooze| !snooze.is_empty());
    let body = json!({ "snooze": snooze });
    act(visit, &id, "resolve", body, "resolved").await
}

async fn act(visit: Visit, id: &str, action: &str, body: Value, notice: &str) -> Page {
    let path = format!("/incidents/{}", encode(id));
    let revision = [("revision", visit.form.get("revision"))];
    let target = with_query(&format!("{path}/{action}"), &revision);
    match visit.api.post(&target, &body).await {
        Ok(response) => {
            let is_shown = decode::<ChangedIncident>(response)
                .await?
                .warnings
                .is_empty();
            let notice = if is_shown { notice } else { "unpublished" };
            done(&format!("/ui{path}"), notice)
        }
        Err(failure) => page(visit.rejected(&failure), id).await,
    }
}

/// Returns the failing members whose login has ended or will end.
fn ended_logins<'a>(visit: &Visit, incident: &'a Incident, facts: &FactsByMonitor) -> Vec<&'a str> {
    let credentials = &visit.state().monitors.credentials;
    let has_ended = |name: &str| {
        let status = name
            .parse()
            .ok()
            .and_then(|id| credentials.view(&id, telemetry::clock::wall()));
        status.is_some_and(|status| {
            status.grant == Some(Grant::TokenSet.into()) && status.state != CredentialState::Ok
        })
    };

    let failing = incident
        .members
        .iter()
        .filter(|member| member.state == MemberState::Failing);
    failing
        .filter(|member| {
            Cause::LoginEnded.is_in(facts.get(&member.monitor)) || has_ended(&member.monitor)
        })
        .map(|member| member.monitor.as_str())
        .collect()
}
