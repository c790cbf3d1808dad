//! Generates PromQL for the shorthand queries in the dashboard sources.

use anyhow::{Result, bail};

use crate::source::{Kind, Panel, Query};
use crate::states::{FAULTS, STATES};

/// The rate window for latencies. Agents upload them every five minutes, so a shorter window would
/// usually be empty.
pub(crate) const WINDOW: &str = "15m";

/// Returns the PromQL expression of a query.
pub(crate) fn of(query: &Query, panel: &Panel) -> Result<String> {
    Ok(with_job(&with_modifiers(query, panel)?))
}

fn with_modifiers(query: &Query, panel: &Panel) -> Result<String> {
    let mut expr = plain(query, panel.kind)?;
    if let Some(count) = query.top {
        expr = top(&expr, count, query);
    }
    if let Some(but) = &query.but {
        expr = format!("{expr} {but}");
    }
    if let Some((name, value)) = &query.label {
        expr = with_label(&expr, name, value);
    }
    if let Some(segment) = &query.old_without {
        expr = with_old_bars(&expr, segment, panel)?;
    }

    if let Some(also) = &query.also {
        expr = format!("{expr} or ({})", with_modifiers(also, panel)?);
    }
    if let Some(otherwise) = &query.otherwise {
        expr = format!("{expr} or on () ({})", with_modifiers(otherwise, panel)?);
    }
    Ok(expr)
}

fn plain(query: &Query, kind: Kind) -> Result<String> {
    Ok(match query {
        Query {
            expr: Some(expr), ..
        } => expr.clone(),
        Query {
            state: Some(metric),
            ..
        } => state(metric, query, kind),
        Query {
            quantile: Some(share),
            of: Some(metric),
            ..
        } => quantile(*share, metric, query),
        Query {
            mean: Some(metric), ..
        } => mean(metric, query),
        Query {
            events: Some(metric),
            ..
        } => events(metric, query),
        _ => bail!(
            "a query needs one of `expr`, `state`, `events`, `quantile` with `of`, or `mean`: {query:?}"
        ),
    })
}

/// Selects the series once for the whole time range. A plain `topk` selects them at each point, so
/// a graph would have more than `count` lines.
fn top(expr: &str, count: u8, query: &Query) -> String {
    let labels = query.by.join(", ");
    let peaks = format!("max_over_time(({expr})[$__range:$__interval] @ end())");
    format!("({expr}) and on ({labels}) topk({count}, {peaks})")
}

fn with_label(expr: &str, name: &str, value: &str) -> String {
    format!("label_replace({expr}, \"{name}\", \"{value}\", \"\", \"\")")
}

/// Replaces each bar that has lost `segment` with its last values, and marks its name as old.
fn with_old_bars(expr: &str, segment: &str, panel: &Panel) -> Result<String> {
    let (rows, columns) = panel.axes()?;
    // The comparison drops NaN, which is the mean of a native histogram without new samples.
    let current = format!("(({expr}) >= 0)");
    let last = format!("last_over_time({current}[$__range:$__interval])");
    let segment = with_label("vector(1)", columns, segment);
    let lost = format!("({last} and on ({columns}) {segment} unless {current})");

    let old = format!("{last} and on ({rows}) {lost}");
    let old = format!("label_replace({old}, \"{rows}\", \"$1 (old)\", \"{rows}\", \"(.+)\")");
    Ok(format!("{old} or {current} unless on ({rows}) {lost}"))
}

/// Returns a `sum` operator that groups by the query's labels and `more`.
fn sum(query: &Query, more: &[&str]) -> String {
    aggregate("sum", query, more)
}

fn aggregate(operator: &str, query: &Query, more: &[&str]) -> String {
    let labels = query.by.iter().map(String::as_str);
    let labels: Vec<&str> = labels.chain(more.iter().copied()).collect();
    if labels.is_empty() {
        operator.to_owned()
    } else {
        format!("{operator} by ({})", labels.join(", "))
    }
}

/// Maps a metric with one series per state to the code of the current state.
fn state(metric: &str, query: &Query, kind: Kind) -> String {
    let (styles, label) = if metric == "parallax_agent_fault" {
        (FAULTS.as_slice(), "fault")
    } else {
        (STATES.as_slice(), "state")
    };
    let states = styles
        .iter()
        .filter(|style| style.code > 0)
        .flat_map(|style| style.states.iter().map(move |state| (style.code, state)));
    let comma = if query.selector.is_empty() { "" } else { "," };
    // Monitors and regions have different states, so some terms match no series.
    let terms = states.map(|(code, state)| {
        let series = format!("{metric}{{{}{comma}{label}=\"{state}\"}}", query.selector);
        if kind == Kind::Timeline {
            // An outage can fall between two points, and a short interval between two scrapes.
            format!("{code} * (max_over_time({series}[$__interval]) or {series})")
        } else {
            format!("{code} * {series}")
        }
    });
    let terms: Vec<String> = terms.collect();
    // Two replicas can briefly export the same state, and the sum of two codes is another state.
    format!("{} ({})", aggregate("max", query, &[]), terms.join(" or "))
}

