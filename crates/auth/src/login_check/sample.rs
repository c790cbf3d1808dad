//! Grades the response of one OAuth endpoint to a request that no registered client has sent.

use model::report::AuthStep;
use serde_json::Value;
use url::Url;

use super::{LoginFailure, MAX_REDIRECTS, redirect};
use crate::net::{Answer, Fault, Net, Outgoing};

/// Text by which a page shows a login, or complains about the missing parameters.
const LOGIN_TEXT: [&str; 7] = [
    "password",
    "<title>sign in",
    "<title>log in",
    "client_id",
    "client id",
    "redirect_uri",
    "invalid_request",
];
/// Text that many other pages have too.
const LOGIN_HINTS: [&str; 3] = ["<form", "sign in", "log in"];
/// Parts of the URL of a login page, or of its error page.
const LOGIN_URLS: [&str; 6] = ["login", "signin", "sign-in", "sign_in", "consent", "error"];
/// The errors of RFC 6749 §5.2 and RFC 7591 §3.2.2 that a request without parameters can get.
const OAUTH_ERRORS: [&str; 7] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_client_metadata",
    "invalid_redirect_uri",
];

/// The purpose of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Authorization,
    Token,
    Registration,
}

impl Role {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Authorization => "authorization",
            Self::Token => "token",
            Self::Registration => "registration",
        }
    }
}

/// What a response shows about its endpoint, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grade {
    /// There was no response.
    Unreachable,
    /// The request does not seem to have reached an OAuth handler.
    Missing,
    /// An error that some working endpoints return to a request without parameters.
    Error,
    /// Neither an error nor a sign of a login.
    Unclear,
    /// A form or a mention of a login, as on a home page.
    Hinted,
    /// A login page, or a complaint about the request.
    Proper,
}

/// One graded response of an endpoint.
#[derive(Clone)]
pub(super) struct Sample {
    pub(super) grade: Grade,
    /// What to report if the response is judged to be a fault.
    pub(super) failure: LoginFailure,
    pub(super) is_redirected: bool,
    /// Whether the body is a JSON error.
    has_error: bool,
}

impl Sample {
    /// Sends a `GET` without parameters, which changes nothing and rarely counts towards a rate limit.
    pub(super) async fn of_get(net: &mut Net, role: Role, url: &Url) -> Self {
        let (last, answer) = follow(net, url, None).await;
        let grade = match (&answer, role) {
            (Err(_), _) if last == *url => Grade::Unreachable,
            (Ok(page), Role::Authorization) => grade_page(page, (last != *url).then_some(&last)),
            (Ok(answer), _) if matches!(answer.status, 400 | 405) => Grade::Proper,
            _ => Grade::Error,
        };
        Self::new(grade, role, url, &last, &answer)
    }

    /// Grades the response from `last` to a `POST` to `url`, which followed this sample's `GET`.
    pub(super) fn of_post(
        &self,
        role: Role,
        url: &Url,
        last: &Url,
        answer: &Result<Answer, Fault>,
    ) -> Self {
        let grade = match answer {
            Ok(answer) if has_registered(answer) => Grade::Proper,
            Ok(answer) => grade_post(answer, self.has_error),
            Err(_) => Grade::Unreachable,
        };
        Self::new(grade, role, url, last, answer)
    }

    /// Returns a sample if an authorization endpoint has answered properly, without a redirect.
    pub(super) fn of_proper_page(url: &Url, answer: &Result<Answer, Fault>) -> Option<Self> {
        let page = answer
            .as_ref()
            .ok()
            .filter(|page| page.location.is_none())?;
        (grade_page(page, None) == Grade::Proper)
            .then(|| Self::new(Grade::Proper, Role::Authorization, url, url, answer))
    }

    /// Returns a sample if the response from `last` to a trial of `url` is a server error.
    pub(super) fn of_server_error(
        role: Role,
        url: &Url,
        last: &Url,
        answer: &Result<Answer, Fault>,
    ) -> Option<Self> {
        let is_error = answer.as_ref().is_ok_and(|answer| answer.status >= 500);
        is_error.then(|| Self::new(Grade::Error, role, url, last, answer))
    }

    fn new(
        grade: Grade,
        role: Role,
        url: &Url,
        last: &Url,
        answer: &Result<Answer, Fault>,
    ) -> Self {
        let mut failure = LoginFailure::of_request(AuthStep::ServerMetadata, last, answer);
        failure.detail = format!("{} ({} endpoint)", failure.detail, role.name());
        Self {
            grade,
            failure,
            is_redirected: last != url,
            has_error: answer
                .as_ref()
                .is_ok_and(|answer| !member(answer, "error").is_null()),
        }
    }

