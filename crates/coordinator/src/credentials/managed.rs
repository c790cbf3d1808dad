//! The renewer's state for one credential.

use assessment::IssuerChange;
use auth::renewal::{Ms, Renewal};
use auth::{Authorizer, IssuerPin, LoginEnd, Token, TokenEndpoint, is_same_issuer, shown_issuer};
use aws_lc_rs::digest::{SHA256, digest};
use model::{Monitor, Reason};
use rpc::issuer_host;

use super::entry::Entry;
use super::lapses::Lapses;
use super::pin::StoredPin;
use super::token_source::{self, SourceError, TokenSource};
use super::view::RenewalStatus;

/// A credential and the state of its renewal.
pub(super) struct ManagedCredential {
    pub(super) monitor: Monitor,
    pub(super) entry: Entry,
    /// The entry's bytes in the store, used for compare-and-swap.
    pub(super) bytes: Option<Vec<u8>>,
    /// The source of new tokens, if a usable credential has been supplied.
    pub(super) source: Option<TokenSource>,
    /// Why the credential is invalid, and since when.
    invalid: Option<(String, Ms)>,
    pub(super) renewal: Renewal,
    /// Distinguishes responses for this credential from those for the one that it replaced.
    pub(super) version: u64,
    /// The token endpoint, once it has responded to a check.
    pub(super) endpoint: Option<TokenEndpoint>,
    /// The issuer that the target names instead of the pinned one.
    pub(super) other_issuer: Option<String>,
    /// The earliest time for a check while there is no `endpoint`.
    pub(super) first_check_at: Ms,
    /// Whether a proxy or firewall may have refused the latest token request.
    pub(super) may_be_blocked: bool,
    /// Whether the token endpoint did not respond properly to its latest check.
    pub(super) has_failed_check: bool,
}

impl ManagedCredential {
    /// Creates the state for a monitor from its stored entry.
    pub(super) fn new(
        monitor: Monitor,
        mut entry: Entry,
        bytes: Option<Vec<u8>>,
        version: u64,
        at: Ms,
    ) -> Self {
        let authorization = monitor.spec.authorization.as_ref();
        let merged = authorization.map(|authorization| entry.update.apply_to(authorization));
        let read = match &merged {
            Some(merged) => token_source::read(merged, &monitor.spec.url),
            None => Err(SourceError::Missing),
        };
        let (source, invalid) = match read {
            Ok(source) => (Some(source), None),
            Err(SourceError::Missing) => (None, None),
            Err(SourceError::Invalid(field, problem)) => (
                None,
                Some((format!("authorization.{field}: {problem}"), at)),
            ),
        };
        if let (Some(record), Some(supplied)) = (
            &entry.record,
            source.as_ref().and_then(TokenSource::refresh),
        ) && record.refresh.as_ref() != Some(supplied)
        {
            // An older version exchanged this token without recording it as used.
            entry.spend(supplied);
        }
        let initial_record = || source.as_ref().map(|source| source.record(at));
        let record = entry
            .record
            .clone()
            .or_else(initial_record)
            .unwrap_or_default();
        // Without a token source, the renewal stays idle, as for a user who has not logged in.
        let is_user = source.as_ref().is_none_or(TokenSource::is_user);
        let renewal = Renewal::new(record, is_user, salt(monitor.id.as_str()), at)
            .retrying_login(at)
            .with_upstream_failure(entry.upstream_failure.clone(), at);
        Self {
            monitor,
            entry,
            bytes,
            source,
            invalid,
            renewal,
            version,
            endpoint: None,
            other_issuer: None,
            first_check_at: 0,
            may_be_blocked: false,
            has_failed_check: false,
        }
    }

    /// Returns the authorizer of a client.
    pub(super) fn authorizer(&self) -> Option<&Authorizer> {
        match self.source.as_ref()? {
            TokenSource::Client(authorizer) => Some(authorizer),
            TokenSource::User(_) => None,
        }
    }

    /// Restricts the authorizer to the entry's pin. `other` is the issuer that the target last named instead.
    pub(super) fn restore_pin(&mut self, other: Option<String>) {
        if let Some((authorizer, pin)) = self.authorizer().zip(self.entry.pin.as_ref()) {
            authorizer.set_pin(IssuerPin {
                issuer: pin.issuer.clone(),
                other: other.filter(|other| !is_same_issuer(other, &pin.issuer)),
            });
            self.update_pin();
        }
    }

    /// Copies the pin from the authorizer after a discovery. The next write of the tokens stores it.
    pub(super) fn update_pin(&mut self) {
        if let Some(pin) = self.authorizer().and_then(Authorizer::pin) {
            self.entry.pin = Some(StoredPin::new(pin.issuer, &self.monitor.spec));
            self.other_issuer = pin.other;
        }
    }

