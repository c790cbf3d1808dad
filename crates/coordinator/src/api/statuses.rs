//! The handler that lists the verdicts and regional states of many monitors.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use api_types::Time;
use api_types::statuses::{ListedStatus, OnlyChecks, StatusList};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::{HeaderMap, StatusCode, header};
use model::MonitorId;
use model::verdict::Verdict;
use store::Store as _;

use super::keys::Caller;
use super::listing::Listing;
use super::monitors::parse_id;
use super::problem::Problem;
use super::query::{DEFAULT_LIMIT, Query, quoted};
use super::{Shared, headers, status};
use crate::base::token_hash;
use crate::fleet::regions::RegionFilter;
use crate::state::AppState;
use crate::status::detail::{DetailRequest, MonitorDetail};
use crate::status::summaries::{Row, Summaries};

/// A page ends after this many monitors were examined, which limits the cost of any filter.
const MAX_EXAMINED: usize = 2000;
/// Maximum number of monitors whose state is read at once.
const BATCH_SIZE: usize = 250;
/// Distinguishes a cursor from other Base64 text.
const CURSOR_PREFIX: &str = "after:";

pub(super) type Page = StatusList;
type Item = ListedStatus;

pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    listing: Listing,
    query: Query,
    request: HeaderMap,
) -> Result<Response, Problem> {
    let selection = Selection {
        verdicts: query.list("verdict", str::parse)?.into_iter().collect(),
        regions: RegionFilter::new(&query.list("region", parse_region)?),
        with_detail: query.flag("detail")?,
        listing,
        caller,
    };
    let after = query.value("cursor", parse_cursor)?.unwrap_or_default();
    let mut page = selection.page(&state, after).await?;
    page.hint = region_hint(
        &state,
        &selection.caller,
        &query.list("region", parse_region)?,
    )
    .await?;

    // The time of the response is not part of the tag, which is therefore weak.
    set_time(&mut page, Time::from_unix_ms(0));
    let text = serde_json::to_string(&page).map_err(|it| Problem::internal(it.to_string()))?;
    let etag = format!("W/\"{}\"", token_hash::hash(&text));
    set_time(&mut page, telemetry::clock::wall().into());
    let response = if headers::is_not_modified(&request, &etag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        (selection.listing).respond(&page, page.next_cursor.as_deref())
    };
    let caching = (header::CACHE_CONTROL, "private, no-cache");
    Ok(([(header::ETAG, &*etag), caching], response).into_response())
}

/// Names the known regions if one of `wanted` has no agent. A restricted key may not list agents.
async fn region_hint(
    state: &AppState,
    caller: &Caller,
    wanted: &[String],
) -> Result<Option<String>, Problem> {
    if wanted.is_empty() || caller.monitors.is_some() {
        return Ok(None);
    }

    let members = crate::identity::roster::members(&state.store).await?;
    let enrolled = members
        .iter()
        .filter(|member| member.revoked_at_ms.is_none());
    let known = Vec::from_iter(BTreeSet::from_iter(
        enrolled.map(|member| member.location.region.to_ascii_lowercase()),
    ));
    let unknown = wanted.iter().find(|name| {
        let filter = RegionFilter::new(std::slice::from_ref(name));
        !known.iter().any(|region| filter.allows(region))
    });

    let fix = if known.is_empty() {
        "enrol one first".to_owned()
    } else {
        format!("use {}", known.join(", "))
    };
    Ok(unknown.map(|name| format!("region: no agent is in `{name}`; {fix}")))
}

fn set_time(page: &mut Page, time: Time) {
    let details = page.statuses.iter_mut().flat_map(|it| &mut it.detail);
    details.for_each(|detail| detail.as_of = time);
}

fn parse_region(text: &str) -> Result<String, String> {
    let fault = "is not a region name; use 1 to 64 letters, digits, `-`, `_` or `.`";
    let region = model::monitor::is_id(text).then(|| text.to_owned());
    region.ok_or_else(|| quoted(text, fault))
}

pub(super) fn cursor(name: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{CURSOR_PREFIX}{name}"))
}

/// Returns the name after which a page starts.
pub(super) fn parse_cursor(text: &str) -> Result<Arc<str>, &'static str> {
    let bytes = URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let name = text.strip_prefix(CURSOR_PREFIX);
    let name = name.filter(|name| name.parse::<MonitorId>().is_ok());
    name.map(Into::into)
        .ok_or("must be the `next_cursor` of the previous page; omit it for the first page")
}

impl AppState {
    /// Returns where a monitor's probes stop, without reading the store.
    pub(crate) fn only_checks(&self, row: &Row) -> Option<OnlyChecks> {
        let id: MonitorId = row.monitor.name.parse().ok()?;
        self.scheduling.assignments.only_checks(&id)
    }
}

/// The monitors and fields that a request asks for.
struct Selection {
    /// Empty if any verdict matches.
    verdicts: BTreeSet<Verdict>,
    regions: RegionFilter,
    with_detail: bool,
    listing: Listing,
    caller: Caller,
}

