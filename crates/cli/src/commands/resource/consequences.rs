//! Finds what the deletion of a resource would break.

use api_types::resources::StoredRoutes;
use model::MonitorId;
use resource::{IncidentKind, Kind, RouteEvent, RouteSpec};
use serde_json::Value;

use crate::api::monitors::{self, Filter};
use crate::api::{Error, Options};
use crate::commands::delete;
use crate::table::{plural, text};

/// Returns a warning, or `None` if nothing depends on the resources.
pub(super) async fn of_deleting(
    api: &Options,
    kind: Kind,
    names: &[String],
) -> Result<Option<String>, Error> {
    let (all, _) = super::list(api, kind).await?;
    let deleted = all.iter().filter(|it| names.contains(&it.id)).count();
    Ok(match kind {
        _ if deleted == 0 => None,
        Kind::Route => unrouted(api, names).await?,
        // The coordinator refuses to delete a channel that a route names.
        Kind::Channel => (deleted == all.len())
            .then(|| "no channel would remain, so outages would send no alert".to_owned()),
        Kind::StatusPage => {
            Some("the page's public address, feeds and badges would stop working".to_owned())
        }
        Kind::Slo => None,
    })
}

/// Names the monitors whose outages only the deleted routes send.
async fn unrouted(api: &Options, names: &[String]) -> Result<Option<String>, Error> {
    let routes = delete::list::<StoredRoutes>(api, Kind::Route).await?;
    let routes = routes.iter().flat_map(|it| &it.routes);
    let routes = routes.filter(|it| it.spec.events.contains(&RouteEvent::Incident));
    let (deleted, kept): (Vec<_>, Vec<_>) = routes.partition(|it| names.contains(&it.id));
    if kept.is_empty() && !deleted.is_empty() {
        return Ok(Some(
            "no route for incidents would remain, so the default route would send all of them"
                .to_owned(),
        ));
    }
    let mut lost = Vec::new();
    for listed in monitors::list(api, &Filter::default()).await? {
        let sends = |route| sends_outages(route, &listed.monitor.id, &listed.raw["spec"]["labels"]);
        if deleted.iter().any(|it| sends(&it.spec)) && !kept.iter().any(|it| sends(&it.spec)) {
            lost.push(listed.monitor.id.to_string());
        }
    }
    let count = plural(lost.len() as u64, "monitor", "monitors");
    Ok((!lost.is_empty()).then(|| {
        format!(
            "outages of {count} would no longer send an alert: {}",
            text(lost.join(", "))
        )
    }))
}

fn sends_outages(route: &RouteSpec, monitor: &MonitorId, labels: &Value) -> bool {
    let matcher = &route.matcher;
    (matcher.kinds.is_empty() || matcher.kinds.contains(&IncidentKind::Availability))
        && (matcher.monitors.is_empty() || matcher.monitors.contains(monitor))
        && matcher
            .labels
            .iter()
            .all(|(name, value)| labels[name] == *value)
}
