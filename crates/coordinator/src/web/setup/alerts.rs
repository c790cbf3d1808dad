//! The page that lists the channels and routes, and runs a drill.

use api_types::resources::{Resource, StoredChannels, StoredRoutes};
use axum::Extension;
use pages::{Input, Item};
use resource::{Channel, RouteSpec};
use serde_json::{Value, json};

use super::{ALERTS, coverage, items, typed};
use crate::access::keys::Scope;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::form::typed::{joined, joined_pairs};
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

/// With this many monitors, a drill's monitor is typed instead of selected.
const MAX_OPTIONS: usize = 200;

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(&visit, Scope::Admin, ALERTS.0, ALERTS.1, (ALERTS.0, ""))?;
    let mut failure = None;
    if visit.is_submission() {
        match drill(&form).await {
            Ok(incident) => return done(&format!("/ui/incidents/{}", incident["id"]), "drill"),
            Err(error) => failure = Some(error),
        }
    }
    let StoredChannels { channels, .. } = visit.api.get("/channels").await?;
    let StoredRoutes { routes, .. } = visit.api.get("/routes").await?;
    let monitors: Value = visit
        .api
        .get(&format!("/monitors?limit={MAX_OPTIONS}"))
        .await?;
    // A key that cannot use the form can still read the lists.
    form.content.warnings = Vec::from_iter(coverage::warning(&visit).await?);
    let unused = coverage::unused_channels(&visit);
    if !unused.is_empty() {
        form.content.warnings.push(format!(
            "No route uses these channels, so they receive nothing: {}. Add a route for them.",
            joined(&unused)
        ));
    }

    form.content.intro =
        "Channels are where alerts arrive, and routes decide which alerts go where.";
    form.content.links = vec![
        ("/ui/mesh#channels".to_owned(), "Delivery health"),
        ("/ui/channels/new".to_owned(), "Add channel"),
        ("/ui/routes/new".to_owned(), "Add route"),
    ];
    form.content.lists = vec![
        (
            "Channels",
            "There is none, so an outage sends no alert.",
            channels
                .iter()
                .map(|channel| channel_item(&visit, channel, &unused))
                .collect(),
        ),
        (
            "Routes",
            "There is none, so every channel receives incidents. Only critical ones trigger PagerDuty.",
            routes
                .iter()
                .map(|it| item(&visit, "routes", it, route))
                .collect(),
        ),
    ];
    let names = options(
        items(&monitors["monitors"])
            .iter()
            .map(|it| (typed(&it["id"]), typed(&it["id"]))),
    );
    form.content
        .buttons
        .extend((!names.is_empty() && !channels.is_empty()).then_some(("drill", "Run a drill")));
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

fn item<S>(
    visit: &Visit,
    plural: &str,
    resource: &Resource<S>,
    describe: fn(&S) -> String,
) -> Item {
    let name = &resource.id;
    let links = visit.has_scope(Scope::Admin).then(|| {
        vec![
            (format!("/ui/{plural}/{name}/edit"), "Edit"),
            (format!("/ui/{plural}/{name}/delete"), "Delete"),
        ]
    });
    (
        name.clone(),
        describe(&resource.spec),
        links.unwrap_or_default(),
    )
}

fn channel_item(visit: &Visit, channel: &Resource<Channel>, unused: &[String]) -> Item {
    let service = |spec: &Channel| spec.service().to_string();
    let (name, mut description, mut links) = item(visit, "channels", channel, service);

    if unused.contains(&name) {
        description.push_str(" · No route uses it, so it receives nothing");
        if visit.has_scope(Scope::Admin) {
            links.insert(0, (format!("/ui/routes/new?channel={name}"), "Route to"));
        }
    }
    (name, description, links)
}

fn route(spec: &RouteSpec) -> String {
    let matcher = &spec.matcher;
    let escalation = spec
        .escalate
        .as_ref()
        .map(|it| format!("{} to {}", it.after, joined(&it.channels)));
    let parts = [
        ("To", joined(&spec.channels)),
        ("Monitors:", joined(&matcher.monitors)),
        ("Labels:", joined_pairs(&matcher.labels)),
        ("Events:", joined(&spec.events)),
        ("Kinds:", joined(&matcher.kinds)),
        ("Minimum severity:", matcher.min_severity.to_string()),
        ("Reminders:", spec.repeat.to_string()),
        ("Escalates after", joined(escalation)),
    ];
    let given = parts.iter().filter(|(_, value)| !value.is_empty());
    Vec::from_iter(given.map(|(label, value)| format!("{label} {value}"))).join(" · ")
}
