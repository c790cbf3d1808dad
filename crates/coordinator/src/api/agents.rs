//! Handlers that list the agents and recommend upgrades.

use std::collections::BTreeMap;
use std::time::Instant;

use api_types::agents::{Agent, AgentActivity, AgentList, AgentListDetail, AgentState, Upgrades};
use api_types::{HostFault, Time};
use axum::Json;
use axum::extract::State;
use axum::response::Response;
use model::TargetUrl;

use super::Shared;
use super::listing::Listing;
use super::problem::Problem;
use crate::control::upgrades::is_outdated;
use crate::fleet::connections::AgentView;
use crate::fleet::contacts;
use crate::identity::roster::{self, Location};
use crate::monitors::warnings::addresses::is_loopback;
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
    let mut detail = with_reports(&state, list, now);
    add_dialled(&state, &mut detail);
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

/// Adds the addresses that the agents dial. A former address keeps working until the connection breaks.
fn add_dialled(state: &AppState, detail: &mut AgentListDetail) {
    detail.endpoint.clone_from(&state.options.endpoint);
    let replicas = state.agents.endpoints.borrow().endpoints.clone();
    let replicas = replicas.into_iter().map(|replica| replica.authority);
    let own = replicas.chain(detail.endpoint.clone());
    let own = Vec::from_iter(own.filter_map(|address| canonical(&address)));
    let members = state.scheduling.assignments.members();

    for agent in &detail.list.agents {
        let Some(address) = state.agents.fleet.reports.settings(&agent.id).dialled else {
            continue;
        };
        // The built-in agent always uses the listener on its own host.
        let is_local = members
            .locations
            .get(&agent.id)
            .is_some_and(Location::is_local);
        let is_other = !own.is_empty() && canonical(&address).is_some_and(|it| !own.contains(&it));

        if is_other && !is_local && agent.revoked_at.is_none() {
            detail.dialling_elsewhere.push(agent.id.clone());
        }
        detail.dialled.insert(agent.id.clone(), address);
    }
}

/// Returns the host and the port of an address, in a form that is equal for all its spellings.
fn canonical(address: &str) -> Option<(String, u16)> {
    let url: TargetUrl = format!("https://{address}/").parse().ok()?;
    let host = if is_loopback(url.as_url()) {
        "localhost"
    } else {
        url.as_url().host_str()?.trim_end_matches('.')
    };
    Some((host.to_owned(), url.port()))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_address_are_equal() {
        for (one, other, is_equal) in [
            ("Mesh.Example.com.:443", "mesh.example.com:443", true),
            ("[2001:db8:0::1]:7443", "[2001:db8::1]:7443", true),
            ("mesh.example.com:7443", "mesh.example.com:443", false),
            ("localhost:7443", "127.0.0.1:7443", true),
            ("old.example.com:443", "mesh.example.com:443", false),
        ] {
            let [one, other] = [one, other].map(|address| canonical(address).unwrap());
            assert_eq!(one == other, is_equal, "{one:?}");
        }
    }
}
