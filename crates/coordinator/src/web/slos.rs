//! The pages of SLOs, and their monthly reports.

use api_types::slos::{CheckedSlo, CheckedSloList};
use axum::Extension;
use axum::extract::Path;
use pages::{SloPage, SlosPage};

use super::client::{encode, with_query};
use super::visit::{Page, Visit};

/// Maximum number of SLOs in the list that get a burn-down chart.
const MAX_CHARTS: usize = 30;

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let mut list: CheckedSloList = visit.api.get("/slo-statuses").await?;
    for slo in list.slos.iter_mut().take(MAX_CHARTS) {
        if let Some(complete) = visit
            .api
            .find(&status_path(&slo.status.name, "", ""))
            .await?
        {
            *slo = complete;
        }
    }
    let frame = visit.frame("/ui/slos").await?;
    let slos = Vec::from_iter(list.slos.into_iter().map(CheckedSlo::into_current));
    visit.render(&SlosPage { frame, slos: &slos })
}

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = status_path(&name, visit.query.get("month"), "");
    let checked: CheckedSlo = visit.api.get(&path).await?;
    let (login_only, slo) = (&checked.login_only.clone(), checked.into_current());
    let url = visit.url(&format!("/ui/slos/{}", encode(&name)), &["month"]);
    let frame = visit.frame(&url).await?;
    visit.render(&SloPage {
        frame,
        slo: &slo,
        login_only,
    })
}

pub(super) async fn report(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = status_path(&name, visit.query.get("month"), "csv");
    visit.api.fetch(&path).await
}

fn status_path(name: &str, month: &str, format: &str) -> String {
    let path = format!("/slos/{}/status", encode(name));
    with_query(&path, &[("month", month), ("format", format)])
}
