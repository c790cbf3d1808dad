//! The uptime report, and a monitor's status at a past time. Neither page refreshes itself.

use api_types::UptimeReport;
use axum::Extension;
use axum::extract::Path;
use pages::{PastStatusPage, ReportPage};

use super::client::{encode, with_query};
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

pub(super) async fn uptime(Extension(visit): Extension<Visit>) -> Page {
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
        monitor: visit.query.get("monitor"),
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
