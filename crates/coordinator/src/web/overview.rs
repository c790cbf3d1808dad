//! The overview. It selects from the in-memory state of all monitors, and reads the status and
//! history of only the rows that it shows.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::history::{History, HistorySummary};
use api_types::incidents::IncidentList;
use api_types::{SilentAgents, Time};
use axum::Extension;
use model::verdict::Verdict;
use pages::overview::{Entry, Query, Selection};
use pages::{OverviewPage, OverviewRow, Sort};

use super::cache::Cache;
use super::failure::Failure;
use super::visit::{Page, Visit, offset};
use crate::access::keys::Scope;
use crate::status::summaries::{Class, Labels, Row, Summaries};

/// The query parameters that choose the rows.
pub(super) const PARAMETERS: [&str; 5] = ["q", "verdict", "label", "sort", "page"];
/// After this time, a row's history is read again, but only for [`RELOADS_PER_PAGE`] rows at once.
const HISTORY_REFRESH: Duration = Duration::from_secs(60);
const RELOADS_PER_PAGE: usize = 5;
/// Older history is never shown.
const HISTORY_MAX_AGE: Duration = Duration::from_secs(30 * 60);

#[derive(Debug, Default)]
pub(super) struct Caches {
    /// The daily probe success of a monitor, by name.
    days: Cache<History, 1000>,
}

pub(super) async fn show(Extension(visit): Extension<Visit>) -> Page {
    let parameter = |name| visit.query.get(name).to_owned();
    let query = Query {
        q: parameter("q"),
        verdict: parameter("verdict"),
        label: parameter("label"),
        page: parameter("page"),
    };
    let sort = Sort::parse(visit.query.get("sort"));
    let status = &visit.state().monitors.status;
    let selection = {
        let (status, query) = (status.clone(), query.clone());
        let (allowed, visit) = (visit.key.monitors.clone(), visit.clone());
        // A search reads every monitor, so it must not block the runtime.
        let select = move || {
            select(status.summaries(), &query, sort, allowed.as_ref(), |row| {
                texts(&visit, row)
            })
        };
        let selection = tokio::task::spawn_blocking(select).await;
        selection.map_err(store::StoreError::permanent)?
    };
    let reloads = due_for_reload(&visit.web.overview, &selection.names, |name, history| {
        has_changed(&visit, name, history)
    });
    let mut rows = Vec::new();
    for name in &selection.names {
        // The monitor may have been deleted meanwhile.
        if let Some(status) = visit.api.find(&format!("/monitors/{name}/status")).await? {
            let days = days(&visit, name, reloads.contains(&name)).await;
            let summary = visit.state().monitors.status.summaries().get(name);
            rows.push(OverviewRow {
                status,
                labels: summary
                    .as_ref()
                    .map(|row| Labels::clone(&row.monitor.labels))
                    .unwrap_or_default(),
                display_name: visit.display_name(name),
                only_checks: summary.and_then(|row| visit.state().only_checks(&row)),
                days,
            });
        }
    }
    let incidents = "/incidents?state=open,acknowledged&limit=50";
    let mut incidents: IncidentList = visit.api.get(incidents).await?;
    visit.retitle(&mut incidents.incidents);
    let closings = visit
        .state()
        .features
        .incidents
        .closings(&incidents.incidents)
        .await?;
    let visit = with_snoozes(visit, &rows).await?;
    let url = visit.url("/ui", &PARAMETERS);
    let frame = visit.frame(&url).await?;
    let done = super::setup::checklist(&visit).await?;
    let uncovered = super::setup::coverage::warning(&visit).await?;
    visit.render(&OverviewPage {
        frame,
        query: &query,
        selection: &selection,
        rows: &rows,
        incidents: &incidents.incidents,
        closings: &closings,
        agents: visit.state().agents.fleet.connected(),
        silent_agents: silent_agents(visit.state()),
        done,
        uncovered: uncovered.as_deref(),
    })
}

/// Reads the snoozes unless every row is healthy, because that can wait for a scan of the incidents.
async fn with_snoozes(visit: Visit, rows: &[OverviewRow]) -> Result<Visit, Failure> {
    let mut statuses = rows.iter().map(|row| &row.status);
    if statuses.all(|status| status.verdict == Verdict::Up && status.contract_drift.is_none()) {
        return Ok(visit);
    }
    visit.with_snoozes().await
}

fn silent_agents(state: &crate::state::AppState) -> Option<SilentAgents> {
    let members = state.scheduling.assignments.members();
    let is_silent = |agent: &String| {
        !members.locked.contains(agent)
            && state.monitors.status.fault(agent).0 == Some(model::verdict::Fault::Silent)
    };
    SilentAgents::count(members.locations.keys().map(is_silent))
}

/// Returns the text that is searched in place of a monitor's URL, and the name to show. Returns `None`
/// if those are its URL and its name.
fn texts(visit: &Visit, row: &Row) -> Option<(String, String)> {
    let monitor = &row.monitor;
    // A search or an order by the whole URL would reveal its key one character at a time.
    let secrets = monitor
        .url_secrets
        .as_ref()
        .filter(|_| !visit.has_scope(Scope::Write));
    let hidden = secrets.and_then(|secrets| secrets.hide(&monitor.url));

    match visit.display_name(&monitor.name) {
        Some(name) => {
            let url = hidden.as_deref().unwrap_or(&monitor.url);
            Some((format!("{url} {name}"), name))
        }
        None => Some((hidden?, monitor.name.to_string())),
    }
}

