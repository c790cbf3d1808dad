//! The forms that create and change things. Each handler both shows its form
//! and receives it.

mod advanced;
mod agent;
mod alerts;
mod arguments;
mod assertions;
mod calls;
mod channel;
mod corrections;
pub(super) mod coverage;
mod credential;
mod delete;
mod former_monitors;
mod ignore;
mod incident;
mod keys;
mod maintenance;
mod monitor;
mod note;
pub(super) mod oauth;
mod remedy;
mod results;
mod route;
mod slo;
mod status_page;
mod trial;
mod typed_secrets;
mod yaml;

use std::sync::Arc;

use api_types::agents::AgentList;
use api_types::deliveries::DeliveryList;
use api_types::incidents::{IncidentList, IncidentSeverity};
use api_types::resources::Resource;
use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodRouter, get};
use http::{Request, header};
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Web;
use super::client::{decode, encode};
use super::failure::Failure;
use super::fields::Fields;
use super::form::Form;
use super::visit::Visit;
use crate::access::keys::Scope;

/// The page above the forms for channels and routes.
const ALERTS: (&str, &str) = ("/ui/alerts", "Alerts");
const SLOS: (&str, &str) = ("/ui/slos", "SLOs");
const PAGES: (&str, &str) = ("/ui/status-pages", "Status pages");
/// A coordinator that has had this many incidents is no longer new.
const MANY_INCIDENTS: usize = 10;

pub(super) fn routes() -> Router<Arc<Web>> {
    fn form<T: 'static>(handler: impl Handler<T, Arc<Web>>) -> MethodRouter<Arc<Web>> {
        get(handler.clone()).post(handler)
    }
    Router::new()
        .route("/ui/add", form(monitor::add))
        .route("/ui/monitors/{name}/edit", form(monitor::edit))
        .route("/ui/monitors/{name}/clone", form(monitor::clone))
        .route("/ui/monitors/{name}/ignore", form(ignore::confirm))
        .route(
            "/ui/monitors/{name}/page-on-errors",
            form(remedy::page_on_errors),
        )
        .merge(oauth::routes())
        .route("/ui/monitors/{name}/yaml", form(yaml::edit))
        .route("/ui/monitors/{name}/delete", form(delete::monitor))
        .route("/ui/alerts", form(alerts::show))
        .route("/ui/channels/new", form(channel::add))
        .route("/ui/channels/{name}/edit", form(channel::edit))
        .route("/ui/channels/{name}/delete", form(delete::channel))
        .route("/ui/routes/new", form(route::add))
        .route("/ui/routes/{name}/edit", form(route::edit))
        .route("/ui/routes/{name}/delete", form(route::delete))
        .route("/ui/keys", get(keys::list))
        .route("/ui/keys/invite", form(keys::invite))
        .route("/ui/keys/new", form(keys::add))
        .route("/ui/keys/{id}/rotate", form(keys::rotate))
        .route("/ui/keys/{id}/delete", form(keys::delete))
        .route("/ui/maintenance", get(maintenance::list))
        .route("/ui/maintenance/new", form(maintenance::add))
        .route("/ui/maintenance/{id}/edit", form(maintenance::edit))
        .route("/ui/maintenance/{id}/cancel", form(maintenance::cancel))
        .route("/ui/corrections", get(corrections::list))
        .route("/ui/corrections/new", form(corrections::add))
        .route("/ui/corrections/{id}/withdraw", form(corrections::withdraw))
        .route("/ui/incidents/{id}/notes/{number}", form(note::edit))
        .route("/ui/incidents/new", form(incident::add))
        .route(
            "/ui/incidents/{id}/false-alarm",
            form(incident::false_alarm),
        )
        .route("/ui/add-slo", form(slo::add))
        .route("/ui/slos/{name}/edit", form(slo::edit))
        .route("/ui/slos/{name}/delete", form(delete::slo))
        .route("/ui/status-pages", get(status_page::list))
        .route("/ui/status-pages/new", form(status_page::add))
        .route("/ui/status-pages/{name}/edit", form(status_page::edit))
        .route(
            "/ui/status-pages/{name}/preview/",
            get(status_page::preview),
        )
        .route(
            "/ui/status-pages/{name}/preview/{*file}",
            get(status_page::preview_file),
        )
        .route(
            "/ui/status-pages/{name}/former-monitors",
            form(former_monitors::remove),
        )
        .route("/ui/status-pages/{name}/delete", form(delete::status_page))
        .route("/ui/agents/new", form(agent::add))
        .route("/ui/agents/{name}/revoke", form(agent::revoke))
        .route("/ui/agents/{name}/setup", get(agent::wait))
}

