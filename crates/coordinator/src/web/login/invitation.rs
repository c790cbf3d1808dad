//! Accepting an invitation. Only the form spends it, because chat programs open links for a preview.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{Html, IntoResponse as _};
use http::StatusCode;
use http::request::Parts;
use pages::{InvitationPage, Template as _};
use store::{Kind, Store as _};

use super::{address, lifetime, retry, start_session};
use crate::access::audit::Entry;
use crate::access::keys::{KeyProof, KeyRecord, PREFIX, write_record};
use crate::api::sessions::{AuthError, authenticate, reject};
use crate::base::clock::unix_ms;
use crate::base::token_hash;
use crate::state::AppState;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::visit::Page;
use crate::web::{Web, session};

const INVALID: &str = "This invitation has been used, has expired or was withdrawn, or the link is \
                       incomplete. Log in with your key, or ask for a new invitation.";

/// A valid invitation.
struct Found<'a> {
    id: &'a str,
    stored: Vec<u8>,
    key: KeyRecord,
}

async fn find<'a>(state: &AppState, token: &'a str) -> Result<Found<'a>, AuthError> {
    let unknown = || AuthError::Unknown(None);
    let (id, secret) = token.split_once('_').ok_or_else(unknown)?;
    if !model::monitor::is_id(id) || state.clients.access.is_disabled(id) {
        return Err(unknown());
    }
    let stored = state.store.entry(Kind::ApiKey, id).await?;
    let stored = stored.ok_or_else(unknown)?;
    let now_ms = unix_ms(telemetry::clock::wall());
    let opened = KeyRecord::decode(&stored)?.open_invitation(secret, now_ms);
    let (key, author) = opened.ok_or_else(unknown)?;
    match authenticate(state, &author).await {
        Ok(_) => Ok(Found { id, stored, key }),
        Err(error @ AuthError::Store(_)) => Err(error),
        // The audit log must not show this visitor as using the author's key.
        Err(_) => Err(unknown()),
    }
}

/// Counts and audits a failure like that of a login.
async fn refuse(state: &AppState, head: &Parts, error: AuthError) -> Page {
    let mut failure = Failure::of_response(reject(state, address(head), error)).await;
    if failure.status == StatusCode::UNAUTHORIZED {
        INVALID.clone_into(&mut failure.detail);
    }
    retry(state, "", &failure)
}

fn render(name: &str, token: &str, key: Option<&str>) -> Page {
    let html = InvitationPage { name, token, key }.render();
    Ok(Html(html.map_err(Failure::internal)?).into_response())
}

pub(in crate::web) async fn show(State(web): State<Arc<Web>>, head: Parts) -> Page {
    let query = Fields::of_query(head.uri.query());
    match find(&web.state, query.get("token")).await {
        Ok(found) => render(&found.key.name, query.get("token"), None),
        Err(error) => refuse(&web.state, &head, error).await,
    }
}

pub(in crate::web) async fn submit(State(web): State<Arc<Web>>, request: Request) -> Page {
    let (head, body) = request.into_parts();
    session::check_origin(&web.state, &head)?;
    let form = Fields::of_body(body).await?;
    // A client that disconnects must not leave a key without an audit entry.
    let task = tokio::spawn(async move { accept(&web.state, &head, &form).await });
    task.await.map_err(Failure::internal)?
}

async fn accept(state: &AppState, head: &Parts, form: &Fields) -> Page {
    let Found {
        id,
        stored,
        mut key,
    } = match find(state, form.get("token")).await {
        Ok(found) => found,
        Err(error) => return refuse(state, head, error).await,
    };
    let secret = token_hash::new_secret().map_err(Failure::internal)?;
    key.secret_sha256 = token_hash::hash(&secret);
    // Only one of several concurrent requests finds the stored bytes unchanged.
    if !write_record(&state.store, id, Some(&stored), &key).await? {
        return refuse(state, head, AuthError::Unknown(None)).await;
    }
    let entry = Entry {
        key: Some(id.to_owned()),
        actor: Some(key.name.clone()),
        target: Some(id.to_owned()),
        ..Entry::new(address(head), "acceptInvitation", StatusCode::OK.as_u16())
    };
    state.clients.audit.record(&state.store, entry).await;
    let page = render(&key.name, "", Some(&format!("{PREFIX}{id}_{secret}")))?;
    let proof = KeyProof::new(id, &secret);
    let cookie = start_session(state, head, proof, (key.name, None), lifetime(form)).await?;
    Ok((cookie, page).into_response())
}
