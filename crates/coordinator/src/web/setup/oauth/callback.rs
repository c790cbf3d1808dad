//! Sends the browser to the authorization server, and receives it back.

use std::sync::Arc;

use axum::Extension;
use axum::extract::RawQuery;
use axum::response::{IntoResponse as _, Redirect};
use http::{HeaderValue, header};
use pages::Input;
use url::Url;

use super::pending::Pending;
use super::{CALLBACK_PATH, LOGIN, unknown_login};
use crate::access::keys::Scope;
use crate::web::client::with_query;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field};
use crate::web::visit::{Page, Visit};

/// The action and the field that choose the scopes.
const SCOPES: &str = "scopes";

fn start<'a>(visit: &'a Visit, pending: &Pending, url: &Url) -> Result<Form<'a>, Failure> {
    let title = format!("Log in at {}", url.host_str().unwrap_or_default());
    let parent = form_url(pending);
    Form::new(
        visit,
        Scope::Write,
        CALLBACK_PATH,
        &title,
        (&parent, "Back to the form"),
    )
}

/// Shows the scopes that the server advertises, so that the person can remove some.
pub(super) async fn choose_scopes(
    visit: &Visit,
    pending: &Pending,
    offered: Vec<String>,
    failure: Option<Failure>,
) -> Page {
    let mut form = start(visit, pending, &pending.url().await?)?;
    form.content.intro =
        "The monitor gets these rights. Remove those that its tool calls do not need.";
    form.values = Fields::default();
    for scope in &offered {
        form.values.add(SCOPES, scope);
    }

    let checks = Input::Checks(
        offered
            .into_iter()
            .map(|scope| (scope.clone(), scope))
            .collect(),
    );
    form.row([field(SCOPES, "Scopes", checks, "")]);
    form.content
        .hidden
        .push((LOGIN.to_owned(), pending.id.clone()));
    form.content.buttons.push((SCOPES, "Continue to the login"));
    form.show(failure).await
}

/// Shows the page that leads to the authorization server.
pub(super) async fn hand_off(visit: &Visit, pending: &Pending, failure: Option<Failure>) -> Page {
    let url = pending.url().await?;
    let mut form = start(visit, pending, &url)?;

    if !pending.client.uses_loopback {
        form.content.links = vec![(url.to_string(), "Continue to the login")];
        // The policy `form-action 'self'` forbids a redirect to another site after a form.
        let refresh = HeaderValue::try_from(format!("0; url={url}")).map_err(Failure::internal)?;
        return Ok(([(header::REFRESH, refresh)], form.show(failure).await?).into_response());
    }

    form.values = Fields::default();
    form.content.intro =
        "This login cannot return to Parallax by itself. Complete it within 10 minutes.";
    let hint = "It opens in a new tab, and ends on a page that does not load.";
    form.row([field(
        "open",
        "1. Open the login",
        Input::Link(url.to_string()),
        hint,
    )]);
    let hint = "Copy it from the address bar. It starts with http://127.0.0.1.";
    form.row([field(
        "callback",
        "2. Paste the URL of that page",
        Input::Text,
        hint,
    )]);
    form.content
        .hidden
        .push((LOGIN.to_owned(), pending.id.clone()));
    form.content.buttons.push(("finish", "Finish the login"));
    form.show(failure).await
}

/// Receives the authorization server's redirect.
pub(super) async fn receive(Extension(visit): Extension<Visit>, RawQuery(query): RawQuery) -> Page {
    let pending = visit.web.logins.by_state(&visit, visit.query.get("state"));
    finish(
        pending.ok_or_else(unknown_login)?,
        query.unwrap_or_default(),
    )
    .await
}

/// Receives the choice of scopes, or the URL of a loopback callback. Parallax never requests that URL.
pub(super) async fn paste(Extension(visit): Extension<Visit>) -> Page {
    let pending = visit
        .web
        .logins
        .by_id(&visit, visit.form.get(LOGIN))
        .ok_or_else(unknown_login)?;
    if visit.form.get("action") == SCOPES {
        return match pending.keep_scopes(&visit.form.all(SCOPES)).await {
            Ok(()) => hand_off(&visit, &pending, None).await,
            Err(offered) => {
                let failure = Failure::field("/scopes", "Select at least one scope.");
                choose_scopes(&visit, &pending, offered, Some(failure)).await
            }
        };
    }

    let (_, rest) = visit
        .form
        .get("callback")
        .trim()
        .split_once('?')
        .unwrap_or_default();
    let query = rest.split('#').next().unwrap_or_default();

    let fields = Fields::of_query(Some(query));
    if fields.get("state") != pending.state || !(fields.has("code") || fields.has("error")) {
        let detail =
            "This is not the last URL of this login. Paste all of it, including code= and state=.";
        return hand_off(&visit, &pending, Some(Failure::field("/callback", detail))).await;
    }
    finish(pending, query.to_owned()).await
}

async fn finish(pending: Arc<Pending>, query: String) -> Page {
    let next = form_url(&pending);
    pending.finish(query).await?;
    Ok(Redirect::to(&next).into_response())
}

fn form_url(pending: &Pending) -> String {
    with_query(&pending.form_path, &[(LOGIN, &pending.id)])
}
