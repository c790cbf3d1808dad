//! Stores one trace for each agent and target prefix, from a time when the path was healthy.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use model::verdict::Verdict;
use store::{Store as _, StoreError, Transaction};
use verdict::Ms;

use super::change::{has_risen, prefix, round_trip_us};
use super::queue::Class;
use super::{AgentTrace, SelectedAgent, Tracer};
use crate::base::table::{OnCorrupt, Table};
use crate::status::summaries::Row;

/// The usual traces, by `AGENT PREFIX`.
const USUAL: Table<AgentTrace> = Table::named("usual-traces", OnCorrupt::Ignore);
const HOUR: Ms = 3_600_000;
const REFRESH_INTERVAL: Ms = 7 * 24 * HOUR;
/// A prefix that no monitor has needed for this long is deleted.
const LIFETIME: Ms = 4 * REFRESH_INTERVAL;
/// The budget of one agent.
const MAX_PER_HOUR: usize = 6;
const MAX_PREFIXES: usize = 1000;
const PASS_DELAY: Duration = Duration::from_secs(15);
/// A pass visits this many monitors in turn, and as many that have just become healthy.
const BATCH_SIZE: usize = 64;
/// How long a monitor counts as having just become healthy.
const NEW_DURATION: Ms = 300_000;

fn key(agent: &str, address: IpAddr) -> String {
    format!("{agent} {}", prefix(address))
}

/// The latest attempt at one prefix.
struct Attempt {
    at: Ms,
    /// The agent's region and provider, if a trace was stored.
    stored_from: Option<(String, String)>,
}

/// The attempts, by agent and prefix.
#[derive(Default)]
struct Budget(BTreeMap<String, BTreeMap<IpAddr, Attempt>>);

impl Budget {
    fn is_due(&self, agent: &str, location: (&str, &str), address: IpAddr, now: Ms) -> bool {
        let Some(attempts) = self.0.get(agent) else {
            return true;
        };
        let is_wanted =
            attempts
                .get(&prefix(address))
                .map_or(attempts.len() < MAX_PREFIXES, |last| {
                    let is_stored = last.stored_from.as_ref().is_some_and(|(region, provider)| {
                        (region.as_str(), provider.as_str()) == location
                    });
                    now >= last.at + if is_stored { REFRESH_INTERVAL } else { HOUR }
                });
        is_wanted && attempts.values().filter(|it| now < it.at + HOUR).count() < MAX_PER_HOUR
    }

    fn record(
        &mut self,
        agent: &str,
        address: IpAddr,
        at: Ms,
        stored_from: Option<(String, String)>,
    ) {
        self.0
            .entry(agent.to_owned())
            .or_default()
            .insert(prefix(address), Attempt { at, stored_from });
    }

    fn record_stored(&mut self, seen: AgentTrace) {
        self.record(
            &seen.agent,
            seen.trace.target.ip(),
            seen.at,
            Some((seen.region, seen.provider)),
        );
    }

    /// Evicts one unused prefix, and returns its key.
    fn pop_expired(&mut self, now: Ms) -> Option<String> {
        self.0.iter_mut().find_map(|(agent, attempts)| {
            let address = *attempts.iter().find(|(_, it)| now >= it.at + LIFETIME)?.0;
            attempts.remove(&address);
            Some(key(agent, address))
        })
    }
}

/// Replaces the end of a trace. It may be the target of a monitor that the reader cannot see.
fn retarget(mut seen: AgentTrace, target: SocketAddr) -> AgentTrace {
    let traced = std::mem::replace(&mut seen.trace.target, target).ip();
    if traced != target.ip() {
        seen.names.remove(&traced);
        seen.trace.by = None;
        let answers = seen.trace.hops.iter_mut().flat_map(|it| &mut it.answers);
        for answer in answers.filter(|it| it.address == traced) {
            answer.address = target.ip();
        }
    }
    seen
}

