//! One request of a session, and the frame of its page.

use std::sync::Arc;

use api_types::FieldError;
use api_types::incidents::{Incident, IncidentList};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use http::StatusCode;
use notify::display_title;
use pages::{Frame, Notice, Period, Scopes, Snooze, Template};

use super::Web;
use super::client::{Client, with_query};
use super::failure::Failure;
use super::fields::Fields;
use crate::access::keys::{KeyRecord, Scope, grants};
use crate::state::AppState;

/// The result of a handler. An error is shown as a page of its own.
pub(super) type Page = Result<Response, Failure>;

/// The notice for each value of the `done` parameter. A link cannot put other text on a page.
const NOTICES: [(&str, &str); 29] = [
    (
        "logged-in",
        "You have logged in. The next probes use the new login.",
    ),
    (
        "logged-in-briefly",
        "You have logged in, but the server issued no refresh token, so this login will expire.",
    ),
    ("opened", "The incident was opened."),
    ("revoked", "The agent was revoked."),
    (
        "added-untried",
        "The monitor was added. It could not be tried first, so check its results.",
    ),
    (
        "saved-untried",
        "The change was saved. It could not be tried first, so check the next results.",
    ),
    ("withdrawn", "The note was removed from status pages."),
    ("past-corrected", "The past was corrected."),
    ("correction-withdrawn", "The correction was withdrawn."),
    ("planned", "The maintenance was planned."),
    (
        "unannounced",
        "The maintenance was planned, but no status page shows its text.",
    ),
    ("cancelled", "The maintenance was cancelled."),
    ("saved", "The change was saved."),
    (
        "ignored",
        "The change was saved. An ignored warning closes within a few seconds.",
    ),
    ("deleted", "It was deleted."),
    (
        "tested",
        "The channel was saved, and its test message was delivered.",
    ),
    (
        "unrouted",
        "The test message was delivered. Add a route, or the channel receives nothing else.",
    ),
    (
        "drill",
        "The drill has started. It resolves by itself after 2 minutes.",
    ),
    (
        "tracing",
        "New traces were requested. They appear under Network paths.",
    ),
    ("added", "The monitor was added."),
    ("paused", "The monitor was paused."),
    ("resumed", "The monitor was resumed."),
    ("approved", "The tool list was approved."),
    ("acknowledged", "The incident was acknowledged."),
    ("noted", "The note was added."),
    (
        "unpublished",
        "The note was added, but no status page shows it.",
    ),
    ("resolved", "The incident was resolved."),
    ("overridden", "The gate was overridden."),
    ("retried", "The delivery was queued again."),
];

/// A request whose session, and whose CSRF token if it is a form, have been verified.
#[derive(Clone)]
pub(super) struct Visit {
    pub(super) web: Arc<Web>,
    pub(super) api: Client,
    pub(super) key: KeyRecord,
    pub(super) csrf: String,
    /// The UI's URL in this browser, without a final slash.
    pub(super) base_url: String,
    pub(super) query: Fields,
    pub(super) form: Fields,
    /// The status and notice of a page that is shown in response to a form.
    pub(super) outcome: Option<(StatusCode, String)>,
    /// The invalid fields of that form.
    pub(super) errors: Vec<FieldError>,
    /// A query that was rejected. The page then has its default selection, and shows this as typed.
    pub(super) rejected_query: Option<Fields>,
    /// Empty until [`Self::with_snoozes`] is called.
    pub(super) snoozes: Vec<Snooze>,
}

impl Visit {
    pub(super) fn state(&self) -> &AppState {
        &self.web.state
    }

    pub(super) fn has_scope(&self, scope: Scope) -> bool {
        grants(&self.key.scopes, scope)
    }

    /// Returns the display name of a monitor that the key is known to be allowed to read.
    pub(super) fn display_name(&self, monitor: &str) -> Option<String> {
        self.state()
            .scheduling
            .assignments
            .preferences
            .display_name(monitor)
    }

