//! `parallax auth login --monitor NAME`: the coordinator repeats the monitor's login, and this host
//! supplies only the browser.

use std::time::Duration;

use api_types::{SavedServerLogin, ServerLogin, ServerLoginCallback, ServerLoginRequest};
use auth::Secret;
use auth::login::BadCallback;
use model::MonitorId;
use url::{Url, form_urlencoded};

use super::Error;
use super::browser::Browser;
use super::loopback::Loopback;
use crate::api::{Options, Request, monitor_path};
use crate::style;

/// Longer than the coordinator's limit for these requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(100);

/// Runs the login.
pub(super) async fn log_in(
    api: &Options,
    id: &MonitorId,
    browser: &Browser<'_>,
    scope: Option<String>,
) -> Result<SavedServerLogin, Error> {
    let post = |path| Request::post(&monitor_path(id.as_str(), path)).timeout(REQUEST_TIMEOUT);
    let mut loopback = browser.options.loopback().await?;
    let request = ServerLoginRequest {
        callback: loopback.uri(),
        scope,
        consent: browser.options.consent,
    };
    let started = api.call(&post("/logins").json(&request)).await;
    let login: ServerLogin = started.map_err(Error::Repeat)?;

    let url: Url = login.url.parse().map_err(std::io::Error::other)?;
    let sent = |name| parameter(url.query().unwrap_or_default(), name).unwrap_or_default();
    if sent("redirect_uri") != loopback.uri() {
        drop(loopback);
        loopback = Loopback::at(&sent("redirect_uri")).await?;
    }
    if !sent("scope").is_empty() {
        style::eprint(&format!(
            "the login requests these scopes: {}\n",
            model::text::line(&sent("scope"), 1000)
        ));
    }

    let state = sent("state");
    let query = browser
        .authorize(&url, loopback, |query| accept(query, &state))
        .await?;
    let callback = ServerLoginCallback {
        query: query.expose().to_owned(),
    };
    Ok(api.call(&post("/login-callbacks").json(&callback)).await?)
}

/// Returns a callback's query if it has a code for this login. The coordinator checks the rest.
fn accept(query: &str, state: &str) -> Result<Secret, BadCallback> {
    if parameter(query, "state").as_deref() != Some(state) {
        return Err(BadCallback::State);
    }
    if let Some(error) = parameter(query, "error") {
        let description = parameter(query, "error_description").unwrap_or_default();
        let message = format!("{error} {description}");
        return Err(BadCallback::Refused(model::text::line(message.trim(), 180)));
    }
    parameter(query, "code")
        .map(|_| Secret::new(query))
        .ok_or(BadCallback::NoCode)
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    pairs
        .find(|(known, _)| known == name)
        .map(|(_, value)| value.into_owned())
}
