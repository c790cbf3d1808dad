//! The overview. It selects from the in-memory state of all monitors, and reads the status and
//! history of only the rows that it shows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::history::{History, HistorySummary};
use api_types::incidents::IncidentList;
use axum::Extension;
use pages::OverviewPage;
use pages::overview::{Entry, Query, Row, Selection};
use store::Store as _;

use super::cache::Cache;
use super::failure::Failure;
use super::visit::{Page, Visit, offset};

/// After this time, a row's history is read again, but only for [`RELOADS_PER_PAGE`] rows at once.
const HISTORY_REFRESH: Duration = Duration::from_secs(60);
const RELOADS_PER_PAGE: usize = 5;
/// Older history is never shown.
const HISTORY_MAX_AGE: Duration = Duration::from_secs(30 * 60);
/// How long a search can use the previous URL of a monitor.
const URLS_MAX_AGE: Duration = Duration::from_secs(60);

type Labels = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(super) struct Caches {
    /// The daily uptime of a monitor, by name.
    days: Cache<History, 1000>,
    /// The URLs of all monitors, by name.
    urls: Cache<BTreeMap<String, String>, 1>,
}

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    let parameter = |name| visit.query.get(name).to_owned();
    let query = Query {
        q: parameter("q"),
        verdict: parameter("verdict"),
        label: parameter("label"),
        page: parameter("page"),
    };
    let (selection, labels) = select(&visit, &query).await?;
    let reloads = due_for_reload(&visit.web.overview, &selection.names);
    let mut rows = Vec::new();
    for (name, labels) in selection.names.iter().zip(labels) {
        // The monitor may have been deleted meanwhile.
        if let Some(status) = visit.api.find(&format!("/monitors/{name}/status")).await? {
            let days = days(&visit, name, reloads.contains(&name)).await;
            rows.push(Row {
                status,
                labels,
                days,
            });
        }
    }
    let incidents = "/incidents?state=open,acknowledged&limit=50";
    let incidents: IncidentList = visit.api.get(incidents).await?;
    let url = visit.url("/ui", &["q", "verdict", "label", "page"]);
    let frame = visit.frame(&url).await?;
    visit.render(&OverviewPage {
        frame,
        query: &query,
        selection: &selection,
        rows: &rows,
        incidents: &incidents.incidents,
        agents: visit.state().agents.fleet.connected(),
    })
}

/// Selects from the monitors that the key may read. Also returns the labels of the selected ones.
async fn select(visit: &Visit, query: &Query) -> Result<(Selection, Vec<Labels>), Failure> {
    let states = &visit.state().monitors.states;
    let mut monitors = states.labels();
    let urls = if query.q.is_empty() {
        Arc::default()
    } else {
        urls(visit, monitors.len()).await?
    };
    if let Some(allowed) = &visit.key.monitors {
        monitors.retain(|(name, _)| allowed.contains(name));
    }
    let (verdicts, paused) = (states.verdicts(), states.paused());
    let selection = query.select(monitors.iter().filter_map(|(name, labels)| {
        Some(Entry {
            name,
            url: urls.get(name).map_or("", String::as_str),
            labels,
            verdict: verdicts.get(name)?.0,
            paused: paused.contains(name),
        })
    }));
    let labels = selection.names.iter().map(|name| {
        let index = monitors.binary_search_by(|(known, _)| known.cmp(name));
        index
            .map(|index| monitors[index].1.clone())
            .unwrap_or_default()
    });
    let labels = labels.collect();
    Ok((selection, labels))
}

/// Returns the URLs of all `count` monitors. Only the store has them, and only a search needs them.
async fn urls(visit: &Visit, count: usize) -> Result<Arc<BTreeMap<String, String>>, Failure> {
    let cache = &visit.web.overview.urls;
    if let Some(urls) = cache
        .get("", URLS_MAX_AGE)
        .filter(|urls| urls.len() == count)
    {
        return Ok(urls);
    }
    let monitors = visit.state().store.monitors().await?.into_iter();
    let urls = monitors.map(|monitor| (monitor.id.to_string(), monitor.spec.url.to_string()));
    Ok(cache.insert("", urls.collect()))
}

/// Returns the rows whose cached history this page reads again. The oldest go first, so that rows
/// without results, which are always due, do not starve the others.
fn due_for_reload<'a>(caches: &Caches, names: &'a [String]) -> Vec<&'a String> {
    let due = names.iter().filter_map(|name| {
        let (at, history) = caches.days.entry(name)?;
        // A new monitor shows its first results as soon as they are rolled up.
        let is_due = history.total.uptime.is_none() || at.elapsed() >= HISTORY_REFRESH;
        is_due.then_some((at, name))
    });
    let mut due: Vec<_> = due.collect();
    due.sort_unstable();
    due.truncate(RELOADS_PER_PAGE);
    due.into_iter().map(|(_, name)| name).collect()
}

/// Returns a monitor's uptime on each of the last 30 days, or `None` if it cannot be read.
async fn days(visit: &Visit, name: &str, reload: bool) -> Option<History> {
    let cache = &visit.web.overview.days;
    if !reload && let Some(cached) = cache.get(name, HISTORY_MAX_AGE) {
        return Some(History::clone(&cached));
    }
    let from = offset(telemetry::clock::wall(), -29 * 86_400);
    let path = format!("/monitors/{name}/history?step=1d&from={from}");
    let mut history: History = visit.api.get(&path).await.ok()?;
    for point in &mut history.points {
        point.summary = HistorySummary {
            uptime: point.summary.uptime,
            results: Vec::new(),
            latency: None,
            phases: Vec::new(),
        };
    }
    cache.insert(name, history.clone());
    Some(history)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rows_without_results_take_turns_with_the_others() {
        let time = "2026-01-01T00:00:00Z";
        let empty = json!({
            "monitor": "m", "from": time, "to": time, "step_seconds": 86_400, "points": [],
            "total": { "results": [], "phases": [] }, "regions": [], "percentile_error": 0.01,
        });
        let empty: History = serde_json::from_value(empty).unwrap();
        let caches = Caches::default();
        let names: Vec<String> = (0..7).map(|n| format!("m{n}")).collect();
        for name in &names {
            caches.days.insert(name, empty.clone());
        }
        std::thread::sleep(Duration::from_millis(1));
        let first = due_for_reload(&caches, &names);
        assert_eq!(first, ["m0", "m1", "m2", "m3", "m4"]);
        for name in first {
            caches.days.insert(name, empty.clone());
        }
        assert_eq!(due_for_reload(&caches, &names)[..2], ["m5", "m6"]);
    }
}
