//! The forms that open an incident, and that mark one as a false alarm.

use api_types::failures::{IncidentDetail, NewFalseAlarm};
use api_types::incidents::NewIncident;
use api_types::status_pages::ChangedIncident;
use axum::Extension;
use axum::extract::Path;
use http::Request;
use pages::Input;
use serde_json::json;

use crate::access::keys::Scope;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Respond,
        "/ui/incidents/new",
        "New incident",
        ("/ui/incidents", "Incidents"),
    )?;
    form.content.intro = "Announce a problem that probes do not see. It alerts your channels, and stays open until you resolve it.";
    form.content.links = vec![(
        "/ui/corrections/new?kind=outage".to_owned(),
        "Declare a past outage",
    )];
    let severities = Input::Select(options([("critical", "Critical"), ("warning", "Warning")]));
    form.row([
        field(
            "title",
            "Title",
            Input::Text,
            "One line, such as Search returns old results.",
        ),
        field(
            "severity",
            "Severity",
            severities,
            "A critical incident needs attention now.",
        ),
    ]);
    form.row([form.monitor_picker(
        "monitors",
        "Monitors",
        "They select the routes and the status pages.",
    )]);
    form.section("First update", "You can also add notes later.");
    form.row([field("note", "Note", Input::Prose, "")]);
    let public = Input::Checks(options([("true", "Publish the note on status pages")]));
    form.row([field("public", "Visibility", public, "")]);
    form.content.buttons = vec![("save", "Open incident")];
    if !visit.is_submission() {
        return form.show(None).await;
    }
    match open(&form).await {
        Ok(it) => done(
            &format!("/ui/incidents/{}", it.incident.id),
            if it.warnings.is_empty() {
                "opened"
            } else {
                "unpublished"
            },
        ),
        Err(failure) => form.show(Some(failure)).await,
    }
}

async fn open(form: &Form<'_>) -> Result<ChangedIncident, Failure> {
    let given = |name| Some(form.get(name).to_owned()).filter(|it| !it.is_empty());
    let severity = given("severity").map(|it| it.parse()).transpose();
    let request = NewIncident {
        title: given("title"),
        monitors: form
            .list("monitors")
            .into_iter()
            .map(str::to_owned)
            .collect(),
        severity: severity
            .map_err(|_| Failure::field("/severity", "Choose one of the options."))?,
        note: given("note"),
        public: form.get("public") == "true",
        ..NewIncident::default()
    };
    decode(form.visit.api.post("/incidents", &json!(request)).await?).await
}

pub(super) async fn false_alarm(Extension(visit): Extension<Visit>, Path(id): Path<u64>) -> Page {
    let (parent, path) = (
        format!("/ui/incidents/{id}"),
        format!("/incidents/{id}/false-alarm"),
    );
    let mut form = Form::new(
        &visit,
        Scope::Respond,
        &format!("/ui{path}"),
        "False alarm",
        (&parent, &format!("Incident {id}")),
    )?;
    let detail: IncidentDetail = visit.api.get(&format!("/incidents/{id}")).await?;
    let mut values = Fields::default();
    form.content.buttons = vec![("save", "Mark as a false alarm")];
    if let Some(mark) = &detail.incident.false_alarm {
        values.add("reason", &mark.reason);
        form.content.buttons = vec![("save", "Save reason"), ("remove", "Remove the mark")];
    }
    form.start_with(values, 1);
    form.content.intro = "Status pages, reports and SLOs omit a false alarm and its downtime. The probe results stay, and you can remove the mark later.";
    form.row([field(
        "reason",
        "Reason",
        Input::Prose,
        "Why users were not affected. It is not public.",
    )]);
    let stale = form
        .check_unchanged(&json!({ "generation": 1, "spec": detail.incident.false_alarm }))
        .err();
    if !visit.is_submission() || stale.is_some() {
        return form.show(stale).await;
    }
    let mut mark = NewFalseAlarm::default();
    form.get("reason").clone_into(&mut mark.reason);
    let (request, body) = match form.get("action") {
        "remove" => (Request::delete(format!("/api/v1{path}")), None),
        _ => (Request::put(format!("/api/v1{path}")), Some(json!(mark))),
    };
    match visit.api.send(request, body.as_ref()).await {
        Ok(_) => done(&parent, "saved"),
        Err(failure) => form.show(Some(failure)).await,
    }
}
