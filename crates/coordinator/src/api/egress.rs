//! The handler that lists the agents' egress addresses.

use api_types::egress::Egress;
use axum::Json;
use axum::extract::{RawQuery, State};

use super::Shared;
use super::history::invalid_query;
use super::problem::Problem;
use crate::fleet::egress::{self, Candidate};
use crate::identity::roster;

pub(super) async fn list(
    State(state): Shared,
    RawQuery(query): RawQuery,
) -> Result<Json<Egress>, Problem> {
    let (mut regions, mut includes_private) = (Vec::new(), false);
    for (name, value) in url::form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match (&*name, &*value) {
            ("region", _) => regions.extend(value.split(',').map(str::to_lowercase)),
            ("private", "true" | "false") => includes_private = value == "true",
            ("private", _) => return Err(invalid_query("private: must be true or false")),
            // Ignoring a misspelt filter would open a firewall to more agents than intended.
            (_, _) => {
                let name = model::text::line(&name, 40);
                let detail = format!("{name}: unknown parameter; use region or private");
                return Err(invalid_query(detail));
            }
        }
    }
    let mut observed = egress::observed(&state.store).await?;
    let members = roster::members(&state.store).await?.into_iter();
    let members = members.filter(|member| member.revoked_at_ms.is_none());
    let candidates = members.map(|mut member| Candidate {
        // The last connection of a locked agent may have come from a copy of its state.
        observed: (observed.remove(&member.location.agent))
            .filter(|_| member.locked_at_ms.is_none()),
        declared: member.location.labels.remove(egress::LABEL),
        id: member.location.agent,
        region: member.location.region,
    });
    let is_wanted =
        |it: &Candidate| regions.is_empty() || regions.contains(&it.region.to_lowercase());
    let candidates: Vec<_> = candidates.filter(is_wanted).collect();
    Ok(Json(egress::list(&candidates, includes_private)))
}
