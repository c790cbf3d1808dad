//! Compares every surface with the truth.

use std::fmt;

use serde_json::Value;

use super::agent::Probe;
use super::script::{Fault, INTERVALS, Script, Span, Time, Visit, clock_times, timestamp};
use super::surfaces::{Shown, Surfaces, parse_time, whole_period};
use super::truth::State::{Down, Erratic, Maintenance, Regional, Unobserved, Up};
use super::truth::{Bounds, ROUNDING, State, Truth};

const OBSERVED: [State; 5] = [Maintenance, Up, Down, Regional, Erratic];
/// Percentages have at least two decimals.
const PERCENT_PRECISION: f64 = 0.01;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    ReportMissesOutage,
    ReportInventsOutage,
    ReportOutageTime,
    ReportPartialOutage,
    ReportMaintenance,
    /// Time with probes is unobserved.
    ReportMissesObservation,
    /// Time without probes is observed.
    ReportInventsObservation,
    UptimeWithOutage,
    UptimeWithShare,
    BarOutage,
    BarMaintenance,
    BarObservation,
    PublicIncidentStart,
    PublicIncidentDuration,
    PublicIncidentInvented,
    PastStatus,
    SloIndicator,
}

#[derive(Debug)]
pub(super) struct Violation {
    pub(super) kind: Kind,
    period: Span,
    expected: String,
    actual: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] = [self.period.start, self.period.end].map(timestamp);
        let (kind, expected, actual) = (self.kind, &self.expected, &self.actual);
        write!(
            f,
            "{kind:?} in {from}..{to}: expected {expected}, got {actual}"
        )
    }
}

struct Oracle<'a> {
    truth: &'a Truth<'a>,
    probes: &'a [Probe],
    violations: Vec<Violation>,
}

/// Returns every way in which the surfaces differ from the truth.
pub(super) fn check(
    script: &Script,
    truth: &Truth<'_>,
    probes: &[Probe],
    surfaces: &Surfaces,
) -> Vec<Violation> {
    let mut oracle = Oracle {
        truth,
        probes,
        violations: Vec::new(),
    };
    for (visit, report) in script.visits.iter().zip(&surfaces.reports) {
        oracle.check_outages(&visit.span, report);
        oracle.check_durations(&visit.span, report);
        oracle.check_uptime(visit, report);
        oracle.check_public_incidents(visit, surfaces);
    }
    let period = whole_period(script);
    oracle.check_durations(&period, &surfaces.whole_report);
    oracle.check_bars(surfaces);
    oracle.check_invented_incidents(&period, surfaces);
    oracle.check_past_verdicts(surfaces);
    oracle.check_indicators(surfaces);
    oracle.violations
}

fn number(report: &Value, field: &str) -> f64 {
    report[field].as_f64().unwrap()
}

fn widen(bounds: &Bounds, margin: f64) -> Bounds {
    bounds.start() - margin..=bounds.end() + margin
}

/// Returns the values that a page can show for a duration within `bounds`.
fn rounded_down(bounds: &Bounds, shown: Shown) -> Bounds {
    bounds.start() - shown.precision as f64..=*bounds.end()
}

