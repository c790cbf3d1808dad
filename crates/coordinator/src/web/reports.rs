//! The uptime report, and a monitor's status at a past time. Neither page refreshes itself.

use std::collections::BTreeMap;

use api_types::UptimeReport;
use axum::Extension;
use axum::extract::Path;
use pages::{PastStatusPage, ReportPage};

use super::client::{encode, with_query};
use super::failure::Failure;
use super::visit::{Page, Visit};

/// Returns `path` with the report's selection, and one more parameter.
fn url(visit: &Visit, path: &str, extra: (&str, &str)) -> String {
    // The form sends its month also if a date is chosen.
    let period: &[&str] = if visit.query.get("from").is_empty() {
        &["month", "to"]
    } else {
        &["from", "to"]
    };
    let names = [&["monitor"], period, &["time_zone"]].concat();
    let selection = Vec::from_iter(
        names
            .into_iter()
            .map(|name| (name, visit.query.get(name).trim_matches([' ', ',']))),
    );
    with_query(path, &[&selection[..], &[extra]].concat())
}

/// Returns the names of the monitors that were typed. The report itself shows display names, so those count too.
fn monitor_names(visit: &Visit) -> Result<String, Failure> {
    let summaries = visit.state().monitors.status.summaries();
    let mut by_display_name = None;
    let mut names = Vec::new();
    for typed in visit.query.get("monitor").split(',').map(str::trim) {
        if typed.is_empty() || summaries.has(typed) {
            names.push(typed.to_owned());
            continue;
        }
        let known = by_display_name.get_or_insert_with(|| display_names(visit));
        match known.get(&typed.to_lowercase()) {
            Some(found) => names.extend_from_slice(found),
            // The API also knows deleted monitors.
            None if model::monitor::is_id(typed) => names.push(typed.to_owned()),
            None => {
                let detail = format!("no monitor is called `{}`", model::text::line(typed, 64));
                return Err(Failure::field("/monitor", detail));
            }
        }
    }
    names.retain(|name| !name.is_empty());
    Ok(names.join(","))
}

/// Returns the monitors that the key may read, by their display name in lower case.
fn display_names(visit: &Visit) -> BTreeMap<String, Vec<String>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for row in visit.state().monitors.status.summaries().rows() {
        let name = row.monitor.name.to_string();
        let is_allowed = visit
            .key
            .monitors
            .as_ref()
            .is_none_or(|allowed| allowed.contains(&name));
        if is_allowed && let Some(shown) = visit.display_name(&name) {
            found.entry(shown.to_lowercase()).or_default().push(name);
        }
    }
    found
}

pub(super) async fn uptime(Extension(mut visit): Extension<Visit>) -> Page {
    let (typed, names) = (
        visit.query.get("monitor").to_owned(),
        monitor_names(&visit)?,
    );
    visit.query.set("monitor", names);

    let mut report: UptimeReport = visit
        .api
        .get(&url(
            &visit,
            "/report",
            ("cursor", visit.query.get("cursor")),
        ))
        .await?;
    for monitor in &mut report.monitors {
        if let Some(name) = visit.display_name(&monitor.monitor) {
            monitor.monitor = name;
        }
    }

    let next_url = report
        .next_cursor
        .as_deref()
        .map(|cursor| url(&visit, "/ui/report", ("cursor", cursor)));
    visit.render(&ReportPage {
        frame: visit.frame("").await?,
        report: &report,
        monitor: &typed,
        from: visit.query.get("from"),
        to: visit.query.get("to"),
        csv_url: &url(&visit, "/ui/report.csv", ("cursor", "")),
        next_url: next_url.as_deref(),
    })
}

pub(super) async fn csv(Extension(visit): Extension<Visit>) -> Page {
    visit
        .api
        .fetch(&url(&visit, "/report", ("format", "csv")))
        .await
}

pub(super) async fn past_status(
    Extension(visit): Extension<Visit>,
    Path(name): Path<String>,
) -> Page {
    let at = visit
        .time("at")?
        .map(|time| time.to_string())
        .unwrap_or_default();
    let path = format!("/monitors/{}/past-status", encode(&name));
    let status = visit
        .api
        .get(&with_query(
            &path,
            &[("at", &at), ("within", visit.query.get("within"))],
        ))
        .await?;

    visit.render(&PastStatusPage {
        frame: visit.frame("").await?,
        status: &status,
    })
}