    /// Returns both issuers, if the target does not name the pinned one.
    pub(super) fn issuer_change(&self) -> Option<IssuerChange> {
        Some(IssuerChange {
            named: shown_issuer(self.other_issuer.as_ref()?),
            pinned: shown_issuer(&self.entry.pin.as_ref()?.issuer),
        })
    }

    /// Applies a new token, and the end of the login that its response stated.
    pub(super) fn handle_token(&mut self, token: Token, stated_end: Option<LoginEnd>, at: Ms) {
        let is_rotated = token.refresh.is_some() && token.refresh != self.renewal.record().refresh;
        let seconds = i64::try_from(at / 1000).unwrap_or(i64::MAX);
        self.entry.login_end =
            LoginEnd::after_renewal(self.login_end(), stated_end, is_rotated, seconds);
        self.has_failed_check = false;
        self.renewal.handle_token(token, at);
    }

    fn login_end(&self) -> Option<LoginEnd> {
        let Some(TokenSource::User(tokens)) = &self.source else {
            return None;
        };
        self.entry.login_end.or(tokens.end)
    }

    /// Returns whether a renewal waits to be retried after an outage of the token endpoint. Checks then
    /// only watch for the endpoint's return, because the token requests show its state.
    pub(super) fn awaits_endpoint(&self) -> bool {
        let trouble = self.renewal.trouble();
        trouble.is_some_and(|trouble| trouble.reason == Reason::AuthServerDown)
            && !self.may_be_blocked
            && !self.renewal.is_busy()
            && self.endpoint.is_some()
            && self.poll_timeout().is_some()
    }

    /// Returns whether the credential works, and no token request shows the state of its
    /// authorization server.
    pub(super) fn needs_checks(&self) -> bool {
        let renewal = &self.renewal;
        let is_quiet = !renewal.is_busy()
            && renewal
                .trouble()
                .is_none_or(|it| it.reason == Reason::AuthServerDown && self.may_be_blocked);
        let has_worked = renewal.access().is_some() || self.endpoint.is_some();
        is_quiet
            && self.other_issuer.is_none()
            && has_worked
            && renewal.record().refused.is_none()
            && self.poll_timeout().is_some()
    }

    /// Returns when the renewal is due. A paused monitor only finishes what it has begun.
    pub(super) fn poll_timeout(&self) -> Option<Ms> {
        let is_wanted = !self.monitor.spec.is_paused() || self.renewal.is_busy();
        self.renewal.poll_timeout().filter(|_| is_wanted)
    }

    /// Returns whether the monitor has settings that can change the result of a check.
    pub(super) const fn has_own_path(&self) -> bool {
        let spec = &self.monitor.spec;
        !spec.connect_to.is_empty() || spec.sni.is_some() || spec.client_cert.is_some()
    }

    /// Returns the URL of the issuer, or that of the token endpoint if no issuer is known.
    fn issuer(&self) -> Option<&str> {
        if let Some(TokenSource::User(set)) = &self.source {
            return Some(&set.issuer);
        }
        let configured = self.monitor.spec.authorization.as_ref()?;
        let pinned = self.entry.pin.as_ref().map(|pin| pin.issuer.as_str());
        let urls = [
            configured.issuer.as_deref(),
            configured.token_url.as_deref(),
            pinned,
        ];
        let known = urls.into_iter().flatten().next();
        known.or_else(|| Some(self.endpoint.as_ref()?.url().as_str()))
    }

    /// Returns the periods without a valid token, if the current token is replaced at `at`.
    pub(super) fn lapses_until(&self, at: Ms) -> Lapses {
        self.entry.lapses.until(self.renewal.record(), at)
    }

    /// Returns the current renewal status.
    pub(super) fn status(&self) -> Option<RenewalStatus> {
        let authorization = self.monitor.spec.authorization.as_ref()?;
        Some(RenewalStatus {
            grant: authorization.grant,
            issuer: self.issuer().and_then(issuer_host),
            invalid: self.invalid.clone(),
            record: self.renewal.record().clone(),
            lapses: self.entry.lapses.clone(),
            generation: self.monitor.generation,
            trouble: self.renewal.trouble().cloned(),
            secret_ends_at: self.source.as_ref().and_then(TokenSource::secret_ends_at),
            login_ends_at: self.login_end().and_then(LoginEnd::deadline),
        })
    }
}

/// Derives a deterministic value from a monitor's name, used to spread renewals over time.
fn salt(name: &str) -> u64 {
    let digest = digest(&SHA256, name.as_bytes());
    let first = digest.as_ref().first_chunk().copied();
    u64::from_be_bytes(first.unwrap_or_default())
}
