//! Sends one HTTP request under the address policy.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use dial::{DialError, Dialer, EgressProxy, NOT_ON_ALLOW_LIST, Origin, PLAIN_HTTP_BLOCKED};
use fetch::{Client, ClientOptions, Fetch, FetchError};
use http::{HeaderMap, Method, StatusCode, header};
use model::Reason;
use resource::Channel;
use serde_json::Value;
use url::Url;

use crate::channels::descriptor;
use crate::outcome::Outcome;
use crate::proxy::{self, NotificationProxy};
use crate::redact::{Redactor, login};
use crate::replies::{self, ReplyRules};

/// Time limit for one HTTP request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
/// The rest of a longer response is not read. Slack echoes the whole message.
const MAX_RESPONSE_BYTES: usize = 128 << 10;

/// A `POST` request.
pub(crate) struct Post {
    pub(crate) url: Url,
    headers: HeaderMap,
    body: String,
}

impl Post {
    pub(crate) fn new(
        url: &str,
        content_type: &'static str,
        body: String,
    ) -> Result<Self, Outcome> {
        let post = Self {
            url: parse_url(url)?,
            headers: HeaderMap::new(),
            body,
        };
        let post = post.header("content-type", content_type)?;
        match login(&post.url) {
            Some((user, password)) => {
                let encoded = STANDARD.encode(format!("{user}:{password}"));
                post.header("authorization", &format!("Basic {encoded}"))
            }
            None => Ok(post),
        }
    }

    pub(crate) fn json(url: &str, body: &Value) -> Result<Self, Outcome> {
        Self::new(url, "application/json", body.to_string())
    }

    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Result<Self, Outcome> {
        let invalid =
            |_| Outcome::dead_letter(format!("the value of `{name}` is not valid in HTTP"));
        let mut value = model::header::value(value).map_err(invalid)?;
        value.set_sensitive(name == header::AUTHORIZATION);
        self.headers.insert(name, value);
        Ok(self)
    }
}

pub(crate) fn parse_url(url: &str) -> Result<Url, Outcome> {
    Url::parse(url).map_err(|error| Outcome::dead_letter(format!("url: {error}")))
}

/// A response with any status.
pub(crate) struct Response {
    pub(crate) rules: ReplyRules,
    pub(crate) status: StatusCode,
    /// The body, with JSON in its compact form. It can contain secrets.
    pub(crate) text: String,
    /// The body, or `null` if it is not JSON.
    pub(crate) json: Value,
    pub(crate) retry_after: Option<Duration>,
    /// The status and the start of the body, without secrets.
    pub(crate) description: String,
}

impl Response {
    /// Returns the failure that the response reports, if any.
    pub(crate) fn check(&self) -> Result<(), Outcome> {
        replies::check(self)
    }

    pub(crate) fn retry(&self) -> Outcome {
        Outcome::Retry {
            after: self.retry_after,
            error: self.description.clone(),
        }
    }

    /// Takes the delay from the body, for services that put it there in seconds.
    pub(crate) fn with_retry_after_at(mut self, pointer: &str) -> Self {
        let seconds = self.json.pointer(pointer).and_then(Value::as_f64);
        let delay = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        self.retry_after = delay.or(self.retry_after);
        self
    }
}

/// The means to reach one channel during one attempt.
#[derive(Clone)]
pub(crate) struct Transport {
    pub(crate) dialer: Dialer,
    proxy: Option<NotificationProxy>,
    reply_rules: ReplyRules,
    pub(crate) redactor: Redactor,
    /// The wall clock, in Unix milliseconds.
    pub(crate) now_ms: u64,
}

impl Transport {
    pub(crate) fn new(
        dialer: Dialer,
        proxy: Option<NotificationProxy>,
        spec: &Channel,
        now_ms: u64,
    ) -> Self {
        let mut redactor = Redactor::of(spec);
        for known in EgressProxy::all(&dialer).chain(proxy.iter().map(|own| &own.proxy)) {
            redactor.hide(proxy::secret(known));
        }
        Self {
            dialer,
            proxy,
            reply_rules: descriptor(spec).reply_rules(),
            redactor,
            now_ms,
        }
    }

