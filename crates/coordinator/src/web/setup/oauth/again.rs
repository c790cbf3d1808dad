//! Replaces a monitor's login without editing the monitor, so it also works for one from a file.

use axum::Extension;
use axum::extract::Path;
use http::{Request, StatusCode};
use model::MonitorId;
use model::monitor::Grant;
use serde_json::json;
use store::Store as _;

use super::{LOGIN, begin, claim, failure, option_fields, resume};
use crate::access::keys::Scope;
use crate::credentials::user_login::latest_login;
use crate::web::failure::Failure;
use crate::web::form::Form;
use crate::web::setup::monitor::Stored;
use crate::web::visit::{Page, Visit, done};

pub(super) async fn log_in(
    Extension(mut visit): Extension<Visit>,
    Path(name): Path<String>,
) -> Page {
    let Stored { monitor, spec } = Stored::read(&visit, &name).await?;
    if spec
        .authorization
        .as_ref()
        .is_none_or(|oauth| oauth.grant != Grant::TokenSet)
    {
        let detail =
            "This monitor does not use a person's login. Choose that credential under Edit.";
        return Err(Failure::new(StatusCode::CONFLICT, detail));
    }

    let parent = format!("/ui/monitors/{}", monitor.id);
    let path = format!("{parent}/login");
    resume(&mut visit, &path, "save")?;
    let mut form = Form::new(
        &visit,
        Scope::Write,
        &path,
        &format!("Log in to {name} again"),
        (&parent, &name),
    )?;

    let mut problem = None;
    if visit.is_submission() {
        match submit(&mut form, &monitor.id).await {
            Ok(response) => return Ok(response),
            Err(failure) => problem = Some(failure),
        }
    }

    form.content.intro =
        "The monitor then acts as the account that you use. Its settings and history stay.";
    form.section(
        "Options",
        "The login repeats the client and the scope of the previous one.",
    )
    .is_folded = problem.is_none();
    form.row(option_fields(&visit));
    form.content.buttons.push((LOGIN, "Log in again"));
    form.show(problem).await
}

async fn submit(form: &mut Form<'_>, id: &MonitorId) -> Page {
    // The API hides a client certificate's key, which the login may need.
    let monitor = form.visit.state().store.monitor(id).await?;
    let monitor = monitor.ok_or_else(|| failure("the monitor was deleted"))?;
    let Some(login) = claim(form).await? else {
        form.values
            .set("generation", monitor.generation.to_string());
        let previous = latest_login(&form.visit.state().store, &monitor).await?;
        return begin(form, &monitor.spec, previous.as_ref()).await;
    };

    // An edit could have redirected the tokens.
    if form.generation() != monitor.generation {
        return Err(failure("the monitor was edited in the meantime"));
    }
    let request = Request::put(format!("/api/v1/monitors/{id}/credential"));
    let body = json!({ "tokens": login.tokens.write().expose() });

    let notice = if login.tokens.refresh_token.is_some() {
        "logged-in"
    } else {
        "logged-in-briefly"
    };
    login
        .save(form.visit.api.send(request, Some(&body)))
        .await?;
    done(&form.content.parent.0, notice)
}
