//! The page behind an acknowledge link. It needs no session.

use std::sync::Arc;

use api_types::incidents::{Incident, IncidentState};
use axum::extract::{Request, State};
use axum::response::{Html, IntoResponse as _, Redirect};
use http::StatusCode;
use http::request::Parts;
use incident::Author;
use notify::seen_in_full;
use pages::{AckPage, Template as _};

use super::client::with_query;
use super::failure::Failure;
use super::fields::Fields;
use super::login::address;
use super::visit::Page;
use super::{Web, session};
use crate::access::audit::Entry;
use crate::base::clock::unix_ms;
use crate::notifications::ack_links::{AckClaims, BadLink};
use crate::state::AppState;

const ACTION: &str = "acknowledgeIncident";

/// Returns the incident as the link's channel sees it, if the link still covers it.
fn covered(state: &AppState, claims: &AckClaims, incident: &Incident) -> Result<Incident, Failure> {
    let gone = |detail| Failure::new(StatusCode::GONE, detail);
    if incident.is_resolved() {
        return Err(gone(
            "The incident has been resolved or closed, so it needs no acknowledgement.",
        ));
    }
    if unix_ms(incident.raised_at.0) != claims.raised_at_ms {
        return Err(gone(
            "This link is from an earlier alert. The problem has since returned or got worse, so use the link in the latest message.",
        ));
    }
    let seen = seen_in_full(&state.resources.snapshot(), incident, &claims.channel);
    seen.ok_or_else(|| Failure::new(StatusCode::FORBIDDEN, "The incident has failures that this channel does not receive, so its link cannot acknowledge them."))
}

async fn open(state: &AppState, token: &str) -> Result<(AckClaims, Incident), Failure> {
    let claims = state.features.notifier.ack_links.verify(token).await;
    let claims = claims.map_err(|error| match error {
        BadLink::Store(error) => error.into(),
        BadLink::Altered => Failure::new(StatusCode::FORBIDDEN, error.to_string()),
        BadLink::Expired | BadLink::Revoked => Failure::new(StatusCode::GONE, error.to_string()),
    })?;
    let incident = state.features.incidents.get(claims.incident).await?;
    let incident =
        incident.ok_or_else(|| Failure::new(StatusCode::GONE, "The incident no longer exists."))?;
    let seen = covered(state, &claims, &incident)?;
    Ok((claims, seen))
}

fn render(state: &AppState, token: &str, name: &str, result: Result<&Incident, &Failure>) -> Page {
    let pages = &state.features.status_pages;
    let page = AckPage {
        now: telemetry::clock::wall().into(),
        id: token.split('.').next().and_then(|id| id.parse().ok()),
        incident: result.map_err(|failure| &*failure.detail),
        token,
        name,
        public_acknowledgement: result
            .ok()
            .and_then(|incident| pages.public_acknowledgement(incident)),
    };
    let status = result.map_or_else(|failure| failure.status, |_| StatusCode::OK);
    Ok((status, Html(page.render().map_err(Failure::internal)?)).into_response())
}

/// Shows the summary. Chat services and mail scanners fetch links, so this changes nothing.
pub(super) async fn show(State(web): State<Arc<Web>>, head: Parts) -> Page {
    let query = Fields::of_query(head.uri.query());
    let result = open(&web.state, query.get("token")).await;
    let session = session::current(&web.state, &head.headers).await?;
    let name = session.map(|it| it.key.name).unwrap_or_default();
    render(
        &web.state,
        query.get("token"),
        &name,
        result.as_ref().map(|(_, seen)| seen),
    )
}

pub(super) async fn submit(State(web): State<Arc<Web>>, request: Request) -> Page {
    let ((head, body), state) = (request.into_parts(), Arc::clone(&web.state));
    session::check_origin(&state, &head)?;
    let form = Fields::of_body(body).await?;
    let (token, address) = (form.get("token"), address(&head));
    let (claims, seen) = match open(&state, token).await {
        Ok(opened) => opened,
        Err(failure) => {
            state
                .clients
                .audit
                .record_rejection(address, None, ACTION, failure.status.as_u16());
            return render(&state, token, "", Err(&failure));
        }
    };
    // The name is not verified, so it must not pass for that of a session.
    let actor = match model::text::line(form.get("name").trim(), 64).as_str() {
        "" => format!("the link in {}", claims.channel),
        name => format!("{name} via the link in {}", claims.channel),
    };
    if seen.state == IncidentState::Open {
        let entry = Entry::new(address, ACTION, StatusCode::SEE_OTHER.as_u16());
        let revision = form.get("revision").parse().ok();
        // A phone that loses its connection must not leave the change unrecorded.
        tokio::spawn(acknowledge(state, claims, actor, revision, entry))
            .await
            .map_err(Failure::internal)??;
    }
    Ok(Redirect::to(&with_query("/ui/ack", &[("token", token)])).into_response())
}

async fn acknowledge(
    state: Arc<AppState>,
    claims: AckClaims,
    actor: String,
    seen_revision: Option<u64>,
    mut entry: Entry,
) -> Result<(), Failure> {
    let is_covered = |incident: &Incident| covered(&state, &claims, incident).is_ok();
    let author = Author {
        seen_revision,
        ..Author::unrestricted(&actor)
    };
    let result = state
        .features
        .incidents
        .acknowledge_if(claims.incident, author, is_covered)
        .await;
    let incident =
        result.map_err(|error| Failure::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?;
    if incident.acknowledged_by.as_ref() == Some(&actor) {
        (entry.actor, entry.target) = (Some(actor), Some(incident.id.to_string()));
        state.clients.audit.record(&state.store, entry).await;
    }
    Ok(())
}
