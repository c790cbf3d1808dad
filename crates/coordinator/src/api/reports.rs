//! The handlers for uptime reports, past states and bug reports.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::Time;
use api_types::health::DescribedSettings;
use api_types::internal::{PastStatus, UptimeReport};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use http::header;
use model::{MonitorId, Period};
use slo::Month;
use store::Store as _;
use verdict::Ms;

use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::query::{DEFAULT_LIMIT, Query, invalid_query, quoted};
use super::statuses::{cursor, parse_cursor};
use super::{Shared, slos};
use crate::base::clock::{duration_ms, unix_ms};
use crate::record::Audience;
use crate::reports::past_status::PastReader;
use crate::reports::uptime::{Periods, UptimeReader};
use crate::state::AppState;

const MAX_PERIOD: Ms = 400 * 86_400_000;
/// People give a time to the minute.
const DEFAULT_WITHIN: Duration = Duration::from_secs(60);
const MAX_WITHIN: Duration = Duration::from_secs(12 * 3600);
/// A client's clock may be this far ahead.
const CLOCK_TOLERANCE: Ms = 5000;

pub(super) async fn uptime(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    query: Query,
) -> Result<Response, Problem> {
    let now = unix_ms(telemetry::clock::wall());
    let periods = periods(&query, now)?;
    let is_csv = slos::is_csv(&query)?.unwrap_or(false);
    let limit = if is_csv {
        usize::MAX
    } else {
        query.limit()?.unwrap_or(DEFAULT_LIMIT)
    };
    let names = select(&state, &caller, &query, limit.saturating_add(1))?;

    let mut report = UptimeReport {
        from: Time::from_unix_ms(periods.current.start),
        to: Time::from_unix_ms(periods.current.end),
        previous_from: Time::from_unix_ms(periods.previous.start),
        monitors: Vec::new(),
        next_cursor: (names.len() > limit).then(|| cursor(&names[limit - 1])),
    };
    let reader = UptimeReader::new(
        &state.store,
        &state.evidence.rollups,
        &state.features.record,
        Audience::of_key(caller.monitors.as_ref()),
        &periods,
        now,
    );
    for name in names.iter().take(limit) {
        let _turn = state.reports.acquire().await;
        let id = parse_id(name)?;
        let mut monitor = reader.read(&id).await?;
        if state.scheduling.assignments.checks_only_login(&id) {
            monitor.notes.push("Only the login is checked.".to_owned());
        }
        report.monitors.push(monitor);
    }

    if !is_csv {
        return Ok(Json(report).into_response());
    }
    let attachment = format!(
        "attachment; filename=\"uptime-{}.csv\"",
        report.from.0.strftime("%F")
    );
    Ok((
        [
            (header::CONTENT_TYPE, slos::CSV),
            (header::CONTENT_DISPOSITION, &attachment),
        ],
        report.to_csv(),
    )
        .into_response())
}

fn periods(query: &Query, now: Ms) -> Result<Periods, Problem> {
    let month = query.value("month", |text| {
        text.parse::<Month>().map_err(|error| quoted(text, error))
    })?;
    let (previous_start, start, end) = match (month, query.period_ms()?) {
        (month, (None, None)) => {
            let current = Month::containing(now / 1000);
            let month = month.unwrap_or(current);
            if month > current {
                return Err(invalid_query(format!(
                    "month: {month} has not begun; use {current} or an earlier month"
                )));
            }
            let seconds = month.seconds();
            let previous = Month::containing(seconds.start.saturating_sub(1)).seconds();
            (
                previous.start * 1000,
                seconds.start * 1000,
                now.min(seconds.end * 1000),
            )
        }
        (None, (Some(from), to)) => {
            let to = to.unwrap_or(now).min(now);
            if !(1..=MAX_PERIOD).contains(&to.saturating_sub(from)) {
                return Err(invalid_query(
                    "from: must be in the past, and at most 400 days before the end of the period",
                ));
            }
            (from.saturating_sub(to - from), from, to)
        }
        (None, (None, Some(_))) => return Err(invalid_query("to: needs `from`")),
        (Some(_), _) => {
            return Err(invalid_query(
                "month: cannot be combined with `from` or `to`; remove one",
            ));
        }
    };
    Ok(Periods {
        current: start..end,
        previous: previous_start..start,
    })
}

/// Returns up to `count` names after the cursor, sorted.
fn select(
    state: &AppState,
    caller: &Caller,
    query: &Query,
    count: usize,
) -> Result<Vec<Arc<str>>, Problem> {
    let summaries = state.monitors.status.summaries();
    let after = query.value("cursor", parse_cursor)?.unwrap_or_default();
    let named = BTreeSet::from_iter(
        query
            .list("monitor", str::parse::<MonitorId>)?
            .iter()
            .map(ToString::to_string),
    );
    for name in &named {
        caller.require([name.as_str()])?;
        summaries
            .get(name)
            .ok_or_else(|| Problem::no_monitor(name))?;
    }

    let chosen = if named.is_empty() {
        caller.monitors.as_ref()
    } else {
        Some(&named)
    };
    let Some(chosen) = chosen else {
        return Ok(summaries.candidates(&after, &BTreeSet::new(), std::iter::empty(), count));
    };
    let remaining = chosen
        .iter()
        .map(String::as_str)
        .filter(|name| *name > &*after && summaries.get(name).is_some());
    Ok(remaining.take(count).map(Into::into).collect())
}

pub(super) async fn past_status(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    query: Query,
) -> Result<Json<PastStatus>, Problem> {
    let monitor = parse_id(&id)?;
    let spec = state.store.monitor(&monitor).await?.map(|known| known.spec);
    if spec.is_none() && !state.features.record.has_log(&monitor).await? {
        return Err(Problem::no_monitor(&id));
    }

    let now = unix_ms(telemetry::clock::wall());
    let at = query.time("at")?.map_or(now, unix_ms);
    if at > now + CLOCK_TOLERANCE {
        return Err(invalid_query(format!(
            "at: is in the future; check its time zone, because it is now {:.0}",
            Time::from_unix_ms(now)
        )));
    }
    let interval = state
        .scheduling
        .budgets
        .interval(&monitor)
        .or(spec.as_ref().map(|spec| spec.interval.duration()))
        .unwrap_or(DEFAULT_WITHIN);
    let within = query
        .value("within", str::parse::<Period>)?
        .map_or(interval.clamp(DEFAULT_WITHIN, MAX_WITHIN), Period::duration);
    if within > MAX_WITHIN {
        return Err(invalid_query("within: must be at most 12h"));
    }

    let reader = PastReader {
        store: &state.store,
        rollups: &state.evidence.rollups,
        incidents: &state.features.incidents,
        record: &state.features.record,
        allowed: caller.monitors.as_ref(),
        now,
    };
    let _turn = state.reports.acquire().await;
    let span = duration_ms(
        spec.map(|spec| spec.policy)
            .unwrap_or_default()
            .least_span(),
    );
    let status = reader
        .read(&monitor, span, at.min(now), duration_ms(within))
        .await?;
    status
        .map(Json)
        .ok_or_else(|| invalid_query("at: is before this monitor was created; choose a later time"))
}

pub(super) async fn settings(State(state): Shared) -> Json<DescribedSettings> {
    let mut described = DescribedSettings::default();
    described
        .settings
        .clone_from(&state.options.described_settings);
    Json(described)
}
