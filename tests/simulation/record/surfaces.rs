//! Reads the past through the API and the status page.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::mesh::{Mesh, NAME};
use super::script::{DAY, Edit, Script, Span, Time, timestamp};
use super::truth::{State, Truth};

/// The states in which `past-status` is read once in each visit.
const SAMPLED_STATES: [State; 4] = [
    State::Down,
    State::Maintenance,
    State::Up,
    State::Unobserved,
];

/// A duration on the status page, which is rounded down.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Shown {
    pub(super) seconds: Time,
    /// The length of its smallest unit.
    pub(super) precision: Time,
}

/// One day's bar.
#[derive(Debug)]
pub(super) struct Bar {
    pub(super) day: Span,
    pub(super) text: String,
    pub(super) outage: Shown,
    pub(super) maintenance: Shown,
}

#[derive(Debug)]
pub(super) struct PublicIncident {
    pub(super) is_full_outage: bool,
    pub(super) started: Time,
    pub(super) lasted: Shown,
}

#[derive(Debug)]
pub(super) struct Surfaces {
    /// The monitor's uptime report for each visit.
    pub(super) reports: Vec<Value>,
    /// Its report for the whole history.
    pub(super) whole_report: Value,
    pub(super) bars: Vec<Bar>,
    pub(super) past_incidents: Vec<PublicIncident>,
    pub(super) has_active_incident: bool,
    /// Times whose state is certain, with that state and the verdict of `past-status`.
    pub(super) past_verdicts: Vec<(Time, State, Value)>,
    /// The SLO's indicator for each day and month that has a visit.
    pub(super) indicators: Vec<(Span, Option<f64>)>,
}

/// Returns the period from the midnight before the first visit to the end of the last.
pub(super) fn whole_period(script: &Script) -> Span {
    script.visits[0].span.start / DAY * DAY..script.visits.last().unwrap().span.end
}

pub(super) fn parse_time(text: &str) -> Time {
    text.parse::<jiff::Timestamp>().unwrap().as_second()
}

impl Surfaces {
    pub(super) async fn read(mesh: &Mesh, script: &Script, truth: &Truth<'_>) -> Self {
        let mut reports = Vec::new();
        let mut past_verdicts = Vec::new();
        for visit in &script.visits {
            reports.push(report(mesh, &visit.span).await);
            for state in SAMPLED_STATES {
                let seconds = truth.seconds(&visit.span).iter();
                let certain: Vec<_> = seconds
                    .filter(|(_, it)| it.is_certainly(&[state]))
                    .collect();
                // A false alarm is unobserved, but still has its verdict.
                let is_false_alarm =
                    state == State::Unobserved && matches!(visit.edit, Some((_, Edit::FalseAlarm)));
                if let Some((at, _)) = certain.get(certain.len() / 2)
                    && !is_false_alarm
                {
                    let path = format!("monitors/{NAME}/past-status?at={}", timestamp(*at));
                    let verdict = mesh.get(&path).await["verdict"]["verdict"].take();
                    past_verdicts.push((*at, state, verdict));
                }
            }
        }
        let period = whole_period(script);
        let page = mesh.page().await;
        Self {
            reports,
            whole_report: report(mesh, &period).await,
            bars: bars(&page, period.end),
            past_incidents: past_incidents(&page),
            has_active_incident: page.contains("Ongoing for"),
            past_verdicts,
            indicators: indicators(mesh, script).await,
        }
    }
}

async fn report(mesh: &Mesh, period: &Span) -> Value {
    let [from, to] = [period.start, period.end].map(timestamp);
    let path = format!("report?monitor={NAME}&from={from}&to={to}");
    mesh.get(&path).await["monitors"][0].take()
}

async fn indicators(mesh: &Mesh, script: &Script) -> Vec<(Span, Option<f64>)> {
    let mut months = BTreeMap::<String, BTreeSet<Time>>::new();
    for visit in &script.visits {
        for at in [visit.span.start, visit.span.end] {
            let month = timestamp(at).strftime("%Y-%m").to_string();
            months.entry(month).or_default().insert(at / DAY * DAY);
        }
    }
    let mut indicators = Vec::new();
    for (month, days) in months {
        let status = mesh.get(&format!("slos/{NAME}/status?month={month}")).await;
        let report = &status["report"];
        let first_day = parse_time(&format!("{month}-01T00:00:00Z"));
        let visited = first_day..days.last().unwrap() + DAY;
        indicators.push((visited, report["indicator"].as_f64()));
        for day in days {
            let index = usize::try_from((day - first_day) / DAY).unwrap();
            indicators.push((day..day + DAY, report["days"][index]["indicator"].as_f64()));
        }
    }
    indicators
}

/// Returns the text between the first `start` and the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap();
    rest.split_once(end).unwrap().0
}

/// Parses a duration such as `1 h 5 min` at the start of `text`.
fn shown(text: &str) -> Shown {
    let mut shown = Shown::default();
    let words: Vec<_> = text.split(',').next().unwrap().split(' ').collect();
    for [number, unit] in words.as_chunks().0 {
        shown.precision = match *unit {
            "s" => 1,
            "min" => 60,
            "h" => 3600,
            "d" => DAY,
            _ => panic!("unknown unit in {text:?}"),
        };
        shown.seconds += number.parse::<Time>().unwrap() * shown.precision;
    }
    shown
}

fn bars(page: &str, now: Time) -> Vec<Bar> {
    let bars: Vec<_> = page.split("data-day=").skip(1).collect();
    assert!(!bars.is_empty(), "the page has no bars");
    let days = (0..).map(|days_ago| (now / DAY - days_ago) * DAY);
    let bar = |(html, day): (&&str, Time)| {
        let text = between(html, ": ", "\"").to_lowercase();
        let part = |label| {
            let mut parts = text.split(", ");
            parts
                .find_map(|part| part.strip_prefix(label))
                .map(shown)
                .unwrap_or_default()
        };
        Bar {
            day: day..day + DAY,
            outage: part("outage for "),
            maintenance: part("maintenance for "),
            text,
        }
    };
    bars.iter().rev().zip(days).map(bar).collect()
}

fn past_incidents(page: &str) -> Vec<PublicIncident> {
    let incident = |html| PublicIncident {
        is_full_outage: between(html, "class=\"what\">", "<").starts_with("Outage"),
        started: parse_time(between(html, "datetime=\"", "\"")),
        lasted: shown(between(html, " after ", "<")),
    };
    page.split("<details class=\"past\"")
        .skip(1)
        .map(incident)
        .collect()
}