impl Selection {
    async fn page(&self, state: &AppState, mut after: Arc<str>) -> Result<Page, Problem> {
        let summaries = state.monitors.status.summaries();
        let limit = self.listing.limit().unwrap_or(DEFAULT_LIMIT);
        let (mut items, mut examined) = (Vec::new(), 0);
        // Each batch would wait again for a replica that does not respond.
        while examined < MAX_EXAMINED && !items.iter().any(|item: &Item| item.stale) {
            // One more than the limit shows whether another page follows. Later batches grow.
            let size = (limit + 1 - items.len()).max(examined - items.len());
            let size = size.min(BATCH_SIZE).min(MAX_EXAMINED - examined);
            let names = self.candidates(summaries, &after, size);
            let rows = names.iter().filter_map(|name| summaries.get(name));
            let rows = rows.filter(|row| {
                self.has_verdict(row.verdict()) && self.listing.matches(&row.monitor.labels)
            });
            items.extend(self.read(state, rows.collect()).await?);
            if items.len() > limit {
                items.truncate(limit);
                let next = items.last().map(|last| cursor(&last.monitor));
                return Ok(Page::new(items, next));
            }
            let Some(last) = names.get(size - 1) else {
                return Ok(Page::new(items, None));
            };
            (after, examined) = (Arc::clone(last), examined + size);
        }
        Ok(Page::new(items, Some(cursor(&after))))
    }

    /// Returns only monitors that the key may read, so a cursor never reveals another name.
    fn candidates(&self, summaries: &Summaries, after: &str, limit: usize) -> Vec<Arc<str>> {
        let Some(allowed) = &self.caller.monitors else {
            return summaries.candidates(after, &self.verdicts, self.listing.exact_labels(), limit);
        };
        let rest = allowed.range::<str, _>((Excluded(after), Unbounded));
        rest.take(limit).map(|name| name.as_str().into()).collect()
    }

    fn has_verdict(&self, verdict: Verdict) -> bool {
        self.verdicts.is_empty() || self.verdicts.contains(&verdict)
    }

    /// Returns the items of those monitors in `rows` that still exist and match.
    async fn read(&self, state: &AppState, rows: Vec<Row>) -> Result<Vec<Item>, Problem> {
        let (mut requests, mut definitions) = (Vec::new(), Vec::new());
        for row in &rows {
            let monitor = parse_id(&row.monitor.name)?;
            let definition = if self.with_detail {
                state.store.monitor(&monitor).await?
            } else {
                None
            };
            requests.push(DetailRequest {
                monitor,
                twin: definition.as_ref().and_then(|it| it.spec.twin.clone()),
                with_failures: false,
                is_brief: !self.with_detail,
            });
            definitions.push(definition);
        }
        let views = state.monitors.status.details(&requests).await;
        let mut items = Vec::new();
        for ((row, definition), view) in rows.iter().zip(definitions).zip(views) {
            let Ok(view) = view else {
                // Leaving it out would hide a monitor that may be failing.
                items.push(self.item(state, row, None));
                continue;
            };
            let Some(view) = view.filter(|view| self.has_verdict(view.verdict.verdict)) else {
                continue;
            };
            let mut item = self.item(state, row, Some(&view));
            item.network_findings =
                status::mark_ignored(state, &item.monitor, item.network_findings);
            if item.regions.is_empty() && self.regions.is_restricted() {
                continue;
            }
            if let Some(monitor) = definition {
                item.detail = Some(status::build(state, &monitor, view).await?);
            }
            items.push(item);
        }
        Ok(items)
    }

    fn item(&self, state: &AppState, row: &Row, view: Option<&MonitorDetail>) -> Item {
        let (name, url) = (row.monitor.name.to_string(), row.monitor.url.to_string());
        let (verdict, since) = view.map_or((row.verdict(), row.summary.since), |view| {
            (view.verdict.verdict, view.verdict.since)
        });
        let mut item = Item::new(name, url, verdict, Time::from_unix_ms(since));
        item.only_checks = state.only_checks(row).map(Into::into);
        item.labels.clone_from(&row.monitor.labels);
        (item.paused, item.stale) = (row.monitor.is_paused, view.is_none());
        if let Some(view) = view {
            item.scope.clone_from(&view.verdict.scope);
            item.place.clone_from(&view.place);
            item.network_findings.clone_from(&view.network_findings);
            item.reason.clone_from(&view.verdict.reason);
            item.suspected_since = view.suspicion.map(|(since, _)| Time::from_unix_ms(since));
            let regions = view.regions.iter();
            let regions = regions.filter(|it| self.regions.allows(&it.region.to_ascii_lowercase()));
            item.regions = regions.map(Into::into).collect();
            item.slow_regions.clone_from(&view.slow_regions);
            item.slow_regions
                .retain(|region, _| self.regions.allows(&region.to_ascii_lowercase()));
        }
        item
    }
}
