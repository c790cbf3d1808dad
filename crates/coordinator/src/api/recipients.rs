//! The handler that reports who would be told about a monitor's outage.

use api_types::recipients::Recipients;
use axum::Json;
use axum::extract::{Extension, State};
use notify::report as recipient_report;

use super::Shared;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Problem};

pub(super) async fn show(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<Json<Recipients>, Problem> {
    let id = parse_id(&id)?;
    let row = state.monitors.status.summaries().get(id.as_str());
    let monitor = row.ok_or_else(|| Problem::no_monitor(id.as_str()))?.monitor;
    let mut report = recipient_report(
        &state.resources.snapshot(),
        &state.features.notifier.channel_health(),
        &monitor.name,
        &monitor.labels,
        monitor.is_paused,
    );
    // A key learns no more here than from the operations on channels, routes and deliveries.
    let is_restricted = caller.monitors.is_some();
    for recipient in report.outage.iter_mut().chain(&mut report.warning) {
        if is_restricted {
            (recipient.channel, recipient.channel_type, recipient.routes) = (None, None, None);
        }
        recipient
            .error
            .take_if(|_| is_restricted || !caller.is_admin);
    }
    Ok(Json(report))
}
