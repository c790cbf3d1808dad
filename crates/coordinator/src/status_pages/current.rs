//! Reads the parts of a page that the record does not have: regions, maintenance and appearance.

use std::collections::BTreeMap;

use api_types::status::RegionStatus;
use model::{MonitorId, RegionState};
use resource::StatusPageSpec;
use status_page::{
    Cancellation, Maintenance, Page, Region, State, Text, region_state, served_region_state,
};
use url::Url;

use super::Sources;
use crate::status::detail::{DetailRequest, MonitorDetail};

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
    let mut periods = BTreeMap::new();
    for (spec, component) in spec.components.iter().zip(&page.components) {
        for monitor in &spec.monitors {
            for period in sources.maintenance.periods(monitor, page.updated) {
                let (from, until) = (period.from.0, period.until.0);
                let shown = periods.entry((from, until)).or_insert_with(|| Maintenance {
                    components: Vec::new(),
                    from,
                    until,
                    planned_at: None,
                    texts: Vec::new(),
                });
                shown.planned_at = shown.planned_at.max(period.planned_at.map(|at| at.0));
                let text = period.public_text.as_deref().map(Text::new);
                shown
                    .texts
                    .extend(text.filter(|text| !shown.texts.contains(text)));
                if shown.components.last() != Some(&component.id) {
                    shown.components.push(component.id.clone());
                }
            }
            tokio::task::coop::consume_budget().await;
        }
    }
    let is_due =
        |period: &Maintenance| period.from.duration_since(page.updated) <= Maintenance::NOTICE;
    periods
        .into_values()
        .take_while(is_due)
        .take(MAX_MAINTENANCE)
        .collect()
}

/// Returns the periods that an earlier build announced, and that `page` lacks although they had not begun.
/// Each is returned until [`Maintenance::NOTICE`] after its cancellation.
pub(super) fn cancellations(page: &Page, before: &Page) -> Vec<Cancellation> {
    let now = page.updated;
    let times = |period: &Maintenance| (period.from, period.until);
    // A full list can lack a later period that is still planned.
    let last = page.maintenance.get(MAX_MAINTENANCE - 1).map(times);
    let upcoming = before
        .maintenance
        .iter()
        .filter(|period| period.from > now && last.is_none_or(|last| times(period) < last));
    let new = upcoming.map(|period| Cancellation {
        period: period.clone(),
        published: period.published(now),
        at: now,
    });

    let all = new.chain(before.cancelled.iter().cloned());
    let listed = all.filter(|cancellation| {
        let is_same = |period| times(period) == times(&cancellation.period);
        now.duration_since(cancellation.at) < Maintenance::NOTICE
            && !page.maintenance.iter().any(is_same)
    });
    listed.take(MAX_MAINTENANCE).collect()
}

/// Returns the URL of the owner's website, and its host.
pub(super) fn link(spec: &StatusPageSpec) -> Option<(String, String)> {
    let url = Url::parse(spec.link.as_deref()?).ok()?;
    Some((url.to_string(), url.authority().to_owned()))
}

/// Returns whether a component has monitors, and all of them check only a login.
pub(super) fn is_login_only(sources: &Sources, monitors: &[MonitorId]) -> bool {
    !monitors.is_empty()
        && monitors
            .iter()
            .all(|id| sources.assignments.checks_only_login(id))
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
        let details = region_details(sources, batch).await;
        for ((_, state), detail) in batch.iter().zip(&details) {
            let Some(detail) = detail else {
                continue;
            };
            for region in &detail.regions {
                let mut names = page.regions.iter();
                let is_same = |(id, _): &(&String, _)| id.eq_ignore_ascii_case(&region.region);
                if let Some((_, name)) = names.find(is_same) {
                    let shown = regions.entry(Text::new(name)).or_insert(State::Operational);
                    *shown = public_state(*state, region, detail).max(*shown);
                }
            }
        }
    }
    let regions = regions.into_iter();
    regions
        .map(|(name, state)| Region { name, state })
        .collect()
}

/// Returns each monitor's detail. It has the costly probes only if they decide a region's public state.
async fn region_details(
    sources: &Sources,
    monitors: &[(MonitorId, State)],
) -> Vec<Option<MonitorDetail>> {
    let request = |monitor: &MonitorId, is_brief| DetailRequest {
        monitor: monitor.clone(),
        twin: None,
        with_failures: false,
        is_brief,
    };
    let requests = Vec::from_iter(monitors.iter().map(|(monitor, _)| request(monitor, true)));
    let details = sources.status.details(&requests).await.into_iter();
    let mut details = Vec::from_iter(details.map(|detail| detail.ok().flatten()));

    let (mut undecided, mut requests) = (Vec::new(), Vec::new());
    for ((monitor, state), detail) in monitors.iter().zip(&mut details) {
        let mut regions = detail.iter().flat_map(|detail| &detail.regions);
        if matches!(state, State::Degraded | State::PartialOutage) && regions.any(only_fails_checks)
        {
            requests.push(request(monitor, false));
            undecided.push(detail);
        }
    }
    for (detail, full) in undecided
        .into_iter()
        .zip(sources.status.details(&requests).await)
    {
        *detail = full.ok().flatten().or(detail.take());
    }
    details
}

/// Returns whether a region is degraded without an error or a problem of its path, which would be its reason.
fn only_fails_checks(region: &RegionStatus) -> bool {
    region.state == RegionState::Degraded && region.reason.is_none()
}

fn public_state(monitor: State, region: &RegionStatus, detail: &MonitorDetail) -> State {
    if only_fails_checks(region) {
        let probes = region
            .agents
            .iter()
            .filter_map(|probe| detail.last_probes.get(&probe.agent));
        return served_region_state(monitor, probes.map(|probe| &probe.outcome));
    }

    let own = region.state.known().copied();
    region_state(monitor, own.unwrap_or(RegionState::Unknown))
}

#[cfg(test)]
mod tests {
    use status_page::feed;

    use super::*;

    fn page(day: u8, has_plan: bool) -> Page {
        let time = |day: u8| format!("2027-03-{day:02}T00:00Z").parse().unwrap();
        let plan = Maintenance {
            components: Vec::new(),
            from: time(10),
            until: time(11),
            planned_at: None,
            texts: Vec::new(),
        };
        Page {
            name: "main".to_owned(),
            title: Text::new("Main"),
            url: None,
            updated: time(day),
            days: 1,
            components: Vec::new(),
            incidents: Vec::new(),
            maintenance: Vec::from_iter(has_plan.then_some(plan)),
            description: None,
            link: None,
            has_logo: false,
            cancelled: Vec::new(),
        }
    }

    #[test]
    fn the_feed_has_a_cancelled_period_but_not_a_finished_one() {
        let announced = page(1, true);
        assert_eq!(cancellations(&page(2, true), &announced), []);
        assert_eq!(cancellations(&page(12, false), &announced), []);

        let mut cancelled = page(2, false);
        cancelled.cancelled = cancellations(&cancelled, &announced);
        let feed = feed(&cancelled).unwrap();
        assert!(feed.contains("Cancelled: Maintenance"), "{feed}");
        assert_eq!(
            cancellations(&page(12, false), &cancelled),
            cancelled.cancelled
        );
        assert_eq!(cancellations(&page(3, true), &cancelled), []);
        assert_eq!(cancellations(&page(20, false), &cancelled), []);
    }
}
