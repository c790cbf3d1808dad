//! Reports what status pages currently show, and removes the history of their former monitors.

use api_types::incidents::Incident;
use api_types::status_pages::{ChangedIncident, ComponentStatus, PublicState, StatusPageStatus};
use api_types::{FieldError, ObservedPage};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use http::StatusCode;
use resource::StatusPageSpec;
use status_page::observed as observed_share;

use super::Shared;
use super::problem::{Id, Problem};
use crate::state::AppState;
use crate::status_pages::HOW_TO_PUBLISH;

pub(super) async fn status(
    State(state): Shared,
    Id(name): Id,
) -> Result<Json<ObservedPage>, Problem> {
    let pages = &state.features.status_pages;
    let page = pages.named(&name).ok_or_else(|| no_page(&name))?;
    let files = pages.files(&page).await.ok_or_else(|| {
        let detail = "the status page could not be built; the coordinator's log has the cause";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
    })?;
    let (shown, url) = (&files.page, pages.url(&name));
    let components = shown.components.iter().map(|component| ComponentStatus {
        id: component.id.clone(),
        name: component.name.to_string(),
        state: convert(component.state).into(),
        uptime: status_page::uptime(&component.days),
    });
    let active = shown
        .incidents
        .iter()
        .filter(|incident| incident.resolved.is_none());
    let status = StatusPageStatus {
        name,
        title: page.spec.title.clone(),
        as_of: shown.updated.into(),
        warnings: warnings(&state, &page.spec, url.is_some()),
        url,
        domain: page.spec.domain.clone(),
        state: convert(shown.state()).into(),
        components: components.collect(),
        active_incidents: active.count() as u64,
    };

    let observed = shown.components.iter().map(|component| {
        (
            component.id.clone(),
            observed_share(&component.days, shown.updated),
        )
    });
    Ok(Json(ObservedPage {
        status,
        observed_percent: observed.collect(),
        former_monitors: pages.former_monitors(&page.name),
    }))
}

fn no_page(name: &str) -> Problem {
    let name = model::text::line(name, 64);
    let detail = format!("there is no status page `{name}`; `parallax page list` lists them");
    Problem::new(StatusCode::NOT_FOUND, "no-such-resource", detail)
}

pub(super) async fn remove_former_monitor(
    State(state): Shared,
    path: Result<Path<(String, String)>, PathRejection>,
) -> Result<StatusCode, Problem> {
    let Path((name, monitor)) = path.map_err(|_| Problem::invalid_path())?;
    let pages = &state.features.status_pages;
    let page = pages.named(&name).ok_or_else(|| no_page(&name))?;
    if pages.remove_former_monitor(&name, &monitor).await? {
        return Ok(StatusCode::NO_CONTENT);
    }

    let mut present = page.spec.components.iter().flat_map(|it| &it.monitors);
    if present.any(|id| id.as_str() == monitor) {
        let detail = format!(
            "the monitor `{monitor}` is still on the page; first remove it from its component \
             with `parallax page edit {name}`"
        );
        return Err(Problem::new(StatusCode::CONFLICT, "still-on-page", detail));
    }
    let detail = format!(
        "the page has no history of `{}`; `parallax page show {name}` lists its former monitors",
        model::text::line(&monitor, 64)
    );
    Err(Problem::new(
        StatusCode::NOT_FOUND,
        "no-such-resource",
        detail,
    ))
}

fn warnings(state: &AppState, spec: &StatusPageSpec, is_served: bool) -> Vec<String> {
    let mut warnings = Vec::new();
    if !is_served {
        warnings.push(format!("the page is not served; {HOW_TO_PUBLISH}"));
    }
    for component in &spec.components {
        let monitors = component.monitors.iter();
        for monitor in
            monitors.filter(|monitor| !state.monitors.status.summaries().has(monitor.as_str()))
        {
            warnings.push(format!(
                "component `{}` has no data for monitor `{monitor}`, which does not exist; create \
                 the monitor or remove it from the page",
                component.name
            ));
        }
    }
    warnings
}

/// Returns an incident after an action, with a warning if no page shows the action's public note.
pub(super) fn check_note(
    state: &AppState,
    incident: Incident,
    is_public: bool,
) -> Json<ChangedIncident> {
    let mut changed = ChangedIncident::from(incident);
    if is_public && let Some(cause) = why_unpublished(state, &changed.incident) {
        changed.warnings.push(FieldError {
            pointer: "/public".to_owned(),
            detail: format!("no status page shows this note, because {cause}"),
        });
    }
    assessment::add_place(&mut changed.incident);
    Json(changed)
}

fn why_unpublished(state: &AppState, incident: &Incident) -> Option<&'static str> {
    if incident.drill {
        return Some("drills are never published");
    }
    if incident.monitors.is_empty() {
        return Some("the incident has no monitor; open one that names a monitor on a page");
    }
    why_not_shown(state, &incident.monitors)
}

/// Returns why no page shows any of these monitors, if none does.
pub(super) fn why_not_shown(state: &AppState, names: &[String]) -> Option<&'static str> {
    let resources = state.resources.snapshot();
    let pages = resources.status_pages.values().filter(|page| {
        let mut monitors = page.spec.components.iter().flat_map(|it| &it.monitors);
        monitors.any(|id| names.iter().any(|name| name == id.as_str()))
    });
    let is_served = pages.map(|page| state.features.status_pages.url(&page.name).is_some());
    match is_served.max() {
        None => Some("no page has one of its monitors; add one to a component"),
        Some(false) => Some("its page is not served; set the page's `domain`, or --public-listen"),
        Some(true) => None,
    }
}

const fn convert(state: status_page::State) -> PublicState {
    match state {
        status_page::State::Operational => PublicState::Operational,
        status_page::State::NoData => PublicState::NoData,
        status_page::State::Maintenance => PublicState::Maintenance,
        status_page::State::Degraded => PublicState::Degraded,
        status_page::State::PartialOutage => PublicState::PartialOutage,
        status_page::State::Outage => PublicState::Outage,
    }
}
