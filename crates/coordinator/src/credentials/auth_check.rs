//! The unauthenticated check: once an hour, one agent contacts a target without the monitor's
//! credential and reports how the target responds. The API and the protocol call this the "wall".

use std::sync::Arc;

use api_types::Time;
use api_types::credential::{AuthCheck, AuthFinding};
use model::credential::WallState;
use model::{CheckId, MonitorId};
use rpc::v1;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, Store as _, StoreError, Transaction};

use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table, read_or_empty};
use crate::credentials::Credentials;
use crate::fleet::connections::Identity;
use crate::scheduling::assignment::Assignments;

/// Minimum time between accepted checks, in milliseconds. Agents check once an hour, and reports
/// that arrive sooner than this are ignored.
const MIN_CHECK_INTERVAL_MS: u64 = 10 * 60 * 1000;
/// Maximum number of findings per check, and of characters per finding.
const MAX_FINDINGS: usize = 8;
const MAX_DETAIL_CHARS: usize = 200;

/// The stored result of an unauthenticated check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AuthCheckResult {
    pub(super) state: WallState,
    generation: u64,
    since_ms: u64,
    looked_at_ms: u64,
    agent: String,
    findings: Vec<CheckResult>,
}

/// A violation of an authorization rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CheckResult {
    check: CheckId,
    /// Description of the violation. It can contain untrusted text, which is escaped.
    detail: String,
}

impl AuthCheckResult {
    /// Returns whether this check ran shortly before or after `at`. Using the absolute difference
    /// means that a clock change cannot block new checks for long.
    const fn is_recent(&self, at: u64) -> bool {
        self.looked_at_ms.abs_diff(at) < MIN_CHECK_INTERVAL_MS
    }

    pub(super) fn view(&self) -> AuthCheck {
        let findings = self.findings.iter().map(|finding| AuthFinding {
            check: finding.check.into(),
            detail: finding.detail.clone(),
        });
        AuthCheck {
            state: self.state.into(),
            security_relevant: self.state == WallState::Open,
            since: Time::from_unix_ms(self.since_ms),
            looked_at: Time::from_unix_ms(self.looked_at_ms),
            agent: self.agent.clone(),
            findings: findings.collect(),
        }
    }
}

/// Records what an unauthenticated client gets from targets that are probed with a credential.
#[derive(Debug)]
pub(crate) struct AuthChecks {
    pub(crate) store: DynStore,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) assignments: Arc<Assignments>,
}

impl AuthChecks {
    /// Records the result of a check. Ignores it unless it comes from the designated agent.
    pub(crate) async fn record(&self, identity: &Identity, report: v1::WallLook) {
        let Ok(id) = report.monitor_id.parse::<MonitorId>() else {
            return;
        };
        let Ok(state) = report.state.parse::<WallState>() else {
            return; // a state that this version does not know
        };
        if self.assignments.auth_checker(&id).as_ref() != Some(&identity.agent) {
            return;
        }
        let findings = report.findings.into_iter().take(MAX_FINDINGS);
        let findings = findings.filter_map(|finding| {
            Some(CheckResult {
                check: finding.check.parse().ok()?,
                detail: model::mask::line(&finding.detail, MAX_DETAIL_CHARS),
            })
        });
        let at = unix_ms(telemetry::clock::wall());
        let mut wall = AuthCheckResult {
            state,
            generation: report.generation,
            since_ms: at,
            looked_at_ms: at,
            agent: identity.agent.clone(),
            findings: findings.collect(),
        };
        let before = {
            let mut all = self.credentials.lock();
            let Some(known) = all.known.get_mut(&id) else {
                return;
            };
            if !known.has_credential || known.generation != report.generation {
                return; // the check used an earlier version of the monitor
            }
            if known.wall.as_ref().is_some_and(|wall| wall.is_recent(at)) {
                return;
            }
            let before = known.wall.take();
            if let Some(before) = before.as_ref().filter(|before| before.state == state) {
                wall.since_ms = before.since_ms;
            }
            known.wall = Some(wall.clone());
            before
        };
        let outcome = |wall: &AuthCheckResult| (wall.state, wall.findings.clone());
        if before.as_ref().map(outcome) == Some(outcome(&wall)) {
            return;
        }
        match (before.map(|before| before.state), state) {
            (Some(WallState::Open), WallState::Open) => {}
            (before, WallState::Open) => {
                let before = before.map(WallState::as_str);
                tracing::warn!(monitor = %id, before, "the target accepts unauthenticated clients");
            }
            (_, WallState::Healthy | WallState::Malformed) => {}
        }
        if let Err(error) = store_result(&self.store, &id, &wall).await {
            tracing::error!(
                %error, monitor = %id,
                "failed to store the result of the unauthenticated check"
            );
        }
    }
}

/// Loads the stored results after the monitors. Skips those that are unreadable, or whose monitor has since
/// been changed or deleted. The next check replaces them.
pub(crate) async fn restore(store: &DynStore, credentials: &Credentials) -> Result<(), StoreError> {
    for (name, bytes) in store.entries(Kind::Wall).await? {
        let wall = serde_json::from_slice::<AuthCheckResult>(&bytes);
        let (Ok(id), Ok(wall)) = (name.parse::<MonitorId>(), wall) else {
            continue;
        };
        let mut state = credentials.lock();
        let known = state.known.get_mut(&id);
        if let Some(known) = known.filter(|known| known.generation == wall.generation) {
            // Keep a newer result if one has arrived since startup.
            known.wall.get_or_insert(wall);
        }
    }
    Ok(())
}

