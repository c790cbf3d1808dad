//! Sends monitors to the API in batches, or one at a time to a coordinator without batches.

use api_types::apply::{AppliedMonitor, ApplyItem, ApplyOutcome, ApplyRequest, MAX_BATCH};
use api_types::monitors::{Monitor, PutChange};
use http::StatusCode;
use model::monitor::Secret;
use model::{MonitorDefinition, MonitorId, without_defaults};
use serde_json::Value;

use super::{Error, OTHER_MONITOR, Options, Request, monitor_path, monitors};

/// Maximum size of the monitors in one request. The API accepts 64 KiB.
const MAX_BATCH_BYTES: usize = 60 << 10;

/// A monitor to create or replace.
pub(crate) struct Change {
    pub(crate) id: MonitorId,
    /// The spec. A redaction marker in it keeps the stored secret.
    pub(crate) spec: MonitorDefinition,
    /// The generation that the monitor must have, or 0 if it must not exist.
    pub(crate) if_generation: Option<u64>,
}

impl Change {
    fn item(&self) -> ApplyItem {
        // Serializing the spec itself would redact its secrets.
        let mut spec = self.spec.written();
        // The defaults of nested fields could take a large monitor over the API's limit.
        if serde_json::to_vec(&spec).is_ok_and(|json| json.len() > MAX_BATCH_BYTES)
            && let Value::Object(shorter) = without_defaults(&self.spec)
        {
            spec = shorter;
        }
        ApplyItem {
            name: self.id.clone(),
            spec,
            if_generation: self.if_generation,
        }
    }
}

/// The effect on one monitor, and its JSON as it was received, including unknown fields.
pub(crate) struct Applied {
    pub(crate) monitor: AppliedMonitor,
    pub(crate) raw: Value,
}

/// The effect of one request.
#[derive(Default)]
pub(crate) struct Sent {
    pub(crate) applied: Vec<Applied>,
    pub(crate) pruned: Vec<MonitorId>,
    /// The error of the monitor that follows the applied ones.
    pub(crate) failure: Option<(MonitorId, Error)>,
}

/// Sends changes with the same options.
pub(crate) struct Sender<'a> {
    api: &'a Options,
    /// A request without monitors.
    options: ApplyRequest,
    /// Whether the coordinator may support batches. It does not if it has rejected the route.
    has_batches: bool,
    /// Maximum number of monitors in one request.
    batch_size: usize,
}

impl<'a> Sender<'a> {
    pub(crate) const fn new(api: &'a Options, options: ApplyRequest) -> Self {
        Self {
            api,
            options,
            has_batches: true,
            batch_size: MAX_BATCH,
        }
    }

    /// Sends as many of the first changes as fit one request.
    pub(crate) async fn send(&mut self, changes: &[Change]) -> Result<Sent, Error> {
        while self.has_batches {
            let mut request = self.options.clone();
            request.monitors = first_batch(changes, self.batch_size);
            match self.post(&request).await {
                // Applying a monitor twice is harmless, so falling back is always safe.
                Err(error) if is_unknown_route(&error) => self.has_batches = false,
                // The rejection of a whole batch does not name the monitor that the key may not
                // change.
                Err(Error::Refused { kind, .. })
                    if kind == OTHER_MONITOR && request.monitors.len() > 1 =>
                {
                    self.batch_size = 1;
                }
                result => return result,
            }
        }
        if self.options.source.is_some() {
            return Err(Error::Unsupported("--source and --prune"));
        }
        let mut sent = Sent::default();
        if let Some(change) = changes.first() {
            sent.applied.push(self.put(change).await?);
        }
        Ok(sent)
    }

    /// Sends one change and returns its effect.
    pub(crate) async fn send_one(&mut self, change: Change) -> Result<Applied, Error> {
        let mut sent = self.send(&[change]).await?;
        let missing = || Error::UnexpectedResponse("result");
        match sent.failure {
            Some((_, error)) => Err(error),
            None => sent.applied.pop().ok_or_else(missing),
        }
    }

