//! Reads the parts of a page that the recorder does not have: regions, maintenance and options.

use std::collections::BTreeMap;

use model::{MonitorId, RegionState};
use resource::StatusPageSpec;
use resource::internal::Options;
use status_page::internal::{Extras, region_state};
use status_page::{Maintenance, Page, Region, State, Text};
use url::Url;

use super::Sources;
use crate::status::detail::DetailRequest;

/// Maximum number of maintenance periods on a page. The earliest are shown.
const MAX_MAINTENANCE: usize = 20;
/// Number of monitors whose regions are read at once.
const BATCH_SIZE: usize = 256;

/// Returns the active and planned maintenance of a page's components, and adds its texts to `extras`.
pub(super) async fn maintenance(
    sources: &Sources,
    spec: &StatusPageSpec,
    page: &Page,
    extras: &mut Extras,
) -> Vec<Maintenance> {
    let mut periods = BTreeMap::<_, Vec<String>>::new();
    for (spec, component) in spec.components.iter().zip(&page.components) {
        for monitor in &spec.monitors {
            for period in sources.maintenance.periods(monitor, page.updated) {
                let times = (period.from.0, period.until.0);
                let planned_at = extras.planned_at.entry(times).or_default();
                *planned_at = period.planned_at.unwrap_or_default().0.max(*planned_at);
                let texts = extras.announcements.entry(times).or_default();
                texts.extend(
                    period
                        .public_text
                        .as_deref()
                        .map(Text::new)
                        .filter(|it| !texts.contains(it)),
                );
                let affected = periods.entry(times).or_default();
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

/// Returns the parts of a page that follow from its options and those of its monitors.
pub(super) fn extras(
    sources: &Sources,
    spec: &StatusPageSpec,
    options: &Options,
    page: &Page,
) -> Extras {
    let link = options.link.as_deref().and_then(|it| Url::parse(it).ok());
    let mut extras = Extras {
        description: options.description.as_deref().map(Text::new),
        link: link.map(|it| (it.to_string(), it.authority().to_owned())),
        has_logo: options.logo.is_some(),
        login_only: login_only(sources, spec, page),
        ..Extras::default()
    };
    for (component, own) in page.components.iter().zip(&options.components) {
        let entry = |text: &String| (component.id.clone(), Text::new(text));
        extras
            .descriptions
            .extend(own.description.iter().map(entry));
        extras.groups.extend(own.group.iter().map(entry));
    }
    extras
}

/// Returns the IDs of the components whose monitors all check only a login.
fn login_only(sources: &Sources, spec: &StatusPageSpec, page: &Page) -> Vec<String> {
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
            is_brief: true,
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
