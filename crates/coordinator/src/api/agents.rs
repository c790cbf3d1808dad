//! Handlers that list the agents and recommend upgrades.

use std::collections::BTreeMap;
use std::time::Instant;

use api_types::Time;
use api_types::agents::{Agent, AgentActivity, AgentList, AgentListDetail, AgentState, Upgrades};
use api_types::internal::HostFault;
use axum::Json;
use axum::extract::State;
use axum::response::Response;

use super::Shared;
use super::listing::Listing;
use super::problem::Problem;
use crate::control::upgrades::is_outdated;
use crate::fleet::connections::AgentView;
use crate::fleet::contacts;
use crate::identity::roster;
use crate::state::AppState;

pub(super) async fn upgrades(State(state): Shared) -> Result<Json<Upgrades>, Problem> {
    let upgrades = state.agents.upgrades.upgrades().await?;
    Ok(Json(Upgrades {
        version: upgrades.version,
        outdated: upgrades.outdated,
        now: upgrades.upgradable_now,
        weakened: upgrades.weakened,
    }))
}

pub(super) async fn list(State(state): Shared, listing: Listing) -> Result<Response, Problem> {
    let now = tokio::time::Instant::now().into_std();
    let mut views = known_agents(&state, now).await?;
    let states = &state.monitors.status;
    let members = roster::members(&state.store).await?.into_iter();
    let members = members.filter(|member| listing.matches(&member.location.labels));
    let (members, next_cursor) = listing.page(members, |member| &member.location.agent);
    let agents = members.into_iter().map(|member| {
        let view = views.remove(&member.location.agent);
        let (fault, since) = states.reported_fault(&member.location.agent);
        let disagreement = states.disagreement(&member.location.agent, now);
        Agent {
            id: member.location.agent,
            region: member.location.region,
            provider: member.location.provider,
            latitude: member.location.latitude,
            longitude: member.location.longitude,
            private: member.location.private,
            labels: member.location.labels,
            enrolled_at: Time::from_unix_ms(member.enrolled_at_ms),
            revoked_at: member.revoked_at_ms.map(Time::from_unix_ms),
            locked_at: member.locked_at_ms.map(Time::from_unix_ms),
            quarantined_at: member.quarantined_at_ms.map(Time::from_unix_ms),
            recoveries: member.recovered_at_ms.len(),
            certificate_generation: member.generation,
            state: fault
                .map_or(AgentState::Healthy, |_| AgentState::Fault)
                .into(),
            fault: fault.map(Into::into),
            state_since: since.map(Time::from_unix_ms),
            disagreement,
            connected: view.as_ref().is_some_and(|view| view.connected),
            activity: view.map(activity),
        }
    });
    let list = AgentList {
        as_of: telemetry::clock::wall().into(),
        agents: agents.collect(),
        next_cursor,
    };
    let detail = with_reports(&state, list, now);
    Ok(listing.respond(&detail, detail.list.next_cursor.as_deref()))
}

/// Adds what the agents report about their hosts.
fn with_reports(state: &AppState, list: AgentList, now: Instant) -> AgentListDetail {
    let mut detail = AgentListDetail::from(list);
    let reports = &state.agents.fleet.reports;
    let connected = detail.list.agents.iter().filter(|it| it.connected);
    let failing = connected.filter(|it| reports.settings(&it.id).is_dns_failing == Some(true));
    detail.dns_failing = failing.map(|it| it.id.clone()).collect();
    for agent in &detail.list.agents {
        if agent
            .activity
            .as_ref()
            .is_some_and(|activity| is_outdated(&activity.version))
        {
            detail.outdated.push(agent.id.clone());
        }
        let settings = reports.settings(&agent.id);
        if settings.is_proxied == Some(true) {
            detail.proxied.push(agent.id.clone());
        }
        if agent.connected && settings.proxy_fault.is_some() {
            detail.proxy_failing.push(agent.id.clone());
        }
        let faults = HostFault::ALL
            .iter()
            .copied()
            .filter(|fault| settings.has(*fault));
        let faults = Vec::from_iter(faults.map(Into::into));
        if !faults.is_empty()
            && agent.locked_at.is_none()
            && state.agents.fleet.is_alive(&agent.id, now)
        {
            detail.host_faults.insert(agent.id.clone(), faults);
        }
    }
    detail
}

/// Returns the agents that have reported, to this process or an earlier one.
async fn known_agents(
    state: &AppState,
    now: Instant,
) -> Result<BTreeMap<String, AgentView>, Problem> {
    let mut stored = contacts::read(&state.store).await?;
    let views = state
        .agents
        .fleet
        .views(now)
        .into_iter()
        .filter_map(|mut view| {
            if !view.has_reported {
                let contact = stored.remove(&view.id)?;
                view.version = contact.version;
                view.heard_at = contact.heard_at;
            }
            Some((view.id.clone(), view))
        });
    Ok(views.collect())
}

fn activity(view: AgentView) -> AgentActivity {
    AgentActivity {
        version: view.version,
        network: view.network,
        resolver: view.resolver,
        heard_at: view.heard_at,
        clock_offset_seconds: view.clock_offset_seconds,
        spool_records: view.spool_records,
        dropped_records: view.dropped_records,
        spool_in_memory: view.spool_in_memory,
        scheduler_lag_seconds: view.scheduler_lag_seconds,
    }
}
