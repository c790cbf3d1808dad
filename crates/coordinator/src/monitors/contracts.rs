//! Tracks the contracts of monitors. This module stores each contract's state and tool lists,
//! requests missing tool lists from agents, and compares them with the pinned (expected) list.
//!
//! Agents' reports update the in-memory monitor state immediately and are stored shortly
//! afterwards. A crash in between loses nothing: the evidence is replayed at startup, and each
//! agent reports its current tool list again when it reconnects.

mod cache;
mod comparison;
mod reviewer;
mod storage;

use std::sync::Arc;
use std::time::Duration;

use contract::{Lock, NotPinned, Surface, is_sampled, set_sampled};
use futures_util::future::BoxFuture;
use model::contract::ChangeClass;
use model::monitor::{ContractPin, FieldError};
use model::{MonitorDefinition, MonitorId};
use serde::{Deserialize, Serialize};
use store::{DynStore, Store as _, StoreError};
use tokio::time::Instant;

use crate::base::clock::unix_ms;
use crate::base::sync::WriteLock;
use crate::fleet::requests::{Request, Requests};
use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::{MonitorStates, ReceivedToolList, ToolListSource};
use crate::status::reader::Unavailable;
pub(crate) use cache::{Comparison, ComparisonCache};
use reviewer::Reviewer;
use storage::{NewToolList, delete};
pub(crate) use storage::{load_tool_list, restore, restore_shards};

/// How often contracts with missing tool lists are rechecked when nothing else changes.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of contracts, or of tool lists, that are stored with one write.
const MAX_GROUP: usize = 32;
/// Delay after a store error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The reason why a tool list could not be approved.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApprovalError {
    /// The monitor does not exist, or its contract is not watched.
    #[error("the monitor's tools are not tracked, because its `contract.watch` is false")]
    NotWatched,
    /// The contract does not allow this tool list to be pinned.
    #[error(transparent)]
    NotPinned(#[from] NotPinned),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A user's approval of a tool list.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Approval {
    pub(crate) monitor: MonitorId,
    pub(crate) fingerprint: String,
    pub(crate) actor: String,
    pub(crate) comment: Option<String>,
}

/// Records approvals wherever the monitor is evaluated.
pub(crate) trait Approvals: std::fmt::Debug + Send + Sync {
    /// Pins the approved tool list, as [`Contracts::approve`] does.
    fn approve(&self, approval: Approval) -> BoxFuture<'_, Result<(), ApprovalError>>;
}

impl Approvals for Contracts {
    fn approve(&self, approval: Approval) -> BoxFuture<'_, Result<(), ApprovalError>> {
        Box::pin(async move { Self::approve(self, &approval).await })
    }
}

/// Validates the lock file that a spec pins, if any. The field's type is checked elsewhere.
pub(crate) fn problem(spec: &MonitorDefinition) -> Option<FieldError> {
    let pin = spec.contract.pin.as_ref()?;
    let detail = match parse_lock(pin)? {
        Ok(lock) if lock.surface.is_packable() => return None,
        Ok(_) => "it has more JSON values than a probe can record; pin its fingerprint instead"
            .to_owned(),
        Err(detail) => detail.to_string(),
    };
    Some(FieldError::new(
        "/contract/pin",
        format!("invalid lock file: {detail}"),
    ))
}

/// Parses the lock file in a pin. Returns `None` if the pin is only a fingerprint.
fn parse_lock(pin: &ContractPin) -> Option<Result<Lock, contract::LockError>> {
    match pin {
        ContractPin::Fingerprint(_) => None,
        ContractPin::Lock(members) => {
            // Serialising a JSON object cannot fail.
            let text = serde_json::to_string(members).unwrap_or_default();
            Some(Lock::read(&text))
        }
    }
}

/// Fetches, stores and compares the tool lists of monitors, and records approvals.
#[derive(Debug)]
pub(crate) struct Contracts {
    pub(crate) store: DynStore,
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) requests: Requests,
    pub(crate) writes: WriteLock,
    pub(crate) comparisons: ComparisonCache,
}

