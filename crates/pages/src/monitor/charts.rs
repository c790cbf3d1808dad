//! Selects the data of a monitor's charts.

use std::borrow::Cow;

use api_types::ended_at;

use super::MonitorPage;
use crate::charts::{Chart, RegionHistory, RoundTripHistory};
use crate::deploys::Named as _;
use crate::format::Text as _;
use crate::state::Stateful as _;

impl MonitorPage<'_> {
    /// Returns the lines of the latency chart. A page without the regions' history has one for all.
    pub(super) fn charted_regions(&self) -> Cow<'_, [RegionHistory]> {
        if !self.regions.is_empty() || self.histograms.is_empty() {
            return Cow::Borrowed(self.regions);
        }

        let points = self.histograms.iter().map(|histogram| {
            let ms = histogram.percentile(self.percentile.percent());
            (histogram.at, (ms, 0))
        });
        Cow::Owned(vec![RegionHistory {
            region: "All regions".to_owned(),
            points: points.collect(),
        }])
    }

    pub(super) fn latency_chart(&self, regions: &[RegionHistory]) -> Option<Chart> {
        let chart = Chart::latency(self.percentile, self.history, regions)?;
        Some(self.with_events(chart))
    }

    pub(super) fn phase_chart(&self) -> Option<Chart> {
        let title = "Median time of the chosen phase by region over time";
        let regions = self.region_phases?.charted();
        Some(self.with_events(Chart::by_region(title, self.history, regions)?))
    }

    pub(super) fn round_trips(&self) -> Vec<&RoundTripHistory> {
        let all = self
            .region_phases
            .map(|phases| &phases.history.round_trips[..]);
        RoundTripHistory::drawn(all.unwrap_or_default(), |agent| {
            self.status
                .witnesses
                .failing
                .iter()
                .any(|vote| vote.agent == *agent)
                || self
                    .status
                    .network_findings
                    .iter()
                    .any(|finding| finding.agents.contains(agent))
        })
    }
}

impl MonitorPage<'_> {
    /// Marks the deploys and incidents on a chart.
    fn with_events(&self, mut chart: Chart) -> Chart {
        for deploy in self.deploys {
            chart.add_marker(deploy.at, deploy.name().cut(10), &deploy.heading().cut(48));
        }
        for incident in self.incidents.iter().filter(|incident| !incident.drill) {
            let end = ended_at(incident).unwrap_or(self.history.to);
            let event = format!("Incident #{}", incident.id);
            chart.add_band(incident.since, end, incident.severity.tone(), &event);
        }
        chart
    }

    pub(super) fn heatmap(&self) -> Option<Chart> {
        Chart::heatmap(self.history, self.histograms)
    }
}
