//! The handlers for incidents.

use std::collections::BTreeSet;
use std::str::FromStr;

use api_types::failures::{IncidentDetail, NewFalseAlarm};
use api_types::incidents::{
    IncidentAction, IncidentList, IncidentResolution, NewIncident, NewNote,
};
use api_types::status_pages::ChangedIncident;
use api_types::status_pages::NoteCorrection;
use assessment::add_place;
use axum::Extension;
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequest, Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http_body::Body as _;
use incident::Author;
use serde::de::DeserializeOwned;

use super::Shared;
use super::keys::{Actor, Caller, restricted_key};
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::query::{DEFAULT_LIMIT, Query};
use super::status_pages::check_note;
use crate::access::audit::Target;
use crate::incidents::{ActionError, Filter};
use crate::state::AppState;

impl From<ActionError> for Problem {
    fn from(error: ActionError) -> Self {
        let detail = error.to_string();
        let conflict = |kind| Self::new(StatusCode::CONFLICT, kind, &detail);
        match error {
            ActionError::Fields(errors) => Self::fields(errors),
            ActionError::UnknownMonitor(name) => Self::no_monitor(&name),
            ActionError::Unknown(_) | ActionError::UnknownNote(_) => {
                Self::new(StatusCode::NOT_FOUND, "no-such-incident", detail)
            }
            ActionError::Restricted(monitors) => restricted_key(&monitors),
            ActionError::Resolved(_) => conflict("incident-resolved"),
            ActionError::NotEnded(_) => conflict("incident-not-ended"),
            ActionError::TooManyNotes(_) => conflict("too-many-notes"),
            ActionError::TooManyIncidents(_) => conflict("too-many-incidents"),
            ActionError::Contended => Self::new(StatusCode::SERVICE_UNAVAILABLE, "storage", detail),
            ActionError::Store(error) => error.into(),
        }
    }
}

/// Further words of a search are ignored.
const MAX_SEARCH_WORDS: usize = 16;

/// Extracts an action from a body that may be empty.
#[derive(Debug)]
pub(super) struct Action<T>(T);

impl<S: Send + Sync, T: DeserializeOwned + Default> FromRequest<S> for Action<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        if request.body().size_hint().exact() == Some(0) {
            return Ok(Self(T::default()));
        }
        Ok(Self(Json::from_request(request, state).await?.0))
    }
}

/// Returns a page of incidents, newest first.
pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    query: Query,
) -> Result<axum::Json<IncidentList>, Problem> {
    let mut filter = filter(&query)?;
    match &filter.monitors {
        Some(monitors) => caller.require(monitors.iter().map(String::as_str))?,
        None => filter.monitors.clone_from(&caller.monitors),
    }
    let is_visible = |name: &str| caller.allows(name);
    let search = crate::incidents::Search {
        words: query
            .get("search")
            .unwrap_or_default()
            .split_whitespace()
            .take(MAX_SEARCH_WORDS)
            .map(str::to_lowercase)
            .collect(),
        severity: query.value("severity", str::parse)?,
    };

    let (mut incidents, next_after) = state
        .features
        .incidents
        .search(filter, &search, &is_visible)
        .await?;

    let marks = state.features.incidents.false_alarms().await?;
    for incident in &mut incidents {
        add_place(incident);
        incident.false_alarm = marks.of(incident).cloned();
    }
    Ok(axum::Json(IncidentList {
        as_of: telemetry::clock::wall().into(),
        incidents,
        next_after,
    }))
}