impl Contracts {
    /// Processes received tool lists and changed contracts. Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut next_poll = Instant::now() + POLL_INTERVAL;
        loop {
            tokio::select! {
                () = self.states.contract_queue.notified() => {}
                () = tokio::time::sleep_until(next_poll) => {
                    self.states.mark_incomplete_contracts();
                    next_poll = Instant::now() + POLL_INTERVAL;
                }
            }
            loop {
                self.ledger.takeover.wait().await;
                self.receive_tool_lists().await;
                let changed = std::iter::from_fn(|| self.states.contract_queue.poll_changed());
                let changed: Vec<String> = changed.take(MAX_GROUP).collect();
                if !changed.is_empty() {
                    self.update_group(&changed).await;
                } else if !self.reviewer().update_queued().await {
                    break;
                }
                tokio::task::yield_now().await;
            }
        }
    }

    /// Validates and stores the tool lists that agents have uploaded.
    async fn receive_tool_lists(&self) {
        let received = std::iter::from_fn(|| self.states.contract_queue.poll_tool_list());
        let received: Vec<ReceivedToolList> = received.take(MAX_GROUP).collect();
        let sources = received.iter();
        let monitors: Vec<String> = sources.map(|it| it.source.monitor.clone()).collect();
        let mut lists = Vec::new();
        for received in received {
            lists.extend(self.validate(received).await);
        }
        if let Err(error) = self.store_tool_lists(lists).await {
            // The tool lists will be requested again.
            let monitor = monitors.first().map_or("", String::as_str);
            tracing::error!(%monitor, %error, "failed to store a tool list");
            tokio::time::sleep(RETRY_DELAY).await;
        }
        for monitor in &monitors {
            self.states.contract_queue.mark(monitor);
        }
    }

    /// Returns a tool list from an agent if it is valid, matches its fingerprint and is still
    /// needed.
    async fn validate(&self, received: ReceivedToolList) -> Option<NewToolList> {
        let ReceivedToolList { source, compressed } = received;
        let ToolListSource {
            monitor,
            fingerprint,
            agent,
        } = source;
        let bytes = compressed.clone();
        // Decompress one list at a time, because each can be as large as the upload limit allows.
        let decompressed = tokio::task::spawn_blocking(move || Surface::unpack(&bytes)).await;
        let is_match = |surface: &Surface| surface.fingerprint() == fingerprint;
        let what = match decompressed {
            Ok(Ok(surface)) if is_match(&surface) => None,
            Ok(Ok(_)) => Some("does not match its fingerprint".to_owned()),
            Ok(Err(error)) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(what) = what {
            self.states.count_rejected_record();
            tracing::warn!(%monitor, %agent, what, "rejected an invalid tool list from an agent");
            return None;
        }
        self.states.tool_list_received(&monitor);
        let known = self.states.contract(&monitor)?.entry(&fingerprint)?.clone();
        Some(NewToolList {
            monitor,
            known,
            compressed,
        })
    }

    /// Brings contracts up to date: compares their tool lists with the pin, stores their state and
    /// requests missing lists. A contract that fails is queued again.
    async fn update_group(&self, monitors: &[String]) {
        let reviewer = self.reviewer().prefetch(monitors).await;
        let (mut watched, mut failed) = (Vec::new(), Vec::new());
        for monitor in monitors.iter().map(String::as_str) {
            match self.reconcile(&reviewer, monitor).await {
                Ok(true) => watched.push(monitor),
                Ok(false) => {}
                Err(error) => {
                    tracing::error!(%monitor, %error, "failed to update a contract; retrying");
                    failed.push(monitor);
                }
            }
        }
        let now = Instant::now().into_std();
        let mut unstored = watched.clone();
        unstored.retain(|monitor| self.states.should_persist_contract(monitor, now));
        if let Err(error) = self.write(&unstored).await {
            let monitor = unstored.first().copied().unwrap_or_default();
            tracing::error!(%monitor, %error, "failed to update a contract; retrying");
            failed.append(&mut watched);
        }
        for monitor in watched {
            if let Some((fingerprint, agent)) = self.states.next_tool_list_request(monitor, now) {
                let monitor = monitor.to_owned();
                self.requests.send(Request::ToolList {
                    agent,
                    monitor,
                    fingerprint,
                });
            }
        }
        if !failed.is_empty() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        for monitor in failed {
            self.states.contract_queue.mark(monitor);
        }
    }

    /// Compares a contract's available tool lists with the pin. Deletes the stored contract and
    /// returns `false` if the monitor does not watch it.
    async fn reconcile(&self, reviewer: &Reviewer<'_>, monitor: &str) -> Result<bool, StoreError> {
        let Ok(id) = monitor.parse::<MonitorId>() else {
            return Ok(false);
        };
        let Some(contract_state) = self.states.contract(monitor) else {
            let _writing = self.writes.lock().await;
            // Check again, because the contract may have been recreated while waiting for the lock.
            // A monitor that is gone may now belong to another replica. Deleting a monitor deletes
            // its contract too.
            if self.states.has(monitor) && self.states.contract(monitor).is_none() {
                delete(&self.store, &id).await?;
            }
            return Ok(false);
        };
        // Only a pin from the spec can be a lock file.
        if contract_state.pin().is_some_and(|pin| {
            self.states.has_lock_file(monitor)
                && contract_state
                    .entry(&pin.fingerprint)
                    .is_none_or(|known| known.held_bytes == 0)
        }) {
            self.store_pinned_tool_list(&id).await?;
        }
        let needs_samples = reviewer.rules(monitor).await?.ignores_part_of_contract();
        if needs_samples != is_sampled(&contract_state) {
            self.states
                .change_contract(monitor, |tracked| set_sampled(tracked, needs_samples));
        }
        reviewer.update(monitor).await?;
        self.compare_with_pin(monitor).await?;
        Ok(true)
    }

    /// Stores the pinned tool list if the monitor's spec contains it in full, as a lock file.
    async fn store_pinned_tool_list(&self, id: &MonitorId) -> Result<(), StoreError> {
        let Some(monitor) = self.store.monitor(id).await? else {
            return Ok(());
        };
        let pin = monitor.spec.contract.pin.as_ref();
        let Some(Ok(lock)) = pin.and_then(parse_lock) else {
            return Ok(());
        };
        let now = unix_ms(telemetry::clock::wall());
        let (known, compressed) = storage::from_lock(&lock, now);
        let list = NewToolList {
            monitor: id.to_string(),
            known,
            compressed,
        };
        self.store_tool_lists(vec![list]).await
    }

    /// Compares the pinned tool list with each list that has not been compared yet, and with those
    /// that agents see, whose class depends on the monitor's present requirements.
    async fn compare_with_pin(&self, monitor: &str) -> Result<(), StoreError> {
        let before = self.states.contract(monitor).unwrap_or_default();
        let seen = before
            .groups()
            .into_iter()
            .filter_map(|it| before.entry(it.fingerprint?));
        let judged = seen.filter(|it| it.class.is_some() && it.held_bytes > 0);
        let mut revised = Vec::from_iter(judged.map(|it| it.fingerprint.clone()));
        for _ in 0..contract::limits::MAX_KNOWN + revised.len() {
            let next = self.states.contract(monitor).and_then(|tracked| {
                let pin = tracked.pin()?.fingerprint.clone();
                revised.retain(|it| *it != pin);
                tracked
                    .poll_unjudged()
                    .or_else(|| Some((pin, revised.pop()?)))
            });
            let Some((pin, other)) = next else {
                return Ok(());
            };
            let Some(drift) = self.compare(monitor, &pin, &other).await? else {
                continue; // one of the lists is missing and will be requested again
            };
            let worst = drift.worst();
            let is_new = self.states.change_contract(monitor, |tracked| {
                let is_new = tracked.entry(&other).is_some_and(|it| it.class != worst);
                if is_new {
                    tracked.judge(&pin, &other, worst);
                }
                is_new
            });
            if is_new != Some(true) {
                continue;
            }
            self.record_further_break(monitor, &pin, &other, &drift)
                .await?;
            let class = worst.map_or("none", ChangeClass::as_str);
            let counts = drift.counts();
            tracing::warn!(
                %monitor, %pin, surface = %other, class, %counts,
                "the server's tools differ from the pinned contract"
            );
        }
        Ok(())
    }

    pub(crate) fn reviewer(&self) -> Reviewer<'_> {
        Reviewer::new(&self.store, &self.states)
    }

    /// Pins an approved tool list. The approval is stored before this returns.
    pub(crate) async fn approve(&self, approval: &Approval) -> Result<(), ApprovalError> {
        let Approval {
            monitor: id,
            fingerprint,
            actor,
            comment,
        } = approval;
        let now = unix_ms(telemetry::clock::wall());
        let approved = self.states.change_contract(id.as_str(), |contract_state| {
            contract_state.approve(fingerprint, actor, comment.as_deref(), now)
        });
        approved.ok_or(ApprovalError::NotWatched)??;
        let actor = model::text::line(actor, 64);
        tracing::info!(monitor = %id, %fingerprint, %actor, "tool list approved");
        // Comparisons with the new pin run in the background.
        self.states.contract_queue.mark(id.as_str());
        if self.write(&[id.as_str()]).await? == 0 {
            return Err(StoreError::retryable(Unavailable).into());
        }
        self.states.contract_queue.notify();
        Ok(())
    }
}
