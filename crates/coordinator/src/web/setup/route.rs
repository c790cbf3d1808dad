//! The forms that add, edit and delete a route.

use std::sync::Arc;

use api_types::resources::StoredChannels;
use axum::Extension;
use axum::extract::Path;
use http::Request;
use pages::Input;
use resource::{Escalation, IncidentKind, Repeat, Resource, RouteEvent, RouteSpec};
use serde_json::{Value, json};

use super::coverage::CATCH_ALL;
use super::{ALERTS, coverage, open, spec_of};
use crate::access::keys::Scope;
use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::{joined, joined_pairs};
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
    form.row([field("name", "Name", Input::Text, "Such as docs-team.")]);
    if !visit.is_submission() {
        let channel = visit.query.get("channel");
        form.values = values(&RouteSpec::new(vec![channel.to_owned()]));
        form.values.add("name", channel);
    }
    let name = form.get("name").to_owned();
    run(form, &name, &Value::Null).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (form, stored) = open(&visit, Scope::Admin, ("routes", &name), ALERTS, values).await?;
    run(form, &name, &stored).await
}

fn values(spec: &RouteSpec) -> Fields {
    let (matcher, escalate) = (&spec.matcher, spec.escalate.as_ref());
    let mut values = Fields::of([
        ("channels", joined(&spec.channels)),
        ("min_severity", matcher.min_severity.to_string()),
        ("monitors", joined(&matcher.monitors)),
        ("labels", joined_pairs(&matcher.labels)),
        ("repeat", spec.repeat.to_string()),
        ("escalate/after", joined(escalate.map(|it| it.after))),
        (
            "escalate/channels",
            joined(escalate.iter().flat_map(|it| &it.channels)),
        ),
    ]);
    if spec.weekly_reminder {
        values.add("weekly_reminder", "true");
    }
    for kind in &matcher.kinds {
        values.add("kinds", kind.as_str());
    }
    for event in &spec.events {
        values.add("events", event.as_str());
    }
    values
}

const fn event_label(event: RouteEvent) -> &'static str {
    match event {
        RouteEvent::Incident => "Incidents",
        RouteEvent::Deploy => "Deploys",
        RouteEvent::Gate => "Decisions of deploy gates",
    }
}

const fn kind_label(kind: IncidentKind) -> &'static str {
    match kind {
        IncidentKind::Availability => "Outages and degraded servers",
        IncidentKind::Contract => "Tool changes",
        IncidentKind::Expiry => "Expiring certificates and credentials",
        IncidentKind::Slo => "SLOs at risk",
        IncidentKind::Mesh => "Faults of Parallax itself",
        IncidentKind::Manual => "Incidents that a person opened",
    }
}

fn declare(form: &mut Form<'_>, channels: &[String]) {
    form.content.intro = "Once there is a route, a channel receives only what routes send to it.";
    let severities = options([
        ("warning", "Outages and warnings"),
        ("critical", "Only critical incidents"),
    ]);
    let kinds = options(
        IncidentKind::ALL
            .iter()
            .map(|kind| (kind.as_str(), kind_label(*kind))),
    );
    let events = options(
        RouteEvent::ALL
            .iter()
            .map(|event| (event.as_str(), event_label(*event))),
    );
    form.row([
        field(
            "channels",
            "To these channels",
            form.picker("channels", channels),
            "",
        ),
        field("min_severity", "Send", Input::Select(severities), ""),
    ]);
    declare_catch_all(form, channels);
    form.section("Monitors", "Without a selection, the route applies to all.");
    form.row([
        form.monitor_picker("monitors", "Only for these monitors", ""),
        field(
            "labels",
            "Only for these labels",
            Input::Text,
            "Such as team=docs.",
        ),
    ]);
    form.section("Events", "By default, incidents of every kind.")
        .is_folded = true;
    form.row([
        field("events", "Types of event", Input::Checks(events), "")
            .with_default(RouteEvent::Incident),
        field(
            "kinds",
            "Only these kinds of incident",
            Input::Checks(kinds),
            "",
        ),
    ]);
    declare_reminders(form, channels);
    for name in ["min_severity", "monitors", "labels", "kinds"] {
        form.blame(&format!("/match/{name}"), name);
    }
    form.content.buttons = vec![("save", "Save route")];
}

/// Offers a catch-all with the first route, which ends the default of sending everything everywhere.
fn declare_catch_all(form: &mut Form<'_>, channels: &[String]) {
    let resources = form.visit.state().resources.snapshot();
    let mut routes = resources.routes.values();
    if channels.is_empty() || routes.any(|route| route.spec.events.contains(&RouteEvent::Incident))
    {
        return;
    }

    form.section(
        "Other channels",
        "The first route for incidents ends the default of sending them to every channel. A channel that is selected neither above nor here will get none.",
    );
    form.row([field(
        CATCH_ALL,
        "Keep sending every incident to",
        form.picker(CATCH_ALL, channels),
        "This adds a catch-all route. Its warnings also trigger a PagerDuty channel.",
    )]);
}

