//! The pages that list, plan, edit and cancel maintenance.

use api_types::maintenance::{MaintenanceList, MaintenancePeriod, MaintenancePlan};
use axum::Extension;
use axum::extract::Path;
use http::{Request, StatusCode};
use pages::{Input, MaintenancePage};
use serde_json::json;

use crate::access::keys::Scope;
use crate::monitors::maintenance::overlaps;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::joined;
use crate::web::form::{Form, field, options};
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
    if !visit.is_submission() {
        form.values.add("monitors", visit.query.get("monitors"));
    }
    form.content.links = vec![("/ui/corrections".to_owned(), "Corrections")];
    declare(&mut form, "Plan maintenance");
    run(form, None).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let action = format!("/ui/maintenance/{}/edit", encode(&id));
    let mut form = Form::new(&visit, Scope::Write, &action, "Edit maintenance", LIST)?;
    let old = find(&visit, &id).await;
    // Maintenance has no generation, so only its content shows a change.
    form.start_with(old.as_ref().map(values).unwrap_or_default(), 1);
    declare(&mut form, "Save maintenance");
    let unchanged = old.and_then(|old| {
        form.check_unchanged(&json!({ "generation": 1, "spec": old }))
            .map(|()| old)
    });
    match unchanged {
        Ok(old) => run(form, Some(&old)).await,
        Err(failure) if visit.is_submission() => form.show(Some(failure)).await,
        Err(failure) => Err(failure),
    }
}

async fn find(visit: &Visit, id: &str) -> Result<MaintenancePeriod, Failure> {
    let list: MaintenanceList = visit.api.get("/maintenance").await?;
    let detail =
        "This maintenance has ended, or was changed or cancelled. Open it again from the list.";
    overlaps::find(list.periods, id).ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, detail))
}

fn values(period: &MaintenancePeriod) -> Fields {
    let zone = period.time_zone.as_deref().unwrap_or("UTC");
    let [from, until] = [period.from, period.until]
        .map(|it| joined(it.0.in_tz(zone).map(|it| it.strftime("%FT%H:%M"))));
    let length = period.until.0.duration_since(period.from.0);
    let end = if length.as_hours() < 24 && length.subsec_nanos() == 0 {
        ("for", format!("{length:#}").replace(' ', ""))
    } else {
        ("until", until)
    };
    Fields::of([
        ("monitors", joined(&period.monitors)),
        ("from", from),
        end,
        ("time_zone", zone.to_owned()),
        ("repeat", joined(&period.repeat)),
        ("reason", joined(&period.reason)),
        ("public_text", joined(&period.public_text)),
    ])
}

fn declare(form: &mut Form<'_>, button: &'static str) {
    form.content.intro =
        "The monitors do not alert during it. A server that is still down at its end alerts then.";
    form.select_monitors();
    form.section("Schedule", "");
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
    let repeats = options([
        ("", "Never"),
        ("daily", "Every day"),
        ("weekly", "Every week"),
    ]);
    form.row([field(
        "repeat",
        "Repeat",
        Input::Select(repeats),
        "At the same local time, until it is cancelled.",
    )]);
    form.section("Explanation", "You can leave both fields empty.");
    form.row([field(
        "reason",
        "Reason",
        Input::Text,
        "Only your team sees it.",
    )]);
    form.row([field(
        "public_text",
        "Public text",
        Input::Prose,
        "Status pages show the maintenance from 14 days before its start.",
    )]);
    form.content.buttons = vec![("save", button)];
}

async fn run(mut form: Form<'_>, old: Option<&MaintenancePeriod>) -> Page {
    if !form.visit.is_submission() {
        return form.show(None).await;
    }
    match plan(&form, old).await {
        Ok(period) if period.warnings.is_empty() => {
            done(LIST.0, old.map_or("planned", |_| "saved"))
        }
        Ok(period)
            if period
                .warnings
                .iter()
                .all(|it| it.pointer == "/public_text") =>
        {
            done(LIST.0, "unannounced")
        }
        Ok(period) => {
            "The maintenance was saved".clone_into(&mut form.content.title);
            form.content
                .warnings
                .extend(period.warnings.into_iter().map(|it| it.detail));
            form.content.links = vec![(LIST.0.to_owned(), "Show all maintenance")];
            form.content.buttons.clear();
            form.show(None).await
        }
        Err(failure) if failure.status == StatusCode::NOT_FOUND => {
            form.show(Some(Failure::field("/monitors", failure.detail)))
                .await
        }
        Err(failure) => form.show(Some(failure)).await,
    }
}

async fn plan(
    form: &Form<'_>,
    old: Option<&MaintenancePeriod>,
) -> Result<MaintenancePeriod, Failure> {
    if form.get("for").is_empty() == form.get("until").is_empty() {
        return Err(Failure::field("/for", "Give either a duration or an end."));
    }
    let mut request = MaintenancePlan::default();
    request.monitors = form.read_list("monitors")?;
    form.update_pairs("labels", &mut request.labels)?;
    (request.from, request.until) = (form.text("from"), form.text("until"));
    (request.duration, request.repeat) = (form.read("for")?, form.read("repeat")?);
    (request.reason, request.public_text) = (form.text("reason"), form.text("public_text"));
    request.time_zone = form.text("time_zone");
    request.replaces = old.and_then(|it| it.id.clone());
    if let Some(old) = old.filter(|_| form.is_untouched("time_zone")) {
        request.time_zone.clone_from(&old.time_zone);
        for (name, typed, exact) in [
            ("from", &mut request.from, old.from),
            ("until", &mut request.until, old.until),
        ] {
            match typed {
                // The field has no seconds, and its time can occur twice when the clocks go back.
                Some(text) if form.is_untouched(name) => *text = exact.0.to_string(),
                Some(_) => request.time_zone = form.text("time_zone"),
                None => {}
            }
        }
    }
    decode(form.visit.api.post("/maintenance", &json!(request)).await?).await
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
        let request = Request::delete(format!("/api/v1{path}"));
        return match visit.api.send(request, None).await {
            Ok(_) => done(LIST.0, "cancelled"),
            Err(failure) => form.show(Some(failure)).await,
        };
    }
    let period = find(&visit, &id).await?;
    if period.repeat.is_some() {
        form.content.intro = "This also cancels all later periods of the series.";
    }
    let [from, until] =
        [period.from, period.until].map(|it| it.0.strftime("%F %H:%M UTC").to_string());
    let times = period
        .as_entered()
        .unwrap_or_else(|| format!("{from} to {until}"));
    form.content.warnings.push(format!(
        "From {times}, these monitors then alert as usual: {}.",
        period.monitors.join(", ")
    ));
    form.content.buttons = vec![("cancel", "Cancel maintenance")];
    form.show(None).await
}
