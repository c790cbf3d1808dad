//! The recent events that explain why a monitor is refused: edits, rejected tokens and failed token
//! requests. They are held in memory, because an incident stores the conclusion.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use assessment::{Credential, IssuerChange};
use auth::renewal::Ms;
use model::credential::CredentialState;
use model::monitor::Grant;
use model::{Monitor, MonitorDefinition, MonitorId, Reason};
use verdict::ISSUER_TOLERANCE;

use super::Credentials;
use super::entry::Entry;
use super::login_state::{login_url, verdict_delay};
use crate::base::clock::{duration_ms, unix_ms};

/// How long token requests or checks must keep failing before the authorization server counts as
/// down. The fourth of either comes after about a minute, so a restart of that server passes.
const MIN_ISSUER_OUTAGE: Ms = ISSUER_TOLERANCE;
/// A probe that starts within this time after a renewal may still use the previous token.
pub(super) const TOKEN_DELIVERY: Ms = 3000;
/// A rejection belongs to a refusal if it is at most this much earlier than its recorded start.
const REFUSAL_MARGIN: Ms = 60_000;
/// Text of letters and digits that is this long may be a key.
const MIN_KEY_BYTES: usize = 20;

/// An edit of a monitor's URL or credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AccessEdit {
    pub(crate) at: Ms,
    /// Whether the stored probes show a success after the edit. `None` until they are read.
    pub(crate) has_worked: Option<bool>,
}

#[derive(Debug, Default)]
pub(super) struct AccessLog {
    /// A hash of each monitor's URL and credential, and their latest edit.
    settings: BTreeMap<MonitorId, (u64, Option<AccessEdit>)>,
    rejections: BTreeMap<MonitorId, Rejections>,
    /// The first and the latest of the consecutive requests that found the authorization server
    /// down.
    issuer_failures: BTreeMap<MonitorId, (Ms, Ms)>,
    /// The error of the latest of them, if it was a check and not a token request.
    check_errors: BTreeMap<MonitorId, String>,
    /// When the authorization server last passed a check or rate-limited a request. Both show that
    /// it is up.
    issuer_responses: BTreeMap<MonitorId, Ms>,
    /// The monitors whose target names another issuer than the pinned one.
    issuer_changes: BTreeMap<MonitorId, IssuerChange>,
}

/// The latest rejections of a monitor's tokens.
#[derive(Debug, Clone, Copy)]
struct Rejections {
    /// When the latest rejected token was received.
    token: Ms,
    latest: Ms,
    /// The latest rejection of an earlier token.
    previous: Option<Ms>,
}

impl AccessLog {
    pub(super) fn set(&mut self, monitor: &Monitor, now: Ms) {
        let (id, hash) = (&monitor.id, settings_hash(&monitor.spec));
        let before = self.settings.get(id).map(|(known, _)| *known);
        if before != Some(hash) {
            self.remove(id);
            let edit = before.map(|_| AccessEdit {
                at: now,
                has_worked: None,
            });
            self.settings.insert(id.clone(), (hash, edit));
        }
    }

    pub(super) fn remove(&mut self, id: &MonitorId) {
        self.settings.remove(id);
        self.rejections.remove(id);
        self.issuer_responses.remove(id);
        self.issuer_failures.remove(id);
        self.check_errors.remove(id);
    }

    /// Records whether a monitor's target names another issuer. The rejections and the failed requests
    /// from that time show nothing about its users.
    fn record_issuer(&mut self, id: &MonitorId, change: Option<IssuerChange>) {
        let previous = match change {
            Some(change) => self.issuer_changes.insert(id.clone(), change),
            None => self.issuer_changes.remove(id),
        };
        if previous.is_some() {
            self.rejections.remove(id);
            self.issuer_failures.remove(id);
        }
    }

    /// Deletes the rejections of earlier tokens, because the current one has worked.
    pub(super) fn clear_rejections(&mut self, id: &MonitorId) {
        self.rejections.remove(id);
    }

