//! The page that lists the channels and routes, and runs a drill.

use axum::Extension;
use pages::internal::{Input, Item};
use serde_json::{Value, json};

use super::{ALERTS, items, typed};
use crate::access::keys::Scope;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

/// With this many monitors, a drill's monitor is typed instead of selected.
const MAX_OPTIONS: usize = 200;

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        ALERTS.0,
        ALERTS.1,
        ("/ui/mesh", "Mesh"),
    )?;
    let mut failure = None;
    if visit.is_submission() {
        match drill(&form).await {
            Ok(incident) => return done(&format!("/ui/incidents/{}", incident["id"]), "drill"),
            Err(error) => failure = Some(error),
        }
    }
    let channels: Value = visit.api.get("/channels").await?;
    let routes: Value = visit.api.get("/routes").await?;
    let monitors: Value = visit
        .api
        .get(&format!("/monitors?limit={MAX_OPTIONS}"))
        .await?;
    // An empty dry run reports the monitors that no route covers.
    let coverage: Value = decode(
        visit
            .api
            .post("/apply/resources", &json!({ "dry_run": true }))
            .await?,
    )
    .await?;
    form.content.warnings.extend(
        items(&coverage["warnings"])
            .iter()
            .map(|it| typed(&it["detail"])),
    );
    form.content.intro =
        "Channels are where alerts arrive, and routes decide which alerts go where.";
    form.content.links = vec![
        ("/ui/channels/new".to_owned(), "Add channel"),
        ("/ui/routes/new".to_owned(), "Add route"),
    ];
    form.content.lists = vec![
        (
            "Channels",
            "There is none, so an outage sends no alert.",
            items(&channels["channels"]).iter().map(channel).collect(),
        ),
        (
            "Routes",
            "There is none, so every channel receives every incident.",
            items(&routes["routes"]).iter().map(route).collect(),
        ),
    ];
    let names = options(
        items(&monitors["monitors"])
            .iter()
            .map(|it| (typed(&it["id"]), typed(&it["id"]))),
    );
    form.content.buttons.extend(
        (!names.is_empty() && !channels["channels"][0].is_null())
            .then_some(("drill", "Run a drill")),
    );
    let input = if names.len() < MAX_OPTIONS {
        Input::Select(names)
    } else {
        Input::Text
    };
    form.row([field("monitors", "Monitor for a drill", input, "A drill alerts like an outage of this monitor, so it can wake the person on call. It is marked DRILL.")]);
    form.show(failure).await
}

async fn drill(form: &Form<'_>) -> Result<Value, Failure> {
    let request = json!({ "drill": true, "monitors": form.list("monitors") });
    decode(form.visit.api.post("/incidents", &request).await?).await
}

fn channel(channel: &Value) -> Item {
    let name = typed(&channel["id"]);
    let links = vec![
        (format!("/ui/channels/{name}/edit"), "Edit"),
        (format!("/ui/channels/{name}/delete"), "Delete"),
    ];
    (name, typed(&channel["spec"]["type"]), links)
}

fn route(route: &Value) -> Item {
    let (name, spec) = (typed(&route["id"]), &route["spec"]);
    let text = format!(
        "To {}, for {}",
        typed(&spec["channels"]),
        typed(&spec["match"])
    );
    let links = vec![(format!("/ui/routes/{name}/delete"), "Delete")];
    (name, text, links)
}
