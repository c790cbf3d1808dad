//! Finds the monitors and channels that the routes leave out, now or after a change.

use std::sync::Arc;
use std::time::Duration;

use notify::{Coverage, is_channel_used};
use resource::{ResourceSet, RouteSpec};
use serde_json::json;

use crate::web::cache::Cache;
use crate::web::failure::Failure;
use crate::web::form::typed::joined;
use crate::web::form::{Form, field};
use crate::web::visit::Visit;

/// The field that selects the channels of a catch-all route.
pub(super) const CATCH_ALL: &str = "catch_all";
/// Maximum number of monitors that a warning names.
const MAX_NAMED: usize = 30;
/// A pause can take this long to affect the warning. Other changes apply at once.
const MAX_AGE: Duration = Duration::from_secs(30);

/// The latest warning with its resources, by the version of the monitors' labels.
pub(in crate::web) type WarningCache = Cache<(Arc<ResourceSet>, Option<String>), 2>;

/// Describes the active monitors that `resources` do not cover, but `before` does if it is given.
async fn uncovered(
    visit: &Visit,
    resources: &ResourceSet,
    before: Option<Coverage>,
) -> Result<Option<String>, Failure> {
    let (coverage, status) = (
        Coverage::new(resources),
        visit.state().monitors.status.clone(),
    );
    if resources.channels.is_empty() || coverage.is_complete() {
        return Ok(None);
    }
    let describe = move || {
        let mut monitors = status.summaries().rows().map(|it| it.monitor).filter(|it| {
            let is_in = |coverage: &Coverage| coverage.covers(&it.name, &it.labels);
            !it.is_paused && !is_in(&coverage) && before.as_ref().is_none_or(is_in)
        });
        let named = Vec::from_iter(
            monitors
                .by_ref()
                .take(MAX_NAMED)
                .map(|it| it.name.to_string()),
        );
        let (names, more) = (joined(&named), monitors.count());
        match named.len() + more {
            0 => None,
            1 => Some(format!("1 monitor would match no route: {names}.")),
            count if more == 0 => Some(format!("{count} monitors would match no route: {names}.")),
            count => Some(format!(
                "{count} monitors would match no route: {names} and {more} more."
            )),
        }
    };
    tokio::task::spawn_blocking(describe)
        .await
        .map_err(Failure::internal)
}

/// Returns the warning about the current routes. A restricted key may not read routes, and gets none.
pub(in crate::web) async fn warning(visit: &Visit) -> Result<Option<String>, Failure> {
    if visit.key.monitors.is_some() {
        return Ok(None);
    }
    let (resources, summaries) = (
        visit.state().resources.snapshot(),
        visit.state().monitors.status.summaries(),
    );
    let version = format!("{} {}", summaries.labels_version(), summaries.len());
    if let Some(cached) = visit.web.coverage.get(&version, MAX_AGE)
        && Arc::ptr_eq(&cached.0, &resources)
    {
        return Ok(cached.1.clone());
    }
    let warning = uncovered(visit, &resources, None)
        .await?
        .map(|it| format!("In an outage, {it}"));
    visit
        .web
        .coverage
        .insert(&version, (resources, warning.clone()));
    Ok(warning)
}

/// Returns the channels that no route uses. The caller must have checked that the key may read channels.
pub(in crate::web) fn unused_channels(visit: &Visit) -> Vec<String> {
    let resources = visit.state().resources.snapshot();
    let names = resources.channels.keys();
    Vec::from_iter(
        names
            .filter(|name| !is_channel_used(&resources, name))
            .cloned(),
    )
}

/// Stores a route that matches every incident, under a name that is also free in `after`. Call this
/// before the change, so that no monitor is ever without a route.
pub(super) async fn add_catch_all(
    form: &mut Form<'_>,
    after: &ResourceSet,
    channels: Vec<String>,
) -> Result<(), Failure> {
    let before = form.visit.state().resources.snapshot();
    let name = std::iter::once("catch-all".to_owned())
        .chain((2_u32..).map(|number| format!("catch-all-{number}")))
        .find(|name| !before.routes.contains_key(name) && !after.routes.contains_key(name))
        .unwrap_or_default();

    let spec = json!(RouteSpec::new(channels));
    super::put(form.visit, "routes", &name, spec, None).await?;
    let note = format!("The route {name} was added.");
    form.content.warnings.push(note);
    Ok(())
}

/// Returns `true` if the routes may change to those in `after`. If monitors would lose their alerts,
/// the form first offers two buttons with `labels`: one adds a catch-all route, and one does not.
pub(super) async fn confirm(
    form: &mut Form<'_>,
    after: ResourceSet,
    labels: [&'static str; 2],
) -> Result<bool, Failure> {
    let before = form.visit.state().resources.snapshot();
    let Some(lost) = uncovered(form.visit, &after, Some(Coverage::new(&before))).await? else {
        return Ok(true);
    };
    let (action, channels) = (
        form.get("action"),
        form.read_list::<Vec<String>>(CATCH_ALL)?,
    );
    if action == "anyway" && form.get("uncovered") == lost {
        return Ok(true);
    }
    let wants_catch_all = action == "catch-all";
    if wants_catch_all && !channels.is_empty() {
        add_catch_all(form, &after, channels).await?;
        return Ok(true);
    }

    let mut fields = form.content.rows.iter().flatten();
    if !fields.any(|field| field.name == CATCH_ALL) {
        let picker = form.picker(CATCH_ALL, &Vec::from_iter(after.channels.into_keys()));
        let intro = "It sends the incidents of every monitor, even if another route matches too.";
        // The form's last section may be folded.
        form.section("Catch-all route", intro);
        form.row([field(CATCH_ALL, "Channels of the catch-all", picker, "")]);
    }
    form.content.warnings.push(format!(
        "Nothing has changed yet. After this change, {lost}"
    ));
    form.content.hidden.push(("uncovered".to_owned(), lost));
    form.content.buttons = vec![("catch-all", labels[0]), ("anyway", labels[1])];
    if wants_catch_all {
        return Err(Failure::field("/catch_all", "Select at least one channel."));
    }
    Ok(false)
}
