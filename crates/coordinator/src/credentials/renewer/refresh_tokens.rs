//! Prevents a single-use refresh token from being sent twice.
//!
//! Authorization servers that rotate refresh tokens treat a second use as theft and revoke all
//! tokens of that login (RFC 9700 §4.14.2). A rotated token exists only in the store, but the user
//! still has the original and might submit it again, in a new spec or for another monitor.

use auth::{Refusal, Secret};
use model::{MonitorId, Reason};

use super::Renewer;
use super::storage::check_writable;
use crate::base::token_hash;
use crate::credentials::entry::Entry;
use crate::credentials::exchange::{FinishedRequest, internal_error};
use crate::credentials::token_source::TokenSource;

/// Maximum number of concurrent token requests without a refresh token, across all monitors.
const MAX_EXCHANGES: usize = 8;
/// Maximum number of concurrent requests with a refresh token. The limit is high because each can
/// take a minute, and one hanging authorization server must not block renewals at other servers.
const MAX_REFRESH_EXCHANGES: usize = 128;

impl Renewer {
    /// Returns whether a limit on concurrent token requests has been reached.
    pub(super) fn is_full(&self) -> bool {
        let refreshing = self.sent.len();
        let others = self.exchanges.len().saturating_sub(refreshing);
        others >= MAX_EXCHANGES || refreshing >= MAX_REFRESH_EXCHANGES
    }

    /// Returns a refusal if the refresh token is currently in flight or has already been used.
    pub(super) fn check_reuse(&self, token: &Secret) -> Option<Refusal> {
        if self.sent.contains(token) {
            let detail = "a request with the same refresh token is still in progress";
            return Some(internal_error(detail.to_owned()));
        }
        let hash = token_hash::hash(token.expose());
        let mut all = self.managed.iter();
        let (by, _) = all.find(|(_, managed)| managed.entry.spent.contains(&hash))?;
        Some(Refusal {
            reason: Reason::AuthCredentialRefused,
            detail: format!(
                "monitor {by} has already used this single-use refresh token; log in again, \
                 separately for each monitor: parallax auth login --monitor NAME"
            ),
            is_final: true,
            refresh: None,
        })
    }

    /// Marks a refresh token as in flight. Fails if it must not be sent, or if the store could not
    /// save the token that replaces it.
    pub(super) async fn spend(&mut self, id: &MonitorId, token: &Secret) -> Result<(), Refusal> {
        if let Some(refusal) = self.check_reuse(token) {
            return Err(refusal);
        }
        if let Some(managed) = self.managed.get_mut(id)
            && let Err(error) = check_writable(&self.store, id, managed).await
        {
            return Err(internal_error(format!(
                "{error}; the refresh token will not be used until its replacement can be stored"
            )));
        }
        self.sent.push(token.clone());
        Ok(())
    }

    /// Marks a refresh token as no longer in flight, and records it as used if the server rotated
    /// it. This also applies if the credential was replaced in the meantime, because the
    /// replacement may contain the same token.
    pub(super) fn finish_refresh(&mut self, done: &FinishedRequest) {
        let Some(sent) = &done.sent else {
            return;
        };
        self.sent.retain(|token| token != sent);
        let next = match &done.answer {
            Ok(token) => &token.refresh,
            Err(failed) => &failed.refusal.refresh,
        };
        if next.as_ref().is_none_or(|next| next == sent) {
            return;
        }
        if let Some(managed) = self.managed.get_mut(&done.id) {
            let supplied = managed.source.as_ref().and_then(TokenSource::refresh);
            // Tokens obtained by rotation exist only here, so they need not be recorded as used.
            if managed.version != done.version || supplied == Some(sent) {
                managed.entry.spend(sent);
            }
        }
    }

    /// Returns the hashes of a monitor's used refresh tokens. Prefers the in-memory list, which can
    /// be more complete than the one in `stored`.
    pub(super) fn spent(&self, id: &MonitorId, stored: Option<Entry>) -> Vec<String> {
        let managed = self
            .managed
            .get(id)
            .map(|managed| managed.entry.spent.clone());
        managed
            .or_else(|| stored.map(|stored| stored.spent))
            .unwrap_or_default()
    }
}
