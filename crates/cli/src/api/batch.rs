//! Sends monitors to the API in batches.

use api_types::apply::{AppliedMonitor, ApplyItem, ApplyOutcome, ApplyRequest, MAX_BATCH};
use model::{MonitorDefinition, MonitorId, without_defaults};
use serde_json::Value;

use super::{Error, OTHER_MONITOR, Options, Request};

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
    /// Maximum number of monitors in one request.
    batch_size: usize,
}

impl<'a> Sender<'a> {
    pub(crate) const fn new(api: &'a Options, options: ApplyRequest) -> Self {
        Self {
            api,
            options,
            batch_size: MAX_BATCH,
        }
    }

    /// Sends as many of the first changes as fit one request.
    pub(crate) async fn send(&mut self, changes: &[Change]) -> Result<Sent, Error> {
        loop {
            let mut request = self.options.clone();
            request.monitors = first_batch(changes, self.batch_size);
            match self.post(&request).await {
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