fn is_healthy(row: &Row) -> bool {
    row.verdict() == Verdict::Up
        && !row.monitor.is_paused
        && row
            .summary
            .network
            .as_ref()
            .is_none_or(|it| it.findings.open.is_empty())
}

impl Tracer {
    /// Returns an agent's usual trace to the prefix of an address, unless the agent has moved since.
    pub(super) async fn usual(
        &self,
        agent: &str,
        target: SocketAddr,
    ) -> Result<Option<Box<AgentTrace>>, StoreError> {
        let stored = USUAL.get(&self.store, &key(agent, target.ip())).await?;
        let is_current = |seen: &AgentTrace| {
            self.fleet
                .identity(agent)
                .is_none_or(|it| it.region == seen.region && it.provider == seen.provider)
        };
        Ok(stored
            .filter(is_current)
            .map(|it| Box::new(retarget(it, target))))
    }

    /// Copies the usual traces into new ones, so that a later refresh does not change the comparison.
    pub(super) async fn add_usual(&self, traces: &mut [AgentTrace]) {
        for seen in traces {
            seen.usual = self
                .usual(&seen.agent, seen.trace.target)
                .await
                .unwrap_or_default();
        }
    }

    /// Takes and refreshes the usual traces. Runs until the task is aborted.
    pub(crate) async fn refresh_usual(self: Arc<Self>) {
        let (mut budget, mut cursor) = (None, Arc::from(""));
        loop {
            tokio::time::sleep(PASS_DELAY).await;
            if let Err(error) = self.usual_pass(&mut budget, &mut cursor).await {
                tracing::warn!(%error, "cannot store the usual routes; retrying");
            }
        }
    }