/// The rows of [`KeptResults`], by monitor. A result cannot be stored together with its monitor,
/// because the new generation is not known until that is stored.
const KEPT_RESULTS: Table<AuthCheckResult> = Table::named("kept-auth-checks", OnCorrupt::Skip);

/// The results from before a change of monitors that cannot affect the check.
pub(crate) struct KeptResults(Vec<(MonitorId, AuthCheckResult)>);

impl KeptResults {
    /// Stores the results before the change. Includes those that an interrupted change has left.
    pub(crate) async fn keep(
        store: &DynStore,
        credentials: &Credentials,
        ids: &[MonitorId],
    ) -> Result<Self, StoreError> {
        let names = Vec::from_iter(ids.iter().map(MonitorId::to_string));
        let stored = KEPT_RESULTS.get_all(store, &names).await?;
        let current = |id: &MonitorId| credentials.lock().known.get(id)?.wall.clone();

        let (mut results, mut rows) = (Vec::new(), Transaction::new());
        for (id, stored) in ids.iter().zip(stored) {
            if let Some(result) = current(id).or(stored) {
                rows = KEPT_RESULTS.put(rows, id.as_str(), &result)?;
                results.push((id.clone(), result));
            }
        }
        if !rows.is_empty() {
            let _ = store.commit(rows).await?;
        }
        Ok(Self(results))
    }

    /// Gives the results to the monitors' new generations.
    pub(crate) async fn restore(
        mut self,
        store: &DynStore,
        credentials: &Credentials,
    ) -> Result<(), StoreError> {
        for (id, wall) in &mut self.0 {
            if let Some(known) = credentials.lock().known.get_mut(id) {
                wall.generation = known.generation;
                *wall = known.wall.get_or_insert_with(|| wall.clone()).clone();
            }
        }
        let mut rows = Transaction::new();
        for (id, wall) in &self.0 {
            let row = serde_json::to_vec(wall).map_err(StoreError::permanent)?;
            rows = rows.put(Kind::Wall, id.as_str(), row);
            rows = KEPT_RESULTS.delete(rows, id.as_str());
        }
        if !rows.is_empty() {
            let _ = store.commit(rows).await?;
        }
        Ok(())
    }
}

async fn store_result(
    store: &DynStore,
    id: &MonitorId,
    wall: &AuthCheckResult,
) -> Result<(), StoreError> {
    let new = serde_json::to_vec(wall).map_err(|error| StoreError::Io(error.to_string()))?;
    let known = read_or_empty(store, Kind::Wall.into(), id.as_str()).await?;
    // A monitor's checks come from one agent, an hour apart, so writes do not conflict.
    let write = store.replace(Kind::Wall, id.as_str(), known.as_deref(), Some(new));
    write.await.map(drop)
}

#[cfg(test)]
mod tests {
    use model::Monitor;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn kept_result_survives_a_kill_after_the_change_of_its_monitor() {
        let store = DynStore::new(store::MemoryStore::new(0));
        let ids = ["docs".parse::<MonitorId>().unwrap()];
        let start = async |generation| {
            let spec =
                json!({ "url": "https://docs.example/mcp", "headers": { "X-Key": "secret" } });
            let credentials = Credentials::default();
            credentials.set(&Monitor {
                id: ids[0].clone(),
                generation,
                spec: serde_json::from_value(spec).unwrap(),
            });
            restore(&store, &credentials).await.unwrap();
            credentials
        };
        let state = |credentials: &Credentials| {
            Some(credentials.lock().known[&ids[0]].wall.as_ref()?.state)
        };
        let result = AuthCheckResult {
            state: WallState::Open,
            generation: 1,
            since_ms: 5,
            looked_at_ms: 5,
            agent: "eu-1".into(),
            findings: Vec::new(),
        };
        store_result(&store, &ids[0], &result).await.unwrap();
        let killed = start(1).await;
        KeptResults::keep(&store, &killed, &ids).await.unwrap();

        let restarted = start(2).await;
        assert_eq!(state(&restarted), None);
        let kept = KeptResults::keep(&store, &restarted, &ids).await.unwrap();
        kept.restore(&store, &restarted).await.unwrap();

        assert_eq!(state(&restarted), Some(WallState::Open));
        assert_eq!(state(&start(2).await), Some(WallState::Open));
        assert_eq!(KEPT_RESULTS.get(&store, "docs").await.unwrap(), None);
    }

    #[test]
    fn accepts_a_check_only_after_the_minimum_interval() {
        let wall = AuthCheckResult {
            state: WallState::Healthy,
            generation: 1,
            since_ms: 0,
            looked_at_ms: 10_000_000,
            agent: "a".to_owned(),
            findings: Vec::new(),
        };
        assert!(wall.is_recent(10_000_000));
        assert!(wall.is_recent(10_000_000 + MIN_CHECK_INTERVAL_MS - 1));
        assert!(!wall.is_recent(10_000_000 + MIN_CHECK_INTERVAL_MS));
        // The clock was set back by several hours.
        assert!(!wall.is_recent(10_000));
    }
}