    /// Puts the monitors' display names into the titles of incidents.
    pub(super) fn retitle<'a>(&self, incidents: impl IntoIterator<Item = &'a mut Incident>) {
        for incident in incidents {
            incident.title = display_title(incident, |it| self.display_name(it));
        }
    }

    /// Makes the page mark the incidents and monitors that are snoozed.
    pub(super) async fn with_snoozes(mut self) -> Result<Self, Failure> {
        self.snoozes = self.state().features.incidents.snoozes().await?;
        Ok(self)
    }

    /// Makes the page show why its form was rejected, and the text that was typed.
    pub(super) fn rejected(mut self, failure: &Failure) -> Self {
        self.outcome = Some((failure.status, failure.message()));
        self.errors.clone_from(&failure.errors);
        self
    }

    /// Returns `path` with those of the request's query parameters that are in `names`.
    pub(super) fn url(&self, path: &str, names: &[&str]) -> String {
        let parameters = names.iter().map(|name| (*name, self.query.get(name)));
        with_query(path, &parameters.collect::<Vec<_>>())
    }

    /// Returns the time in a query parameter. Without an offset, it is in UTC.
    pub(super) fn time(&self, name: &str) -> Result<Option<api_types::Time>, Failure> {
        let text = self.query.get(name);
        (!text.is_empty())
            .then(|| Period::time(name, text))
            .transpose()
            .map_err(Failure::parameter)
    }

    /// Returns the parameter `to`, as the end of the period that begins at `from`.
    pub(super) fn end_time(&self) -> Result<Option<api_types::Time>, Failure> {
        let to = self.query.get("to");
        (!to.is_empty())
            .then(|| Period::end(self.query.get("from"), to))
            .transpose()
            .map_err(Failure::parameter)
    }

    /// Returns whether the request is a form that was sent.
    pub(super) const fn is_submission(&self) -> bool {
        !self.form.0.is_empty()
    }

    /// Returns the frame of a page that refreshes itself from the URL `refresh`.
    pub(super) async fn frame<'a>(&'a self, refresh: &'a str) -> Result<Frame<'a>, Failure> {
        let done = self.query.get("done");
        let done = NOTICES.iter().find(|(name, _)| *name == done);
        let notice = match &self.outcome {
            Some((StatusCode::OK, text)) => Some(Notice::Done(text)),
            Some((_, text)) => Some(Notice::Failed(text)),
            None => done.map(|(_, text)| Notice::Done(text)),
        };
        Ok(Frame {
            now: telemetry::clock::wall().into(),
            // A refresh would remove the errors.
            refresh: if self.rejected_query.is_some() {
                ""
            } else {
                refresh
            },
            user: &self.key.name,
            scopes: Scopes {
                write: self.has_scope(Scope::Write),
                probe: self.has_scope(Scope::Probe),
                respond: self.has_scope(Scope::Respond),
                admin: self.has_scope(Scope::Admin),
                agents: self.has_scope(Scope::Agents),
                is_restricted: self.key.monitors.is_some(),
            },
            csrf: &self.csrf,
            open_incidents: self.open_incidents().await?,
            notice,
            draft: &self.rejected_query.as_ref().unwrap_or(&self.form).0,
            errors: &self.errors,
            snoozes: &self.snoozes,
        })
    }

    async fn open_incidents(&self) -> Result<usize, Failure> {
        if self.key.monitors.is_some() {
            let list: IncidentList = self.api.get("/incidents?state=open,acknowledged").await?;
            return Ok(list.incidents.len());
        }
        let open: u64 = self.state().features.incidents.counts().open.values().sum();
        Ok(open.try_into().unwrap_or(usize::MAX))
    }

    pub(super) fn render(&self, page: &impl Template) -> Page {
        self.respond(page.render().map_err(Failure::internal)?)
    }

    /// Like [`Self::render`], for a page with results of a monitor that have not passed through the API.
    pub(super) fn render_results(&self, monitor: &str, page: &impl Template) -> Page {
        let html = page.render().map_err(Failure::internal)?;
        let all = self.state().monitors.status.summaries().url_secrets();
        let secrets = all.get(monitor).filter(|_| !self.has_scope(Scope::Write));

        // A query value is recognised by the `&` before its name, which the template has escaped.
        let hidden = secrets.and_then(|secrets| secrets.hide(&html.replace("&#38;", "&#38;&")));
        let hidden = hidden.map(|hidden| hidden.replace("&#38;&", "&#38;"));
        self.respond(hidden.unwrap_or(html))
    }

    /// Like [`Self::render`], for a page that is already rendered.
    pub(super) fn respond(&self, html: String) -> Page {
        let status = self.outcome.as_ref().map(|(status, _)| *status);
        Ok((status.unwrap_or(StatusCode::OK), Html(html)).into_response())
    }
}

/// Redirects to a page after a successful form, so that reloading does not send the form again.
/// `notice` is one of [`NOTICES`].
pub(super) fn done(path: &str, notice: &str) -> Page {
    let separator = if path.contains('?') { '&' } else { '?' };
    Ok(Redirect::to(&format!("{path}{separator}done={notice}")).into_response())
}

/// Returns the RFC 3339 time that is `seconds` after `time`.
pub(super) fn offset(time: jiff::Timestamp, seconds: i64) -> String {
    let shifted = time.checked_add(jiff::SignedDuration::from_secs(seconds));
    shifted.unwrap_or(time).to_string()
}
