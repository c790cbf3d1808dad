//! Warns when a monitor's `regions` and `agent_labels` select no agent or only outdated ones, or name
//! an unknown region.

use std::collections::BTreeSet;

use model::MonitorDefinition;
use model::monitor::FieldError;

use super::{Warning, list, unwatched};
use crate::fleet::regions::RegionFilter;
use crate::scheduling::assignment::{Members, Outdated, Selector};

/// The Jaro-Winkler similarity from which a region is suggested.
const MIN_SIMILARITY: f64 = 0.75;

/// Returns the warning about a monitor's selection of agents, if there is one. `has_agents` is
/// whether any agent is assigned to the monitor.
pub(crate) fn warning(
    spec: &MonitorDefinition,
    members: &Members,
    has_agents: bool,
) -> Option<Warning> {
    if members.locations.is_empty() {
        let cause = "no agents are enrolled; restart the coordinator with --local-agent, or \
                     add one with `parallax agents add`";
        return Some(unwatched("/regions", cause));
    }
    if let Some(outdated) = members.outdated(&Selector::of(spec)) {
        return Some(upgrade_warning(&outdated));
    }
    let filter = RegionFilter::new(&spec.regions);
    let all = members.locations.values();
    let known: BTreeSet<&str> = all.map(|location| location.region.as_str()).collect();
    let unknown = unknown_regions(&filter, &known);
    if has_agents {
        return unknown.map(|detail| FieldError::new("/regions", detail).into());
    }
    if !known.iter().any(|region| filter.allows(region)) {
        return unknown.map(|cause| unwatched("/regions", &cause));
    }
    if members.selected_by(spec).next().is_some() {
        // The assigner is about to assign these agents.
        return None;
    }
    if spec.agent_labels.is_empty() {
        let cause = format!(
            "all agents are private, and a private agent probes only the monitors that select it; \
             set `regions` (the agents are in {}) or `agent_labels`",
            list(&known)
        );
        return Some(unwatched("/regions", &cause));
    }
    Some(unwatched(
        "/agent_labels",
        &missing_labels(spec, &filter, members),
    ))
}

fn upgrade_warning(outdated: &Outdated) -> Warning {
    let pointer = format!("/{}", outdated.fields.first().unwrap_or(&"regions"));
    let advice = outdated.advice();
    if !outdated.are_standing_in {
        return unwatched(&pointer, &format!("its agents are too old; {advice}"));
    }

    let detail = format!(
        "some settings are not checked: {advice}. Until then, older agents probe without them. \
         Their failures count, but their successes end no tool's outage and promote no gate"
    );
    FieldError::new(pointer, detail).into()
}

/// Describes the regions that the monitor names but that have no agent.
fn unknown_regions(filter: &RegionFilter, known: &BTreeSet<&str>) -> Option<String> {
    let named = filter.named().iter().map(String::as_str);
    let unknown: Vec<&str> = named.filter(|name| !known.contains(name)).collect();
    if unknown.is_empty() {
        return None;
    }
    let describe = |name: &&str| match nearest(name, known) {
        Some(near) => format!("`{name}` (did you mean `{near}`?)"),
        None => format!("`{name}`"),
    };
    Some(format!(
        "no agent is in region {}; the regions with agents are {}; correct `regions`, or enrol an \
         agent there",
        list(unknown.iter().map(describe)),
        list(known)
    ))
}

/// Returns the known region that is most like `name`, if any is similar or shares its start.
fn nearest<'a>(name: &str, known: &BTreeSet<&'a str>) -> Option<&'a str> {
    let scored = known
        .iter()
        .map(|region| (strsim::jaro_winkler(name, region), *region));
    let similar = scored.filter(|(score, region)| {
        *score >= MIN_SIMILARITY || name.starts_with(region) || region.starts_with(name)
    });
    let best = similar.max_by(|a, b| a.0.total_cmp(&b.0));
    best.map(|(_, region)| region)
}

/// Describes the labels that the monitor requires, and those that the agents in its regions have.
fn missing_labels(spec: &MonitorDefinition, filter: &RegionFilter, members: &Members) -> String {
    let pair =
        |(name, value): (&String, &String)| model::text::line(&format!("{name}={value}"), 48);
    let agents = members.locations.values();
    let agents = agents.filter(|location| filter.allows(&location.region));
    let known: BTreeSet<String> = agents
        .flat_map(|location| &location.labels)
        .map(pair)
        .collect();
    let known = if known.is_empty() {
        "they have no labels".to_owned()
    } else {
        format!("their labels are {}", list(known))
    };
    format!(
        "no agent in its regions has all of the labels {}; {known}; correct `agent_labels`, or \
         enrol an agent with `parallax agents add --label`",
        list(spec.agent_labels.iter().map(pair))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_a_similar_region() {
        let known = BTreeSet::from(["eu", "us-east", "us-west"]);
        let table = [
            ("europe", Some("eu")),
            ("eu-central-1", Some("eu")),
            ("us-esat", Some("us-east")),
            ("us_west", Some("us-west")),
            ("tokyo", None),
        ];
        for (name, expected) in table {
            assert_eq!(nearest(name, &known), expected, "{name}");
        }
    }
}
