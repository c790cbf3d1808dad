//! Traces after a transition, and when a network finding starts or moves.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_types::status::TraceComparison;
use model::MonitorId;
use model::verdict::Verdict;
use tokio::time::Instant;
use verdict::{Finding, Ms, Symptom, Transition, VerdictCause};

use super::queue::Class;
use super::{
    SelectedAgent, TRACE_TIMEOUT, Ticket, TraceAttempt, Tracer, TransitionTraces, load, selection,
};
use crate::fleet::connections::Identity;

/// Number of changed summaries that are read at once.
const BATCH_SIZE: usize = 256;
/// How often and how long a finding without a trace is retried. This leaves half of an origin's quota.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_DURATION: Ms = 30 * 60_000;

/// A fault that needs traces.
struct Fault {
    monitor: MonitorId,
    /// The affected agent is first.
    selected: Vec<SelectedAgent>,
    /// The addresses that a finding blames.
    bad_addresses: Vec<IpAddr>,
    pair: TransitionTraces,
}

impl Tracer {
    /// Queues traces if a network problem could explain a transition.
    pub(crate) fn handle_transition(self: &Arc<Self>, monitor: &str, change: &Transition) {
        let (Ok(id), Some(_)) = (monitor.parse(), self.status.summaries().get(monitor)) else {
            return;
        };
        let has_finding = change.verdict == Verdict::Degraded;
        if has_finding || !selection::may_be_network_problem(change) {
            return;
        }
        let Some(selected) = selection::pair(&change.evidence, |agent| self.within_quota(agent))
        else {
            return self.traceroutes.count(TraceAttempt::NoAgent);
        };
        let pair = TransitionTraces {
            at: change.at,
            verdict: change.verdict,
            symptom: None,
            seen: Vec::new(),
            is_slow: VerdictCause::of(change.reason.as_deref()) == Some(VerdictCause::Latency),
            is_stalled: selection::is_stalled(&change.evidence, &selected[0].0.agent),
        };
        self.queue_fault(Fault {
            monitor: id,
            selected,
            bad_addresses: Vec::new(),
            pair,
        });
    }

