//! Signs and verifies the links that acknowledge one page of an incident without a session.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use notify::outbox::{Dispatch, Outbox};
use notify::{acknowledgeable, add_ack_link};
use store::{DynStore, StoreError};
use tokio::sync::OnceCell;

use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};
use crate::base::token_hash;
use crate::resources::Resources;

/// The signing key is stored, so that links survive a restart and a change of leader.
const KEYS: Table<String> = Table::named("signing-keys", OnCorrupt::Skip).with_secrets();
const KEY_ID: &str = "ack-links";
const LIFETIME_MS: u64 = 24 * 3600 * 1000;
/// How long an alert waits for the key before it is sent without a link.
const KEY_TIMEOUT: Duration = Duration::from_secs(2);

/// What a link covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AckClaims {
    pub(crate) incident: u64,
    /// The incident's `raised_at`, which identifies the page.
    pub(crate) raised_at_ms: u64,
    pub(crate) channel: String,
    /// Changes with the channel, whose readers may then be others.
    channel_version: u64,
    expires_at_ms: u64,
}

/// Why a link is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadLink {
    #[error("This link is incomplete or has been altered.")]
    Altered,
    #[error("This link has expired, because its message is more than 24 hours old.")]
    Expired,
    #[error("This link no longer works, because its channel has been changed or deleted.")]
    Revoked,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Returns half of the tag (RFC 2104, section 5) in hexadecimal, which no chat service cuts off.
fn signature(key: &hmac::Key, text: &str) -> String {
    hex::encode(&hmac::sign(key, text.as_bytes()).as_ref()[..16])
}

impl AckClaims {
    fn sign(&self, key: &hmac::Key) -> String {
        let times = [self.raised_at_ms, self.channel_version, self.expires_at_ms]
            .map(|it| format!("{it:x}"));
        let text = format!("{}.{}.{}", self.incident, self.channel, times.join("."));
        format!("{text}.{}", signature(key, &text))
    }

    fn verify(token: &str, key: &hmac::Key, now_ms: u64) -> Result<Self, BadLink> {
        let (text, tag) = token.rsplit_once('.').ok_or(BadLink::Altered)?;
        verify_slices_are_equal(signature(key, text).as_bytes(), tag.as_bytes())
            .map_err(|_| BadLink::Altered)?;
        let [incident, channel, raised_at, version, expiry] = Vec::from_iter(text.split('.'))[..]
        else {
            return Err(BadLink::Altered);
        };
        let number = |text, radix| u64::from_str_radix(text, radix).map_err(|_| BadLink::Altered);
        let claims = Self {
            incident: number(incident, 10)?,
            raised_at_ms: number(raised_at, 16)?,
            channel: channel.to_owned(),
            channel_version: number(version, 16)?,
            expires_at_ms: number(expiry, 16)?,
        };
        (now_ms < claims.expires_at_ms)
            .then_some(claims)
            .ok_or(BadLink::Expired)
    }
}

/// The acknowledge links of all channels.
pub(crate) struct AckLinks {
    store: DynStore,
    resources: Arc<Resources>,
    /// The URL of the coordinator, if it is known.
    base: Option<String>,
    key: OnceCell<hmac::Key>,
}

impl AckLinks {
    pub(super) fn new(store: &DynStore, resources: &Arc<Resources>, base: Option<&str>) -> Self {
        Self {
            store: store.clone(),
            resources: Arc::clone(resources),
            base: base.map(|it| it.trim_end_matches('/').to_owned()),
            key: OnceCell::new(),
        }
    }

    async fn key(&self) -> Result<&hmac::Key, StoreError> {
        let load = || async {
            let new = token_hash::new_secret().map_err(StoreError::permanent)?;
            let stored = KEYS
                .update(&self.store, KEY_ID, |old| old.or_else(|| Some(new.clone())))
                .await?;
            Ok(hmac::Key::new(
                hmac::HMAC_SHA256,
                stored.unwrap_or(new).as_bytes(),
            ))
        };
        self.key.get_or_try_init(load).await
    }

    /// Returns the version of a channel that has links.
    fn version(&self, channel: &str) -> Option<u64> {
        let resources = self.resources.snapshot();
        let found = resources.channels.get(channel)?;
        let has_links = found.spec.has_ack_links();
        has_links.then_some(found.created_at_ms ^ found.generation << 44)
    }

    /// Returns what the link of an attempt covers, if its channel and its message should have one.
    pub(super) fn claims(&self, outbox: &Outbox, dispatch: &Dispatch) -> Option<AckClaims> {
        let channel_version = self.version(&dispatch.channel.name)?;
        let (incident, raised_at) = acknowledgeable(outbox, dispatch)?;
        Some(AckClaims {
            incident,
            raised_at_ms: unix_ms(raised_at.0),
            channel: dispatch.channel.name.clone(),
            channel_version,
            expires_at_ms: unix_ms(telemetry::clock::wall()) + LIFETIME_MS,
        })
    }

    /// Adds a link to an attempt.
    pub(super) async fn add(&self, claims: AckClaims, dispatch: &mut Dispatch) {
        let channel = &claims.channel;
        let Some(base) = &self.base else {
            return tracing::warn!(%channel, "an alert has no acknowledge link; set --external-url");
        };
        let Ok(Ok(key)) = tokio::time::timeout(KEY_TIMEOUT, self.key()).await else {
            return tracing::warn!(%channel, "an alert has no acknowledge link, because the store is unavailable");
        };
        add_ack_link(
            dispatch,
            format!("{base}/ui/ack?token={}", claims.sign(key)),
        );
    }

    /// Returns what a link covers. The caller compares that with the incident.
    pub(crate) async fn verify(&self, token: &str) -> Result<AckClaims, BadLink> {
        // An unauthenticated request must not create the key.
        if !self.key.initialized() && KEYS.get(&self.store, KEY_ID).await?.is_none() {
            return Err(BadLink::Altered);
        }
        let claims =
            AckClaims::verify(token, self.key().await?, unix_ms(telemetry::clock::wall()))?;
        let is_current = self.version(&claims.channel) == Some(claims.channel_version);
        is_current.then_some(claims).ok_or(BadLink::Revoked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_valid_only_unchanged_under_its_key_and_until_it_expires() {
        let [key, other] = [b"one", b"two"].map(|it| hmac::Key::new(hmac::HMAC_SHA256, it));
        let claims = AckClaims {
            incident: 42,
            raised_at_ms: 500,
            channel: "on-call".into(),
            channel_version: 7,
            expires_at_ms: 1000,
        };
        let token = claims.sign(&key);
        assert_eq!(AckClaims::verify(&token, &key, 999).unwrap(), claims);
        assert!(matches!(
            AckClaims::verify(&token, &key, 1000),
            Err(BadLink::Expired)
        ));
        assert!(matches!(
            AckClaims::verify(&token, &other, 0),
            Err(BadLink::Altered)
        ));
        for (at, c) in token.char_indices() {
            let altered = format!("{}{}{}", &token[..at], u8::from(c == '0'), &token[at + 1..]);
            for text in [&altered, &token[..at]] {
                assert!(
                    matches!(AckClaims::verify(text, &key, 0), Err(BadLink::Altered)),
                    "{text}"
                );
            }
        }
    }
}