    /// Records a rejected probe that started at `began`. The current token was received at `token`.
    pub(super) fn record_rejection(&mut self, id: &MonitorId, token: Ms, began: Ms) {
        if began < token + TOKEN_DELIVERY {
            return;
        }
        let known = self.rejections.entry(id.clone()).or_insert(Rejections {
            token,
            latest: began,
            previous: None,
        });
        if known.token != token {
            (known.token, known.previous) = (token, Some(known.latest));
        }
        known.latest = known.latest.max(began);
    }

    /// Records the result of a token request. `failure` is `None` if a token was issued.
    fn record_request(&mut self, id: &MonitorId, failure: Option<Reason>, at: Ms) {
        // A proxy may have answered, so the checks decide.
        if failure == Some(Reason::Forbidden) {
            return;
        }
        self.check_errors.remove(id);
        if failure == Some(Reason::RateLimited) {
            self.issuer_responses.insert(id.clone(), at);
        }
        if failure == Some(Reason::AuthServerDown) {
            self.issuer_failures.entry(id.clone()).or_insert((at, at)).1 = at;
        } else {
            self.issuer_failures.remove(id);
        }
    }

    /// Records the result of a check. `error` is `None` if the authorization server responded.
    fn record_check(&mut self, id: &MonitorId, error: Option<(Reason, &str)>, at: Ms) {
        self.record_request(id, error.map(|(cause, _)| cause), at);
        match error {
            Some((_, error)) => drop(self.check_errors.insert(id.clone(), error.to_owned())),
            None => drop(self.issuer_responses.insert(id.clone(), at)),
        }
    }

    /// Returns since when the authorization server is down, if a request has shown that since
    /// `verdict_since`. Earlier requests may have failed only because the target was down. The failures
    /// must also outlast the monitor's `span`.
    fn issuer_down_since(&self, id: &MonitorId, verdict_since: Ms, span: Ms) -> Option<Ms> {
        let (first, latest) = *self.issuer_failures.get(id)?;
        (latest >= verdict_since.max(first + MIN_ISSUER_OUTAGE.max(span))).then_some(first)
    }

    /// Returns the latest rejection since `since`, if it was of a token before the one from `got_at`.
    fn earlier_token_rejected_at(&self, id: &MonitorId, got_at: Ms, since: Ms) -> Option<Ms> {
        let known = self.rejections.get(id)?;
        (known.token < got_at && known.latest >= since).then_some(known.latest)
    }

    /// Returns whether the target has rejected two tokens during the refusal that began at `since`.
    fn is_new_token_rejected(&self, id: &MonitorId, since: Ms) -> bool {
        let previous = self.rejections.get(id).and_then(|it| it.previous);
        previous.is_some_and(|at| at + REFUSAL_MARGIN >= since)
    }
}

/// Returns whether a part of a URL or a header may be a key.
pub(super) fn is_key(text: &str) -> bool {
    let has = |is: fn(&u8) -> bool| text.as_bytes().iter().any(is);
    text.len() >= MIN_KEY_BYTES
        && has(u8::is_ascii_digit)
        && has(u8::is_ascii_alphabetic)
        && !text.contains(' ')
}

/// Returns whether a monitor sends a credential, also in its URL or in a header of any name.
fn sends_credential(spec: &MonitorDefinition) -> bool {
    let url = spec.url.as_url();
    spec.has_credential()
        || url
            .query_pairs()
            .any(|(name, _)| model::header::is_credential(&name))
        || url.path().split('/').any(is_key)
        || spec.headers.values().any(|value| is_key(value.expose()))
}

fn settings_hash(spec: &MonitorDefinition) -> u64 {
    let mut hasher = DefaultHasher::new();
    (Entry::for_spec(spec).spec_hash, &spec.client_cert).hash(&mut hasher);
    // A server can ask for a credential for only some requests.
    serde_json::json!([spec.calls, spec.lists])
        .to_string()
        .hash(&mut hasher);
    for (name, value) in &spec.headers {
        (name, value.expose()).hash(&mut hasher);
    }
    hasher.finish()
}