/// Returns an incident with its failures and deliveries.
pub(super) async fn show(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<axum::Json<IncidentDetail>, Problem> {
    let (id, incidents) = (number(&id)?, &state.features.incidents);
    let is_visible = |name: &str| caller.allows(name);
    let found = incidents.get_with_facts(id, &is_visible).await?;
    let IncidentDetail {
        incident,
        facts,
        closes_at,
        ..
    } = found.ok_or(ActionError::Unknown(id))?;
    caller.require(incident.monitors.iter().map(String::as_str))?;
    let monitors = caller.monitors.as_ref();
    let incident = incidents.with_deliveries(incident, monitors).await?;
    let mut detail = incidents.with_failures(incident).await?;
    detail.facts = facts;
    detail.closes_at = closes_at;
    detail.hidden_deliveries = incidents.hidden_deliveries(id, monitors).await?;
    detail.incident.false_alarm = incidents.false_alarm(&detail.incident).await?;
    let deploys = &state.features.deploys;
    detail.gitops = deploys.gitops_states(&detail.incident.monitors).await?;
    add_place(&mut detail.incident);
    Ok(axum::Json(detail))
}

/// Opens a manual incident or a drill.
pub(super) async fn create(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Json(request): Json<NewIncident>,
) -> Result<Response, Problem> {
    caller.require(request.monitors.iter().map(String::as_str))?;
    let is_public = request.public;
    let incident = state.features.incidents.create(&actor, request).await?;
    let target = Extension(Target(incident.id.to_string()));
    let incident = check_note(&state, incident, is_public);
    Ok((StatusCode::CREATED, target, incident).into_response())
}

pub(super) async fn acknowledge(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Id(id): Id,
    query: Query,
    Action(action): Action<IncidentAction>,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    let id = authorise(&state, &caller, &id).await?;
    let (incidents, is_public) = (&state.features.incidents, action.public);
    let incident = incidents
        .acknowledge(id, responder(&caller, &actor, &query)?, action)
        .await?;
    Ok(check_note(&state, incident, is_public))
}

pub(super) async fn note(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Id(id): Id,
    Json(note): Json<NewNote>,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    let id = authorise(&state, &caller, &id).await?;
    let (incidents, is_public) = (&state.features.incidents, note.public);
    let incident = incidents.note(id, author(&caller, &actor), note).await?;
    Ok(check_note(&state, incident, is_public))
}

/// The IDs of an incident and its note.
type NotePath = Result<Path<(String, String)>, PathRejection>;

pub(super) async fn correct_note(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    path: NotePath,
    Json(note): Json<NoteCorrection>,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    revise_note(&state, &caller, &actor, path, Some(&note.text)).await
}

pub(super) async fn withdraw_note(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    path: NotePath,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    revise_note(&state, &caller, &actor, path, None).await
}

async fn revise_note(
    state: &AppState,
    caller: &Caller,
    actor: &str,
    path: NotePath,
    text: Option<&str>,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    let Path((id, note)) = path.map_err(|_| Problem::invalid_path())?;
    let id = authorise(state, caller, &id).await?;
    let number = note.parse().map_err(|_| ActionError::UnknownNote(id))?;
    let incident = state
        .features
        .incidents
        .revise_note(id, number, author(caller, actor), text)
        .await?;
    Ok(check_note(state, incident, text.is_some()))
}

pub(super) async fn resolve(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Id(id): Id,
    query: Query,
    Action(action): Action<IncidentResolution>,
) -> Result<axum::Json<ChangedIncident>, Problem> {
    let id = authorise(&state, &caller, &id).await?;
    let (incidents, is_public) = (&state.features.incidents, action.public);
    let incident = incidents
        .resolve(id, responder(&caller, &actor, &query)?, action)
        .await?;
    Ok(check_note(&state, incident, is_public))
}

pub(super) async fn mark_false_alarm(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Id(id): Id,
    Json(mark): Json<NewFalseAlarm>,
) -> Result<axum::Json<IncidentDetail>, Problem> {
    let number = authorise(&state, &caller, &id).await?;
    state
        .features
        .incidents
        .set_false_alarm(number, author(&caller, &actor), Some(&mark.reason))
        .await?;
    show(State(state), Extension(caller), Id(id)).await
}

pub(super) async fn unmark_false_alarm(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(actor)): Extension<Actor>,
    Id(id): Id,
) -> Result<axum::Json<IncidentDetail>, Problem> {
    let number = authorise(&state, &caller, &id).await?;
    state
        .features
        .incidents
        .set_false_alarm(number, author(&caller, &actor), None)
        .await?;
    show(State(state), Extension(caller), Id(id)).await
}

const fn author<'a>(caller: &'a Caller, name: &'a str) -> Author<'a> {
    Author {
        name,
        monitors: caller.monitors.as_ref(),
        seen_revision: None,
    }
}

/// Returns the author of an acknowledgement or a snooze.
fn responder<'a>(caller: &'a Caller, name: &'a str, query: &Query) -> Result<Author<'a>, Problem> {
    let parse = |text: &str| text.parse().map_err(|_| "must be an incident's `revision`");
    Ok(Author {
        seen_revision: query.value("revision", parse)?,
        ..author(caller, name)
    })
}

/// Returns the ID of an incident that the caller may act on. A restricted key needs a member in it.
async fn authorise(state: &AppState, caller: &Caller, id: &str) -> Result<u64, Problem> {
    let id = number(id)?;
    if caller.monitors.is_some() {
        let is_visible = |name: &str| caller.allows(name);
        let incident = state
            .features
            .incidents
            .get_visible(id, &is_visible)
            .await?;
        let incident = incident.ok_or(ActionError::Unknown(id))?;
        caller.require(incident.monitors.iter().map(String::as_str))?;
    }
    Ok(id)
}

pub(super) fn number(id: &str) -> Result<u64, Problem> {
    id.parse().map_err(|_| {
        let id = model::text::line(id, 40);
        let detail = format!("There is no incident \"{id}\". IDs are numbers, such as 42.");
        Problem::new(StatusCode::NOT_FOUND, "no-such-incident", detail)
    })
}

fn filter(query: &Query) -> Result<Filter, Problem> {
    let (from, to) = query.period_ms(&jiff::tz::TimeZone::UTC)?;
    let monitor = query.get("monitor").map(parse_id).transpose()?;
    Ok(Filter {
        monitors: monitor.map(|monitor| BTreeSet::from([monitor.to_string()])),
        from,
        to,
        states: words(query, "state")?,
        kinds: words(query, "kind")?,
        after: query.after_number()?,
        limit: query.limit()?.unwrap_or(DEFAULT_LIMIT),
    })
}

/// Parses a parameter with values that are separated by commas.
fn words<T: FromStr<Err: std::fmt::Display>>(
    query: &Query,
    name: &'static str,
) -> Result<Vec<T>, Problem> {
    let words = query.value(name, |list| {
        list.split(',')
            .map(str::parse)
            .collect::<Result<_, T::Err>>()
    })?;
    Ok(words.unwrap_or_default())
}