/// Returns the growth of a counter in each interval. Unlike `increase`, this includes the value with
/// which a series starts.
fn events(metric: &str, query: &Query) -> String {
    let counter = format!("{metric}{{{}}}", query.selector);
    let (process, on) = ("process_start_time_seconds", "on (job, instance)");
    // The first of these that has a value applies to each series.
    let cases = [
        // The coordinator started in the interval, so all of its counts are new.
        format!("{counter} and {on} {process} > time() - $__interval_ms / 1000"),
        format!("{counter} - {counter} offset $__interval >= 0"),
        // The series is new, unless a pause or the lack of a scrape explains its absence.
        format!(
            "{counter} unless on (job, monitor) parallax_monitor_paused offset $__interval == 1 \
             unless (count_over_time({counter}[$__interval]) >= {on} group_left () \
             max by (job, instance) (count_over_time({process}[$__interval])) \
             unless {on} {process} offset $__interval)"
        ),
        format!("increase({counter}[$__rate_interval])"),
    ];
    format!("{} (({}))", sum(query, &[]), cases.join(") or ("))
}

/// Returns a quantile of the native or classic histogram, whichever Prometheus stores.
fn quantile(share: f64, metric: &str, query: &Query) -> String {
    let (native, classic) = (sum(query, &[]), sum(query, &["le"]));
    let of = &query.selector;
    format!(
        "histogram_quantile({share}, {native} (rate({metric}{{{of}}}[{WINDOW}]))) \
         or histogram_quantile({share}, {classic} (rate({metric}_bucket{{{of}}}[{WINDOW}])))"
    )
}

/// Returns the mean of the native or classic histogram. Unlike quantiles, means can be added up.
fn mean(metric: &str, query: &Query) -> String {
    let sum = sum(query, &[]);
    let rate = |suffix: &str| {
        let of = &query.selector;
        format!("{sum} (rate({metric}{suffix}{{{of}}}[{WINDOW}]))")
    };
    let native = rate("");
    format!(
        "histogram_sum({native}) / histogram_count({native}) or {} / ({} > 0)",
        rate("_sum"),
        rate("_count")
    )
}

/// Adds a `job` matcher to every selector, because one Prometheus may scrape several meshes.
pub(crate) fn with_job(expr: &str) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':' | '$');
    let (mut out, mut rest) = (String::new(), expr);
    while let Some(first) = rest.chars().next() {
        let length = if first == '"' {
            rest[1..].find('"').map_or(rest.len(), |end| end + 2)
        } else {
            let length = rest.find(|c| !is_name(c)).unwrap_or(rest.len());
            length.max(first.len_utf8())
        };
        let (word, after) = rest.split_at(length);
        out.push_str(word);
        rest = after;
        if !is_metric(word) {
            continue;
        }
        match after.strip_prefix('{') {
            Some(selector) => {
                out.push_str("{job=~\"$job\",");
                rest = selector;
            }
            None => out.push_str("{job=~\"$job\"}"),
        }
    }
    out.replace(",}", "}")
}

fn is_metric(word: &str) -> bool {
    let ours = ["parallax_", "process_", "monitor:", "monitor_region:"];
    ours.iter().any(|prefix| word.starts_with(prefix)) || word == "ALERTS"
}

#[test]
fn adds_job_matcher_to_every_selector() {
    let table = [
        ("time()", "time()"),
        ("sum(parallax_x)", "sum(parallax_x{job=~\"$job\"})"),
        (
            "sum by (state) (parallax_x{a=\"parallax_y\"} / monitor:parallax_z:ratio)",
            "sum by (state) (parallax_x{job=~\"$job\",a=\"parallax_y\"} / monitor:parallax_z:ratio{job=~\"$job\"})",
        ),
        (
            "rate(parallax_x{}[5m])",
            "rate(parallax_x{job=~\"$job\"}[5m])",
        ),
    ];
    for (expr, expected) in table {
        assert_eq!(with_job(expr), expected);
    }
}