impl Credentials {
    /// Records the result of a token request. `failure` is `None` if a token was issued. Returns
    /// whether the check before it had failed.
    pub(super) fn record_request(&self, id: &MonitorId, failure: Option<Reason>, at: Ms) -> bool {
        let log = &mut self.lock().log;
        let has_failed = log.check_errors.contains_key(id);
        log.record_request(id, failure, at);
        has_failed
    }

    /// Records the result of a check. `error` is `None` if the authorization server responded.
    pub(super) fn record_check(&self, id: &MonitorId, error: Option<(Reason, &str)>, at: Ms) {
        self.lock().log.record_check(id, error, at);
    }

    /// Records an edit of options that can change whether the monitor is refused.
    pub(crate) fn record_access_edit(&self, id: &MonitorId) {
        let at = unix_ms(telemetry::clock::wall());
        if let Some((_, edit)) = self.lock().log.settings.get_mut(id) {
            *edit = Some(AccessEdit {
                at,
                has_worked: None,
            });
        }
    }

    /// Returns the host of the authorization server that issues a monitor's tokens.
    pub(crate) fn issuer(&self, id: &MonitorId) -> Option<String> {
        self.lock().known.get(id)?.status.as_ref()?.issuer.clone()
    }

    /// Records whether a monitor's target names another issuer than the pinned one.
    pub(super) fn record_issuer(&self, id: &MonitorId, change: Option<IssuerChange>) {
        self.lock().log.record_issuer(id, change);
    }

    /// Returns both issuers, if a monitor's target does not name the pinned one.
    pub(crate) fn issuer_change(&self, id: &MonitorId) -> Option<IssuerChange> {
        self.lock().log.issuer_changes.get(id).cloned()
    }

    /// Returns the latest edit of a monitor's URL or credential since the coordinator started.
    pub(crate) fn access_edit(&self, id: &MonitorId) -> Option<AccessEdit> {
        self.lock().log.settings.get(id)?.1
    }

    /// Stores whether a probe has succeeded after the edit at `at`.
    pub(crate) fn judge_access_edit(&self, id: &MonitorId, at: Ms, has_worked: bool) {
        if let Some((_, Some(edit))) = self.lock().log.settings.get_mut(id)
            && edit.at == at
        {
            edit.has_worked = Some(has_worked);
        }
    }

    /// Returns the monitors whose authorization server is down or has changed, or that had a second
    /// token rejected within the last minute.
    pub(crate) fn troubled(&self, now: Ms) -> Vec<String> {
        let state = self.lock();
        let log = &state.log;
        let down = log.issuer_failures.keys();
        let down = down.filter(|id| log.issuer_down_since(id, 0, 0).is_some());
        let rejected = log.rejections.iter();
        let rejected =
            rejected.filter(|(_, it)| it.previous.is_some() && it.latest + REFUSAL_MARGIN >= now);
        let ids = down.chain(rejected.map(|(id, _)| id));
        ids.chain(log.issuer_changes.keys())
            .map(ToString::to_string)
            .collect()
    }

