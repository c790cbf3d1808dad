//! Obtains an API key in a CI pipeline. The CLI exchanges the CI platform's OpenID Connect ID token
//! for a short-lived key, so the pipeline needs no stored secret.

use std::time::Duration;

use api_types::keys::{ExchangeRequest, PipelineKey};
use fetch::{Client, Fetch};
use http::{HeaderValue, Method, StatusCode, header};
use model::TargetUrl;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::api::{self, Error, Options, Request, client};

/// Environment variable that contains an ID token, as set by GitLab's `id_tokens`.
const ID_TOKEN: &str = "PARALLAX_ID_TOKEN";
/// Environment variables with the URL and bearer token of GitHub Actions' ID token service.
const REQUEST_URL: &str = "ACTIONS_ID_TOKEN_REQUEST_URL";
const REQUEST_TOKEN: &str = "ACTIONS_ID_TOKEN_REQUEST_TOKEN";
/// Environment variable that selects one of the coordinator's pipeline rules if several match.
const PIPELINE: &str = "PARALLAX_PIPELINE";

/// Timeout for one request to GitHub's ID token service.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of retries of that request. GitHub's own client has the same limit.
const MAX_RETRIES: u32 = 10;
/// The delay before the first retry. It doubles up to the maximum, so all retries take 18 s.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(2);
/// No retry starts after this time, so that requests that hang do not hold up the job.
const RETRY_PERIOD: Duration = Duration::from_secs(60);
/// How long a key is reused. The coordinator accepts it for 15 minutes.
const KEY_REUSE_PERIOD: Duration = Duration::from_secs(12 * 60);

/// The cached key and the time it was obtained. One entry is enough because a command uses only one
/// API.
static CACHED_KEY: Mutex<Option<(String, Instant)>> = Mutex::const_new(None);

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

/// Returns a cached or new API key, or `None` if the environment provides no ID token.
pub(crate) async fn key(api: &Options) -> Result<Option<String>, Error> {
    let mut cached = CACHED_KEY.lock().await;
    if let Some((key, since)) = cached.as_ref()
        && since.elapsed() < KEY_REUSE_PERIOD
    {
        return Ok(Some(key.clone()));
    }
    let id_token = match variable(ID_TOKEN) {
        Some(token) => token,
        None => match (variable(REQUEST_URL), variable(REQUEST_TOKEN)) {
            (Some(url), Some(bearer)) => github_id_token(&url, &bearer, &api.origin()).await?,
            (Some(_) | None, Some(_) | None) => return Ok(None),
        },
    };
    api.require_encryption()?;
    let request = Request::post("/api/v1/token").json(&ExchangeRequest {
        id_token,
        pipeline: variable(PIPELINE),
    });
    let PipelineKey { key, .. } = api.send_once(&request, None).await?.parse()?;
    *cached = Some((key.clone(), Instant::now()));
    Ok(Some(key))
}

/// Removes a rejected key from the cache. Returns `true` if it was the cached key. A restarted
/// coordinator does not recognize the keys that it issued earlier.
pub(crate) async fn invalidate(key: Option<&str>) -> bool {
    let mut cached = CACHED_KEY.lock().await;
    let removed = cached.take_if(|(known, _)| Some(known.as_str()) == key);
    removed.is_some()
}

/// The response of GitHub Actions' ID token service.
#[derive(Deserialize)]
struct GithubIdToken {
    value: String,
}

/// Requests an ID token for `audience` from GitHub Actions, and retries while that is unavailable.
async fn github_id_token(url: &str, bearer: &str, audience: &str) -> Result<String, Error> {
    let failure = |problem: &str| Error::IdToken(format!("{REQUEST_URL}: {problem}"));
    let mut url = url::Url::parse(url).map_err(|error| failure(&error.to_string()))?;
    url.query_pairs_mut().append_pair("audience", audience);
    let to: TargetUrl = url
        .as_str()
        .parse()
        .map_err(|error: model::target::TargetUrlError| failure(&error.to_string()))?;
    if url.scheme() != "https" && !client::is_loopback(&to) {
        return Err(failure(
            "the request token would be sent unencrypted; use an https:// URL",
        ));
    }
    let bearer = api::bearer(bearer)
        .ok_or_else(|| failure("the request token is not a valid HTTP header value"))?;
    let client = client::build(&to, &[], &client::options(&to)?)?;
    let (started, mut delay, mut retries) = (Instant::now(), FIRST_RETRY_DELAY, 0);
    loop {
        match request_id_token(&client, &url, bearer.clone()).await {
            Err(Error::IdTokenService(problem))
                if retries < MAX_RETRIES && started.elapsed() < RETRY_PERIOD =>
            {
                tracing::warn!(problem, "GitHub did not issue an ID token; retrying");
            }
            result => return result,
        }
        tokio::time::sleep(delay).await;
        (delay, retries) = (MAX_RETRY_DELAY.min(delay * 2), retries + 1);
    }
}

async fn request_id_token(
    client: &Client,
    url: &url::Url,
    bearer: HeaderValue,
) -> Result<String, Error> {
    let mut request = Fetch::new(Method::GET, url);
    request.headers.insert(header::ACCEPT, api::JSON);
    request.headers.insert(header::AUTHORIZATION, bearer);
    request.patience = REQUEST_TIMEOUT;
    let response = client.fetch(request).await;
    let response = response.map_err(|error| Error::IdTokenService(error.problem))?;
    let status = response.status;
    let is_temporary = status.is_server_error()
        || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status);
    let problem = format!("the server returned {status}");
    match serde_json::from_slice(&response.body) {
        Ok(GithubIdToken { value }) if status.is_success() => Ok(value),
        _ if is_temporary => Err(Error::IdTokenService(problem)),
        Ok(_) | Err(_) => Err(Error::IdToken(format!("{REQUEST_URL}: {problem}"))),
    }
}
