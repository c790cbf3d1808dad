//! The pages that list, plan and cancel maintenance.

use api_types::maintenance::{MaintenanceList, MaintenancePeriod};
use axum::Extension;
use axum::extract::Path;
use http::{Request, StatusCode};
use pages::internal::{Input, MaintenancePage};
use serde_json::{Map, Value};

use crate::access::keys::Scope;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::form::{Form, field};
use crate::web::visit::{Page, Visit, done};

const LIST: (&str, &str) = ("/ui/maintenance", "Maintenance");

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let list: MaintenanceList = visit.api.get("/maintenance").await?;
    visit.render(&MaintenancePage {
        frame: visit.frame("").await?,
        periods: &list.periods,
    })
}

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Write,
        "/ui/maintenance/new",
        "Plan maintenance",
        LIST,
    )?;
    form.content.intro =
        "The monitors do not alert during it. A server that is still down at its end alerts then.";
    form.select_monitors();
    form.row([
        field("from", "Start", Input::DateTime, "Empty means now."),
        field("for", "Duration", Input::Text, "Such as 30m or 2h."),
        field(
            "until",
            "Or end",
            Input::DateTime,
            "At most 7 days after the start.",
        ),
        field(
            "time_zone",
            "Time zone",
            Input::TimeZone,
            "Such as Europe/Berlin or UTC.",
        ),
    ]);
    form.row([field(
        "reason",
        "Reason",
        Input::Text,
        "Optional. Only your team sees it.",
    )]);
    form.row([field(
        "public_text",
        "Public text",
        Input::Prose,
        "Optional. Status pages show the maintenance from 14 days before its start.",
    )]);
    form.content.buttons = vec![("save", "Plan maintenance")];
    if !visit.is_submission() {
        form.values.add("monitors", visit.query.get("monitors"));
        return form.show(None).await;
    }
    match plan(&form).await {
        Ok(period) if period.warnings.is_empty() => done(LIST.0, "planned"),
        Ok(_) => done(LIST.0, "unannounced"),
        Err(failure) if failure.status == StatusCode::NOT_FOUND => {
            form.show(Some(Failure::field("/monitors", failure.detail)))
                .await
        }
        Err(failure) => form.show(Some(failure)).await,
    }
}

async fn plan(form: &Form<'_>) -> Result<MaintenancePeriod, Failure> {
    if form.get("for").is_empty() == form.get("until").is_empty() {
        return Err(Failure::field("/for", "Give either a duration or an end."));
    }
    let mut request = Map::new();
    form.copy(
        &["from", "for", "until", "time_zone", "reason", "public_text"],
        &mut request,
    );
    let mut request = Value::from(request);
    (request["monitors"], request["labels"]) = (form.list("monitors").into(), form.labels()?);
    decode(form.visit.api.post("/maintenance", &request).await?).await
}

pub(super) async fn cancel(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let path = format!("/maintenance/{}", encode(&id));
    let mut form = Form::new(
        &visit,
        Scope::Write,
        &format!("/ui{path}/cancel"),
        "Cancel this maintenance?",
        LIST,
    )?;
    if visit.is_submission() {
        visit
            .api
            .send(Request::delete(format!("/api/v1{path}")), None)
            .await?;
        return done(LIST.0, "cancelled");
    }
    let list: MaintenanceList = visit.api.get("/maintenance").await?;
    let period = list.periods.iter().find(|it| it.id.as_ref() == Some(&id));
    let period = period.ok_or_else(|| {
        Failure::new(
            StatusCode::NOT_FOUND,
            "This maintenance has ended or was cancelled.",
        )
    })?;
    let [from, until] =
        [period.from, period.until].map(|it| it.0.strftime("%F %H:%M UTC").to_string());
    form.content.warnings.push(format!(
        "From {from} to {until}, these monitors then alert as usual: {}.",
        period.monitors.join(", ")
    ));
    form.content.buttons = vec![("cancel", "Cancel maintenance")];
    form.show(None).await
}
