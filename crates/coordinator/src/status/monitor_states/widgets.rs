//! Chooses the report on a monitor's widgets that represents its agents.

use std::time::{Duration, Instant};

use model::internal::{WidgetReport, WidgetState};
use verdict::Ms;

/// A probe is ignored if it is more than this many intervals older than the newest.
const MAX_AGE_INTERVALS: u64 = 3;

/// Returns the median report by state, so that it shows a broken widget only if more than half of
/// the agents find one. `probes` has the start and the report of each agent's latest probe.
pub(super) fn majority<'a>(
    probes: impl Iterator<Item = (Instant, Option<&'a WidgetReport>)> + Clone,
    interval: Ms,
) -> Option<&'a WidgetReport> {
    if probes.clone().all(|(_, report)| report.is_none()) {
        return None;
    }
    let newest = probes.clone().map(|(started, _)| started).max()?;
    let max_age = Duration::from_millis(MAX_AGE_INTERVALS * interval);
    let recent = probes.filter(|(started, _)| newest.duration_since(*started) <= max_age);
    let mut reports = Vec::from_iter(recent.map(|(_, report)| report));
    // An agent without a report neither confirms a fault nor ends one.
    reports.sort_by_key(|report| report.map_or(WidgetState::Suspected, WidgetReport::worst));
    reports[(reports.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn broken_needs_more_than_half_of_the_recent_agents() {
        let [ok, broken] = ["ok", "broken"].map(|state| {
            let widget = json!({ "tool": "map", "uri": "ui://map", "state": state });
            serde_json::from_value::<WidgetReport>(json!({ "items": [widget] })).unwrap()
        });
        let (ok, broken) = (Some(&ok), Some(&broken));
        let start = tokio::time::Instant::now().into_std();
        for (probes, expected) in [
            (vec![], None),
            (vec![(0, broken)], broken),
            (vec![(0, broken), (0, None)], None),
            (vec![(0, broken), (0, ok), (0, broken)], broken),
            (vec![(30, broken), (0, ok)], ok),
            (vec![(31, broken), (0, ok)], broken),
        ] {
            let timed = probes
                .iter()
                .map(|(second, report)| (start + Duration::from_secs(*second), *report));
            assert_eq!(majority(timed, 10_000), expected, "{probes:?}");
        }
    }
}
