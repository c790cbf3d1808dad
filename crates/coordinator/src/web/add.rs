//! The form that adds a monitor, optionally after a trial probe.

use api_types::FieldError;
use api_types::monitors::Monitor;
use api_types::probes::RegionalProbe;
use axum::Extension;
use http::{Request, StatusCode, header};
use pages::{AddMonitorPage, MonitorForm};
use serde_json::{Map, Value};

use super::client::{decode, encode};
use super::failure::Failure;
use super::monitor::run_probe;
use super::visit::{Page, Visit, done};

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    page(&visit, &MonitorForm::default(), &[], None).await
}

pub(super) async fn submit(Extension(visit): Extension<Visit>) -> Page {
    let field = |name| visit.form.get(name).to_owned();
    let form = MonitorForm {
        url: field("url"),
        name: field("name"),
        interval: field("interval"),
        labels: field("labels"),
        action: field("action"),
    };
    let failure = if form.action == "probe" {
        match trial(&visit, &form).await {
            Ok(trial) => return page(&visit, &form, &[], Some(&trial)).await,
            Err(failure) => failure,
        }
    } else {
        match create(&visit, &form, false).await {
            Ok(monitor) => return done(&format!("/ui/monitors/{}", monitor.id), "added"),
            Err(failure) => failure,
        }
    };
    let status = failure.status;
    let mut response = page(&visit, &form, &field_errors(failure), None).await?;
    *response.status_mut() = status;
    Ok(response)
}

async fn page(
    visit: &Visit,
    form: &MonitorForm,
    errors: &[FieldError],
    trial: Option<&RegionalProbe>,
) -> Page {
    let frame = visit.frame("").await?;
    visit.render(&AddMonitorPage {
        frame,
        form,
        errors,
        trial,
    })
}

/// Checks that the monitor could be saved, and then probes its URL.
async fn trial(visit: &Visit, form: &MonitorForm) -> Result<RegionalProbe, Failure> {
    create(visit, form, true).await?;
    let spec = Map::from_iter([("url".to_owned(), form.url.trim().into())]);
    run_probe(visit, spec).await
}

/// Creates the monitor. Fails if one with the same name exists.
async fn create(visit: &Visit, form: &MonitorForm, dry_run: bool) -> Result<Monitor, Failure> {
    let mut spec = Map::new();
    spec.insert("url".to_owned(), form.url.trim().into());
    spec.insert("labels".to_owned(), labels(&form.labels)?.into());
    if !form.interval.trim().is_empty() {
        spec.insert("interval".to_owned(), form.interval.trim().into());
    }
    let request = match form.name.trim() {
        "" => Request::post(format!("/api/v1/monitors?dry_run={dry_run}")),
        name => Request::put(format!(
            "/api/v1/monitors/{}?dry_run={dry_run}",
            encode(name)
        )),
    };
    let request = request.header(header::IF_NONE_MATCH, "*");
    decode(visit.api.send(request, Some(&spec.into())).await?).await
}

/// Parses labels such as `team=docs, env=prod`. The API validates their names and values.
fn labels(text: &str) -> Result<Map<String, Value>, Failure> {
    let invalid = |label: &str, problem: &str| {
        let detail = format!("labels: `{}` {problem}", model::text::line(label, 40));
        Failure::new(StatusCode::UNPROCESSABLE_ENTITY, detail)
    };
    let mut labels = Map::new();
    for label in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let pair = label.split_once('=');
        let (name, value) = pair.ok_or_else(|| invalid(label, "has no value; write NAME=VALUE"))?;
        let name = name.trim();
        if labels
            .insert(name.to_owned(), value.trim().into())
            .is_some()
        {
            return Err(invalid(name, "is repeated; give each label once"));
        }
    }
    Ok(labels)
}

/// Assigns an error to the form's fields where possible.
fn field_errors(failure: Failure) -> Vec<FieldError> {
    if !failure.errors.is_empty() {
        return failure.errors;
    }
    let (field, detail) = match failure.detail.trim_start_matches('/').split_once(": ") {
        _ if failure.status == StatusCode::PRECONDITION_FAILED => (
            "name",
            "A monitor with this name already exists. Choose another name.",
        ),
        Some((field @ ("url" | "interval" | "labels"), detail)) => {
            (field, detail.trim_start_matches("url: "))
        }
        Some(_) | None => ("", failure.detail.as_str()),
    };
    vec![FieldError {
        pointer: format!("/{field}"),
        detail: detail.to_owned(),
    }]
}