    /// Sends `post`. Fails only if no response arrives.
    pub(crate) async fn send(&self, mut post: Post) -> Result<Response, Outcome> {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let (mut origin, mut options) = (Origin::Remote, ClientOptions::default());
        let chosen = match &self.proxy {
            Some(own) => own.for_url(&post.url),
            None => EgressProxy::for_url(&self.dialer, &post.url),
        };
        if let Some(proxy) = chosen {
            post = proxy::admit(self, post).await?;
            // The destination has passed the policy, and the operator chose the proxy.
            (origin, options.proxy) = (Origin::Operator, Some(proxy.clone()));
        }
        let failed =
            |error: FetchError| self.connection_failure(error.reason, &error.problem, &post.url);
        let client = Client::new(&self.dialer, origin, &post.url, &options);
        let request = Fetch {
            headers: post.headers,
            body: post.body.into(),
            patience: TIMEOUT,
            ..Fetch::new(Method::POST, &post.url)
        };
        let mut stream = client
            .map_err(failed)?
            .stream(request)
            .await
            .map_err(failed)?;
        // The status decides, so a body that is too long or breaks off is not an error.
        let mut body = Vec::new();
        while body.len() < MAX_RESPONSE_BYTES
            && let Ok(Ok(Some(chunk))) = tokio::time::timeout_at(deadline, stream.chunk()).await
        {
            body.extend_from_slice(&chunk);
        }
        Ok(self.response(&fetch::Answer {
            status: stream.status,
            headers: stream.headers,
            body: body.into(),
        }))
    }

    fn response(&self, answer: &fetch::Answer) -> Response {
        let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        // Printing parsed JSON undoes escapes that would hide a secret from the redactor.
        let body = match &json {
            _ if answer.status.is_redirection() => {
                "redirects are not followed; configure the final URL".to_owned()
            }
            Value::Object(_) | Value::Array(_) => json.to_string(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                String::from_utf8_lossy(&answer.body).into_owned()
            }
        };
        let status = answer.status.as_u16();
        let now = UNIX_EPOCH.checked_add(Duration::from_millis(self.now_ms));
        Response {
            rules: self.reply_rules,
            status: answer.status,
            retry_after: answer.retry_after(now),
            description: match self.redactor.quote(&body) {
                quoted if quoted.is_empty() => format!("HTTP {status}"),
                quoted => format!("HTTP {status}: {quoted}"),
            },
            text: body,
            json,
        }
    }

    pub(crate) fn dial_failure(&self, error: &DialError, url: &Url) -> Outcome {
        let problem = format!("{}: {}", error.reason, error.detail);
        self.connection_failure(Some(error.reason), &problem, url)
    }

    /// Describes a failed connection, with the flag that fixes it if there is one. It is retried
    /// even then, so that the notification arrives after the coordinator is restarted.
    fn connection_failure(&self, reason: Option<Reason>, problem: &str, url: &Url) -> Outcome {
        // The policy's own wording is about an agent's targets.
        let quoted = self.redactor.quote(&problem.replace(NOT_ON_ALLOW_LIST, ""));
        if reason != Some(Reason::DnsBlockedAddr) {
            let is_untrusted = reason == Some(Reason::TlsCertUntrusted);
            let fix = "; for a private CA, start the coordinator with --extra-roots FILE";
            return Outcome::retry(format!("{quoted}{}", if is_untrusted { fix } else { "" }));
        }
        let cause = if problem.contains(PLAIN_HTTP_BLOCKED) {
            "plain http is allowed only for addresses on the allow list"
        } else {
            &quoted
        };
        Outcome::retry(format!("{cause}; {}", allow_hint(url)))
    }
}

/// Returns the fix for a URL that the address policy blocks.
pub(crate) fn allow_hint(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let network = host.parse::<std::net::IpAddr>().map_or("NETWORK", |_| host);
    format!("to allow this address, start the coordinator with --allow {network}")
}
