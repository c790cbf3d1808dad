//! Manages the credentials of monitors: their tokens, their status, and the unauthenticated check,
//! which shows how a target responds to a client without a credential.
//!
//! ```text
//!  specs, PUT …/credential ─► renewer ─► authorization servers
//!                               │ └► store (encrypted, written first)
//!                               └► Credentials ─► watch streams (access tokens only)
//!                                    └► status, metrics
//! ```
//!
//! A single task, [`renewer`], requests and stores tokens, so each refresh token has one owner.

mod access_log;
pub(crate) mod api_logins;
pub(crate) mod auth_check;
mod certificate;
mod challenge;
pub(crate) mod disclosure_log;
mod entry;
mod exchange;
mod issuer_check;
pub(crate) mod lapses;
pub(crate) mod login_state;
mod managed;
mod pin;
pub(crate) mod rejections;
pub(crate) mod renewer;
mod token_source;
pub(crate) mod user_login;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use api_types::credential::{AuthCheck, CredentialStatus};
use auth::Secret;
use auth::renewal::Ms;
use model::credential::{CredentialState, WallState};
use model::monitor::{FieldError, Grant};
use model::{Monitor, MonitorDefinition, MonitorId};
use parking_lot::{Mutex, MutexGuard};
use rpc::v1::ScheduleItem;
use store::{DynStore, Kind, Store as _, StoreError};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use crate::base::clock::unix_ms;
use crate::base::sync::copy_in_batches;
use crate::base::table::read_or_empty;

pub(crate) use entry::CredentialUpdate;

use access_log::AccessLog;
use auth_check::AuthCheckResult;
use view::{Expiry, RenewalStatus};

/// Maximum number of queued credential replacements. When the queue is full, API requests wait.
const REPLACE_QUEUE_CAPACITY: usize = 16;

/// A monitor's ID, its credential's expiry (seconds since the Unix epoch) and state, and the result
/// of its unauthenticated check.
pub(crate) type CredentialSummary = (
    MonitorId,
    Option<i64>,
    Option<CredentialState>,
    Option<WallState>,
);

/// The result of a token request, as counted in metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenRequestResult {
    Token,
    Refused,
    Failed,
}

impl TokenRequestResult {
    pub(crate) const ALL: [(Self, &'static str); 3] = [
        (Self::Token, "token"),
        (Self::Refused, "refused"),
        (Self::Failed, "failed"),
    ];
}

/// Why a monitor's credential was not replaced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialError {
    /// The new credential has invalid fields.
    #[error("the credential has invalid fields")]
    Fields(Vec<FieldError>),
    /// The monitor does not exist.
    #[error("There is no monitor named \"{0}\".")]
    Unknown(MonitorId),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A request to the renewer to replace a monitor's credential.
struct Replace {
    id: MonitorId,
    update: CredentialUpdate,
    reply: oneshot::Sender<Result<(), CredentialError>>,
}

/// The credentials of all monitors.
pub(crate) struct Credentials {
    state: Mutex<State>,
    /// The sequence number of the latest token change. Watch streams subscribe to it.
    renewed: watch::Sender<u64>,
    wake: Notify,
    replaces: mpsc::Sender<Replace>,
    /// The receiving end of the replacement queue, until the single renewer task takes it.
    inbox: Mutex<Option<mpsc::Receiver<Replace>>>,
    request_counts: [AtomicU64; 3],
}

#[derive(Default)]
struct State {
    /// Monitors that have or had a credential.
    known: BTreeMap<MonitorId, MonitorCredential>,
    /// Monitors whose spec the renewer must reload.
    changed: BTreeSet<MonitorId>,
    /// Monitors whose token the target rejected, with the start time of the latest rejected probe.
    rejected: BTreeMap<MonitorId, Ms>,
    /// Those of them whose token had worked before.
    accepted: BTreeSet<MonitorId>,
    /// Monitors by the sequence number of their latest token change. Each monitor has one entry.
    renewals: BTreeMap<u64, MonitorId>,
    /// The time by which the verdict reflects each recent login.
    new_logins: BTreeMap<String, Ms>,
    log: AccessLog,
}

/// The state of one monitor's credential.
#[derive(Default)]
struct MonitorCredential {
    generation: u64,
    has_credential: bool,
    /// Whether the store may have a token that the renewer has not loaded since startup or an edit.
    is_restoring: bool,
    /// The expiry times that can be derived from the spec.
    expiries: Vec<Expiry>,
    /// The renewer's latest status, if the credential is renewable.
    status: Option<RenewalStatus>,
    /// The sequence number of the latest token change, or 0 if there has been none.
    number: u64,
    wall: Option<AuthCheckResult>,
}

impl std::fmt::Debug for Credentials {
    /// Omits all fields, because they contain tokens.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials")
    }
}

impl Default for Credentials {
    fn default() -> Self {
        let (replaces, inbox) = mpsc::channel(REPLACE_QUEUE_CAPACITY);
        Self {
            state: Mutex::default(),
            renewed: watch::Sender::new(0),
            wake: Notify::new(),
            replaces,
            inbox: Mutex::new(Some(inbox)),
            request_counts: Default::default(),
        }
    }
}

