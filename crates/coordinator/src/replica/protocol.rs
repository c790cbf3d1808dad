//! The messages on the link between a data plane and the leader.
//!
//! They travel as lines of JSON. Replicas of adjacent releases meet during an upgrade, so a message
//! that cannot be decoded is skipped, and new fields must be optional.

use bytes::Bytes;
use model::MonitorId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use verdict::Ms;

use crate::fleet::requests::Request;
use crate::monitors::contracts::{Approval, ApprovalError};
use crate::scheduling::placement::Update;
use crate::status::detail::{DetailRequest, MonitorDetail};
use crate::status::monitor_states::Digest;
use crate::status::summaries::Summary;

/// Maximum number of messages that are encoded together.
pub(super) const MAX_BATCH: usize = 32;

/// A message from a data plane to the leader.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToLeader {
    /// Asks for all monitors of these shards, and for their changes from now on.
    Subscribe { number: u64, shards: Vec<u16> },
    /// Summaries that have changed.
    Summaries(Vec<(MonitorId, Summary)>),
    /// Confirms that the leader has current summaries for these shards.
    Progress {
        shards: Vec<u16>,
        /// Every transition before this time is stored.
        stored_before: Ms,
        #[serde(default)]
        is_backlog_stalled: bool,
        last_evidence: Option<Ms>,
    },
    /// Replaces the sender's digest.
    Digest(Box<Digest>),
    /// Something that evaluation needs from the agents.
    Request(Request),
    /// Asks for a [`ToOwner::Synced`] with this number.
    Sync(u64),
    /// Answers the call with this number.
    Reply(u64, Reply),
}

/// A message from the leader to a data plane.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToOwner {
    /// A change of a monitor or an agent.
    Update(Update),
    /// All monitors of the subscription with this number have been sent.
    Complete(u64),
    /// Every update from before the [`ToLeader::Sync`] with this number has been sent.
    Synced(u64),
    /// The leader ignores subscriptions and summaries on this link, which ends when it has loaded.
    Loading,
    /// Asks for every summary again, because the leader has marked some as stale.
    ResendSummaries,
    /// Replaces the digest of another replica, or withdraws it.
    Digest(String, Option<Box<Digest>>),
    /// A numbered call, which the data plane answers.
    Call(u64, Call),
}

/// A question about monitors that the receiver evaluates.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Details(Vec<DetailRequest>),
    Approve(Approval),
}

/// The answer to a [`Call`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    /// One entry per request. It is `None` for a monitor that the replica does not serve.
    Details(Vec<Option<MonitorDetail>>),
    Approved(Result<(), Refusal>),
}

/// The wire form of an [`ApprovalError`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Refusal {
    NotWatched,
    NotSeen,
    Declared,
    Unavailable(String),
}

impl From<ApprovalError> for Refusal {
    fn from(error: ApprovalError) -> Self {
        match error {
            ApprovalError::NotWatched => Self::NotWatched,
            ApprovalError::NotPinned(contract::NotPinned::NotSeen) => Self::NotSeen,
            ApprovalError::NotPinned(contract::NotPinned::Declared) => Self::Declared,
            ApprovalError::Store(error) => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<Refusal> for ApprovalError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotWatched => Self::NotWatched,
            Refusal::NotSeen => contract::NotPinned::NotSeen.into(),
            Refusal::Declared => contract::NotPinned::Declared.into(),
            Refusal::Unavailable(detail) => store::StoreError::retryable(detail).into(),
        }
    }
}

/// Encodes messages as lines of JSON.
pub(super) fn encode<T: Serialize>(messages: &[T]) -> Bytes {
    let mut bytes = Vec::new();
    for message in messages {
        let start = bytes.len();
        match serde_json::to_writer(&mut bytes, message) {
            Ok(()) => bytes.push(b'\n'),
            Err(error) => {
                bytes.truncate(start);
                tracing::error!(%error, "cannot encode a message for another replica");
            }
        }
    }
    bytes.into()
}

/// Decodes the output of [`encode`].
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> impl Iterator<Item = T> {
    let lines = bytes.split(|byte| *byte == b'\n');
    lines.filter(|line| !line.is_empty()).filter_map(|line| {
        let message = serde_json::from_slice(line).ok();
        if message.is_none() {
            // The parser's error could quote a secret from a spec.
            tracing::warn!("skipping a message from another replica that this release cannot decode; upgrade all replicas to the same release");
        }
        message
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_messages_of_a_later_release() {
        let mut bytes = b"{\"Unheard\":1}\n".to_vec();
        bytes.extend(encode(&[ToOwner::Complete(7)]));
        let decoded: Vec<ToOwner> = decode(&bytes).collect();
        assert!(matches!(decoded[..], [ToOwner::Complete(7)]), "{decoded:?}");
    }
}