fn declare_reminders(form: &mut Form<'_>, channels: &[String]) {
    form.section(
        "Reminders and escalation",
        "For incidents that nobody acknowledges.",
    )
    .is_folded = true;
    let text = |name, label, hint| field(name, label, Input::Text, hint);
    let escalation = form.picker("escalate/channels", channels);
    form.row([
        text("repeat", "Remind every", "Up to 24h, or never.").with_default(Repeat::default()),
        text("escalate/after", "Escalate after", "Such as 15m.").with_default("No escalation"),
        field("escalate/channels", "Escalate to", escalation, ""),
    ]);

    let weekly = Input::Checks(options([("true", "Remind weekly")]));
    form.row([field(
        "weekly_reminder",
        "After an acknowledgement",
        weekly,
        "",
    )]);
}

async fn run(mut form: Form<'_>, name: &str, stored: &Value) -> Page {
    let list: StoredChannels = form.visit.api.get("/channels").await?;
    let channels = Vec::from_iter(list.channels.into_iter().map(|channel| channel.id));
    declare(&mut form, &channels);
    let stale = form.check_unchanged(stored).err();
    if !form.visit.is_submission() || stale.is_some() {
        return form.show(stale).await;
    }
    match save(&mut form, name, stored).await {
        Ok(true) => done(ALERTS.0, "saved"),
        result => form.show(result.err()).await,
    }
}

fn read(form: &Form<'_>, stored: &Value) -> Result<RouteSpec, Failure> {
    let mut spec = spec_of(stored)?.unwrap_or_else(|| RouteSpec::new(Vec::new()));
    let was_silent = !stored.is_null() && spec.is_silent();
    spec.channels = form.read_list("channels")?;
    // A forgotten selection must not silence monitors.
    if spec.is_silent() && !was_silent {
        return Err(Failure::field("/channels", "Select at least one channel."));
    }
    spec.events = form.read_list("events")?;
    spec.repeat = form.read("repeat")?.unwrap_or_default();
    spec.weekly_reminder = form.get("weekly_reminder") == "true";
    spec.matcher.monitors = form.read_list("monitors")?;
    spec.matcher.kinds = form.read_list("kinds")?;
    spec.matcher.min_severity = form.read("min_severity")?.unwrap_or_default();
    form.update_pairs("labels", &mut spec.matcher.labels)?;
    let channels: Vec<String> = form.read_list("escalate/channels")?;
    spec.escalate = match form.read("escalate/after")? {
        Some(after) => Some(Escalation { after, channels }),
        None if channels.is_empty() => None,
        None => {
            return Err(Failure::field(
                "/escalate/after",
                "Give a time such as 15m, or select no channel to escalate to.",
            ));
        }
    };
    Ok(spec)
}

/// Saves the route. Returns `false` if the user must first confirm the consequence.
async fn save(form: &mut Form<'_>, name: &str, stored: &Value) -> Result<bool, Failure> {
    let spec = read(form, stored)?;
    let mut after = Arc::unwrap_or_clone(form.visit.state().resources.snapshot());
    let replaced = after.routes.insert(
        name.to_owned(),
        Arc::new(Resource::new(name, spec.clone(), 0)),
    );
    // The API rejects an invalid route, so there is nothing to confirm.
    let is_valid = spec.problems().is_empty()
        && name.parse::<model::MonitorId>().is_ok()
        && replaced.is_none() == stored.is_null();
    let kept: Vec<String> = form.read_list(CATCH_ALL)?;
    if is_valid {
        let labels = ["Save with a catch-all", "Save anyway"];
        if !kept.is_empty() && form.get("action") != "anyway" {
            coverage::add_catch_all(form, &after, kept).await?;
            // If the route is rejected, the next attempt must not add a second catch-all.
            form.values.0.retain(|(field, _)| field != CATCH_ALL);
        } else if !coverage::confirm(form, after, labels).await? {
            return Ok(false);
        }
    }

    super::save(form, "routes", stored, json!(spec))
        .await
        .map(|_| true)
}

pub(super) async fn delete(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = format!("/routes/{}", encode(&name));
    let title = format!("Delete the route {name}?");
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        &format!("/ui{path}/delete"),
        &title,
        ALERTS,
    )?;
    let stored: Value = visit.api.get(&path).await?;
    form.check_owner("routes", &stored).await;
    form.start_with(
        Fields::default(),
        stored["generation"].as_u64().unwrap_or_default(),
    );
    form.content.intro = "The other routes still apply. Without any, every channel receives incidents, and only critical ones trigger PagerDuty.";
    form.content.buttons = vec![("delete", "Delete")];
    let mut after = Arc::unwrap_or_clone(visit.state().resources.snapshot());
    after.routes.remove(&name);
    let deleted = async {
        form.check_unchanged(&stored)?;
        let labels = ["Delete and add a catch-all", "Delete anyway"];
        if !coverage::confirm(&mut form, after, labels).await? || !visit.is_submission() {
            return Ok(false);
        }
        visit
            .api
            .send(Request::delete(format!("/api/v1{path}")), None)
            .await
            .map(|_| true)
    };
    match deleted.await {
        Ok(true) => done(ALERTS.0, "deleted"),
        result => form.show(result.err()).await,
    }
}
