//! Says where an incident's fault is, and where it is not.

use std::collections::BTreeSet;

use api_types::incidents::{Incident, IncidentEvidence, WitnessState};
use model::verdict::Verdict;
use verdict::{Area, EVERYWHERE, Sides, Site};

use crate::state::is_path;
use crate::title::names;

/// Starts the scope of an incident about an agent's own network.
const UPLINK: &str = "uplink:";

/// Returns the scope of an incident about an agent's own network.
#[must_use]
pub fn uplink_scope(agent: &str) -> String {
    format!("{UPLINK}{agent}")
}

/// Reads the result of [`uplink_scope`].
#[must_use]
pub fn uplink_agent(scope: Option<&str>) -> Option<&str> {
    scope?.strip_prefix(UPLINK)
}

/// Returns the CDN locations or addresses that a scope names.
pub fn edges(scope: Option<&str>) -> impl Iterator<Item = &str> {
    let parts = scope.unwrap_or_default().split(" + ");
    parts.map_while(|part| part.strip_prefix("edge:"))
}

/// Returns the agents on each side of the fault that the evidence shows.
#[must_use]
pub fn sides(evidence: &IncidentEvidence) -> Sides<'_> {
    let sites = |state: WitnessState| {
        // An agent that has been removed has no location.
        let witnesses = evidence
            .witnesses
            .iter()
            .filter(|witness| witness.state == state && !witness.region.is_empty());
        witnesses
            .map(|witness| Site {
                agent: &witness.agent,
                region: &witness.region,
                provider: &witness.provider,
            })
            .collect()
    };
    Sides {
        affected: sites(WitnessState::Failing),
        unaffected: sites(WitnessState::Ok),
    }
}

/// Returns the sides of an incident that affects only some agents.
#[must_use]
pub fn regional_sides(incident: &Incident) -> Option<Sides<'_>> {
    let evidence = incident.evidence.as_ref()?;
    let scope = incident.scope.as_deref();
    // Which agents meet a bad address is a matter of chance.
    let is_about_addresses = incident.regions.is_empty() && edges(scope).next().is_some();
    if scope == Some(EVERYWHERE) || is_about_addresses {
        return None;
    }
    let is_regional = matches!(
        evidence.verdict.known(),
        Some(Verdict::Regional | Verdict::Partial)
    ) || is_path(incident.reason.as_deref(), incident.scope.as_deref());
    Some(sides(evidence)).filter(|sides| is_regional && !sides.affected.is_empty())
}

/// Sets the `place` of an incident that leaves the coordinator, and of each member that has its scope.
pub fn add_place(incident: &mut Incident) {
    incident.place = regional_sides(incident).and_then(|sides| sides.label());
    for member in &mut incident.members {
        let has_scope = member.scope == incident.scope;
        member.place = incident.place.clone().filter(|_| has_scope);
    }
}

/// Names the place of a fault for a title, such as `eu`, `aws (eu, us)` or `agent us-1`.
#[must_use]
pub fn place_name(sides: &Sides) -> String {
    let place = sides.place();
    let noun = if place.iter().all(|area| matches!(area, Area::Region(_))) {
        "regions"
    } else {
        "places"
    };
    names(&words(place, &sides.affected), noun)
}

/// Names each part of the place of a fault.
#[must_use]
pub fn affected_places(sides: &Sides) -> Vec<String> {
    words(sides.place(), &sides.affected)
}

/// Names the places without the fault: by provider if providers have it, and otherwise by region.
#[must_use]
pub fn unaffected_places(sides: &Sides) -> Vec<String> {
    let is_by_provider = sides
        .place()
        .iter()
        .all(|area| matches!(area, Area::Provider(_)));
    let areas = sides.unaffected.iter().map(|site| {
        let area = if is_by_provider {
            Area::Provider(site.provider.to_owned())
        } else {
            Area::Region(site.region.to_owned())
        };
        if sides.affected.iter().any(|site| area.contains(site)) {
            Area::Agent(site.agent.to_owned())
        } else {
            area
        }
    });
    words(BTreeSet::from_iter(areas), &sides.unaffected)
}

fn words(areas: impl IntoIterator<Item = Area>, sites: &[Site]) -> Vec<String> {
    /// A provider's regions are counted if there are more.
    const MAX_REGIONS: usize = 3;
    let describe = |area: Area| {
        let regions = BTreeSet::from_iter(
            sites
                .iter()
                .filter(|site| area.contains(site))
                .map(|site| site.region),
        );
        match area {
            Area::Region(name) => name,
            Area::Provider(name) if regions.len() > MAX_REGIONS => {
                format!("{name} ({} regions)", regions.len())
            }
            Area::Provider(name) => format!("{name} ({})", Vec::from_iter(regions).join(", ")),
            Area::Agent(name) => format!("agent {name}"),
        }
    };
    areas.into_iter().map(describe).collect()
}
