//! The status of a credential, as the API reports it.

use api_types::Time;
use api_types::credential::{self as wire, CredentialStatus};
use auth::renewal::{Ms, Record, Trouble};
use model::credential::{CredentialState, ExpiryWarning};
use model::monitor::Grant;
use model::{MonitorDefinition, Reason};

use super::certificate;
use super::lapses::Lapses;

/// A snapshot of the renewer's state for one credential.
#[derive(Debug, Clone)]
pub(super) struct RenewalStatus {
    pub(super) grant: Grant,
    /// The host of the authorization server.
    pub(super) issuer: Option<String>,
    /// Why the credential is invalid, and since when.
    pub(super) invalid: Option<(String, Ms)>,
    pub(super) record: Record,
    pub(super) lapses: Lapses,
    /// The version of the monitor that the tokens are for.
    pub(super) generation: u64,
    pub(super) trouble: Option<Trouble>,
    /// When the secret of a registered client expires, in seconds since the Unix epoch.
    pub(super) secret_ends_at: Option<i64>,
    /// When the user must log in again, in seconds since the Unix epoch.
    pub(super) login_ends_at: Option<i64>,
}

/// An expiry time of a credential, and its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// Seconds since the Unix epoch.
    pub(crate) at: i64,
    pub(crate) of: ExpirySource,
}

/// What expires. The API has no value for a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpirySource {
    Declared,
    Bearer,
    ClientSecret,
    AccessToken,
    ClientCertificate,
    /// The refresh token of a login.
    Login,
}

impl ExpirySource {
    /// Returns the API's value, if it has one. Generated clients reject any other.
    const fn to_wire(self) -> Option<wire::ExpirySource> {
        match self {
            Self::Declared => Some(wire::ExpirySource::Declared),
            Self::Bearer => Some(wire::ExpirySource::Bearer),
            Self::ClientSecret => Some(wire::ExpirySource::ClientSecret),
            Self::AccessToken => Some(wire::ExpirySource::AccessToken),
            Self::ClientCertificate => Some(wire::ExpirySource::ClientCertificate),
            Self::Login => None,
        }
    }
}

/// Returns the expiry times that can be derived from a spec.
pub(super) fn expiries(spec: &MonitorDefinition) -> Vec<Expiry> {
    let declared = spec.declared_end().map(|at| Expiry {
        at,
        of: ExpirySource::Declared,
    });
    let bearers = spec.headers.iter().filter_map(|(name, value)| {
        if !name.eq_ignore_ascii_case("authorization") {
            return None;
        }
        let (scheme, token) = value.expose().split_once(' ')?;
        let is_bearer = scheme.eq_ignore_ascii_case("bearer");
        let expiry = auth::expiry(token.trim()).filter(|_| is_bearer)?;
        Some(Expiry {
            at: expiry.expires_at,
            of: ExpirySource::Bearer,
        })
    });
    let certificate = certificate::identity(spec).ok().flatten();
    let certificate = certificate.map(|identity| Expiry {
        at: identity.certificate().not_after,
        of: ExpirySource::ClientCertificate,
    });
    let expiries = declared.into_iter().chain(bearers);
    expiries.chain(certificate).collect()
}

/// Returns the earliest expiry of a credential.
pub(super) fn earliest_expiry(
    status: Option<&RenewalStatus>,
    expiries: &[Expiry],
) -> Option<Expiry> {
    let mut all = expiries.to_vec();
    if let Some(status) = status {
        all.extend(status.secret_ends_at.map(|at| Expiry {
            at,
            of: ExpirySource::ClientSecret,
        }));
        all.extend(status.login_ends_at.map(|at| Expiry {
            at,
            of: ExpirySource::Login,
        }));
        let record = &status.record;
        let is_renewable = status.grant == Grant::ClientCredentials || record.refresh.is_some();
        let token = record.access.as_ref().filter(|_| !is_renewable);
        let token = token.and_then(|access| access.ends_at);
        all.extend(token.map(|at| Expiry {
            at: i64::try_from(at / 1000).unwrap_or(i64::MAX),
            of: ExpirySource::AccessToken,
        }));
    }
    all.into_iter().min_by_key(|expiry| expiry.at)
}

/// Builds the status of a credential. Returns `None` if it is not renewable and has no known
/// expiry.
pub(super) fn build(
    status: Option<&RenewalStatus>,
    expiries: &[Expiry],
    now: jiff::Timestamp,
) -> Option<CredentialStatus> {
    let expiry = earliest_expiry(status, expiries);
    if status.is_none() && expiry.is_none() {
        return None;
    }
    let now_ms = crate::base::clock::unix_ms(now);
    let warning = expiry.and_then(|expiry| ExpiryWarning::about(expiry.at, now.as_second()));
    let mut state = match status {
        None => CredentialState::Ok,
        Some(status) if status.invalid.is_some() => CredentialState::Refused,
        Some(status) => status.record.state(status.trouble.is_some(), now_ms),
    };
    let is_expired = expiry.is_some_and(|expiry| expiry.at <= now.as_second());
    match state {
        CredentialState::Ok | CredentialState::Expiring if is_expired => {
            state = CredentialState::Expired;
        }
        CredentialState::Ok if warning.is_some() => state = CredentialState::Expiring,
        CredentialState::Ok
        | CredentialState::Expiring
        | CredentialState::Expired
        | CredentialState::Refused
        | CredentialState::NotYet => {}
    }
    let current_problem = status.and_then(current_problem);
    let (reason, detail, since) = match current_problem {
        Some((reason, detail, since)) => {
            (Some(reason), Some(detail), Some(Time::from_unix_ms(since)))
        }
        None => (None, None, None),
    };
    let access = status.and_then(|status| status.record.access.as_ref());
    Some(CredentialStatus {
        grant: status.map(|status| status.grant.into()),
        state: state.into(),
        reason: reason.map(Into::into),
        detail,
        since,
        renewed_at: access.map(|access| Time::from_unix_ms(access.got_at)),
        token_expires_at: access
            .and_then(|access| access.ends_at)
            .map(Time::from_unix_ms),
        expires_at: expiry.and_then(|expiry| {
            let at = jiff::Timestamp::from_second(expiry.at).ok()?;
            Some(Time(at))
        }),
        expires_by: expiry.and_then(|expiry| Some(expiry.of.to_wire()?.into())),
        warning: warning.map(Into::into),
    })
}

