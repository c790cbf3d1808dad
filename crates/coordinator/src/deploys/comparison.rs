//! Compares a monitor's error rate and latency before and after a deploy.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::deploys::{Deploy, DeployComparison, DeployDetail, ProbeSummary};
use model::MonitorId;
use store::{History as _, StoreError};
use window::{Level, Rollup};

use super::records::Record as _;
use super::{DeployError, Deploys, Requester};
use crate::history::probes;

/// Length of the periods before and after a deploy, in milliseconds.
const PERIOD_MS: u64 = 30 * 60_000;
/// Maximum number of monitors that are compared. Each needs up to two hours of its shard's evidence.
const MAX_MONITORS: usize = 10;
/// Number of later deploys that are searched for the next one.
const MAX_LATER_DEPLOYS: usize = 1000;

/// The probes before and after a deploy, by region.
type Regions = BTreeMap<String, [Rollup; 2]>;

impl Deploys {
    /// Returns a deploy with the probes before and after it.
    pub(crate) async fn detail(
        &self,
        requester: &Requester,
        id: u64,
    ) -> Result<DeployDetail, DeployError> {
        let mut deploy = self.deploys.read_for(requester, id).await?;
        deploy.monitors.retain(|name| requester.allows(name));
        let mut comparison = Vec::new();
        let monitors = deploy.monitors.iter().take(MAX_MONITORS);
        for monitor in monitors.filter_map(|name| name.parse().ok()) {
            let range = self.compared_range(&deploy, &monitor).await?;
            let regions = self.probes_around(&monitor, range, deploy.at_ms()).await?;
            comparison.extend(rows(&monitor, &regions));
        }
        Ok(DeployDetail { deploy, comparison })
    }

    /// Returns the time around a deploy, up to the monitor's previous and next deploys.
    async fn compared_range(
        &self,
        deploy: &Deploy,
        monitor: &MonitorId,
    ) -> Result<Range<u64>, StoreError> {
        let at_ms = deploy.at_ms();
        let (start, end) = (at_ms.saturating_sub(PERIOD_MS), at_ms + PERIOD_MS);
        let places = self
            .deploys
            .places(Some(monitor.as_str()), (end, 0), MAX_LATER_DEPLOYS);
        let places = places.await?;
        let times = places.iter().map(|(at_ms, _)| *at_ms);
        let previous = times.clone().filter(|other| *other < at_ms);
        let next = times.filter(|other| *other > at_ms);
        Ok(previous.fold(start, u64::max)..next.fold(end, u64::min))
    }

    /// Reads raw evidence while it is retained, and otherwise the minute rollups without the minute
    /// of the deploy.
    async fn probes_around(
        &self,
        monitor: &MonitorId,
        range: Range<u64>,
        at_ms: u64,
    ) -> Result<Regions, StoreError> {
        let mut regions = Regions::new();
        if range.start >= self.rollups.evidence_cutoff() {
            let add = |probe: probes::StoredProbe<'_>| {
                let periods = regions.entry(probe.from.region.clone()).or_default();
                periods[usize::from(probe.at_ms >= at_ms)]
                    .add_outcome(&probe.outcome, probe.total_us);
            };
            probes::read(&self.store, monitor, range.clone(), add).await?;
        }
        if !regions.is_empty() {
            return Ok(regions);
        }
        let (from, to) = (range.start / 1000, Level::Minute.begin(range.end / 1000));
        let minute = Level::Minute.begin(at_ms / 1000);
        for (key, rollup) in self
            .store
            .rollups(Level::Minute, monitor, from, to.max(from))
            .await?
        {
            if key.begin != minute {
                let periods = regions.entry(key.region).or_default();
                periods[usize::from(key.begin > minute)].merge(&rollup);
            }
        }
        Ok(regions)
    }
}

fn rows(monitor: &MonitorId, regions: &Regions) -> Vec<DeployComparison> {
    let row = |region: Option<&String>, [before, after]: &[Rollup; 2]| DeployComparison {
        monitor: monitor.to_string(),
        region: region.cloned(),
        before: summary(before),
        after: summary(after),
    };
    let mut total: [Rollup; 2] = Default::default();
    for [before, after] in regions.values() {
        total[0].merge(before);
        total[1].merge(after);
    }
    let by_region = regions
        .iter()
        .map(|(region, periods)| row(Some(region), periods));
    std::iter::once(row(None, &total))
        .chain(by_region)
        .collect()
}

#[expect(clippy::cast_precision_loss, reason = "the values are only displayed")]
fn summary(rollup: &Rollup) -> ProbeSummary {
    let count = |is_up| -> u64 {
        let results = rollup.results.iter();
        let matching = results.filter(|(result, _)| result.is_up() == Some(is_up));
        matching.map(|(_, count)| count).sum()
    };
    let (failed, probes) = (count(false), count(false) + count(true));
    let millis = |quantile| Some(rollup.duration.quantile(quantile)? as f64 / 1000.0);
    ProbeSummary {
        probes,
        failed,
        error_rate: (probes > 0).then(|| failed as f64 / probes as f64),
        p50_ms: millis(0.5),
        p95_ms: millis(0.95),
    }
}
