//! Reads the parts of a page that the recorder does not have: regions and maintenance.

use std::collections::BTreeMap;

use model::{MonitorId, RegionState};
use resource::StatusPageSpec;
use status_page::internal::region_state;
use status_page::{Maintenance, Page, Region, State, Text};

use super::Sources;
use crate::status::detail::DetailRequest;

/// Maximum number of maintenance periods on a page. The earliest are shown.
const MAX_MAINTENANCE: usize = 20;
/// Number of monitors whose regions are read at once.
const BATCH_SIZE: usize = 256;

/// Returns the active and planned maintenance of a page's components.
pub(super) async fn maintenance(
    sources: &Sources,
    spec: &StatusPageSpec,
    page: &Page,
) -> Vec<Maintenance> {
    let mut periods = BTreeMap::<_, Vec<String>>::new();
    for (spec, component) in spec.components.iter().zip(&page.components) {
        for monitor in &spec.monitors {
            for period in sources.maintenance.periods(monitor, page.updated) {
                let affected = periods.entry(period).or_default();
                if affected.last() != Some(&component.id) {
                    affected.push(component.id.clone());
                }
            }
            tokio::task::coop::consume_budget().await;
        }
    }
    let maintenance = periods
        .into_iter()
        .take_while(|((from, _), _)| from.duration_since(page.updated) <= Maintenance::NOTICE)
        .take(MAX_MAINTENANCE)
        .map(|((from, until), components)| Maintenance {
            components,
            from,
            until,
        });
    maintenance.collect()
}

/// Returns the IDs of the components whose monitors all check only a login.
pub(super) fn login_only(sources: &Sources, spec: &StatusPageSpec, page: &Page) -> Vec<String> {
    let components = spec
        .components
        .iter()
        .zip(&page.components)
        .filter(|(it, _)| {
            !it.monitors.is_empty()
                && it
                    .monitors
                    .iter()
                    .all(|id| sources.assignments.checks_only_login(id))
        });
    components.map(|(_, it)| it.id.clone()).collect()
}

/// Returns the published regions of a component whose monitors have these states.
pub(super) async fn regions(
    sources: &Sources,
    page: &StatusPageSpec,
    mut monitors: Vec<(MonitorId, State)>,
) -> Vec<Region> {
    // A request for a stale monitor would wait for its replica, once for every component.
    let summaries = sources.status.summaries();
    monitors.retain(|(id, _)| summaries.get(id.as_str()).is_some_and(|it| !it.is_stale));
    let mut regions = BTreeMap::new();
    for batch in monitors.chunks(BATCH_SIZE) {
        tokio::task::coop::consume_budget().await;
        let requests = batch.iter().map(|(monitor, _)| DetailRequest {
            monitor: monitor.clone(),
            twin: None,
            with_failures: false,
        });
        let requests: Vec<_> = requests.collect();
        let details = sources.status.details(&requests).await;
        for ((_, state), detail) in batch.iter().zip(details) {
            for region in detail.iter().flatten().flat_map(|detail| &detail.regions) {
                let mut names = page.regions.iter();
                let is_same = |(id, _): &(&String, _)| id.eq_ignore_ascii_case(&region.region);
                if let Some((_, name)) = names.find(is_same) {
                    let own = region.state.known().map_or(RegionState::Unknown, |it| *it);
                    let shown = regions.entry(Text::new(name)).or_insert(State::Operational);
                    *shown = region_state(*state, own).max(*shown);
                }
            }
        }
    }
    let regions = regions.into_iter();
    regions
        .map(|(name, state)| Region { name, state })
        .collect()
}
