//! Changes to the pinned tool list, made by an approval or by the monitor's spec.

use model::contract::PinnedBy;
use serde::{Deserialize, Serialize};

use super::Standing;
use crate::limits::{MAX_COMMENT_CHARS, MAX_HISTORY};

/// An entry in the pin history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pinned {
    /// The fingerprint of the pinned tool list.
    pub fingerprint: String,
    /// How the tool list was pinned.
    pub by: PinnedBy,
    /// The name of the approver, escaped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The approver's comment, escaped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// When the tool list was pinned, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// The reason why an approval failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotPinned {
    /// No agent has reported this tool list, or it is no longer tracked.
    #[error("no agent has seen this tool list; approve a fingerprint listed by `contract show`")]
    NotSeen,
    /// The monitor's spec sets the pin.
    #[error("the pin is set by the monitor's `contract.pin`; change it there")]
    Declared,
}

impl Standing {
    /// Applies the monitor's `contract.pin`. Returns `true` if the setting changed.
    ///
    /// If the setting is removed, the current pin remains and can be replaced by an approval.
    pub fn declare(&mut self, fingerprint: Option<&str>, now: u64) -> bool {
        if self.declared.as_deref() == fingerprint {
            return false;
        }
        self.declared = fingerprint.map(str::to_owned);
        self.revision += 1;
        if let Some(fingerprint) = fingerprint {
            self.pin_to(fingerprint.to_owned(), PinnedBy::Monitor, None, None, now);
        }
        self.update_drift_start(now);
        true
    }

    /// Pins a tool list that a user has approved.
    ///
    /// # Errors
    /// Fails if no agent has seen the tool list, or if the monitor's spec sets the pin.
    pub fn approve(
        &mut self,
        fingerprint: &str,
        actor: &str,
        comment: Option<&str>,
        now: u64,
    ) -> Result<(), NotPinned> {
        if self.declared.is_some() {
            return Err(NotPinned::Declared);
        }
        if self.entry(fingerprint).is_none() && !self.is_seen(fingerprint) {
            return Err(NotPinned::NotSeen);
        }
        let actor = Some(model::text::line(actor, 64));
        let comment = comment.map(|text| model::text::line(text, MAX_COMMENT_CHARS));
        self.pin_to(
            fingerprint.to_owned(),
            PinnedBy::Approval,
            actor,
            comment,
            now,
        );
        self.update_drift_start(now);
        Ok(())
    }

    pub(super) fn pin_to(
        &mut self,
        fingerprint: String,
        by: PinnedBy,
        actor: Option<String>,
        comment: Option<String>,
        at_ms: u64,
    ) {
        if self.pin().is_none_or(|pin| pin.fingerprint != fingerprint) {
            // Earlier comparisons were against the old pin, so any drift starts now.
            self.clear_classes();
            self.drift_since_ms = None;
        }
        self.revision += 1;
        self.history.reserve_exact(1);
        self.history.push(Pinned {
            fingerprint,
            by,
            actor,
            comment,
            at_ms,
        });
        if self.history.len() > MAX_HISTORY {
            self.history.remove(0);
        }
    }
}
