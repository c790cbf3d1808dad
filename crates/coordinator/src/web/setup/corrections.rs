//! The pages that list, declare and withdraw corrections of the past.

use std::collections::BTreeMap;

use api_types::{DeclaredCorrection, DeclaredCorrections, DeclaredState, NewCorrection};
use axum::Extension;
use axum::extract::Path;
use http::{Request, StatusCode};
use model::MonitorId;
use pages::Input;
use serde_json::json;

use crate::access::keys::Scope;
use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

const LIST: (&str, &str) = ("/ui/corrections", "Corrections");
const NEW: &str = "/ui/corrections/new";
/// Maximum number of corrections in the list.
const MAX_SHOWN: usize = 200;

fn heading(correction: &DeclaredCorrection) -> String {
    let kind = match correction.kind.known() {
        Some(DeclaredState::Maintenance) => "Maintenance",
        Some(DeclaredState::Outage) => "Outage",
        None => "Correction",
    };
    format!(
        "{kind} from {} to {} UTC",
        correction.from.0.strftime("%F %H:%M"),
        correction.until.0.strftime("%F %H:%M")
    )
}

fn details(correction: &DeclaredCorrection) -> String {
    format!(
        "For {}. Declared by {} on {}: {}",
        model::text::line(&correction.monitors.join(", "), 2000),
        correction.author,
        correction.declared_at.0.strftime("%F"),
        correction.reason
    )
}

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let parent = ("/ui/maintenance", "Maintenance");
    let mut form = Form::new(&visit, Scope::Read, LIST.0, LIST.1, parent)?;
    let DeclaredCorrections { corrections } = visit.api.get("/corrections").await?;
    form.content.intro = "Maintenance and outages that were declared afterwards. Reports and status pages include them.";
    if corrections.len() > MAX_SHOWN {
        form.content.warnings.push(format!(
            "These are the latest {MAX_SHOWN}. `parallax correction list` shows all."
        ));
    }

    let may_correct = visit.has_scope(Scope::Respond);
    let rows = corrections.iter().take(MAX_SHOWN).map(|correction| {
        let url = format!("{}/{}/withdraw", LIST.0, encode(&correction.id));
        let links = Vec::from_iter(may_correct.then_some((url, "Withdraw")));
        (heading(correction), details(correction), links)
    });
    form.content.lists = vec![(
        "In effect",
        "The past has not been corrected.",
        rows.collect(),
    )];
    form.content.links = Vec::from_iter(may_correct.then(|| (NEW.to_owned(), "Correct the past")));
    form.show(None).await
}

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(&visit, Scope::Respond, NEW, "Correct the past", LIST)?;
    if !visit.is_submission() {
        form.values.add("kind", visit.query.get("kind"));
    }
    declare_fields(&mut form);
    if !visit.is_submission() {
        return form.show(None).await;
    }
    match send(&form).await {
        Ok(()) => done(LIST.0, "past-corrected"),
        Err(failure) if failure.status == StatusCode::NOT_FOUND => {
            let failure = Failure::field("/monitors", failure.detail);
            form.show(Some(failure)).await
        }
        Err(failure) => form.show(Some(failure)).await,
    }
}

fn declare_fields(form: &mut Form<'_>) {
    form.content.intro = "This changes reports and status pages, and maintenance also changes SLOs. It sends no alert, and you can withdraw it later.";
    let kinds = options([("maintenance", "Maintenance"), ("outage", "An outage")]);
    form.row([field(
        "kind",
        "What happened",
        Input::Select(kinds),
        "Failures during maintenance are not downtime. An outage is downtime, whatever the probes saw.",
    )]);
    form.select_monitors();
    form.row([field(
        "deleted",
        "Deleted monitors",
        Input::Text,
        "Names, separated by commas.",
    )]);
    form.section("Period", "");
    form.row([
        field("from", "Start", Input::DateTime, "At most 400 days ago."),
        field("for", "Duration", Input::Text, "Such as 30m or 2h."),
        field("until", "Or end", Input::DateTime, "It must have passed."),
        field(
            "time_zone",
            "Time zone",
            Input::TimeZone,
            "Such as Europe/Berlin or UTC.",
        ),
    ]);
    form.section("Explanation", "");
    form.row([field(
        "reason",
        "Reason",
        Input::Text,
        "Reports show it with your name. Status pages do not.",
    )]);
    form.content.buttons = vec![("save", "Correct the past")];
}

async fn send(form: &Form<'_>) -> Result<(), Failure> {
    let mut request = NewCorrection {
        kind: form.read("kind")?.unwrap_or(DeclaredState::Maintenance),
        monitors: form.read_list("monitors")?,
        labels: BTreeMap::new(),
        from: form.get("from").to_owned(),
        until: form.text("until"),
        duration: form.read("for")?,
        time_zone: form.text("time_zone"),
        reason: form.get("reason").to_owned(),
    };
    let deleted: Vec<MonitorId> = form.read_list("deleted")?;
    request.monitors.extend(deleted);
    form.update_pairs("labels", &mut request.labels)?;
    form.visit.api.post("/corrections", &json!(request)).await?;
    Ok(())
}

pub(super) async fn withdraw(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let path = format!("/corrections/{}", encode(&id));
    let action = format!("/ui{path}/withdraw");
    let title = "Withdraw this correction?";
    let mut form = Form::new(&visit, Scope::Respond, &action, title, LIST)?;
    if visit.is_submission() {
        let request = Request::delete(format!("/api/v1{path}"));
        visit.api.send(request, None).await?;
        return done(LIST.0, "correction-withdrawn");
    }

    let DeclaredCorrections { corrections } = visit.api.get("/corrections").await?;
    let correction = corrections.iter().find(|correction| correction.id == id);
    let correction = correction
        .ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "This correction was withdrawn."))?;
    form.content.intro = "Reports, status pages and SLOs then have their earlier figures again.";
    let row = (heading(correction), details(correction), Vec::new());
    form.content.lists = vec![("Correction", "", vec![row])];
    form.content.buttons = vec![("withdraw", "Withdraw correction")];
    form.show(None).await
}
