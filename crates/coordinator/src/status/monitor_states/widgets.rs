//! Chooses the report on a monitor's widgets that represents its agents.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use model::{RegionalWidgetFault, Widget, WidgetReport, WidgetState};
use verdict::Ms;

/// A probe is ignored if it is more than this many intervals older than the newest.
const MAX_AGE_INTERVALS: u64 = 3;

/// Returns the median report by state, so that its items show a broken widget only if more than half
/// of the agents find one. `probes` has the region, the start and the report of each agent's latest probe.
pub(super) fn combine<'a>(
    probes: impl Iterator<Item = (&'a str, Instant, Option<&'a WidgetReport>)> + Clone,
    regions: impl IntoIterator<Item = &'a str>,
    interval: Ms,
) -> Option<WidgetReport> {
    if probes.clone().all(|(_, _, report)| report.is_none()) {
        return None;
    }

    let newest = probes.clone().map(|(_, started, _)| started).max()?;
    let max_age = Duration::from_millis(MAX_AGE_INTERVALS * interval);
    let recent = probes.filter(|(_, started, _)| newest.duration_since(*started) <= max_age);
    let mut reports = Vec::from_iter(recent.map(|(region, _, report)| (region, report)));
    // An agent without a report neither confirms a fault nor ends one.
    reports.sort_by_key(|(_, report)| report.map_or(WidgetState::Suspected, WidgetReport::worst));

    let mut median = reports[(reports.len() - 1) / 2].1?.clone();
    median.regional = regional_fault(&reports, &median);
    let has_report = |region: &str| {
        reports
            .iter()
            .any(|(name, report)| *name == region && report.is_some())
    };
    median.unchecked_regions = regions
        .into_iter()
        .filter(|region| !has_report(region))
        .map(str::to_owned)
        .collect();
    Some(median)
}

/// Returns the worst fault that the `median` report does not have.
fn regional_fault(
    reports: &[(&str, Option<&WidgetReport>)],
    median: &WidgetReport,
) -> Option<RegionalWidgetFault> {
    let is_shared = |widget: &Widget| {
        median
            .items
            .iter()
            .any(|other| other.uri == widget.uri && other.state >= widget.state)
    };
    let faults = reports
        .iter()
        .flat_map(|(region, report)| {
            report
                .iter()
                .flat_map(|report| &report.items)
                .map(|widget| (*region, widget))
        })
        .filter(|(_, widget)| widget.state >= WidgetState::Suspected && !is_shared(widget));

    let (_, worst) = faults.clone().max_by_key(|(_, widget)| widget.state)?;
    let affected = faults.filter(|(_, widget)| widget.state == worst.state);
    let regions = BTreeSet::from_iter(affected.map(|(region, _)| region.to_owned()));
    Some(RegionalWidgetFault {
        regions: Vec::from_iter(regions),
        widget: worst.clone(),
    })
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
                .map(|(second, report)| ("eu", start + Duration::from_secs(*second), *report));
            assert_eq!(
                combine(timed, [], 10_000).map(|report| report.worst()),
                expected.map(WidgetReport::worst),
                "{probes:?}"
            );
        }

        for (in_us, regions) in [(ok, Some(vec!["eu".to_owned()])), (broken, None)] {
            let report = combine(
                [("eu", start, broken), ("us", start, in_us)].into_iter(),
                [],
                10_000,
            )
            .unwrap();
            assert_eq!(report.regional.map(|fault| fault.regions), regions);
        }
    }
}
