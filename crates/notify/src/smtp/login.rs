//! Logs in to a mail server with a password, or with an OAuth access token (XOAUTH2).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lettre::Address;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::extension::Extension;
use resource::{MailOptions, OAuthClient};
use url::{Url, form_urlencoded};

use super::session::Session;
use crate::outcome::Outcome;
use crate::redact;
use crate::transport::{Post, Transport};

/// Credentials, and the mechanisms that can carry them in order of preference.
pub(super) struct Login {
    credentials: Credentials,
    mechanisms: &'static [Mechanism],
}

impl Login {
    /// Returns the login that `url` configures, if any. An access token is added to the secrets that
    /// `transport` removes from errors.
    pub(super) async fn obtain(
        transport: &mut Transport,
        url: &Url,
        options: &MailOptions,
        from: &Address,
    ) -> Result<Option<Self>, Outcome> {
        let login = redact::login(url);
        let Some(client) = &options.oauth else {
            return Ok(login.map(|(user, password)| Self {
                credentials: Credentials::new(user, password),
                mechanisms: &[Mechanism::Plain, Mechanism::Login],
            }));
        };
        let mailbox = login.map_or_else(|| from.to_string(), |(user, _)| user);
        let token = access_token(transport, client).await?;
        let sent = STANDARD.encode(format!("user={mailbox}\x01auth=Bearer {token}\x01\x01"));
        transport.redactor.hide([token.clone(), sent]);
        Ok(Some(Self {
            credentials: Credentials::new(mailbox, token),
            mechanisms: &[Mechanism::Xoauth2],
        }))
    }

    pub(super) async fn authenticate(&self, session: &mut Session<'_>) -> Result<(), Outcome> {
        let is_offered = |it: &&Mechanism| session.supports(Extension::Authentication(**it));
        let Some(&mechanism) = self.mechanisms.iter().find(is_offered) else {
            let names = Vec::from_iter(self.mechanisms.iter().map(Mechanism::to_string));
            let fix = if session.supports(Extension::Authentication(Mechanism::Xoauth2)) {
                "replace the password in `url` with ?tenant_id=…&client_id=…&client_secret=…"
            } else {
                "use its submission port, or remove the credentials from `url`"
            };
            return Err(Outcome::disable(format!(
                "the mail server does not offer a login with {}; {fix}",
                names.join(" or ")
            )));
        };
        Ok(session.login(mechanism, &self.credentials).await?)
    }
}

/// Requests a token for one attempt. Mail is rare enough that a cache would seldom be hit.
async fn access_token(transport: &Transport, client: &OAuthClient) -> Result<String, Outcome> {
    let form = form_urlencoded::Serializer::new(String::new())
        .append_pair("grant_type", "client_credentials")
        .append_pair("client_id", &client.id)
        .append_pair("client_secret", client.secret.expose())
        .append_pair("scope", &client.scope)
        .finish();
    let post = Post::new(&client.token_url, "application/x-www-form-urlencoded", form)?;
    let failed = |problem: &str| format!("cannot obtain an OAuth token: {problem}");
    let response = transport.send(post).await;
    let response = response.map_err(|it| Outcome::retry(failed(it.detail())))?;
    let (json, status) = (&response.json, response.status.as_u16());
    if response.status.is_success() {
        // The body is not quoted, because it may hold a token.
        let token = json["access_token"].as_str().filter(|it| !it.is_empty());
        let missing = || Outcome::retry(failed("the response has no `access_token`"));
        return token.map(str::to_owned).ok_or_else(missing);
    }
    let error = failed(&match json["error_description"].as_str() {
        Some(text) => format!("HTTP {status}: {}", transport.redactor.quote(text)),
        None => response.description.clone(),
    });
    let is_passing = json["error"] == "temporarily_unavailable" || json["error"] == "server_error";
    Err(if is_passing || matches!(status, 408 | 429 | 500..) {
        let after = response.retry_after;
        Outcome::Retry { after, error }
    } else {
        Outcome::disable(format!(
            "{error}; check `tenant_id`, `client_id` and `client_secret` in `url`, and whether \
             the secret has expired"
        ))
    })
}