    pub(super) const fn status(&self) -> Option<u16> {
        self.failure.http_status
    }

    /// Returns whether only a `POST` can tell if the endpoint works.
    pub(super) fn needs_post(&self, role: Role) -> bool {
        role != Role::Authorization && self.grade == Grade::Error && self.status() != Some(429)
    }

    /// Accepts any rejection of the `GET`, for an endpoint that must get no `POST`.
    pub(super) fn without_post(mut self, role: Role) -> Self {
        if self.needs_post(role) && self.status().is_some_and(|status| status < 500) {
            self.grade = Grade::Proper;
        }
        self
    }
}

/// Returns whether the server has answered an invalid request with a client ID.
pub(super) fn has_registered(answer: &Answer) -> bool {
    answer.status < 300 && member(answer, "client_id").is_string()
}

/// Returns the last URL and its response. `body` has the media type and the content of a `POST`.
pub(super) async fn follow(
    net: &mut Net,
    url: &Url,
    body: Option<(&'static str, &str)>,
) -> (Url, Result<Answer, Fault>) {
    let (mut url, mut redirects, step) = (url.clone(), 0, AuthStep::ServerMetadata);
    loop {
        let answer = if let Some((media, content)) = body {
            let request = Outgoing::post(&url, media, content.to_owned());
            net.get_new(step, request.for_status()).await
        } else {
            net.get(step, Outgoing::get(&url).for_status()).await
        };

        let followed = answer.as_ref().ok().filter(|it| {
            !redirects_with_error(it) && (body.is_none() || matches!(it.status, 307 | 308))
        });
        match followed.and_then(|it| redirect(&url, it)) {
            Some(next) if redirects < MAX_REDIRECTS => (url, redirects) = (next, redirects + 1),
            Some(_) | None => return (url, answer),
        }
    }
}

/// Grades the response of an authorization endpoint, or of the URL that it `redirected` to.
fn grade_page(answer: &Answer, redirected: Option<&Url>) -> Grade {
    let has_any = |text: &str, words: &[&str]| {
        let text = text.to_ascii_lowercase();
        words.iter().any(|it| text.contains(it))
    };
    let page = String::from_utf8_lossy(&answer.body);
    let shows_login = has_any(&page, &LOGIN_TEXT)
        || redirected.is_some_and(|it| has_any(it.as_str(), &LOGIN_URLS));
    match answer.status {
        502..=504 => Grade::Missing,
        403..=405 | 410 | 429 | 500.. => Grade::Error,
        400 | 422 => Grade::Proper,
        _ if shows_login || is_oauth_error(answer) || redirects_with_error(answer) => Grade::Proper,
        _ if has_any(&page, &LOGIN_HINTS) => Grade::Hinted,
        _ => Grade::Unclear,
    }
}

/// Grades the response to an invalid `POST`. `get_had_error` is set if a `GET` got a JSON error.
fn grade_post(answer: &Answer, get_had_error: bool) -> Grade {
    let has_error = !member(answer, "error").is_null();
    match answer.status {
        502..=504 => Grade::Missing,
        429 | 500.. => Grade::Error,
        400 | 411 | 415 | 422 => Grade::Proper,
        // A handler may report an unknown client as 404. A missing route treats both methods alike.
        404 if has_error && !get_had_error => Grade::Unclear,
        404 | 405 | 410 => Grade::Missing,
        _ if is_oauth_error(answer) => Grade::Proper,
        403 => Grade::Error,
        200..300 if answer.body.trim_ascii_start().starts_with(b"<") => Grade::Missing,
        _ => Grade::Unclear,
    }
}

/// Returns whether a redirect carries an error for a client (RFC 6749 §4.1.2.1).
fn redirects_with_error(answer: &Answer) -> bool {
    let location = answer.location.as_deref().unwrap_or_default();
    location
        .split(['?', '&', '#'])
        .any(|it| it.starts_with("error="))
}

pub(super) fn is_oauth_error(answer: &Answer) -> bool {
    member(answer, "error")
        .as_str()
        .is_some_and(|it| OAUTH_ERRORS.contains(&it))
}

fn member(answer: &Answer, name: &str) -> Value {
    serde_json::from_slice::<Value>(&answer.body).unwrap_or_default()[name].clone()
}
