//! The forms that change one setting of a monitor from the page of an incident.

use api_types::monitors::ManagedBy;
use axum::Extension;
use axum::extract::Path;

use super::monitor::{self, Stored};
use crate::web::failure::Failure;
use crate::web::form::Form;
use crate::web::visit::{Page, Visit, done};

/// Starts a form that returns to the incident in the parameter `incident`.
pub(super) async fn open<'a>(
    visit: &'a Visit,
    name: &str,
    page: &str,
) -> Result<(Form<'a>, Stored), Failure> {
    let (mut form, stored) = monitor::open(visit, name, page).await?;
    if !form.content.action.is_empty() {
        form.content.action = visit.url(&form.content.action, &["kind", "incident"]);
    }
    if let Ok(id) = visit.query.get("incident").parse::<u64>() {
        form.content.parent = (format!("/ui/incidents/{id}"), format!("Incident #{id}"));
    }
    Ok((form, stored))
}

/// Returns whether a file defines the monitor, so that a lasting change belongs there.
pub(super) fn has_file(stored: &Stored) -> bool {
    stored.monitor.managed_by != ManagedBy::Api || stored.monitor.source.is_some()
}

/// Sets `fail_on_error_result`.
pub(super) async fn page_on_errors(
    Extension(visit): Extension<Visit>,
    Path(name): Path<String>,
) -> Page {
    let (mut form, mut stored) = open(&visit, &name, "page-on-errors").await?;
    form.content.title = format!("Page when a tool of {name} returns an error");
    form.content.intro = "A result that is plainly an error then fails the probe. If the errors continue, a page replaces the warning.";
    form.content.buttons = vec![("save", "Page me for this")];
    if has_file(&stored) {
        let line = "Give the monitor this line in its file: `fail_on_error_result: true` in YAML, or `fail_on_error_result = true` in TOML.";
        form.content.warnings.push(line.to_owned());
    }
    if !visit.is_submission() {
        return form.show(None).await;
    }

    stored.spec.fail_on_error_result = Some(true);
    let Stored { monitor, spec } = &stored;
    let assignments = &visit.state().scheduling.assignments;
    match monitor::apply(&mut form, &monitor.id, spec, monitor.generation, false).await {
        // The monitor's page names the agents that must be upgraded before the setting applies.
        Ok(_) if assignments.outdated(&name).is_some() => {
            done(&format!("/ui/monitors/{}", monitor.id), "saved")
        }
        Ok(_) => done(&form.content.parent.0, "saved"),
        Err(failure) => form.show(Some(failure)).await,
    }
}
