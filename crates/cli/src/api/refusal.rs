//! Converts the API's error responses into errors for the user.

use api_types::health::Health;
use fetch::Answer;
use http::{HeaderMap, StatusCode, header};
use url::{Position, Url};

use super::{Error, Options, Request, headers, unknown_monitor};

/// A shorter key is not removed from messages, because it could match ordinary words.
const MIN_SECRET_LEN: usize = 8;

impl Options {
    /// Converts an error response, and rewords the errors that the user can fix in the CLI.
    pub(super) fn refusal(&self, response: &Answer, request: &Request, key: Option<&str>) -> Error {
        let mut error = unknown_monitor::reword(refusal(response), &request.path);
        if let Error::Refused { kind, detail, .. } = &mut error {
            if !is_from_coordinator(kind, response) {
                *detail += &self.describe_proxy(response, request);
            }
            // A gateway may quote the rejected header.
            let sent = self
                .headers_file()
                .and_then(|path| headers::read(path).ok())
                .unwrap_or_default();
            let values = sent
                .values()
                .filter_map(|value| str::from_utf8(value.as_bytes()).ok());
            for secret in values.chain(key).filter(|it| it.len() >= MIN_SECRET_LEN) {
                *detail = detail.replace(secret, "(hidden)");
            }
            // A rejected ID token has the same status, but its message is about the pipeline.
            if kind == "urn:parallax:problem:no-key" && request.path != "/api/v1/token" {
                *detail = self.explain_unauthorized(detail, key);
            }
        }
        error
    }

    /// Returns what to add to the error for a response that the coordinator did not write.
    fn describe_proxy(&self, response: &Answer, request: &Request) -> String {
        let mut text = "; a proxy in front of the coordinator may have answered".to_owned();
        let target = request
            .url(self.url().as_url())
            .ok()
            .and_then(|url| redirect(&url, response));
        if let Some(target) = target {
            text += &format!(", which redirects to {target}");
        }

        let may_be_sign_in =
            response.status.is_redirection() || matches!(response.status.as_u16(), 401 | 403 | 407);
        if may_be_sign_in && self.headers_file().is_some() {
            text += "; check --api, and the headers in --api-headers-file";
        } else if may_be_sign_in {
            text += "; check --api, or pass the proxy's sign-in headers with --api-headers-file";
        }
        text
    }
}

/// The coordinator reports errors as problem documents, except for its health.
fn is_from_coordinator(kind: &str, response: &Answer) -> bool {
    kind.starts_with("urn:parallax:problem:")
        || serde_json::from_slice::<Health>(&response.body).is_ok()
}

/// Returns where a response redirects, without the parts that can hold a token.
fn redirect(from: &Url, response: &Answer) -> Option<String> {
    let location = response.headers.get(header::LOCATION)?.to_str().ok()?;
    let url = from.join(location).ok().filter(Url::has_host)?;
    let shown = format!(
        "{}://{}",
        url.scheme(),
        &url[Position::BeforeHost..Position::AfterPath]
    );
    Some(model::text::line(&shown, 200))
}

/// Fails for a web page, which the API never sends. Some proxies return their sign-in form with status 200.
pub(super) fn reject_page(headers: &HeaderMap) -> Result<(), Error> {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    if kind.is_some_and(|kind| kind.to_ascii_lowercase().starts_with("text/html")) {
        return Err(Error::InvalidResponse("a web page".to_owned()));
    }
    Ok(())
}

/// The fields of a problem document (RFC 9457) that the CLI uses. Unlike in
/// [`api_types::Problem`], all are optional, because a gateway may send only some of them.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Problem {
    #[serde(rename = "type")]
    kind: String,
    detail: String,
    errors: Vec<api_types::FieldError>,
}

/// Converts a response with an error status into [`Error::Refused`].
fn refusal(response: &Answer) -> Error {
    let status = response.status;
    // A proxy's error page is not a problem document.
    let problem: Option<Problem> = serde_json::from_slice(&response.body).ok();
    let detail = problem.as_ref().and_then(describe_problem);
    let retry_after = response.headers.get(header::RETRY_AFTER);
    Error::Refused {
        status,
        kind: problem.map(|problem| problem.kind).unwrap_or_default(),
        detail: detail.unwrap_or_else(|| format!("the API returned {status}")),
        retry_after: retry_after.and_then(|value| value.to_str().ok()?.parse().ok()),
    }
}

impl From<api_types::Problem> for Error {
    fn from(problem: api_types::Problem) -> Self {
        let status = StatusCode::from_u16(problem.status);
        let problem = Problem {
            kind: problem.kind,
            detail: problem.detail,
            errors: problem.errors,
        };
        Self::Refused {
            status: status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            detail: describe_problem(&problem).unwrap_or_default(),
            kind: problem.kind,
            retry_after: None,
        }
    }
}

/// Formats a problem document (RFC 9457) as one line. Returns `None` if it has no details.
fn describe_problem(problem: &Problem) -> Option<String> {
    let text = |text: &str| model::text::line(text, 300);
    let fields = problem.errors.iter();
    let fields = fields.map(|error| format!("{}: {}", text(&error.pointer), text(&error.detail)));
    let fields: Vec<String> = fields.collect();
    if !fields.is_empty() {
        return Some(fields.join("; "));
    }
    (!problem.detail.is_empty()).then(|| text(&problem.detail))
}