/// Selects from the monitors that the key may read, which are all unless `allowed` lists them.
fn select(
    summaries: &Summaries,
    query: &Query,
    sort: Sort,
    allowed: Option<&BTreeSet<String>>,
    texts: impl Fn(&Row) -> Option<(String, String)>,
) -> Selection {
    let counts = summaries.counts().into_iter();
    let counts = counts.map(|(class, count)| (class.verdict, class.is_paused, count));
    let names = |verdict, is_paused| summaries.names_in(Class { verdict, is_paused });
    let rows: Vec<_> = match allowed {
        Some(allowed) => allowed.iter().filter_map(|it| summaries.get(it)).collect(),
        None if sort != Sort::Problems => summaries.rows().collect(),
        None => match query.select_by_verdict(counts, names) {
            Some(selection) => return selection,
            None => summaries.rows().collect(),
        },
    };
    let texts = Vec::from_iter(rows.iter().map(texts));
    let entries = rows.iter().zip(&texts).map(|(row, texts)| {
        let (url, shown): (&str, &str) = match texts {
            Some((url, shown)) => (url, shown),
            None => (&row.monitor.url, &row.monitor.name),
        };
        let entry = Entry {
            name: &row.monitor.name,
            url,
            labels: &row.monitor.labels,
            verdict: row.verdict(),
            paused: row.monitor.is_paused,
        };
        (entry, shown, row.summary.since)
    });
    sort.select(query, entries)
}

/// Returns whether a cached history lacks the rollups of a present or recent problem.
fn has_changed(visit: &Visit, name: &str, history: &History) -> bool {
    let row = visit.state().monitors.status.summaries().get(name);
    let has_stayed_up = row.is_some_and(|row| {
        row.verdict() == Verdict::Up && Some(Time::from_unix_ms(row.summary.since)) < history.as_of
    });
    !has_stayed_up && !super::charts::is_current(visit.state(), history)
}

/// Returns the rows whose cached history this page reads again. Changed rows go first, and then the
/// oldest, so that rows without results, which are always due, do not starve the others.
fn due_for_reload<'a>(
    caches: &Caches,
    names: &'a [String],
    has_changed: impl Fn(&str, &History) -> bool,
) -> Vec<&'a String> {
    let due = names.iter().filter_map(|name| {
        let (at, history) = caches.days.entry(name)?;
        // A new monitor shows its first results as soon as they are rolled up.
        let is_due = history.total.uptime.is_none() || at.elapsed() >= HISTORY_REFRESH;
        let is_changed = has_changed(name, &history);
        (is_due || is_changed).then_some((!is_changed, at, name))
    });
    let mut due: Vec<_> = due.collect();
    due.sort_unstable();
    due.truncate(RELOADS_PER_PAGE);
    due.into_iter().map(|(.., name)| name).collect()
}

/// Returns a monitor's probe success on each of the last 30 days, or `None` if it cannot be read.
/// While it has results on only one day, the points are its last 30 minutes.
async fn days(visit: &Visit, name: &str, reload: bool) -> Option<History> {
    let cache = &visit.web.overview.days;
    if !reload && let Some(cached) = cache.get(name, HISTORY_MAX_AGE) {
        return Some(History::clone(&cached));
    }
    let from = offset(telemetry::clock::wall(), -29 * 86_400);
    let path = format!("/monitors/{name}/history?step=1d&from={from}");
    let mut history: History = visit.api.get(&path).await.ok()?;
    let points = history.points.iter();
    if points
        .filter(|point| point.summary.uptime.is_some())
        .count()
        == 1
        && let Some(recent) = minutes(visit, name).await
    {
        history.step_seconds = recent.step_seconds;
        history.points = recent.points;
    }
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

/// Returns a monitor's last 30 minutes, or `None` if they have no results or cannot be read.
async fn minutes(visit: &Visit, name: &str) -> Option<History> {
    let from = offset(telemetry::clock::wall(), -29 * 60);
    let path = format!("/monitors/{name}/history?step=1m&from={from}");
    let history: History = visit.api.get(&path).await.ok()?;
    history.total.uptime.is_some().then_some(history)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::summaries::Summary;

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
        let first = due_for_reload(&caches, &names, |_, _| false);
        assert_eq!(first, ["m0", "m1", "m2", "m3", "m4"]);
        for name in first {
            caches.days.insert(name, empty.clone());
        }
        assert_eq!(
            due_for_reload(&caches, &names, |_, _| false)[..2],
            ["m5", "m6"]
        );
        let changed_first = due_for_reload(&caches, &names, |name, _| name == "m4");
        assert_eq!(changed_first[..2], ["m4", "m5"]);
    }

    #[test]
    fn selection_from_the_counts_equals_that_from_all_rows() {
        let (summaries, mut all) = (Summaries::default(), BTreeSet::new());
        for (number, verdict) in Verdict::ALL.iter().cycle().take(400).enumerate() {
            let monitor = model::Monitor {
                id: format!("m{number}").parse().unwrap(),
                generation: 1,
                spec: model::MonitorDefinition::new("https://mcp.example.com/".parse().unwrap()),
            };
            summaries.declare(&monitor, 0);
            let summary = Summary {
                verdict: *verdict,
                ..Summary::unknown(0)
            };
            summaries.update(monitor.id.as_str(), summary);
            all.insert(monitor.id.to_string());
        }
        for verdict in ["", "problems", "degraded", "partial", "paused", "other"] {
            for page in ["", "2", "99"] {
                let (verdict, page) = (verdict.to_owned(), page.to_owned());
                let query = Query {
                    verdict,
                    page,
                    ..Query::default()
                };
                let expected = select(&summaries, &query, Sort::Problems, Some(&all), |_| None);
                assert_eq!(
                    select(&summaries, &query, Sort::Problems, None, |_| None),
                    expected,
                    "{query:?}"
                );
            }
        }
    }
}
