//! The form that adds a route.

use axum::Extension;
use pages::internal::Input;
use serde_json::{Value, json};

use super::{ALERTS, items, put, typed};
use crate::access::keys::Scope;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        "/ui/routes/new",
        "Add a route",
        ALERTS,
    )?;
    form.content.intro = "Once there is a route, a channel receives only what routes send to it.";
    let channels: Value = visit.api.get("/channels").await?;
    let channels = items(&channels["channels"])
        .iter()
        .map(|it| (typed(&it["id"]), typed(&it["id"])));
    let severities = options([
        ("warning", "Outages and warnings"),
        ("critical", "Only critical incidents"),
    ]);
    form.row([
        field("name", "Name", Input::Text, "Such as docs-team."),
        field("min_severity", "Send", Input::Select(severities), ""),
    ]);
    form.row([field(
        "channels",
        "To these channels",
        Input::Checks(options(channels)),
        "",
    )]);
    form.row([
        field(
            "monitors",
            "Only for these monitors",
            Input::Text,
            "Optional. Names, separated by commas.",
        ),
        field(
            "labels",
            "Only for these labels",
            Input::Text,
            "Optional, such as team=docs.",
        ),
    ]);
    for name in ["min_severity", "monitors", "labels"] {
        form.blame(&format!("/match/{name}"), name);
    }
    form.content.buttons = vec![("save", "Save route")];
    if !visit.is_submission() {
        for name in ["name", "channels"] {
            form.values.add(name, visit.query.get("channel"));
        }
        return form.show(None).await;
    }
    match save(&form).await {
        Ok(_) => done(ALERTS.0, "saved"),
        Err(failure) => form.show(Some(failure)).await,
    }
}

async fn save(form: &Form<'_>) -> Result<Value, Failure> {
    let selection = json!({ "monitors": form.list("monitors"), "labels": form.labels()?, "min_severity": form.get("min_severity") });
    let spec = json!({ "channels": form.values.all("channels"), "match": selection });
    put(form.visit, "routes", form.get("name"), spec, None).await
}
