//! Lists each agent's routes to a target, and traces them again on request.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::Time;
use api_types::routes::{AgentRoute, Routes, TimedTrace};
use model::MonitorId;
use store::StoreError;

use super::queue::Class;
use super::{AgentTrace, Refusal, SelectedAgent, Tracer, change, storage};
use crate::status::detail::MonitorDetail;

/// Maximum number of agents that trace for one request.
const MAX_AGENTS: usize = 12;

impl Tracer {
    /// Returns the latest and the usual trace of each of a monitor's agents.
    pub(crate) async fn routes(
        &self,
        monitor: &MonitorId,
        detail: &MonitorDetail,
    ) -> Result<Routes, StoreError> {
        let mut routes = Routes::default();
        routes.monitor = monitor.to_string();
        // A round is stored before it leaves the queue, so the queue must be read first.
        routes.pending = self
            .traceroutes
            .has_round(monitor, |it| it.class != Class::Usual);
        let stored = storage::all_traces(&self.store, monitor).await?;
        let mut latest = BTreeMap::from_iter(stored.into_iter().map(|it| (it.agent.clone(), it)));
        let origin = self.budgets.origin(monitor);
        let port = origin.and_then(|it| url::Url::parse(&it).ok()?.port_or_known_default());
        for witness in &detail.witnesses {
            let mut trace = latest.remove(&witness.agent);
            let mut usual = trace.as_mut().and_then(|it| it.usual.take());
            let traced = trace.as_ref().map(|it| it.trace.target);
            let probed = detail
                .probed_address(&witness.agent)
                .zip(port)
                .map(Into::into);
            if usual.is_none()
                && let Some(target) = traced.or(probed)
            {
                usual = self.usual(&witness.agent, target).await?;
            }
            let (trace, usual) = (trace.as_ref(), usual.as_deref());
            routes.names.extend(
                usual
                    .into_iter()
                    .chain(trace)
                    .flat_map(|it| it.names.clone()),
            );
            routes.routes.extend(route(trace, usual));
        }
        routes.routes.sort_by(|a, b| a.agent.cmp(&b.agent));
        Ok(routes)
    }

    /// Queues traces from a monitor's agents, the affected ones first.
    pub(crate) fn request(
        self: &Arc<Self>,
        monitor: &MonitorId,
        detail: &MonitorDetail,
    ) -> Result<(), Refusal> {
        let select = |agent: &String| {
            let is_affected = detail
                .verdict
                .evidence
                .failing
                .iter()
                .any(|it| it.agent == *agent)
                || detail
                    .network_findings
                    .iter()
                    .any(|it| it.agents.contains(agent));
            Some((self.capable(agent)?, is_affected))
        };
        let mut selected =
            Vec::from_iter(detail.witnesses.iter().filter_map(|it| select(&it.agent)));
        selected.sort_by_key(|(_, is_affected)| !is_affected);
        selected.truncate(MAX_AGENTS);
        let addresses = BTreeMap::from_iter(selected.iter().filter_map(|(identity, _)| {
            let agent = &identity.agent;
            Some((
                agent.clone(),
                detail
                    .failed_address(agent)
                    .or(detail.probed_address(agent))?,
            ))
        }));
        let ticket = self.enqueue(Class::Request, monitor, None, &selected)?;
        let tracer = Arc::clone(self);
        self.spawn(async move {
            if tracer.wait_for_turn(&ticket).await.is_err() {
                return;
            }
            let address = |(identity, _): &SelectedAgent| addresses.get(&identity.agent).copied();
            let mut seen = tracer.ask_all(&ticket, &selected, address).await;
            tracer.add_usual(&mut seen).await;
            if let Err(error) = tracer.store_requested(&ticket.monitor, seen).await {
                tracing::error!(monitor = %ticket.monitor, %error, "failed to store a traceroute");
            }
        });
        Ok(())
    }
}

fn route(trace: Option<&AgentTrace>, usual: Option<&AgentTrace>) -> Option<AgentRoute> {
    let any = trace.or(usual)?;
    let timed = |it: &AgentTrace| TimedTrace::new(Time::from_unix_ms(it.at), it.trace.clone());
    let changed = trace
        .zip(usual)
        .and_then(|(now, usual)| change::first_changed_hop(&now.trace, &usual.trace));
    let mut route = AgentRoute::default();
    route.agent.clone_from(&any.agent);
    route.region.clone_from(&any.region);
    route.provider.clone_from(&any.provider);
    route.trace = trace.map(timed);
    route.usual_trace = usual.map(timed);
    route.first_changed_hop = changed.map(|it| it.number);
    Some(route)
}