    /// Deletes those of at most [`MAX_BATCH`] monitors that the source still owns.
    pub(crate) async fn prune(&self, ids: &[MonitorId]) -> Result<Sent, Error> {
        let mut request = self.options.clone();
        request.prune = ids.to_vec();
        self.post(&request).await
    }

    async fn post(&self, batch: &ApplyRequest) -> Result<Sent, Error> {
        let request = Request::post("/api/v1/apply").json(batch);
        let response = self.api.send(&request).await?;
        let (outcome, mut raw): (ApplyOutcome, Value) = (response.parse()?, response.parse()?);
        if outcome.failure.is_none() && outcome.monitors.len() != batch.monitors.len() {
            return Err(Error::UnexpectedResponse("result for every monitor"));
        }
        let applied = outcome.monitors.into_iter().enumerate();
        let applied = applied.map(|(n, monitor)| Applied {
            monitor,
            raw: raw["monitors"][n].take(),
        });
        let failure = outcome.failure;
        Ok(Sent {
            applied: applied.collect(),
            pruned: outcome.pruned,
            failure: failure.map(|failure| (failure.id, failure.problem.into())),
        })
    }

    /// Applies one change with the routes of release 0.1.0. That release cannot check the
    /// generation atomically, and does not report which secret changed.
    async fn put(&self, change: &Change) -> Result<Applied, Error> {
        if change.spec.is_paused() {
            return Err(Error::Unsupported("pausing"));
        }
        if change.spec.secrets().values().any(Secret::is_hidden)
            || !change.spec.hidden_fields().is_empty()
        {
            return Err(Error::Unsupported("keeping a stored secret"));
        }
        let before = monitors::find(self.api, change.id.as_str()).await?;
        let generation = before.as_ref().map_or(0, |before| before.generation);
        if change.if_generation.is_some_and(|n| n != generation) {
            return Err(Error::Refused {
                status: StatusCode::PRECONDITION_FAILED,
                kind: String::new(),
                detail: "the monitor was changed by another request".to_owned(),
                retry_after: None,
            });
        }
        let mut spec = change.spec.clone();
        spec.paused = None;
        let dry_run = self.options.dry_run;
        let query = if dry_run { "?dry_run=true" } else { "" };
        let request = Request::put(&monitor_path(change.id.as_str(), query));
        let response = self.api.send(&request.json(&spec.written())).await?;
        let after: Monitor = response.parse()?;
        let result = match &before {
            _ if dry_run => after.dry_run.ok_or(Error::UnexpectedResponse("dry_run"))?,
            None => PutChange::Created.into(),
            Some(_) if generation == after.generation => PutChange::Unchanged.into(),
            Some(_) => PutChange::Changed.into(),
        };
        let before = before.as_ref().and_then(|before| before.definition());
        let before = before.filter(|_| result == PutChange::Changed);
        Ok(Applied {
            monitor: AppliedMonitor {
                id: after.id,
                result,
                changes: before.map_or_else(Vec::new, |before| spec.changes_from(&before)),
                load: after.load,
                warnings: after.warnings,
            },
            raw: response.parse()?,
        })
    }
}

/// Returns whether the coordinator, or a gateway in front of it, does not know the batch route.
pub(crate) fn is_unknown_route(error: &Error) -> bool {
    let is_rejected =
        matches!(error, Error::Refused { status, .. } if matches!(status.as_u16(), 404 | 405));
    is_rejected || matches!(error, Error::InvalidResponse(_))
}

/// Returns the first changes that fit one request. It always includes the first one.
fn first_batch(changes: &[Change], limit: usize) -> Vec<ApplyItem> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for change in changes.iter().take(limit) {
        let item = change.item();
        bytes += serde_json::to_vec(&item).map_or(0, |json| json.len() + 1);
        if bytes > MAX_BATCH_BYTES && !items.is_empty() {
            break;
        }
        items.push(item);
    }
    items
}
