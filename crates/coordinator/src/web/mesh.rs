//! The mesh page, and the forms that test channels and retry deliveries.

use api_types::agents::{Agent, AgentListDetail};
use api_types::deliveries::{ChannelTest, DeliveryList};
use api_types::peers::PeerMatrix;
use axum::Extension;
use axum::extract::Path;
use http::StatusCode;
use pages::MeshPage;
use serde_json::json;
use store::StoreError;
use verdict::Panel;

use super::client::{decode, encode};
use super::incidents;
use super::visit::{Page, Visit, done};
use crate::access::keys::Scope;
use crate::identity::roster;
use crate::state::AppState;

/// How long the page lists a revoked agent. The API and the CLI always do.
const REVOKED_SHOWN: jiff::SignedDuration = jiff::SignedDuration::from_hours(30 * 24);

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    page(visit).await
}

async fn page(visit: Visit) -> Page {
    let mut detail: AgentListDetail = visit.api.get("/agents").await?;
    let hidden_before = detail.list.as_of.0 - REVOKED_SHOWN;
    detail
        .list
        .agents
        .retain(|agent| agent.revoked_at.is_none_or(|at| at.0 > hidden_before));

    let agents = &detail.list.agents;
    let peers: PeerMatrix = visit.api.get("/peers").await?;
    let mut dead: Option<DeliveryList> = None;
    // Without this check, each refresh would add a rejection to the audit log.
    if visit.has_scope(Scope::Admin) {
        dead = Some(visit.api.get("/deliveries?state=dead&limit=20").await?);
    }
    let independent = independent(visit.state(), agents).await?;
    let frame = visit.frame("/ui/mesh").await?;
    visit.render(&MeshPage {
        frame,
        agents,
        independent: Some(independent),
        peers: &peers,
        channels: dead.as_ref().map(|list| list.channels.as_slice()),
        dead_letters: dead.as_ref().map_or(&[], |list| &list.deliveries),
        detail: Some(&detail),
        unused_channels: &super::setup::coverage::unused_channels(&visit),
        version: Some(&crate::control::upgrades::version()),
    })
}

/// Counts the independent agents among the shared agents that can vote, as verdicts do.
/// `agents` is sorted by name.
async fn independent(state: &AppState, agents: &[Agent]) -> Result<usize, StoreError> {
    let can_vote = |agent: &Agent| {
        let exclusions = [agent.revoked_at, agent.locked_at, agent.quarantined_at];
        let is_excluded = exclusions.iter().any(Option::is_some);
        let is_silent = agent
            .fault
            .as_ref()
            .is_some_and(|fault| *fault == model::verdict::Fault::Silent);
        agent.connected && !is_silent && !agent.private && !is_excluded
    };
    let mut domains = state.agents.fleet.failure_domains();
    let members = roster::members(&state.store).await?;
    let witnesses = members.iter().filter_map(|member| {
        let name = &member.location.agent;
        let index = agents.binary_search_by(|agent| agent.id.cmp(name)).ok()?;
        let domains = domains.remove(name).unwrap_or_default();
        can_vote(&agents[index]).then(|| domains.witness(&member.location))
    });
    Ok(Panel::new(witnesses.collect()).usual() as usize)
}

pub(super) async fn test_channel(
    Extension(mut visit): Extension<Visit>,
    Path(name): Path<String>,
) -> Page {
    let path = format!("/channels/{}/test", encode(&name));
    let test: ChannelTest = match visit.api.post(&path, &json!({})).await {
        Ok(response) => decode(response).await?,
        Err(failure) => return page(visit.rejected(&failure)).await,
    };
    // A proxy would replace the page of a 502 response with its own.
    let (status, result) = match (test.ok, test.detail.as_str()) {
        (true, "delivered") => (StatusCode::OK, "was delivered.".to_owned()),
        (true, detail) => (StatusCode::OK, format!("was delivered: {detail}")),
        (false, detail) => (StatusCode::FAILED_DEPENDENCY, format!("failed: {detail}")),
    };
    let text = format!("The test message to {name} {result}");
    visit.outcome = Some((status, text));
    page(visit).await
}

/// Retries a delivery, and returns to the incident in the form or to the mesh page.
pub(super) async fn retry(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let path = format!("/deliveries/{}/retry", encode(&id));
    let incident = visit.form.get("incident").parse::<u64>().ok();
    match (visit.api.post(&path, &json!({})).await, incident) {
        (Ok(_), Some(id)) => done(&format!("/ui/incidents/{id}"), "retried"),
        (Ok(_), None) => done("/ui/mesh", "retried"),
        (Err(failure), Some(id)) => {
            incidents::page(visit.rejected(&failure), &id.to_string()).await
        }
        (Err(failure), None) => page(visit.rejected(&failure)).await,
    }
}