    /// Returns the state of a monitor's credential during the verdict that began at `since`.
    ///
    /// `issuer_down_at` is when an open incident last found the authorization server down. Only an
    /// answer from that server ends this state, so that it also lasts through a restart.
    pub(crate) fn diagnose(
        &self,
        monitor: &Monitor,
        since: Ms,
        issuer_down_at: Option<Ms>,
    ) -> Credential {
        let (id, spec) = (&monitor.id, &monitor.spec);
        if !sends_credential(spec) {
            return Credential::Absent;
        }
        if let Some(change) = self.issuer_change(id) {
            return Credential::IssuerChanged(change);
        }
        if let Some(detail) = self.ended_login(id) {
            return Credential::LoginEnded {
                detail,
                url: login_url(spec),
                is_revoked: self
                    .view(id, telemetry::clock::wall())
                    .is_some_and(|view| view.state == CredentialState::Refused),
            };
        }

        let is_login = spec
            .authorization
            .as_ref()
            .is_some_and(|authorization| authorization.grant == Grant::TokenSet);
        let view = self.view(id, telemetry::clock::wall());
        let is = |state: CredentialState| view.as_ref().is_some_and(|view| view.state == state);
        let state = self.lock();
        let status = state.known.get(id).and_then(|known| known.status.as_ref());
        let got_at = status.and_then(|it| it.record.access.as_ref().map(|token| token.got_at));
        let is_refused = is(CredentialState::Refused);
        let is_renewable = status.is_none_or(|status| {
            status.grant == Grant::ClientCredentials || status.record.refresh.is_some()
        });
        if spec.authorization.is_some() && is_renewable && !is_refused {
            // Without an earlier token, the address of the authorization server may be wrong.
            let span = duration_ms(spec.policy.least_span());
            let down = state.log.issuer_down_since(id, since, span);
            let answered_at = got_at.max(state.log.issuer_responses.get(id).copied());
            // The refusals of the token that expired during the outage are still its effect.
            let rejected_at =
                got_at.and_then(|got_at| state.log.earlier_token_rejected_at(id, got_at, since));
            let awaits_probes = rejected_at
                .is_some_and(|at| unix_ms(telemetry::clock::wall()) < at + verdict_delay(spec));
            let unanswered = issuer_down_at.filter(|at| answered_at < Some(*at) || awaits_probes);
            if let Some(since) = down.filter(|_| got_at.is_some()).or(unanswered) {
                let checked = state.log.check_errors.get(id).cloned();
                let detail = checked.or_else(|| view.as_ref()?.detail.clone());
                return Credential::IssuerDown { since, detail };
            }
            if state.log.is_new_token_rejected(id, since) {
                return Credential::NewTokenRejected;
            }
            let trouble = status.and_then(|status| status.trouble.as_ref());
            if trouble.is_some_and(|trouble| trouble.reason == Reason::RateLimited) {
                return Credential::RenewalLimited;
            }
            return if is_login && status.is_none() {
                Credential::UnloadedLogin
            } else if status.is_none() {
                Credential::UnloadedClient
            } else if is_login {
                Credential::RenewableLogin {
                    error: trouble.map(|trouble| trouble.detail.clone()),
                }
            } else {
                Credential::Renewable
            };
        }
        if is(CredentialState::Expired) {
            Credential::Expired
        } else if is_login && is(CredentialState::NotYet) {
            Credential::AwaitingLogin
        } else {
            Credential::Stored
        }
    }
}

#[cfg(test)]
mod tests {
    use assessment::{Access, Alert, Answer, Assessment};
    use auth::renewal::{Record, Trouble};
    use model::verdict::Verdict;
    use serde_json::{Value, json};

    use super::*;
    use crate::credentials::view::RenewalStatus;

    fn monitor(mut fields: Value) -> Monitor {
        let url = fields.as_object_mut().unwrap().entry("url");
        url.or_insert("https://a/mcp".into());
        Monitor {
            id: "docs".parse().unwrap(),
            generation: 1,
            spec: serde_json::from_value(fields).unwrap(),
        }
    }

    #[test]
    fn only_the_url_and_the_credential_count_as_an_edit() {
        for (fields, is_edit) in [
            (json!({ "headers": { "x-key": "a" }, "owner": "b" }), false),
            (json!({ "headers": { "x-key": "b" } }), true),
            (json!({}), true),
        ] {
            let credentials = Credentials::default();
            credentials.set(&monitor(json!({ "headers": { "x-key": "a" } })));
            let edited = monitor(fields);
            credentials.set(&edited);
            assert_eq!(credentials.access_edit(&edited.id).is_some(), is_edit);
        }
    }

    #[test]
    fn finds_credentials_in_headers_and_in_the_url() {
        let expired = json!({
            "headers": { "x-key": "a" }, "credential_expires_at": "2001-01-01T00:00:00Z",
        });
        for (fields, expected) in [
            (json!({}), Credential::Absent),
            (json!({ "url": "https://a/?api_key=k" }), Credential::Stored),
            (json!({ "headers": { "x-key": "a" } }), Credential::Stored),
            (expired, Credential::Expired),
        ] {
            let (credentials, monitor) = (Credentials::default(), monitor(fields));
            credentials.set(&monitor);
            assert_eq!(credentials.diagnose(&monitor, 0, None), expected);
        }
    }