fn current_problem(status: &RenewalStatus) -> Option<(Reason, String, Ms)> {
    if let Some((problem, since)) = &status.invalid {
        return Some((Reason::AuthMalformed, problem.clone(), *since));
    }
    if let Some(refused) = &status.record.refused {
        return Some((refused.reason, refused.detail.clone(), refused.since));
    }
    let trouble = status.trouble.as_ref()?;
    Some((trouble.reason, trouble.detail.clone(), trouble.since))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api_types::Lenient::Known;
    use auth::Secret;
    use auth::renewal::{Access, Refused};
    use serde_json::json;

    const DAY: i64 = 24 * 3600;

    fn at(seconds: i64) -> jiff::Timestamp {
        jiff::Timestamp::from_second(seconds).unwrap()
    }

    fn declared(at: i64) -> Vec<Expiry> {
        vec![Expiry {
            at,
            of: ExpirySource::Declared,
        }]
    }

    fn status(refresh: bool, ends_at: Option<Ms>) -> RenewalStatus {
        RenewalStatus {
            issuer: None,
            lapses: Lapses::default(),
            generation: 1,
            grant: Grant::TokenSet,
            invalid: None,
            record: Record {
                refresh: refresh.then(|| Secret::new("hunter2")),
                access: Some(Access {
                    token: Secret::new("hunter3"),
                    got_at: 1,
                    ends_at,
                }),
                refused: None,
            },
            trouble: None,
            secret_ends_at: None,
            login_ends_at: None,
        }
    }

    #[test]
    fn warns_before_a_credential_expires() {
        let now = at(100 * DAY);
        for (left, state, warning) in [
            (20 * DAY, CredentialState::Ok, None),
            (
                10 * DAY,
                CredentialState::Expiring,
                Some(ExpiryWarning::Note),
            ),
            (
                2 * DAY,
                CredentialState::Expiring,
                Some(ExpiryWarning::Degrade),
            ),
            (0, CredentialState::Expired, Some(ExpiryWarning::Degrade)),
        ] {
            let expiries = declared(100 * DAY + left);
            for status in [None, Some(&status(true, None))] {
                let view = build(status, &expiries, now).unwrap();
                assert_eq!(
                    (view.state, view.warning),
                    (Known(state), warning.map(Known)),
                    "{left}"
                );
                assert_eq!(view.expires_by, Some(Known(wire::ExpirySource::Declared)));
            }
        }
        assert!(build(None, &[], now).is_none());
    }

    #[test]
    fn uses_the_earliest_expiry_and_ignores_renewable_tokens() {
        let mut one = status(true, Some(5_000));
        assert_eq!(earliest_expiry(Some(&one), &[]), None);
        one.secret_ends_at = Some(50);
        assert_eq!(
            earliest_expiry(Some(&one), &declared(60)).unwrap().of,
            ExpirySource::ClientSecret
        );
        assert_eq!(
            earliest_expiry(Some(&one), &declared(40)).unwrap().of,
            ExpirySource::Declared
        );
        let unrenewed = status(false, Some(5_000));
        let found = earliest_expiry(Some(&unrenewed), &[]).unwrap();
        assert_eq!((found.at, found.of), (5, ExpirySource::AccessToken));
    }

    #[test]
    fn reports_the_reason_for_refused_and_invalid_credentials() {
        let now = at(10);
        let mut one = status(true, Some(20_000));
        one.record.refused = Some(Refused {
            reason: Reason::AuthCredentialRefused,
            detail: "refused with invalid_grant (400)".to_owned(),
            since: 7_000,
            is_final: true,
        });
        let view = build(Some(&one), &[], now).unwrap();
        assert_eq!(view.state, CredentialState::Refused);
        assert_eq!(view.since.unwrap().to_string(), "1970-01-01T00:00:07Z");
        one.invalid = Some(("is not valid JSON".to_owned(), 8_000));
        let view = build(Some(&one), &[], now).unwrap();
        assert_eq!(view.reason, Some(Known(Reason::AuthMalformed)));
        let shown = format!("{view:?}{}", serde_json::to_string(&view).unwrap());
        assert!(!shown.contains("hunter"), "{shown}");
    }

    #[test]
    fn reads_the_expiry_of_a_jwt_bearer_token() {
        // {"alg":"none"}.{"exp":4102444800}. (RFC 7519 §6: unsecured)
        let token = "eyJhbGciOiJub25lIn0.eyJleHAiOjQxMDI0NDQ4MDB9.x";
        let spec = json!({ "url": "https://x/", "headers": { "Authorization": format!("Bearer {token}") } });
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        let expected = Expiry {
            at: 4_102_444_800,
            of: ExpirySource::Bearer,
        };
        assert_eq!(expiries(&spec), [expected]);
    }
}
