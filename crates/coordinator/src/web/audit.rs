//! The page of the audit log.

use api_types::audit::AuditLog;
use axum::Extension;
use pages::AuditPage;

use super::client::with_query;
use super::visit::{Page, Visit};

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    let filter = ["actor", "action", "target"].map(|name| (name, visit.query.get(name).trim()));
    let limit = if visit.query.get("more").is_empty() {
        100
    } else {
        1000
    };
    let path = with_query(
        "/audit",
        &[&filter[..], &[("limit", &limit.to_string())]].concat(),
    );
    let log: AuditLog = visit.api.get(&path).await?;
    visit.render(&AuditPage {
        frame: visit.frame("").await?,
        entries: &log.entries,
        filter,
        limit,
    })
}
