//! Makes every form safe to send twice, with or without JavaScript.
//!
//! [`mark`] gives each rendered form a random ID. [`guard`] runs the first request with a given cookie, address
//! and body, and answers any other with its result. A browser drops the first request at the second click, so
//! the second one must get even a secret that is shown once.

mod submissions;

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse as _, Response};
use cookie::Cookie;
use http::{Method, StatusCode, header};
use pages::{AlreadyDonePage, Template as _};
use tracing::Instrument as _;

use super::failure::Failure;
use super::fields::{self, Fields};
use super::responses::is_html;
use super::visit::Page;
use super::{Web, session};
use crate::base::token_hash;
use crate::state::AppState;
pub(super) use submissions::Submissions;
use submissions::{Answer, Found, Sender};

/// The name of the field with a form's ID.
const FIELD: &str = "form_id";
/// The cookie of a browser that was shown a form without a session.
const VISITOR_COOKIE: &str = "parallax_visitor";

/// The cookie to which the results of some routes' forms belong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tie {
    Session,
    Visitor,
}

/// Gives the forms of a page their IDs.
pub(super) async fn mark(request: Request, next: Next) -> Page {
    let response = next.run(request).await;
    if !is_html(&response) {
        return Ok(response);
    }

    let (mut head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await;
    let html = with_ids(&String::from_utf8_lossy(&body.map_err(Failure::internal)?))?;
    head.headers.remove(header::CONTENT_LENGTH);
    Ok(Response::from_parts(head, Body::from(html)))
}

/// Templates escape `<`, `>` and `"` in text and in attributes, so only their own tags can match.
fn with_ids(html: &str) -> Result<String, Failure> {
    let mut parts = html.split_inclusive("<form ");
    let mut marked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (tag, rest) = part.split_at(part.find('>').map_or(0, |end| end + 1));
        marked += tag;
        if tag.contains(r#"method="post""#) {
            let id = token_hash::new_secret().map_err(Failure::internal)?;
            marked += &format!(r#"<input type="hidden" name="{FIELD}" value="{id}">"#);
        }
        marked += rest;
    }
    Ok(marked)
}

/// Runs a form at most once. A request without the cookie or the ID is not from a page, and always runs.
pub(super) async fn guard(
    State((web, tie)): State<(Arc<Web>, Tie)>,
    request: Request,
    next: Next,
) -> Page {
    let cookie = match tie {
        Tie::Session => session::token(request.headers()),
        Tie::Visitor => session::cookie(request.headers(), VISITOR_COOKIE),
    };
    let is_form = request.method() == Method::POST;
    match cookie {
        None if tie == Tie::Visitor && !is_form => welcome(&web.state, request, next).await,
        Some(cookie) if request.uri().path() == session::LOGOUT_PATH && is_form => {
            web.submissions.forget(&cookie);
            Ok(next.run(request).await)
        }
        // No rate limit applies yet, so the body of a made-up session is not read.
        Some(cookie) if is_form && (tie == Tie::Visitor || has_been_issued(&web, &cookie)) => {
            submit(web, (tie, cookie), request, next).await
        }
        Some(_) | None => Ok(next.run(request).await),
    }
}

/// A form can end its own session, as when it rotates the session's key.
fn has_been_issued(web: &Web, token: &str) -> bool {
    session::exists(&web.state, token) || web.submissions.has_cookie(token)
}

/// Sets the visitor's cookie with a page.
async fn welcome(state: &AppState, request: Request, next: Next) -> Page {
    let value = token_hash::new_secret().map_err(Failure::internal)?;
    let cookie = session::ui_cookie(state, request.headers(), VISITOR_COOKIE, &value).to_string();
    let response = next.run(request).await;

    let is_page = response.status() == StatusCode::OK && is_html(&response);
    let cookie = is_page.then_some([(header::SET_COOKIE, cookie)]);
    Ok((cookie, response).into_response())
}

async fn submit(web: Arc<Web>, (tie, cookie): (Tie, String), request: Request, next: Next) -> Page {
    let (head, body) = request.into_parts();
    let body = fields::read_body(body).await?;
    let has_id = Fields::parse(&body).has(FIELD);
    let id = submissions::identify(&cookie, &head.uri, &body);
    let request = Request::from_parts(head, Body::from(body));
    if !has_id {
        return Ok(next.run(request).await);
    }

    let answer = match web.submissions.find_or_begin(id, &cookie) {
        Found::Done => return already_done(),
        Found::Repeat(first) => {
            let answer = first.answer().await?;
            if let Some(token) = &answer.session
                && session::find(&web.state, token.clone()).await?.is_none()
            {
                return already_done();
            }
            answer
        }
        Found::New(sender, own) => {
            let session = (tie == Tie::Session).then_some(cookie);
            // The form must run to its end even if the browser drops this request.
            tokio::spawn(run(web, sender, session, request, next).in_current_span());
            own.answer().await?
        }
    };
    Ok(Response::from_parts(
        answer.head.clone(),
        answer.body.clone().into(),
    ))
}

async fn run(web: Arc<Web>, sender: Sender, session: Option<String>, request: Request, next: Next) {
    let (head, body) = next.run(request).await.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();

    let cookies = head.headers.get_all(header::SET_COOKIE).iter();
    let mut cookies = cookies.filter_map(|line| Cookie::parse(line.to_str().ok()?).ok());
    let started = cookies.find(|cookie| cookie.name() == session::COOKIE);
    let mut session = started.map(|cookie| cookie.value().to_owned()).or(session);
    if let Some(token) = session.clone()
        && matches!(session::find(&web.state, token).await, Ok(None))
    {
        // The form itself has ended the session, and may have replaced its key.
        session = None;
    }

    // The coordinator must be able to stop while the answer is held.
    drop(web);
    let answer = Answer {
        head,
        body,
        session,
    };
    sender.hold(answer).await;
}

fn already_done() -> Page {
    let html = AlreadyDonePage.render().map_err(Failure::internal)?;
    Ok((StatusCode::CONFLICT, Html(html)).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_that_posts_gets_its_own_id() {
        let post = r#"<form class="a" method="post"><button></form>"#;
        let get = r#"<form action="/ui">&#60;form method="post"&#62;</form>"#;
        let marked = with_ids(&[post, get, post].concat()).unwrap();

        let ids =
            Vec::from_iter(marked.split(r#""post"><input type="hidden" name="form_id" value=""#));
        assert_eq!(ids.len(), 3, "{marked}");
        assert_ne!(ids[1][..43], ids[2][..43]);
        assert!(marked.contains(get));
    }
}
