//! Reads the current public state of a page's components.

use std::collections::BTreeMap;

use api_types::Time;
use jiff::Timestamp;
use model::verdict::Verdict;
use model::{MonitorId, RegionState};
use resource::{ComponentSpec, StatusPageSpec};
use status_page::{Change, Component, Incident, Maintenance, Region, State, Text};
use store::StoreError;

use super::{Sources, incidents};
use crate::status::detail::DetailRequest;

/// Maximum number of maintenance periods on a page. The earliest are shown.
const MAX_MAINTENANCE: usize = 20;
/// Number of monitors whose regions are read at once.
const BATCH_SIZE: usize = 256;

/// The parts of a page that can change at any moment. The page is rendered again when they do.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Current {
    /// The latest change of each monitor that exists.
    pub(super) monitors: BTreeMap<MonitorId, Change>,
    /// The components, without their history.
    pub(super) components: Vec<Component>,
    pub(super) incidents: Vec<Incident>,
    pub(super) maintenance: Vec<Maintenance>,
}

impl Current {
    pub(super) async fn read(
        sources: &Sources,
        spec: &StatusPageSpec,
        now: Timestamp,
    ) -> Result<Self, StoreError> {
        let ids = status_page::slugs(spec.components.iter().map(|component| &*component.name));
        let (mut monitors, mut components) = (BTreeMap::new(), Vec::new());
        let mut periods = BTreeMap::<_, Vec<String>>::new();
        for (component, id) in spec.components.iter().zip(&ids) {
            components.push(read_component(sources, spec, component, id, &mut monitors).await);
            for monitor in &component.monitors {
                for period in sources.maintenance.periods(monitor, now) {
                    let affected = periods.entry(period).or_default();
                    if affected.last() != Some(id) {
                        affected.push(id.clone());
                    }
                }
                tokio::task::coop::consume_budget().await;
            }
        }
        let maintenance = periods
            .into_iter()
            .take_while(|((from, _), _)| from.duration_since(now) <= Maintenance::NOTICE)
            .take(MAX_MAINTENANCE)
            .map(|((from, until), components)| Maintenance {
                components,
                from,
                until,
            });
        Ok(Self {
            monitors,
            components,
            maintenance: maintenance.collect(),
            incidents: incidents::read(&sources.incidents, spec, &ids, now).await?,
        })
    }
}

/// Reads one component, and adds its monitors to `monitors`.
async fn read_component(
    sources: &Sources,
    page: &StatusPageSpec,
    spec: &ComponentSpec,
    id: &str,
    monitors: &mut BTreeMap<MonitorId, Change>,
) -> Component {
    let (mut worst, mut since) = (State::Operational, None);
    let mut regions = BTreeMap::new();
    for batch in spec.monitors.chunks(BATCH_SIZE) {
        tokio::task::coop::consume_budget().await;
        // Only a page that shows regions needs more than the summaries.
        let requests = batch.iter().filter(|_| !page.regions.is_empty());
        // A request for a stale monitor would wait for its replica, once for every component.
        let summaries = sources.status.summaries();
        let requests =
            requests.filter(|id| summaries.get(id.as_str()).is_some_and(|it| !it.is_stale));
        let requests = requests.map(|monitor| DetailRequest {
            monitor: monitor.clone(),
            twin: None,
            with_failures: false,
        });
        let requests: Vec<_> = requests.collect();
        let details = sources.status.details(&requests).await;
        let mut details = requests.iter().zip(details).peekable();
        for monitor in batch {
            let detail = details.next_if(|(request, _)| request.monitor == *monitor);
            let detail = detail.and_then(|(_, detail)| detail.ok()).flatten();
            let Some(row) = summaries.get(monitor.as_str()) else {
                worst = worst.max(State::NoData);
                continue;
            };
            let state = public_state(row.verdict());
            let at = Time::from_unix_ms(row.summary.since).0;
            monitors.insert(monitor.clone(), Change { at, state });
            (worst, since) = (worst.max(state), since.max(Some(at)));
            for region in detail.iter().flat_map(|detail| &detail.regions) {
                let mut names = page.regions.iter();
                let is_same = |(id, _): &(&String, _)| id.eq_ignore_ascii_case(&region.region);
                if let Some((_, name)) = names.find(is_same) {
                    let own = region.state.known().map_or(RegionState::Unknown, |it| *it);
                    let shown = regions.entry(Text::new(name)).or_insert(State::Operational);
                    *shown = region_state(state, own).max(*shown);
                }
            }
        }
    }
    let regions = regions
        .into_iter()
        .map(|(name, state)| Region { name, state });
    Component {
        id: id.to_owned(),
        name: Text::new(&spec.name),
        state: worst,
        since,
        regions: regions.collect(),
        days: Vec::new(),
    }
}

/// Returns the public state for a verdict. A paused monitor's verdict is `unknown`.
pub(super) const fn public_state(verdict: Verdict) -> State {
    match verdict {
        Verdict::Up => State::Operational,
        Verdict::Degraded => State::Degraded,
        Verdict::Regional | Verdict::Partial => State::PartialOutage,
        Verdict::Outage => State::Outage,
        Verdict::Maintenance => State::Maintenance,
        Verdict::AuthWalled | Verdict::RateLimited | Verdict::Unknown => State::NoData,
    }
}

/// Returns the public state of a monitor in one region. A region's failures are published only
/// once the verdict confirms them.
const fn region_state(monitor: State, region: RegionState) -> State {
    match (monitor, region) {
        (State::NoData | State::Maintenance | State::Outage, _) => monitor,
        (_, RegionState::Blocked | RegionState::Unknown) => State::NoData,
        (State::Operational, _) | (_, RegionState::Ok) => State::Operational,
        (State::PartialOutage, RegionState::Failing) => State::Outage,
        (State::Degraded | State::PartialOutage, _) => monitor,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts_about_the_probe_itself_have_no_data() {
        for verdict in [Verdict::Unknown, Verdict::AuthWalled, Verdict::RateLimited] {
            assert_eq!(public_state(verdict), State::NoData);
        }
    }

    #[test]
    fn region_shows_only_confirmed_failures() {
        let table = [
            (State::Operational, RegionState::Failing, State::Operational),
            (State::Operational, RegionState::Unknown, State::NoData),
            (State::PartialOutage, RegionState::Failing, State::Outage),
            (State::PartialOutage, RegionState::Ok, State::Operational),
            (State::Maintenance, RegionState::Failing, State::Maintenance),
            (State::NoData, RegionState::Ok, State::NoData),
        ];
        for (monitor, region, expected) in table {
            assert_eq!(
                region_state(monitor, region),
                expected,
                "{monitor:?} {region:?}"
            );
        }
    }
}
