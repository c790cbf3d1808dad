//! Charts over time, each with a table of its values.
//!
//! Lines and cells are drawn in a square of 1,000 units that the browser stretches to the available
//! space. Text and markers are positioned in percent, so they are not distorted.

mod days;
mod latency;
mod percentile;
mod regions;
mod round_trips;

use std::borrow::Cow;
use std::fmt::Write as _;

use api_types::Time;
use askama::Template;
use askama::filters::HtmlSafe;

use crate::format::{Moment as _, Number as _, decimal};
use crate::state::Tone;
pub(crate) use days::Days;
pub use latency::Histogram;
pub use percentile::Percentile;
pub use regions::RegionHistory;
pub use round_trips::{RoundTripHistory, RoundTripPoint};

const SIDE: f64 = 1000.0;
const DAY: i64 = 86_400;

/// Maps times to positions between 0 and 1.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TimeAxis {
    /// In seconds since the Unix epoch.
    from: i64,
    seconds: i64,
}

impl TimeAxis {
    pub(crate) fn new(from: Time, to: Time) -> Self {
        let from = from.0.as_second();
        Self {
            from,
            seconds: (to.0.as_second() - from).max(1),
        }
    }

    pub(crate) fn position(self, at: Time) -> f64 {
        (at.0.as_second() - self.from) as f64 / self.seconds as f64
    }

    /// Returns the round number of seconds that gives at most eight ticks.
    fn step(self) -> i64 {
        let steps = [
            60,
            300,
            600,
            1800,
            3600,
            4 * 3600,
            DAY / 2,
            DAY,
            2 * DAY,
            5 * DAY,
        ];
        let fitting = steps.into_iter().find(|step| self.seconds / step < 8);
        fitting.unwrap_or((self.seconds / 7 / DAY + 1) * DAY)
    }

    /// Returns the ticks at round times in UTC. The script replaces them for other time zones.
    fn ticks(self) -> Vec<Tick> {
        let step = self.step();
        let first = (self.from + step - 1).div_euclid(step);
        let ticks = (first..=(self.from + self.seconds) / step).map(|index| {
            let at = Time::from_unix_ms((index * step).unsigned_abs() * 1000);
            let pattern = if index * step % DAY == 0 {
                "%b %-d"
            } else {
                "%H:%M"
            };
            Tick {
                at: self.position(at),
                label: at.0.strftime(pattern).to_string(),
                is_minor: index % 2 == 1,
            }
        });
        ticks.filter(|tick| tick.at <= 0.99).collect()
    }
}

struct Tick {
    /// Distance from the left or the top, 0 to 1.
    at: f64,
    label: String,
    /// Whether narrow screens omit the label.
    is_minor: bool,
}

struct Series {
    class: &'static str,
    line: String,
    area: String,
}

struct Band {
    x: f64,
    width: f64,
    tone: Tone,
}

struct Marker {
    x: f64,
    /// Empty if it would overlap the label of a later marker.
    label: String,
    /// Whether the label follows the dot, because an earlier dot is in its usual place.
    is_flipped: bool,
}

/// A row of a chart's table.
struct Row {
    x: f64,
    time: Time,
    cells: Vec<String>,
    /// The deploys and incidents that are nearest to this row.
    events: Vec<(String, Time)>,
}

/// A chart and its table.
#[derive(Default, Template)]
#[template(path = "charts/chart.html")]
pub(crate) struct Chart {
    /// Text alternative of the picture.
    title: Cow<'static, str>,
    axis: TimeAxis,
    is_short: bool,
    y_ticks: Vec<Tick>,
    series: Vec<Series>,
    /// The opacity and path of each shade of a heatmap.
    shades: Vec<(f64, String)>,
    /// Path of the bars for failed probes.
    failures: String,
    /// Positions of the crosses for lost packets.
    losses: Vec<(f64, f64)>,
    bands: Vec<Band>,
    markers: Vec<Marker>,
    columns: Vec<String>,
    /// Whether the table has a column for deploys and incidents.
    has_events: bool,
    rows: Vec<Row>,
}

impl HtmlSafe for Chart {}

/// A chart's lines alone, for a row of a table.
#[derive(Template)]
#[template(path = "charts/trend.html")]
pub(crate) struct Trend(pub(crate) Chart);

impl HtmlSafe for Trend {}

impl Chart {
    /// Draws the share of an error budget that is left. Returns `None` if there are no points.
    pub(crate) fn burn_down(points: &[(Time, f64)]) -> Option<Self> {
        let axis = TimeAxis::new(points.first()?.0, points.last()?.0);
        // The axis ends at -100%, because a short outage can overspend a new SLO many times over.
        let lowest = points
            .iter()
            .map(|point| point.1)
            .fold(0.0, f64::min)
            .max(-1.0);
        let label = |left: f64| {
            if left <= -1.0 {
                "≤-100%".to_owned()
            } else {
                left.share()
            }
        };
        let mut chart = Self {
            title: "Error budget left over time".into(),
            axis,
            columns: vec!["Budget left".to_owned()],
            ..Self::default()
        };
        let y = chart.scale(lowest, 1.0, label);
        let line = points
            .iter()
            .map(|(at, left)| (axis.position(*at), y(left.max(lowest))));
        chart.add_series("budget", &[line.collect()], true);
        if lowest < 0.0 {
            chart.failures = rectangle(0.0, y(0.0), 1.0, 0.005);
        }
        for (at, left) in points {
            chart.add_row(axis.position(*at), *at, vec![label(*left)]);
        }
        Some(chart)
    }

