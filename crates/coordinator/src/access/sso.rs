//! Single sign-on. There is no table of users: a session carries its [`Person`].

mod rules;
pub(crate) mod settings;

use std::time::Duration;

use auth::{LoginSecret, Net, OpenIdError, RelyingParty};
use dial::Dialer;
use serde_json::Value;
use store::DynStore;
use tokio::sync::{Semaphore, SemaphorePermit};
use url::Url;

use super::keys::{KeyProof, KeyRecord, Person};
use super::oidc_issuers::issuer_net;
use crate::base::table::{OnCorrupt, Table};
use crate::base::token_hash;

/// The ID of the client with which a coordinator last ran, by issuer.
const STARTED: Table<String> = Table::named("sso-clients", OnCorrupt::Ignore);
/// Maximum number of logins that wait for the issuer. A hanging issuer must not use up the permits
/// for unauthenticated requests, which a login with an API key needs too.
const MAX_WAITING: usize = 32;
/// The longest time for which the issuer can delay the coordinator's start.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// A person whom the issuer has identified.
pub(crate) struct Identified {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) subject: String,
    /// `None` if no rule matches.
    pub(crate) proof: Option<KeyProof>,
}

/// Logs people in at the configured issuer.
pub(crate) struct Sso {
    settings: settings::Table,
    external_url: Option<Url>,
    dialer: Dialer,
    waiting: Semaphore,
}

impl std::fmt::Debug for Sso {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Sso").field(&self.settings).finish()
    }
}

/// Returns a failure with the setting to check.
pub(crate) fn explain(error: &OpenIdError) -> String {
    match error {
        OpenIdError::Unavailable(_) => {
            format!(
                "{error}; if the issuer is running, check sso.issuer, sso.proxy and extra-roots"
            )
        }
        OpenIdError::Misconfigured(_) => format!("sso.issuer: {error}"),
        OpenIdError::Client(_) => {
            format!("{error}; check sso.client_id and sso.client_secret_file")
        }
        OpenIdError::Rejected(_) | OpenIdError::Doubtful(_) => error.to_string(),
    }
}

impl Sso {
    pub(crate) const fn new(
        settings: settings::Table,
        external_url: Option<Url>,
        dialer: Dialer,
    ) -> Self {
        Self {
            settings,
            external_url,
            dialer,
            waiting: Semaphore::const_new(MAX_WAITING),
        }
    }

    fn connect(&self) -> Result<(RelyingParty, Net, SemaphorePermit<'_>), OpenIdError> {
        let permit = self.waiting.try_acquire().map_err(|_| {
            OpenIdError::Unavailable("too many logins are waiting for the issuer".to_owned())
        })?;
        let party = self
            .settings
            .party(self.external_url.as_ref())
            .map_err(OpenIdError::Client)?;
        let net = issuer_net(&self.dialer, &party.issuer, self.settings.proxy.clone())
            .map_err(OpenIdError::Misconfigured)?;
        Ok((party, net, permit))
    }

    /// Records that a coordinator has run with this issuer and client.
    pub(crate) async fn record_start(&self, store: &DynStore) {
        let write = STARTED.update(store, &self.settings.issuer, |_| {
            Some(self.settings.client_id.clone())
        });
        if let Err(error) = write.await {
            tracing::warn!(%error, "cannot record the settings of single sign-on");
        }
    }

    /// Fails if the issuer shows that new settings are wrong. Otherwise a problem is only logged, because
    /// an outage or an expired secret must not stop the monitoring at the next restart.
    pub(crate) async fn check(&self, store: &DynStore) -> Result<(), String> {
        for (n, rule) in self.settings.rules.iter().enumerate() {
            for (name, pattern) in rule.wide_wildcards() {
                tracing::warn!(
                    "sso.rules.{n}.claims.{name}: `{pattern}` also matches longer names, which other \
                     users of the issuer may be able to create; list exact names, or use NAME/*"
                );
            }
        }
        let known = STARTED.get(store, &self.settings.issuer).await;
        let is_new = known.is_ok_and(|it| it.as_ref() != Some(&self.settings.client_id));
        let (party, mut net, _permit) = self.connect().map_err(|error| explain(&error))?;
        let check = party.check(&mut net, telemetry::clock::wall().as_second());
        let result = tokio::time::timeout(CHECK_TIMEOUT, Box::pin(check)).await;
        match result.unwrap_or_else(|_| {
            Err(OpenIdError::Unavailable(
                "the issuer did not respond in time".to_owned(),
            ))
        }) {
            Ok(()) => tracing::info!(
                redirect_uri = party.redirect_uri,
                "single sign-on is enabled"
            ),
            Err(error @ (OpenIdError::Misconfigured(_) | OpenIdError::Client(_))) if is_new => {
                return Err(explain(&error));
            }
            Err(OpenIdError::Doubtful(problem)) => tracing::warn!(
                problem,
                redirect_uri = party.redirect_uri,
                "the issuer did not confirm the settings of single sign-on; test a login"
            ),
            Err(error) => tracing::error!(
                problem = explain(&error),
                "single sign-on does not work; API keys do"
            ),
        }
        Ok(())
    }

    /// Returns the `prompt` that lets a person use another account. Google does not document `login`.
    pub(crate) fn account_prompt(&self) -> &'static str {
        if self.settings.issuer == rules::GOOGLE {
            "select_account"
        } else {
            "login"
        }
    }

    /// Returns the URL at which the person logs in.
    pub(crate) async fn begin(&self, secret: &LoginSecret) -> Result<Url, OpenIdError> {
        let (party, mut net, _permit) = self.connect()?;
        Box::pin(party.begin(&mut net, secret)).await
    }

    /// Identifies the person who has returned from the issuer with `query`.
    pub(crate) async fn finish(
        &self,
        secret: &LoginSecret,
        query: &str,
    ) -> Result<Identified, OpenIdError> {
        let (party, mut net, _permit) = self.connect()?;
        let now = telemetry::clock::wall().as_second();
        let (claims, gap) = Box::pin(party.finish(&mut net, secret, query, now)).await?;
        let subject = claims
            .get("sub")
            .and_then(Value::as_str)
            .unwrap_or_default();
        let id = format!("sso-{:.16}", token_hash::hash(subject));
        let name = rules::name(&claims, &id);
        let proof = rules::permissions(&self.settings.rules, &claims).map(|(scopes, monitors)| {
            let settings = self.settings.version.clone();
            KeyProof::of_person(
                &id,
                Person {
                    name: name.clone(),
                    scopes,
                    monitors,
                    settings,
                },
            )
        });
        if let Some(problem) = gap {
            tracing::warn!(
                name,
                problem,
                "UserInfo gave no claims, so sso.rules apply only to the ID token"
            );
        }
        let failed = rules::mismatches(&self.settings.rules, &claims).join("; ");
        if proof.is_none() {
            let received =
                model::text::line(&Vec::from_iter(claims.keys().cloned()).join(", "), 400);
            tracing::info!(
                name,
                id,
                failed,
                claims = received,
                "no rule in sso.rules matches a person"
            );
        } else if !failed.is_empty() {
            tracing::info!(name, id, failed, "a person matches only a later rule");
        }
        Ok(Identified {
            id,
            name,
            subject: model::text::line(subject, 128),
            proof,
        })
    }

    /// Returns a person's permissions in the form of a key, unless the rules have changed since.
    pub(crate) fn record(&self, person: &Person) -> Option<KeyRecord> {
        (person.settings == self.settings.version).then(|| KeyRecord {
            monitors: person.monitors.clone(),
            ..KeyRecord::new(&person.name, person.scopes.iter().copied(), "")
        })
    }
}
