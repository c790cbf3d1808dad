//! Runs the traceroutes that the coordinator requests.
//!
//! The result is shown alongside the verdict. It does not use a slot, is not spooled and does not
//! count as a vote.

mod target;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use dial::{Dialer, Endpoint, Origin, reverse_name};
use model::trace::{MAX_HOPS, Protocol, Trace};
use rpc::v1;
use rpc::v1::watch_request::Message;
use tokio::task::{JoinError, JoinSet};

use super::{Core, now};
use crate::item::Item;
use target::{RecentAddresses, Wanted};

/// Maximum number of concurrent traceroutes. The coordinator requests them rarely.
const MAX_CONCURRENT: usize = 2;
/// Time allowed for DNS resolution, in addition to the traceroute itself.
const DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// Time allowed for the names of all hops.
const NAMES_TIMEOUT: Duration = Duration::from_secs(1);

/// A trace and the names of its hops.
type NamedTrace = (Trace, Vec<v1::HopName>);

/// The ID and result of a finished traceroute.
type FinishedTrace = (String, Result<NamedTrace, String>);

/// The running traceroutes.
#[derive(Default)]
pub(super) struct Traces {
    running: JoinSet<FinishedTrace>,
    resolved: RecentAddresses,
}

impl Traces {
    /// Allows traces to the addresses that a probe has resolved.
    pub(super) fn record_resolved(&mut self, item: &Item, addresses: &[IpAddr]) {
        for address in addresses {
            self.resolved.insert(
                (&item.monitor, item.generation, address.to_canonical()),
                now(),
            );
        }
    }

    /// Waits for the next traceroute to finish. Returns `None` if none is running.
    pub(super) async fn join_next(&mut self) -> Option<Result<FinishedTrace, JoinError>> {
        self.running.join_next().await
    }

    /// Aborts all running traceroutes.
    pub(super) fn cancel(&mut self) {
        self.running.abort_all();
    }
}

impl Core {
    /// Starts a traceroute to a monitor's target, or replies with the reason for refusing.
    pub(super) fn trace(&mut self, request: v1::TraceRequest) {
        if !model::monitor::is_id(&request.trace_id) {
            return; // A reply could not refer to an invalid ID.
        }
        let item = match self.may_trace(&request.monitor_id) {
            Ok(item) => item,
            Err(problem) => {
                return self.send_trace_result(request.trace_id, Err(problem.to_owned()));
            }
        };
        let is_recent = |address| {
            self.traces
                .resolved
                .contains((&item.monitor, item.generation, address), now())
        };
        let wanted = match request.address.parse() {
            Ok(address) if is_recent(address) => Wanted::Recent(address),
            Ok(address) => Wanted::Unverified(address),
            Err(_) => Wanted::Any,
        };
        let (dialer, item) = (item.spec.template.dialer(&self.dialer), item.clone());
        self.traces
            .running
            .spawn(async move { (request.trace_id, run_trace(&dialer, &item, wanted).await) });
    }

    fn may_trace(&self, monitor: &str) -> Result<&Item, &'static str> {
        let item = self.schedule.items.get(monitor);
        let item = item.ok_or("the monitor is not assigned to this agent")?;
        if self.is_draining {
            return Err("this agent is shutting down");
        }
        if self.origins.held(&item.requester(), now()).is_some() {
            return Err("requests to the target are paused because of a rate limit");
        }
        if self.traces.running.len() >= MAX_CONCURRENT {
            return Err("this agent is already running its maximum number of traceroutes");
        }
        Ok(item)
    }

    pub(super) fn handle_trace(&self, ended: Result<FinishedTrace, JoinError>) {
        match ended {
            Ok((id, result)) => self.send_trace_result(id, result),
            Err(error) if error.is_cancelled() => {}
            // The task panicked. The coordinator's request will time out.
            Err(error) => tracing::error!(%error, "traceroute task failed"),
        }
    }

    /// Sends the result to the coordinator. Drops it if the link's queue is full.
    fn send_trace_result(&self, trace_id: String, result: Result<NamedTrace, String>) {
        let names = result
            .as_ref()
            .map(|(_, names)| names.clone())
            .unwrap_or_default();
        let json = result.and_then(|(trace, _)| {
            serde_json::to_vec(&trace)
                .map_err(|error| format!("cannot serialize the traceroute: {error}"))
        });
        let (trace_json, problem) = match json {
            Ok(json) => (json, String::new()),
            Err(problem) => (Vec::new(), model::text::line(&problem, 200)),
        };
        let result = v1::TraceResult {
            trace_id,
            trace_json,
            problem,
            names,
        };
        let _ = self.watch_sender.try_send(Message::Trace(result));
    }
}

async fn run_trace(dialer: &Dialer, item: &Item, wanted: Wanted) -> Result<NamedTrace, String> {
    let endpoint = Endpoint::of(&item.url).ok_or("the target has no host")?;
    let endpoint = endpoint.detoured(&item.spec.template.network.connect_to);
    let chosen = tokio::time::timeout(DNS_TIMEOUT, target::choose(dialer, &endpoint, wanted)).await;
    let address = chosen.map_err(|_| "DNS resolution timed out".to_owned())??;
    // As with probes, private addresses are reachable only if this host's allow list permits them.
    let traced = trace::run(
        dialer,
        &endpoint.pinned(address),
        Origin::Remote,
        (Protocol::Tcp, MAX_HOPS),
    )
    .await;
    let trace = traced.map_err(|error| error.to_string())?;
    let names = hop_names(dialer, &trace).await;
    Ok((trace, names))
}

/// Looks up the first address of each hop concurrently.
async fn hop_names(dialer: &Dialer, trace: &Trace) -> Vec<v1::HopName> {
    let addresses = BTreeSet::from_iter(
        trace
            .hops
            .iter()
            .filter_map(|hop| Some(hop.answers.first()?.address)),
    );
    let lookups = addresses.into_iter().map(|address| async move {
        let name = tokio::time::timeout(NAMES_TIMEOUT, reverse_name(dialer, address))
            .await
            .ok()??;
        Some(v1::HopName {
            address: address.to_string(),
            name,
        })
    });
    futures_util::future::join_all(lookups)
        .await
        .into_iter()
        .flatten()
        .collect()
}
