//! The handlers for uptime reports, past states and bug reports.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::health::DescribedSettings;
use api_types::{MonitorReport, PastStatus, Time, UptimeReport, time_zone};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use http::header;
use jiff::tz::TimeZone;
use model::{MonitorId, Period};
use slo::Month;
use store::Store as _;
use verdict::Ms;

use super::history::subject::Subject;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::query::{DEFAULT_LIMIT, Query, invalid_parameter, quoted};
use super::statuses::{cursor, parse_cursor};
use super::{Shared, slos};
use crate::base::clock::{duration_ms, unix_ms};
use crate::record::Audience;
use crate::reports::past_status::PastReader;
use crate::reports::uptime::{Periods, Reading, UptimeReader};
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
    let zone = query.value("time_zone", time_zone)?;
    let periods = periods(&query, zone.as_ref().unwrap_or(&TimeZone::UTC), now)?;
    let is_csv = slos::is_csv(&query)?.unwrap_or(false);
    let limit = if is_csv {
        usize::MAX
    } else {
        query.limit()?.unwrap_or(DEFAULT_LIMIT)
    };
    let names = select(
        &state,
        &caller,
        &query,
        periods.current.start,
        limit.saturating_add(1),
    )
    .await?;

    let mut report = UptimeReport {
        from: Time::from_unix_ms(periods.current.start),
        to: Time::from_unix_ms(periods.current.end),
        previous_from: Time::from_unix_ms(periods.previous.start),
        monitors: Vec::new(),
        next_cursor: (names.len() > limit).then(|| cursor(&names[limit - 1])),
        time_zone: zone
            .as_ref()
            .and_then(TimeZone::iana_name)
            .map(str::to_owned),
    };
    let reader = UptimeReader {
        store: &state.store,
        rollups: &state.evidence.rollups,
        record: &state.features.record,
        corrections: state.features.record.corrections(),
        audience: Audience::of_key(caller.monitors.as_ref()),
        periods: &periods,
        now,
    };
    let is_named = query.get("monitor").is_some();
    for name in names.iter().take(limit) {
        let _turn = state.reports.acquire().await;
        let monitor = read_monitor(&state, &caller, &reader, name, is_named).await?;
        report.monitors.extend(monitor);
    }

    if !is_csv {
        return Ok(Json(report).into_response());
    }
    let attachment = format!(
        "attachment; filename=\"uptime-{}.csv\"",
        report.local(report.from).strftime("%F")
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

/// Returns one monitor's part of a report. Unless the request names it, a deleted monitor has none if
/// it did not exist during the period.
async fn read_monitor(
    state: &AppState,
    caller: &Caller,
    reader: &UptimeReader<'_>,
    name: &str,
    is_named: bool,
) -> Result<Option<MonitorReport>, Problem> {
    let Some(subject) = Subject::find(state, caller, parse_id(name)?).await? else {
        return Ok(None);
    };
    let Reading {
        mut report,
        existed,
    } = reader.read(&subject.id, &subject.grading).await?;
    if subject.monitor.is_none() && !existed && !is_named {
        return Ok(None);
    }

    if state.scheduling.assignments.checks_only_login(&subject.id) {
        report.notes.push("Only the login is checked.".to_owned());
    }
    let period = &reader.periods.current;
    let visible = period.start.max(subject.visible_from)..period.end;
    report.slos = state.features.slos.results(name, &visible);
    report
        .slos
        .retain(|slo| slos::may_read(state, caller, &slo.name));
    Ok(Some(report))
}

/// Returns when the clocks of `zone` show what UTC's show at `seconds` since the Unix epoch.
fn in_zone(seconds: u64, zone: &TimeZone) -> Ms {
    let clock = TimeZone::UTC.to_datetime(Time::from_unix_ms(seconds * 1000).0);
    zone.to_timestamp(clock).map_or(0, unix_ms)
}

fn periods(query: &Query, zone: &TimeZone, now: Ms) -> Result<Periods, Problem> {
    let month = query.value("month", |text| {
        text.parse::<Month>().map_err(|error| quoted(text, error))
    })?;
    let (previous_start, start, end) = match (month, query.period_ms(zone)?) {
        (month, (None, None)) => {
            let offset = zone.to_offset(Time::from_unix_ms(now).0).seconds();
            let current = Month::containing((now / 1000).saturating_add_signed(offset.into()));
            let month = month.unwrap_or(current);
            if month > current {
                return Err(invalid_parameter(
                    "month",
                    format!("{month} has not begun; use {current} or an earlier month"),
                ));
            }
            let seconds = month.seconds();
            let previous = Month::containing(seconds.start.saturating_sub(1)).seconds();
            (
                in_zone(previous.start, zone),
                in_zone(seconds.start, zone),
                now.min(in_zone(seconds.end, zone)),
            )
        }
        (None, (Some(from), to)) => {
            let to = to.unwrap_or(now).min(now);
            if !(1..=MAX_PERIOD).contains(&to.saturating_sub(from)) {
                return Err(invalid_parameter(
                    "from",
                    "must be in the past, and at most 400 days before the end of the period",
                ));
            }
            (from.saturating_sub(to - from), from, to)
        }
        (None, (None, Some(_))) => return Err(invalid_parameter("to", "needs `from`")),
        (Some(_), _) => {
            return Err(invalid_parameter(
                "month",
                "cannot be combined with `from` or `to`; remove one",
            ));
        }
    };
    Ok(Periods {
        current: start..end,
        previous: previous_start..start,
    })
}

/// Returns up to `count` names after the cursor, sorted. They include the monitors that have been deleted
/// since `start`.
async fn select(
    state: &AppState,
    caller: &Caller,
    query: &Query,
    start: Ms,
    count: usize,
) -> Result<Vec<String>, Problem> {
    let record = &state.features.record;
    let summaries = state.monitors.status.summaries();
    let after = query.value("cursor", parse_cursor)?.unwrap_or_default();
    let mut names = BTreeSet::new();
    for id in query.list("monitor", str::parse::<MonitorId>)? {
        caller.require([id.as_str()])?;
        if !summaries.has(id.as_str()) && !record.has_log(&id).await? {
            return Err(Problem::no_monitor(id.as_str()));
        }
        names.insert(id.to_string());
    }

    if names.is_empty() {
        let deleted = record.deleted_names(start).await?.into_iter();
        names.extend(deleted.filter(|name| caller.allows(name)));
        if let Some(allowed) = &caller.monitors {
            names.extend(allowed.iter().filter(|name| summaries.has(name)).cloned());
        } else {
            let existing =
                summaries.candidates(&after, &BTreeSet::new(), std::iter::empty(), count);
            names.extend(existing.iter().map(ToString::to_string));
        }
    }
    let remaining = names.into_iter().filter(|name| name.as_str() > &*after);
    Ok(remaining.take(count).collect())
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
        return Err(invalid_parameter(
            "at",
            format!(
                "is in the future; check its time zone, because it is now {:.0}",
                Time::from_unix_ms(now)
            ),
        ));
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
        return Err(invalid_parameter("within", "must be at most 12h"));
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
    status.map(Json).ok_or_else(|| {
        invalid_parameter(
            "at",
            "is before this monitor was created; choose a later time",
        )
    })
}

pub(super) async fn settings(State(state): Shared) -> Json<DescribedSettings> {
    let mut described = DescribedSettings::default();
    described
        .settings
        .clone_from(&state.options.described_settings);
    Json(described)
}
