//! How transitions are encoded in the store and its feed.

use model::MonitorId;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use store::{DynStore, Store as _, StoreError};
use verdict::{EpisodeAges, Evidence, Transition};

use crate::base::clock::unix_ms;
use crate::base::token_hash;

/// The reason of a deleted monitor's last transition.
const DELETED: &str = "deleted";
/// The number of the rule that a pause names too.
const TOO_FEW_VOTES: &str = "2";

/// The stored form of a transition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    version: u32,
    pub(crate) change: Transition,
    /// The place of the fault. After decoding, `change` has it. Releases up to 0.7.0 do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    place: Option<String>,
    /// The times of the episode. After decoding, `change` has them. Releases up to 0.8.0 do not write them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    episode: Option<EpisodeAges>,
    /// In a deletion, the [`url_fingerprint`] of the monitor. Releases up to 0.10.0 do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) url_fingerprint: Option<String>,
}

/// Returns a hash of a URL, which can hold a credential.
pub(crate) fn url_fingerprint(url: &str) -> String {
    token_hash::hash(url)
}

impl Row {
    fn new(transition: &Transition) -> Self {
        let mut change = transition.clone();
        Self {
            version: 1,
            episode: change.evidence.explanations.ages.take(),
            place: change.place.take(),
            change,
            url_fingerprint: None,
        }
    }

    /// Returns whether this is the last transition of a deleted monitor.
    pub(crate) fn is_deletion(&self) -> bool {
        self.change.reason.as_deref() == Some(DELETED)
    }

    /// Decodes transition number `seq` of a monitor. Logs a warning and returns `None` if it is
    /// invalid.
    pub(crate) fn decode(monitor: &MonitorId, seq: u64, bytes: &[u8]) -> Option<Self> {
        let row = serde_json::from_slice(bytes).inspect_err(|error| {
            tracing::warn!(%monitor, seq, %error, "skipping a stored transition that cannot be decoded");
        });

        let mut row: Self = row.ok()?;
        row.change.evidence.explanations.ages = row.episode.take();
        row.change.place = row.place.take();
        Some(row)
    }
}

/// Encodes a transition for the store.
pub(crate) fn encode(transition: &Transition) -> Result<Vec<u8>, StoreError> {
    serde_json::to_vec(&Row::new(transition)).map_err(StoreError::permanent)
}

/// Encodes the transition that ends a monitor's verdict when the monitor is deleted. As for a pause,
/// the verdict is `unknown` and only the reason is new, so older readers can parse it.
pub(crate) async fn deletion(store: &DynStore, monitor: &MonitorId) -> Result<Vec<u8>, StoreError> {
    let latest = store.transitions(monitor, 1).await?.pop();
    let latest = latest.and_then(|(seq, bytes)| Row::decode(monitor, seq, &bytes));
    let at = unix_ms(telemetry::clock::wall());

    let transition = Transition {
        at,
        since: at,
        previous: latest.map_or(Verdict::Unknown, |row| row.change.verdict),
        verdict: Verdict::Unknown,
        scope: None,
        reason: Some(DELETED.to_owned()),
        flags: Vec::new(),
        why: "The monitor was deleted".to_owned(),
        page: false,
        evidence: Evidence {
            rule: TOO_FEW_VOTES.to_owned(),
            ..Evidence::default()
        },
        place: None,
    };
    let url = match store.monitor(monitor).await {
        // A monitor that cannot be decoded can still be deleted.
        Err(error) if !error.is_retryable() => None,
        read => read?.map(|known| known.spec.url.to_string()),
    };
    let row = Row {
        url_fingerprint: url.as_deref().map(url_fingerprint),
        ..Row::new(&transition)
    };
    serde_json::to_vec(&row).map_err(StoreError::permanent)
}