/// Returns which steps of the first run are done, unless all are or the key cannot do them.
pub(super) async fn checklist(visit: &Visit) -> Result<Option<[bool; 5]>, Failure> {
    if !visit.has_scope(Scope::Admin) || visit.key.monitors.is_some() {
        return Ok(None);
    }
    let list: IncidentList = visit
        .api
        .get(&format!("/incidents?limit={MANY_INCIDENTS}"))
        .await?;
    if list.incidents.len() >= MANY_INCIDENTS {
        return Ok(None);
    }
    let DeliveryList { channels, .. } = visit.api.get("/deliveries?limit=1").await?;
    let delivered_at = channels.iter().filter_map(|it| it.last_success_at).max();
    let has_agent = visit.state().agents.fleet.connected() > 0 || {
        let AgentList { agents, .. } = visit.api.get("/agents").await?;
        agents.iter().any(|it| it.revoked_at.is_none())
    };
    let done = [
        has_agent,
        visit
            .state()
            .monitors
            .status
            .summaries()
            .counts()
            .iter()
            .any(|(_, count)| *count > 0),
        !channels.is_empty(),
        keys::has_personal_login(visit).await?,
        list.incidents.iter().any(|it| {
            (it.drill || it.severity == IncidentSeverity::Critical)
                && delivered_at >= Some(it.opened_at)
        }),
    ];
    // An agent of one's own and a personal login are optional.
    let [_, has_monitor, has_channel, _, has_alert] = done;
    Ok((!(has_monitor && has_channel && has_alert)).then_some(done))
}

/// Stores a resource if it has `generation`, or does not exist if that is `None`.
async fn put(
    visit: &Visit,
    plural: &str,
    name: &str,
    spec: Value,
    generation: Option<u64>,
) -> Result<Value, Failure> {
    let name: model::MonitorId = name.parse().map_err(|_| {
        Failure::field(
            "/name",
            "Use lower-case letters, digits and hyphens, such as on-call.",
        )
    })?;
    let request = Request::put(format!("/api/v1/{plural}/{}", encode(name.as_str())));
    let request = match generation {
        Some(generation) => request.header(header::IF_MATCH, format!("\"{generation}\"")),
        None => request.header(header::IF_NONE_MATCH, "*"),
    };
    decode(visit.api.send(request, Some(&spec)).await?).await
}

/// Stores the resource that a form adds or edits. `stored` is null for a new one.
async fn save(
    form: &Form<'_>,
    plural: &str,
    stored: &Value,
    spec: Value,
) -> Result<Value, Failure> {
    let name = stored["id"].as_str();
    put(
        form.visit,
        plural,
        name.unwrap_or(form.get("name")),
        spec,
        name.map(|_| form.generation()),
    )
    .await
}

/// Decodes the spec of a stored resource. Returns `None` for a new one.
fn spec_of<S: DeserializeOwned>(stored: &Value) -> Result<Option<S>, Failure> {
    if stored.is_null() {
        return Ok(None);
    }
    let resource = Resource::<S>::deserialize(stored).map_err(Failure::internal)?;
    Ok(Some(resource.spec))
}

/// Starts the form that edits a resource, and returns the resource too. `values` converts its spec.
async fn open<'a, S: DeserializeOwned>(
    visit: &'a Visit,
    scope: Scope,
    (plural, name): (&str, &str),
    parent: (&str, &str),
    values: fn(&S) -> Fields,
) -> Result<(Form<'a>, Value), Failure> {
    let path = format!("/{plural}/{}", encode(name));
    let mut form = Form::new(
        visit,
        scope,
        &format!("/ui{path}/edit"),
        &format!("Edit {name}"),
        parent,
    )?;
    let stored: Value = visit.api.get(&path).await?;
    form.check_owner(plural, &stored).await;
    form.start_with(
        spec_of(&stored)?
            .map(|spec| values(&spec))
            .unwrap_or_default(),
        stored["generation"].as_u64().unwrap_or_default(),
    );
    form.content.links = vec![(format!("/ui{path}/delete"), "Delete")];
    Ok((form, stored))
}

/// Returns the fields of a spec as they are typed into a form.
fn typed_fields(spec: &Value, names: &[&str]) -> Fields {
    Fields(
        names
            .iter()
            .map(|name| ((*name).to_owned(), typed(&spec[name])))
            .collect(),
    )
}

/// Returns the items of a JSON array, or none.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Formats a JSON value as it is typed into a field.
fn typed(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(list) => Vec::from_iter(list.iter().map(typed)).join(", "),
        Value::Object(map) => {
            Vec::from_iter(map.iter().map(|(name, it)| format!("{name}={}", typed(it)))).join(", ")
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