    /// 429 concerns one client's request rate (RFC 6585 §4), and not its credential.
    #[test]
    fn alert_names_the_rate_limit_that_prevents_a_renewal() {
        let authorization =
            json!({ "grant": "client_credentials", "client_id": "a", "client_secret": "b" });
        let monitor = monitor(json!({ "authorization": authorization }));
        let credentials = Credentials::default();
        credentials.set(&monitor);
        let assess = |failure: Option<Reason>, verdict, reason| {
            let status = RenewalStatus {
                generation: 1,
                grant: Grant::ClientCredentials,
                issuer: None,
                invalid: None,
                record: Record::default(),
                trouble: failure.map(|reason| Trouble {
                    reason,
                    detail: String::new(),
                    since: 0,
                }),
                secret_ends_at: None,
                login_ends_at: None,
                lapses: Default::default(),
            };
            let id = monitor.id.clone();
            credentials.lock().known.entry(id).or_default().status = Some(status);
            Assessment::of_verdict(verdict, reason, None, false).with_access(&Access {
                has_worked: true,
                credential: credentials.diagnose(&monitor, 0, None),
                is_near_deploy: true,
                is_near_rotation: false,
                is_disallowed: false,
                is_total_limit: false,
                is_total_challenge: false,
                pages_on_refusal: false,
                answer: Answer::Other,
            })
        };
        let limit = Some(Reason::RateLimited);
        let rejected = Some("auth_token_rejected");
        let limited = assess(limit, Verdict::AuthWalled, rejected);
        let headline = limited.headline("", assessment::Number::Singular);
        assert!(headline.contains("429"), "{headline}");
        assert!(limited.remark().unwrap().contains("rate limit"));
        assert_eq!(limited.response().alert, Alert::Warning);

        let other = assess(Some(Reason::AuthServerDown), Verdict::AuthWalled, rejected);
        assert!(
            !other
                .headline("", assessment::Number::Singular)
                .contains("429")
        );
        for (verdict, reason) in [
            (Verdict::Up, None),
            (Verdict::Outage, Some("server_5xx")),
            (Verdict::AuthWalled, Some("forbidden")),
            (Verdict::AuthWalled, Some("waf_challenge")),
        ] {
            assert_eq!(
                assess(limit, verdict, reason),
                assess(None, verdict, reason)
            );
        }
    }

    #[test]
    fn new_token_counts_as_rejected_once_it_has_reached_the_agents() {
        let (mut log, id) = (AccessLog::default(), "docs".parse().unwrap());
        for (token, began) in [(0, 100_000), (0, 110_000), (111_000, 112_000)] {
            log.record_rejection(&id, token, began);
            assert!(!log.is_new_token_rejected(&id, 100_000));
        }
        log.record_rejection(&id, 111_000, 120_000);
        assert!(log.is_new_token_rejected(&id, 100_000));
        assert!(!log.is_new_token_rejected(&id, 900_000), "a later refusal");
    }

    #[test]
    fn authorization_server_is_down_only_after_lasting_failures() {
        let (mut log, id) = (AccessLog::default(), "docs".parse().unwrap());
        for at in [1000, 11_000, 31_000] {
            log.record_request(&id, Some(Reason::AuthServerDown), at);
            assert_eq!(log.issuer_down_since(&id, 0, 0), None);
        }
        log.record_request(&id, Some(Reason::AuthServerDown), 71_000);
        assert_eq!(log.issuer_down_since(&id, 0, 0), Some(1000));
        assert_eq!(log.issuer_down_since(&id, 80_000, 0), None);
        assert_eq!(log.issuer_down_since(&id, 0, 180_000), None);
        log.record_request(&id, None, 150_000);
        assert_eq!(log.issuer_down_since(&id, 0, 0), None);
    }
}
