//! Parses history queries and limits the work that they cause.

use std::ops::Range;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use window::{Level, cover};

use crate::api::problem::Problem;
use crate::api::query::{Query, invalid_parameter, quoted};
use crate::history::retention::Retention;

/// Maximum number of points in a response.
const MAX_POINTS: u64 = 1000;
/// Maximum number of minutes, and of hours, that one query reads. Each includes all regions.
const MAX_ROLLUPS: u64 = 3000;
/// Candidates for the default step, in seconds. The first one that gives at most
/// [`DEFAULT_POINTS`] points is used.
const DEFAULT_STEPS: [u64; 8] = [
    60,
    300,
    900,
    3600,
    6 * 3600,
    86_400,
    7 * 86_400,
    30 * 86_400,
];
/// The number of points that fit on a screen.
const DEFAULT_POINTS: u64 = 200;
const DAY_S: u64 = 86_400;

/// A validated history query.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HistoryQuery {
    /// In seconds since the Unix epoch. Both ends are multiples of `step`.
    pub(super) range: Range<u64>,
    /// Length of each interval, in seconds.
    pub(super) step: u64,
    pub(super) region: Option<String>,
    pub(super) phases: bool,
    /// The rollup levels and time ranges to read.
    pub(super) cover: Vec<(Level, Range<u64>)>,
}

/// Converts to seconds since the Unix epoch. Earlier times become 0.
fn seconds(at: Timestamp) -> u64 {
    u64::try_from(at.as_second()).unwrap_or_default()
}

impl HistoryQuery {
    /// Validates the parameters of a query string.
    ///
    /// `to` defaults to now. `from` defaults to one day before `to`, or to [`DEFAULT_POINTS`] steps
    /// if that is shorter. Hourly and daily rollups are complete up to `complete_until`.
    pub(super) fn read(
        query: &Query,
        now: Timestamp,
        retention: &Retention,
        complete_until: u64,
    ) -> Result<Self, Problem> {
        let (from, to) = query.period(&TimeZone::UTC)?;
        let step = query.value("step", parse_step)?;
        let (region, phases) = (query.text("region"), query.flag("phases")?);
        let now = seconds(now);
        let to = to.map_or(now, seconds).min(now);
        let default_length = step.map_or(DAY_S, |step| DAY_S.min(DEFAULT_POINTS * step));
        let from = from.map_or(to.saturating_sub(default_length), seconds);
        if from >= to {
            return Err(invalid_parameter(
                "from",
                "must be in the past and earlier than `to`",
            ));
        }
        let plan = |step: u64| {
            let range = from - from % step..to.next_multiple_of(step);
            // The last interval may end in the future, where there is nothing to read.
            let end = range.end.min(now.next_multiple_of(60));
            let cover = cover(range.start..end, step, complete_until);
            check_limits(&range, step, &cover, now, retention).map(|()| (range, cover))
        };
        let (step, (range, cover)) = if let Some(step) = step {
            (step, plan(step)?)
        } else {
            let steps = DEFAULT_STEPS
                .into_iter()
                .filter(|step| (to - from) / step <= DEFAULT_POINTS);
            let mut fitting = steps.filter_map(|step| Some((step, plan(step).ok()?)));
            let too_long =
                || invalid_parameter("from", "the range is too long; request less than 16 years");
            fitting.next().ok_or_else(too_long)?
        };
        Ok(Self {
            range,
            step,
            region,
            phases,
            cover,
        })
    }
}

/// Rejects a query that is too large or that needs rollups which have already been deleted.
fn check_limits(
    range: &Range<u64>,
    step: u64,
    cover: &[(Level, Range<u64>)],
    now: u64,
    retention: &Retention,
) -> Result<(), Problem> {
    let points = (range.end - range.start) / step;
    if points > MAX_POINTS {
        return Err(invalid_parameter(
            "step",
            format!(
                "the range would have {points} points, but the limit is {MAX_POINTS}; use a \
             larger step or a shorter range"
            ),
        ));
    }
    let coarser = |level: Level| match level {
        Level::Minute => "whole hours",
        Level::Hour | Level::Day => "whole days",
    };
    // Daily rollups need no limit, because their retention period bounds their number.
    for (level, part) in cover.iter().filter(|(level, _)| *level != Level::Day) {
        let word = level.as_str();
        let read = (part.end - part.start) / level.seconds();
        if read > MAX_ROLLUPS {
            return Err(invalid_parameter(
                "step",
                format!(
                    "the query would read {read} per-{word} rollups, but the limit is \
                 {MAX_ROLLUPS}; use a step of {} or a shorter range",
                    coarser(*level)
                ),
            ));
        }
        // An interval that straddles the retention limit is returned with its remaining data.
        let oldest = retention.oldest(*level, now);
        if part.start + step <= oldest {
            let days = retention.days(*level);
            let unit = if days == 1 { "day" } else { "days" };
            return Err(invalid_parameter(
                "step",
                format!(
                    "per-{word} rollups are deleted after {days} {unit}, and `from` is older \
                 than that; use a step of {} or a later `from`",
                    coarser(*level)
                ),
            ));
        }
    }
    Ok(())
}

/// Parses a step of whole minutes, hours or days. Returns it in seconds.
fn parse_step(text: &str) -> Result<u64, String> {
    // The finest rollups cover one minute.
    let step = input::duration::parse(text).ok();
    let step = step.filter(|step| step.as_millis().is_multiple_of(60_000));
    let step = step.map(|step| step.as_secs());
    step.filter(|step| (60..=366 * DAY_S).contains(step))
        .ok_or_else(|| {
            let fault = "is not a valid step; use whole minutes, such as 5m, 1h or 1d, up to 366d";
            quoted(text, fault)
        })
}

#[cfg(test)]
mod tests;