    /// Queues traces for the findings that have none. Runs until the task is aborted.
    pub(crate) async fn watch_findings(self: Arc<Self>) {
        let changes = self.status.subscribe();
        let mut retry = tokio::time::interval_at(Instant::now() + RETRY_INTERVAL, RETRY_INTERVAL);
        loop {
            tokio::select! {
                () = changes.changed() => {
                    for (name, _) in changes.drain(BATCH_SIZE) {
                        self.handle_findings(&name, 0).await;
                    }
                }
                _ = retry.tick() => {
                    let since = self.status.now().saturating_sub(RETRY_DURATION);
                    for name in Vec::from_iter(self.status.summaries().with_findings()) {
                        self.handle_findings(&name, since).await;
                    }
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// Handles the findings of a monitor that began at or after `since`.
    async fn handle_findings(self: &Arc<Self>, name: &str, since: Ms) {
        if let Some(row) = self.status.summaries().get(name)
            && row.summary.verdict != Verdict::Maintenance
            && let Some(network) = &row.summary.network
            && let Ok(monitor) = name.parse()
        {
            for finding in &network.findings.open {
                if finding.since >= since {
                    self.handle_finding(&monitor, finding).await;
                }
            }
        }
    }

    async fn handle_finding(self: &Arc<Self>, monitor: &MonitorId, finding: &Finding) {
        let symptom = finding.symptom;
        let is_about_dns = matches!(symptom, Symptom::NoIpv4 | Symptom::PrivateAddress);
        if is_about_dns
            || self
                .traceroutes
                .has_round(monitor, |it| it.symptom == Some(symptom))
        {
            return;
        }
        let stored = load(&self.store, monitor).await.unwrap_or_default();
        let latest = stored
            .iter()
            .rfind(|it| it.symptom == Some(symptom) && it.at >= finding.since);
        let is_traced = latest.and_then(|it| it.seen.first()).is_some_and(|first| {
            if finding.addresses.is_empty() {
                finding.agents.contains(&first.agent)
            } else {
                finding.addresses.contains(&first.trace.target.ip())
            }
        });
        if is_traced {
            return;
        }
        let unaffected = finding
            .unaffected
            .iter()
            .filter(|it| !finding.agents.contains(it));
        let Some(selected) = selection::pair_of(finding.agents.iter(), unaffected, |agent| {
            self.within_quota(agent)
        }) else {
            return self.traceroutes.count(TraceAttempt::NoAgent);
        };
        let pair = TransitionTraces {
            at: self.status.now(),
            verdict: Verdict::Degraded,
            symptom: Some(symptom),
            seen: Vec::new(),
            is_slow: matches!(symptom, Symptom::SlowNetwork | Symptom::OverLimit),
            is_stalled: false,
        };
        self.queue_fault(Fault {
            monitor: monitor.clone(),
            selected,
            bad_addresses: finding.addresses.clone(),
            pair,
        });
    }

    fn within_quota(&self, agent: &str) -> Option<Identity> {
        let now = Instant::now().into_std();
        self.capable(agent)
            .filter(|it| self.traceroutes.lock().queue.may_ask(&it.agent, now))
    }

    fn queue_fault(self: &Arc<Self>, fault: Fault) {
        let ticket = match self.enqueue(
            Class::Fault,
            &fault.monitor,
            fault.pair.symptom,
            &fault.selected,
        ) {
            Ok(ticket) => ticket,
            Err(refusal) => return self.traceroutes.count(refusal.into()),
        };
        let tracer = Arc::clone(self);
        self.spawn(async move {
            let attempt = tracer.trace_fault(&ticket, fault).await;
            tracer.traceroutes.count(attempt);
        });
    }

    async fn trace_fault(&self, ticket: &Ticket, mut fault: Fault) -> TraceAttempt {
        let (monitor, queued_at) = (&fault.monitor, Instant::now());
        let detail = self.status.detail(monitor, None).await.ok().flatten();
        let is_about_path =
            fault.pair.verdict == Verdict::Degraded && fault.bad_addresses.is_empty();
        let address = |(identity, is_affected): &SelectedAgent| {
            let (detail, agent) = (detail.as_ref(), &identity.agent);
            if !is_affected || is_about_path {
                return detail?.probed_address(agent);
            }
            let failed = detail.and_then(|it| it.failed_address(agent));
            match fault.bad_addresses.first() {
                Some(first) => failed
                    .filter(|it| fault.bad_addresses.contains(it))
                    .or(Some(*first)),
                None => failed,
            }
        };
        if let Err(attempt) = self.wait_for_turn(ticket).await {
            return attempt;
        }
        // In a cluster, a transition can arrive shortly before its summary.
        if queued_at.elapsed() > TRACE_TIMEOUT && !self.continues(&fault) {
            return TraceAttempt::NoTrace;
        }
        let mut seen = self.ask_all(ticket, &fault.selected, address).await;
        if seen
            .first()
            .is_none_or(|first| first.agent != fault.selected[0].0.agent)
        {
            // The other agent's trace explains nothing without the failing agent's.
            return TraceAttempt::NoTrace;
        }
        self.add_usual(&mut seen).await;
        fault.pair.seen = seen;
        let summary = TraceComparison::from(fault.pair.clone()).summary;
        match self.attach(monitor, fault.pair).await {
            Ok(()) => tracing::info!(%monitor, %summary, "traceroute finished"),
            Err(error) => tracing::error!(%monitor, %error, "failed to store a traceroute"),
        }
        TraceAttempt::Attached
    }

    fn continues(&self, fault: &Fault) -> bool {
        let row = self.status.summaries().get(fault.monitor.as_str());
        row.is_some_and(|row| match fault.pair.symptom {
            Some(symptom) => row
                .summary
                .network
                .is_some_and(|it| it.findings.get(symptom).is_some()),
            None => row.summary.verdict == fault.pair.verdict,
        })
    }
}