    /// Adds round ticks that cover `low` to `high`. Returns the function that maps a value to its
    /// distance from the top.
    fn scale(
        &mut self,
        low: f64,
        high: f64,
        label: fn(f64) -> String,
    ) -> impl Fn(f64) -> f64 + use<> {
        let least = ((high - low) / 4.0).max(1e-3);
        let power = 10_f64.powf(least.log10().floor());
        let mut steps = [1.0, 2.0, 2.5, 5.0].into_iter().map(|step| step * power);
        let step = steps
            .find(|step| *step >= least * 0.999)
            .unwrap_or(10.0 * power);
        let first = (low / step).floor();
        let count = ((high / step - 1e-9).ceil() - first).clamp(1.0, 8.0);
        let y = move |value: f64| 1.0 - (value / step - first) / count;
        let values = (0..=count as u32).map(|index| (first + f64::from(index)) * step);
        let tick = |value| Tick {
            at: y(value),
            label: label(value),
            is_minor: false,
        };
        self.y_ticks = values.map(tick).collect();
        y
    }

    /// Adds a line with gaps between its `runs`. A run of one point is drawn as a dot.
    fn add_series(&mut self, class: &'static str, runs: &[Vec<(f64, f64)>], is_filled: bool) {
        let (mut line, mut area) = (String::new(), String::new());
        for run in runs {
            let (Some(first), Some(last)) = (run.first(), run.last()) else {
                continue;
            };
            let points: Vec<_> = run.iter().map(|(x, y)| point(*x, *y)).collect();
            let (points, dot) = (
                points.join(" "),
                if run.len() == 1 { "m-3 0h6" } else { "" },
            );
            let _ = write!(line, "M{points}{dot}");
            if is_filled {
                let _ = write!(
                    area,
                    "M{} {points} {}z",
                    point(first.0, 1.0),
                    point(last.0, 1.0)
                );
            }
        }
        self.series.push(Series { class, line, area });
    }

    /// Adds a line through the intervals with results. It is interrupted where an interval has no
    /// value, and where results are missing for longer than usual.
    fn add_line(&mut self, class: &'static str, points: &[(f64, Option<f64>)], is_filled: bool) {
        // A monitor that is probed less than once per interval still gets a line.
        let gaps = points.windows(2).map(|pair| pair[1].0 - pair[0].0);
        let usual = gaps.fold(1.0, f64::min);
        let runs = points.chunk_by(|a, b| a.1.and(b.1).is_some() && b.0 - a.0 < usual * 2.5);
        let runs = runs.map(|run| run.iter().filter_map(|(x, y)| Some((*x, (*y)?))).collect());
        self.add_series(class, &runs.collect::<Vec<_>>(), is_filled);
    }

    fn add_row(&mut self, x: f64, time: Time, cells: Vec<String>) {
        let events = Vec::new();
        self.rows.push(Row {
            x,
            time,
            cells,
            events,
        });
    }

    /// Lists an event in the row that is nearest to its time.
    fn note(&mut self, at: Time, event: &str) {
        let x = self.axis.position(at);
        let distance = |row: &Row| (row.x - x).abs();
        let rows = self.rows.iter_mut();
        if let Some(row) = rows.min_by(|a, b| distance(a).total_cmp(&distance(b))) {
            row.events.push((event.to_owned(), at));
        }
    }

    /// Shades the period of an incident.
    pub(crate) fn add_band(&mut self, from: Time, to: Time, tone: Tone, event: &str) {
        const MIN_WIDTH: f64 = 0.004;
        let (start, end) = (self.axis.position(from), self.axis.position(to));
        if end >= 0.0 && start <= 1.0 {
            let x = start.clamp(0.0, 1.0 - MIN_WIDTH);
            let width = (end.min(1.0) - x).max(MIN_WIDTH);
            self.bands.push(Band { x, width, tone });
            self.note(from, event);
        }
    }

    /// Marks a deploy. Add the newest first, because a label is omitted if it is too close to one
    /// that was added before.
    pub(crate) fn add_marker(&mut self, at: Time, label: String, event: &str) {
        let x = self.axis.position(at);
        if (0.0..=1.0).contains(&x) {
            let overlaps = |other: &Marker| !other.label.is_empty() && (other.x - x).abs() < 0.2;
            let label = if self.markers.iter().any(overlaps) {
                String::new()
            } else {
                label
            };
            for later in &mut self.markers {
                later.is_flipped |= later.x - x < 0.06 && later.x < 0.9;
            }
            self.markers.push(Marker {
                x,
                label,
                is_flipped: false,
            });
            self.note(at, event);
        }
    }
}

fn point(x: f64, y: f64) -> String {
    format!("{},{}", decimal(x * SIDE, 1), decimal(y * SIDE, 1))
}

/// Returns the path of a rectangle whose position and size are between 0 and 1.
fn rectangle(x: f64, y: f64, width: f64, height: f64) -> String {
    let (width, height) = (decimal(width * SIDE, 1), decimal(height * SIDE, 1));
    format!("M{}h{width}v{height}h-{width}z", point(x, y))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_covers_the_values_with_round_ticks() {
        let mut chart = Chart::default();
        let y = chart.scale(0.0, 730.0, |ms| ms.ms());
        let labels: Vec<_> = chart.y_ticks.iter().map(|tick| &*tick.label).collect();
        assert_eq!(labels, ["0 ms", "200 ms", "400 ms", "600 ms", "800 ms"]);
        assert_eq!((y(0.0), y(400.0), y(800.0)), (1.0, 0.5, 0.0));
    }

    #[test]
    fn overspent_budget_extends_below_zero() {
        let points = [
            (Time::from_unix_ms(0), 1.0),
            (Time::from_unix_ms(60_000), -0.4),
        ];
        let chart = Chart::burn_down(&points).unwrap();
        let labels: Vec<_> = chart.y_ticks.iter().map(|tick| &*tick.label).collect();
        assert_eq!(labels, ["-50%", "0%", "50%", "100%"]);
    }
}