    async fn usual_pass(
        &self,
        budget: &mut Option<Budget>,
        cursor: &mut Arc<str>,
    ) -> Result<(), StoreError> {
        let budget = match budget {
            Some(budget) => budget,
            None => budget.insert(self.load_budget().await?),
        };
        let now = self.status.now();
        if let Some(key) = budget.pop_expired(now) {
            let _ = self
                .store
                .commit(USUAL.delete(Transaction::new(), key))
                .await?;
        }
        let (mut new, mut next) = (Vec::new(), Vec::new());
        for row in self.status.summaries().rows().filter(is_healthy) {
            let name = &row.monitor.name;
            if new.len() < BATCH_SIZE && now < row.summary.since + NEW_DURATION {
                new.push(Arc::clone(name));
            } else if next.len() < BATCH_SIZE && *name > *cursor {
                next.push(Arc::clone(name));
            }
        }
        *cursor = next.get(BATCH_SIZE - 1).cloned().unwrap_or_default();
        for name in new.into_iter().chain(next) {
            if self.assignments.preferences.get(&name).address_checks
                && let Ok(monitor) = name.parse()
            {
                self.trace_usual(&monitor, budget).await?;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn load_budget(&self) -> Result<Budget, StoreError> {
        let (mut budget, mut rows) = (Budget::default(), USUAL.scan(&self.store, ""));
        while let Some((_, seen)) = rows.next().await? {
            budget.record_stored(seen);
        }
        Ok(budget)
    }

    /// Returns the address and the usual round trip in milliseconds of each agent with a healthy path.
    async fn healthy_paths(&self, monitor: &MonitorId) -> BTreeMap<String, (IpAddr, u16)> {
        let detail = self.status.detail(monitor, None).await.ok().flatten();
        let detail = detail.filter(|it| {
            it.verdict.verdict == Verdict::Up
                && it.network_findings.is_empty()
                && it.suspicion.is_none()
        });
        let paths = detail.into_iter().flat_map(|it| it.probed_paths);
        let remote = paths.filter(|it| !it.address.is_loopback());
        remote
            .filter_map(|it| Some((it.agent, (it.address, it.steady_ms?))))
            .collect()
    }

    async fn trace_usual(
        &self,
        monitor: &MonitorId,
        budget: &mut Budget,
    ) -> Result<(), StoreError> {
        let paths = self.healthy_paths(monitor).await;
        let selected = Vec::from_iter(paths.iter().filter_map(|(agent, (address, _))| {
            let identity = self.capable(agent)?;
            let is_due = budget.is_due(
                agent,
                (&identity.region, &identity.provider),
                *address,
                self.status.now(),
            );
            is_due.then_some((identity, false))
        }));
        let Ok(ticket) = self.enqueue(Class::Usual, monitor, None, &selected) else {
            return Ok(());
        };
        if self.wait_for_turn(&ticket).await.is_err() {
            return Ok(());
        }
        for (identity, _) in &selected {
            budget.record(
                &identity.agent,
                paths[&identity.agent].0,
                self.status.now(),
                None,
            );
        }
        let address = |(identity, _): &SelectedAgent| Some(paths[&identity.agent].0);
        let traces = self.ask_all(&ticket, &selected, address).await;
        let still_healthy = self.healthy_paths(monitor).await;
        for seen in traces {
            // A trace can meet a fault before any probe does.
            let usual_us = u64::from(paths[&seen.agent].1) * 1000;
            let is_normal = round_trip_us(&seen.trace).is_some_and(|us| !has_risen(us, usual_us));
            if is_normal && still_healthy.contains_key(&seen.agent) {
                let key = key(&seen.agent, seen.trace.target.ip());
                USUAL
                    .update(&self.store, &key, |_| Some(seen.clone()))
                    .await?;
                budget.record_stored(seen);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: (&str, &str) = ("eu", "a");

    fn address(network: u16, host: u16) -> IpAddr {
        IpAddr::from([0x2001, 0xdb8, network, host, 0, 0, 0, 1])
    }

    #[test]
    fn refreshes_a_prefix_weekly_and_retries_hourly() {
        let mut budget = Budget::default();
        budget.record("eu", address(0, 1), 0, Some(("eu".into(), "a".into())));
        budget.record("eu", address(1, 1), 0, None);
        for (network, location, due) in [
            (0, HERE, REFRESH_INTERVAL),
            (0, ("us", "a"), HOUR),
            (1, HERE, HOUR),
        ] {
            assert!(!budget.is_due("eu", location, address(network, 2), due - 1));
            assert!(budget.is_due("eu", location, address(network, 2), due));
        }
    }

    #[test]
    fn an_agent_traces_six_prefixes_an_hour_and_a_thousand_in_all() {
        let mut budget = Budget::default();
        for network in 0..1000 {
            assert_eq!(
                budget.is_due("eu", HERE, address(network, 1), 0),
                network < 6
            );
            assert!(budget.is_due("eu", HERE, address(network, 1), HOUR));
            budget.record("eu", address(network, 1), 0, None);
        }
        assert!(!budget.is_due("eu", HERE, address(1000, 1), HOUR));
        assert_eq!(budget.pop_expired(LIFETIME - 1), None);
        assert_eq!(budget.pop_expired(LIFETIME).unwrap(), "eu 2001:db8::");
        assert!(budget.is_due("eu", HERE, address(1000, 1), LIFETIME));
    }

    #[test]
    fn a_shared_trace_does_not_reveal_the_other_target() {
        let stored = serde_json::json!({
            "agent": "eu", "region": "eu", "provider": "a", "failing": false,
            "names": { "192.0.2.9": "secret.example" },
            "trace": {
                "target": "192.0.2.9:8443", "protocol": "tcp", "end": "reached", "elapsed_us": 1,
                "hops": [{ "hop": 1, "answers": [{ "address": "192.0.2.9", "rtt_us": 9 }] }],
            },
        });
        let shown = retarget(
            serde_json::from_value(stored).unwrap(),
            "192.0.2.1:443".parse().unwrap(),
        );
        let shown = serde_json::to_string(&shown).unwrap();
        for hidden in ["192.0.2.9", "8443", "secret"] {
            assert!(!shown.contains(hidden), "{shown}");
        }
    }
}