impl Credentials {
    /// Registers a created or changed monitor.
    pub(crate) fn set(&self, monitor: &Monitor) {
        let spec = &monitor.spec;
        let mut state = self.lock();
        state.log.set(monitor, unix_ms(telemetry::clock::wall()));
        let is_known = state.known.contains_key(&monitor.id);
        let expiries = view::expiries(spec);
        if !is_known && !spec.has_credential() && expiries.is_empty() {
            return;
        }
        let known = state.known.entry(monitor.id.clone()).or_default();
        if known.generation != monitor.generation {
            // The target may have changed, so the last unauthenticated check no longer applies.
            known.wall = None;
            // The spec may bring its own tokens, and the current one may be for another URL.
            known.is_restoring |= known.status.is_some()
                || spec
                    .authorization
                    .as_ref()
                    .is_some_and(|authorization| authorization.grant == Grant::TokenSet);
        }
        known.generation = monitor.generation;
        known.has_credential = spec.has_credential();
        known.expiries = expiries;
        state.changed.insert(monitor.id.clone());
        drop(state);
        self.wake.notify_one();
    }

    /// Holds back the item of a monitor that was loaded at startup, until the renewer has read its
    /// stored token. An agent would otherwise replace its working token with none.
    pub(crate) fn expect_stored_token(&self, monitor: &Monitor) {
        let mut state = self.lock();
        if let Some(known) = state.known.get_mut(&monitor.id) {
            known.is_restoring = monitor.spec.authorization.is_some();
            // A running renewer may have read the token just before.
            state.changed.insert(monitor.id.clone());
            self.wake.notify_one();
        }
    }

    /// Removes a deleted monitor.
    pub(crate) fn remove(&self, id: &MonitorId) {
        let mut state = self.lock();
        state.log.remove(id);
        if let Some(known) = state.known.remove(id) {
            state.renewals.remove(&known.number);
            state.changed.insert(id.clone());
            drop(state);
            self.wake.notify_one();
        }
    }

    /// Replaces a monitor's credential. The rest of the monitor, including its votes, is unchanged.
    pub(crate) async fn replace(
        &self,
        id: MonitorId,
        update: CredentialUpdate,
    ) -> Result<(), CredentialError> {
        let closed = || CredentialError::Store(StoreError::Closed);
        let (reply, response) = oneshot::channel();
        let replace = Replace { id, update, reply };
        self.replaces.send(replace).await.map_err(|_| closed())?;
        response.await.map_err(|_| closed())?
    }

