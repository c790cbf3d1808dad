//! The open incidents that a monitor's verdict does not show.

use api_types::incidents::{Incident, IncidentList, MemberState};
use api_types::status::Status;
use model::verdict::Verdict;

use crate::api::{Options, Request};
use crate::table::text;

/// Returns the newest unresolved incidents. The status is still worth showing if they cannot be read.
pub(super) async fn open_incidents(api: &Options) -> Vec<Incident> {
    let request = Request::get("/api/v1/incidents?state=open,acknowledged&limit=100");
    let list: Result<IncidentList, _> = api.call(&request).await;
    list.map(|list| list.incidents).unwrap_or_default()
}

/// Describes each incident in which a monitor fails although it seems healthy.
pub(super) fn of(status: &Status, incidents: &[Incident]) -> Vec<String> {
    let seems_healthy = status.verdict == Verdict::Up || status.is_ignored;
    let real = incidents
        .iter()
        .filter(|incident| seems_healthy && !incident.drill);
    let lines = real.filter_map(|incident| {
        let member = incident
            .members
            .iter()
            .find(|member| member.monitor == status.monitor)?;
        let line = format!("{} #{}: {}", incident.severity, incident.id, member.title);
        (member.state == MemberState::Failing).then(|| text(line))
    });
    lines.collect()
}
