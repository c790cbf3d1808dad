//! The form that adds or edits a monitor.

use api_types::apply::{AppliedMonitor, ApplyOutcome};
use axum::Extension;
use axum::extract::Path;
use http::StatusCode;
use model::{MonitorDefinition, MonitorId, TargetUrl};
use pages::internal::Input;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::{calls, credential, trial, typed};
use crate::access::keys::Scope;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Write,
        "/ui/add",
        "Add a monitor",
        ("/ui", "Overview"),
    )?;
    form.content.intro =
        "Try the server from every region, then save it to be probed on a schedule.";
    run(form, None, &Value::Null).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (mut form, stored, generation) = open(&visit, &name, "edit").await?;
    let path = &form.content.parent.0;
    form.content.links = vec![
        (format!("{path}/yaml"), "Edit as YAML"),
        (format!("{path}/delete"), "Delete"),
    ];
    form.content.intro = "Settings that this form does not show stay as they are.";
    let mut values = Fields::default();
    for name in ["url", "interval", "labels", "login_check"] {
        values.add(name, typed(&stored[name]));
    }
    credential::describe(&stored, &mut values);
    form.start_with(values, generation);
    run(form, Some(&name), &stored).await
}

/// Starts a form about a stored monitor. Also returns its fields, without defaults or secrets, and its
/// generation.
pub(super) async fn open<'a>(
    visit: &'a Visit,
    name: &str,
    page: &str,
) -> Result<(Form<'a>, Value, u64), Failure> {
    let path = format!("/monitors/{}", encode(name));
    let mut form = Form::new(
        visit,
        Scope::Write,
        &format!("/ui{path}/{page}"),
        &format!("Edit {name}"),
        (&format!("/ui{path}"), name),
    )?;
    let monitor: Value = visit.api.get(&path).await?;
    form.check_owner("monitors", &monitor).await;
    let spec = MonitorDefinition::deserialize(&monitor["spec"]).map_err(Failure::internal)?;
    Ok((
        form,
        model::internal::without_defaults(&spec),
        monitor["generation"].as_u64().unwrap_or_default(),
    ))
}

/// `name` and `stored` are those of the monitor that is edited.
async fn run(mut form: Form<'_>, name: Option<&str>, stored: &Value) -> Page {
    let mut failure = None;
    if form.visit.is_submission() {
        match submit(&mut form, name, stored).await {
            Ok(Some(id)) => {
                return done(
                    &format!("/ui/monitors/{id}"),
                    name.map_or("added", |_| "saved"),
                );
            }
            result => failure = result.err(),
        }
    }
    form.row([field(
        "url",
        "Server URL",
        Input::Text,
        "The MCP endpoint, such as https://mcp.example.com/mcp.",
    )]);
    let basics = [
        field(
            "name",
            "Name",
            Input::Text,
            "Optional. The default is derived from the URL.",
        ),
        field(
            "interval",
            "Interval",
            Input::Text,
            "Optional. From 10s to 24h for each agent.",
        ),
        field(
            "labels",
            "Labels",
            Input::Text,
            "Optional, such as team=docs, env=prod.",
        ),
    ];
    form.row(basics.into_iter().skip(usize::from(name.is_some())));
    credential::declare(&mut form, stored);
    declare_login(&mut form);
    calls::declare(&mut form, stored);
    form.content.buttons.extend(
        form.visit
            .has_scope(Scope::Probe)
            .then_some(("probe", "Run a trial probe")),
    );
    form.content.buttons.push(("save", "Save monitor"));
    let header = format!("/headers/{}", credential::chosen_header(&form, stored));
    for error in failure.iter_mut().flat_map(|it| &mut it.errors) {
        if error.pointer.starts_with("/headers/") && error.pointer != header {
            error.detail += " under Edit as YAML";
        }
    }
    form.show(failure).await
}

fn declare_login(form: &mut Form<'_>) {
    let check = Input::Checks(options([("true", "Check the login")]));
    let hint = "For a server with OAuth. Checks that a new user can begin a login, and needs no credential.";
    form.row([field("login_check", "Login", check, hint)]);
}

/// Saves the monitor and returns its name, or runs a trial probe.
async fn submit(
    form: &mut Form<'_>,
    name: Option<&str>,
    stored: &Value,
) -> Result<Option<MonitorId>, Failure> {
    let url: TargetUrl = form
        .get("url")
        .parse()
        .map_err(|it| Failure::field("/url", format!("{it}")))?;
    let id = match name.unwrap_or(form.get("name")) {
        "" => MonitorId::of_url(&url),
        name => name
            .parse()
            .map_err(|it| Failure::field("/name", format!("{it}")))?,
    };
    let mut spec = stored.as_object().cloned().unwrap_or_default();
    form.copy(&["url", "interval"], &mut spec);
    // A stored label can contain a comma.
    if form.get("labels") != typed(&stored["labels"]) {
        spec.insert("labels".to_owned(), form.labels()?);
    }
    spec.insert("calls".to_owned(), calls::read(form, stored)?.into());
    spec.insert(
        "login_check".to_owned(),
        (form.get("login_check") == "true").into(),
    );
    credential::apply(form, stored, &mut spec)?;
    let (generation, is_trial) = (
        name.map_or(0, |_| form.generation()),
        form.get("action") == "probe",
    );
    let applied = apply(form, id.as_str(), &spec, generation, is_trial).await?;
    if is_trial {
        trial::run(form, name, spec).await?;
    }
    Ok((!is_trial).then_some(applied.id))
}

/// Stores a monitor if it has `generation`, which is 0 for a new one. The form shows the warnings.
pub(super) async fn apply(
    form: &mut Form<'_>,
    name: &str,
    spec: &Map<String, Value>,
    generation: u64,
    dry_run: bool,
) -> Result<AppliedMonitor, Failure> {
    let request = json!({ "monitors": [{ "name": name, "spec": spec, "if_generation": generation }], "dry_run": dry_run });
    let mut outcome: ApplyOutcome = decode(form.visit.api.post("/apply", &request).await?).await?;
    if let Some(problem) = outcome.failure.map(|it| it.problem) {
        let status = StatusCode::from_u16(problem.status).map_err(Failure::internal)?;
        return Err(Failure {
            errors: problem.errors,
            ..Failure::new(status, problem.detail)
        });
    }
    let applied = outcome
        .monitors
        .pop()
        .ok_or_else(|| Failure::internal("the batch has no result"))?;
    // The monitor's page has those about the size of the fleet, which this form cannot change.
    let warnings = applied.warnings.iter().map(|it| it.detail.clone());
    form.content
        .warnings
        .extend(warnings.filter(|it| !it.starts_with("verdicts rest on weak")));
    Ok(applied)
}