    /// Subscribes to token changes. The value is the sequence number of the latest one.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.renewed.subscribe()
    }

    /// Returns the monitors whose token changed after the sequence number `number`.
    pub(crate) fn renewed_since(&self, number: u64) -> Vec<MonitorId> {
        let state = self.lock();
        let later = state.renewals.range(number.saturating_add(1)..);
        later.map(|(_, id)| id.clone()).collect()
    }

    /// Adds a monitor's access token to its schedule item. Returns `None` if the monitor has changed
    /// since the item was built, because the token may then belong to another URL. The assigner
    /// queues the new version for the agent in that case. See also [`Self::expect_stored_token`].
    pub(crate) fn add_token(&self, id: &MonitorId, mut item: ScheduleItem) -> Option<ScheduleItem> {
        let state = self.lock();
        let Some(known) = state.known.get(id) else {
            return Some(item);
        };
        if let (Some(token), Some(probe)) = (known.token(), item.probe.as_mut()) {
            probe.access_token = token.expose().as_bytes().to_vec();
        }
        (known.generation <= item.generation && !known.is_restoring).then_some(item)
    }

    /// Returns the status of a monitor's credential, if it is renewable or has a known expiry.
    pub(crate) fn view(&self, id: &MonitorId, now: jiff::Timestamp) -> Option<CredentialStatus> {
        let state = self.lock();
        let known = state.known.get(id)?;
        view::build(known.status.as_ref(), &known.expiries, now)
    }

    /// Returns the latest result of a monitor's unauthenticated check.
    pub(crate) fn auth_check(&self, id: &MonitorId) -> Option<AuthCheck> {
        self.lock()
            .known
            .get(id)?
            .wall
            .as_ref()
            .map(AuthCheckResult::view)
    }

    /// Returns a summary for every monitor that has or had a credential.
    pub(crate) fn all(&self, now: jiff::Timestamp) -> Vec<CredentialSummary> {
        let summary = |id: &MonitorId, known: &MonitorCredential| {
            let view = view::build(known.status.as_ref(), &known.expiries, now);
            let expiry = view::earliest_expiry(known.status.as_ref(), &known.expiries)
                .map(|expiry| expiry.at);
            let wall = known.wall.as_ref().map(|wall| wall.state);
            let state = view.and_then(|view| view.state.known().copied());
            (id.clone(), expiry, state, wall)
        };
        copy_in_batches(&self.state, |state| &state.known, summary)
    }

    /// Returns the number of token requests by result.
    pub(crate) fn token_request_counts(&self) -> Vec<(&'static str, u64)> {
        let each = TokenRequestResult::ALL.iter().zip(&self.request_counts);
        each.map(|((_, label), count)| (*label, count.load(Ordering::Relaxed)))
            .collect()
    }

    fn count(&self, request_counts: TokenRequestResult) {
        let each = TokenRequestResult::ALL.iter().zip(&self.request_counts);
        for (_, count) in each.filter(|((one, _), _)| *one == request_counts) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Publishes the renewer's status of a credential. A changed token is then sent to agents.
    fn publish(&self, id: &MonitorId, status: Option<RenewalStatus>) {
        let mut state = self.lock();
        let Some(known) = state.known.get_mut(id) else {
            return; // the monitor was deleted in the meantime
        };
        if status
            .as_ref()
            .is_some_and(|status| status.generation < known.generation)
        {
            return; // the renewer has yet to load the edit
        }

        let before = known.token().cloned();
        known.status = status;
        if !std::mem::take(&mut known.is_restoring) && known.token() == before.as_ref() {
            return;
        }
        let number = *self.renewed.borrow() + 1;
        let old = std::mem::replace(&mut known.number, number);
        state.renewals.remove(&old);
        state.renewals.insert(number, id.clone());
        drop(state);
        self.renewed.send_replace(number);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl MonitorCredential {
    fn token(&self) -> Option<&Secret> {
        let access = self.status.as_ref()?.record.access.as_ref()?;
        Some(&access.token)
    }
}

/// Returns the errors in a spec's secrets that basic field validation does not find.
pub(crate) fn problems(spec: &MonitorDefinition) -> Vec<FieldError> {
    let mut problems = certificate::problems(spec);
    if let Some(authorization) = &spec.authorization {
        problems.extend(token_source::problems(
            authorization,
            &spec.url,
            "/authorization/",
        ));
    }
    problems
}

/// Returns the monitors that have stored tokens.
pub(crate) async fn with_stored_tokens(store: &DynStore) -> Result<Vec<MonitorId>, StoreError> {
    let entries = store.entries(Kind::Credential).await?.into_iter();
    Ok(entries.filter_map(|(name, _)| name.parse().ok()).collect())
}

/// Deletes a monitor's store entry of the given kind, if it exists.
async fn delete_entry(store: &DynStore, kind: Kind, id: &MonitorId) -> Result<(), StoreError> {
    let known = read_or_empty(store, kind.into(), id.as_str()).await?;
    if known.is_some() {
        let gone = store.replace(kind, id.as_str(), known.as_deref(), None);
        gone.await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_monitor_is_sent_only_after_its_login_was_read() {
        let spec = serde_json::json!({ "url": "https://a.example/mcp", "authorization": { "grant": "token_set" } });
        let monitor = Monitor {
            id: "docs".parse().unwrap(),
            generation: 1,
            spec: serde_json::from_value(spec).unwrap(),
        };
        let item = ScheduleItem {
            generation: 1,
            ..ScheduleItem::default()
        };
        let credentials = Credentials::default();

        credentials.set(&monitor);
        assert!(credentials.add_token(&monitor.id, item.clone()).is_none());

        credentials.publish(&monitor.id, None);
        assert!(credentials.add_token(&monitor.id, item).is_some());
    }

    #[test]
    fn edited_monitor_does_not_get_the_token_of_its_previous_url() {
        let monitor = |generation, url| Monitor {
            id: "docs".parse().unwrap(),
            generation,
            spec: serde_json::from_value(serde_json::json!({
                "url": url, "authorization": { "grant": "client_credentials", "client_id": "a" },
            }))
            .unwrap(),
        };
        let status = |monitor: &Monitor| {
            managed::ManagedCredential::new(monitor.clone(), entry::Entry::default(), None, 1, 0)
                .status()
        };
        let (old, new) = (
            monitor(1, "https://a.example/mcp"),
            monitor(2, "https://b.example/mcp"),
        );
        let item = ScheduleItem {
            generation: 2,
            ..ScheduleItem::default()
        };
        let credentials = Credentials::default();
        credentials.set(&old);
        credentials.publish(&old.id, status(&old));

        credentials.set(&new);
        credentials.publish(&old.id, status(&old));
        assert!(credentials.add_token(&new.id, item.clone()).is_none());

        credentials.publish(&new.id, status(&new));
        assert!(credentials.add_token(&new.id, item).is_some());
    }

    #[test]
    fn restored_monitor_is_sent_only_after_its_token_was_read() {
        let login = serde_json::json!({ "grant": "client_credentials", "client_id": "a", "client_secret": "b" });
        let spec = serde_json::json!({ "url": "https://a.example/mcp", "authorization": login });
        let monitor = Monitor {
            id: "docs".parse().unwrap(),
            generation: 0,
            spec: serde_json::from_value(spec).unwrap(),
        };
        let credentials = Credentials::default();
        credentials.set(&monitor);
        credentials.expect_stored_token(&monitor);
        let item = || credentials.add_token(&monitor.id, ScheduleItem::default());
        assert!(item().is_none());
        credentials.publish(&monitor.id, None);
        assert!(item().is_some());
        assert_eq!(credentials.renewed_since(0), [monitor.id]);
    }
}