impl Oracle<'_> {
    fn fail(&mut self, kind: Kind, period: &Span, expected: String, actual: String) {
        self.violations.push(Violation {
            kind,
            period: period.clone(),
            expected,
            actual,
        });
    }

    fn expect(&mut self, kind: Kind, period: &Span, bounds: &Bounds, actual: f64) {
        if !bounds.contains(&actual) {
            let expected = format!("{:.2} to {:.2}", bounds.start(), bounds.end());
            self.fail(kind, period, expected, format!("{actual:.2}"));
        }
    }

    /// Checks that the listed outages cover every certain second of an outage, and only possible ones.
    fn check_outages(&mut self, period: &Span, report: &Value) {
        let outages = report["outages"].as_array().unwrap().iter();
        let time = |time: &Value| parse_time(time.as_str().unwrap());
        let outages: Vec<Span> = outages
            .filter(|outage| outage["is_partial"] == false)
            .map(|outage| time(&outage["from"])..time(&outage["to"]))
            .collect();
        let (mut missed, mut invented) = (Vec::new(), Vec::new());
        for (at, states) in self.truth.seconds(period) {
            let is_listed = outages.iter().any(|outage| outage.contains(at));
            if is_listed && !states.is_possibly(&[Down]) {
                invented.push(*at);
            } else if !is_listed && states.is_certainly(&[Down]) {
                missed.push(*at);
            }
        }
        let listed: Vec<_> = outages.iter().map(clock_times).collect();
        for (kind, seconds, expected) in [
            (Kind::ReportMissesOutage, missed, "an outage"),
            (Kind::ReportInventsOutage, invented, "no outage"),
        ] {
            if let (Some(first), Some(last)) = (seconds.first(), seconds.last()) {
                let actual = format!("the outages {listed:?}");
                self.fail(kind, &(*first..last + 1), expected.to_owned(), actual);
            }
        }
    }

    fn check_durations(&mut self, period: &Span, report: &Value) {
        let duration =
            |states: &[State]| widen(&self.truth.duration(period, states), ROUNDING as f64);
        let outage = duration(&[Down]);
        let maintenance = duration(&[Maintenance]);
        let observed = duration(&OBSERVED);
        // A share of errors may be either a degradation or a partial outage. So may the first and
        // last interval of an outage, in which only some agents have failed.
        let certain_outage = outage.start().max(0.0);
        let most_partial = duration(&[Regional, Erratic, Down]).end() - certain_outage;
        // Maintenance can cut a fault to less than the two intervals that a verdict needs.
        let least_partial =
            Some(*duration(&[Regional]).start()).filter(|it| *it >= INTERVALS[0] as f64);
        let partial = least_partial.unwrap_or(0.0)..=most_partial;
        for (kind, bounds, field) in [
            (Kind::ReportOutageTime, outage, "outage_seconds"),
            (Kind::ReportPartialOutage, partial, "partial_outage_seconds"),
            (Kind::ReportMaintenance, maintenance, "maintenance_seconds"),
        ] {
            self.expect(kind, period, &bounds, number(report, field));
        }
        let actual = (period.end - period.start) as f64 - number(report, "unobserved_seconds");
        let kind = if actual < *observed.start() {
            Kind::ReportMissesObservation
        } else {
            Kind::ReportInventsObservation
        };
        self.expect(kind, period, &observed, actual);
    }

    /// Checks the seconds that the report's uptime has lost.
    fn check_uptime(&mut self, visit: &Visit, report: &Value) {
        let period = &visit.span;
        let excluded = number(report, "unobserved_seconds") + number(report, "maintenance_seconds");
        let measured = (period.end - period.start) as f64 - excluded;
        let uptime = report["uptime_percent"].as_f64().unwrap_or(100.0);
        let kind = match visit.faults[0].1 {
            Fault::Outage(_) => Kind::UptimeWithOutage,
            Fault::Share(_) | Fault::Regional(_) => Kind::UptimeWithShare,
        };
        let lost = widen(
            &self.truth.lost_uptime(visit, self.probes),
            2.0 * ROUNDING as f64,
        );
        self.expect(kind, period, &lost, measured * (100.0 - uptime) / 100.0);
    }

    fn check_bars(&mut self, surfaces: &Surfaces) {
        for bar in &surfaces.bars {
            for (kind, state, shown) in [
                (Kind::BarOutage, Down, bar.outage),
                (Kind::BarMaintenance, Maintenance, bar.maintenance),
            ] {
                let bounds = rounded_down(&self.truth.duration(&bar.day, &[state]), shown);
                self.expect(kind, &bar.day, &bounds, shown.seconds as f64);
            }
            let observed = self.truth.duration(&bar.day, &OBSERVED);
            let is_wrong = if bar.text == "no data" {
                *observed.start() > 0.0
            } else {
                *observed.end() < 1.0
            };
            if is_wrong {
                let expected = format!("{observed:?} s with data");
                self.fail(Kind::BarObservation, &bar.day, expected, bar.text.clone());
            }
        }
    }

    /// Checks when the public incidents of a visit's outages begin, and how long they last in total.
    fn check_public_incidents(&mut self, visit: &Visit, surfaces: &Surfaces) {
        let period = &visit.span;
        let (mut started, mut lasted) = (Time::MAX, Shown::default());
        for incident in &surfaces.past_incidents {
            if incident.is_full_outage && period.contains(&incident.started) {
                started = started.min(incident.started);
                lasted.seconds += incident.lasted.seconds;
                lasted.precision += incident.lasted.precision.min(ROUNDING) + ROUNDING;
            }
        }
        let mut seconds = self.truth.seconds(period).iter();
        if let Some((first, _)) = seconds.find(|(_, states)| states.is_certainly(&[Down]))
            && started > *first
        {
            let expected = format!("an incident by {}", timestamp(*first));
            let actual = jiff::Timestamp::from_second(started).ok();
            self.fail(
                Kind::PublicIncidentStart,
                period,
                expected,
                format!("{actual:?}"),
            );
        }
        // A second outage can reopen the incident, which then includes the time between them.
        let between = match &visit.faults[..] {
            [(first, _), (second, _)] => second.start - first.end,
            _ => 0,
        };
        let down = rounded_down(&self.truth.duration(period, &[Down]), lasted);
        // An incident lasts until a probe sees the recovery, also through maintenance or a short stop.
        let uncounted = visit.faults.iter().map(|(fault, _)| {
            let stop = visit.interruption.as_ref().map(|(span, _)| span);
            let stop = stop.filter(|span| span.contains(&fault.end));
            let seen_at = stop.map_or(fault.end, |span| span.end) + visit.longest_interval();
            let states = [Maintenance, Unobserved];
            *self.truth.duration(&(fault.start..seen_at), &states).end()
        });
        let slack = between as f64 + uncounted.sum::<f64>();
        let bounds = *down.start()..=down.end() + slack;
        self.expect(
            Kind::PublicIncidentDuration,
            period,
            &bounds,
            lasted.seconds as f64,
        );
    }

    fn check_invented_incidents(&mut self, period: &Span, surfaces: &Surfaces) {
        let kind = Kind::PublicIncidentInvented;
        for incident in &surfaces.past_incidents {
            let causes: &[State] = if incident.is_full_outage {
                &[Down]
            } else {
                &[Down, Regional, Erratic]
            };
            let start = incident.started..incident.started + 1;
            if *self.truth.duration(&start, causes).end() < 1.0 {
                self.fail(
                    kind,
                    &start,
                    "no incident".to_owned(),
                    format!("{incident:?}"),
                );
            }
        }
        if surfaces.has_active_incident {
            let actual = "an active incident".to_owned();
            self.fail(kind, period, "only ended incidents".to_owned(), actual);
        }
    }

    fn check_past_verdicts(&mut self, surfaces: &Surfaces) {
        for (at, state, verdict) in &surfaces.past_verdicts {
            let verdict = verdict.as_str().unwrap_or("unknown");
            let is_right = match state {
                Down => verdict == "outage",
                Maintenance => verdict == "maintenance",
                // A warning outlasts the failures that caused it.
                Up => matches!(verdict, "up" | "degraded"),
                Unobserved => verdict == "unknown",
                Regional | Erratic => true,
            };
            if !is_right {
                self.fail(
                    Kind::PastStatus,
                    &(*at..*at),
                    format!("{state:?}"),
                    verdict.to_owned(),
                );
            }
        }
    }

    fn check_indicators(&mut self, surfaces: &Surfaces) {
        for (period, indicator) in &surfaces.indicators {
            if let Some(bounds) = self.truth.indicator(period, self.probes) {
                let bounds = widen(&bounds, PERCENT_PRECISION);
                self.expect(
                    Kind::SloIndicator,
                    period,
                    &bounds,
                    indicator.unwrap_or(f64::NAN),
                );
            }
        }
    }
}
