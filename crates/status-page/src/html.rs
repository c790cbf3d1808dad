//! The HTML page.

use askama::Template;
use jiff::{SignedDuration, Timestamp};

use crate::{Component, Day, Error, Incident, Maintenance, Page, State, uptime, wording};

/// The page's stylesheet, which it loads from `style.css`.
pub const STYLESHEET: &str = include_str!("../assets/style.css");
/// The script that refreshes the page and marks stale data, which it loads from `refresh.js`.
pub const SCRIPT: &str = include_str!("../assets/refresh.js");

/// The number of bars that the stylesheet shows on a narrow screen.
const NARROW_DAYS: usize = 30;
/// The number of past incidents that are shown before the reader expands the list.
const RECENT_INCIDENTS: usize = 5;
const LEGEND: [State; 6] = [
    State::Operational,
    State::Degraded,
    State::PartialOutage,
    State::Outage,
    State::Maintenance,
    State::NoData,
];

#[derive(Template)]
#[template(path = "page.html")]
struct Html<'a> {
    page: &'a Page,
    base: &'a str,
    active: Vec<&'a Incident>,
    recent: &'a [&'a Incident],
    older: &'a [&'a Incident],
    ongoing: Vec<&'a Maintenance>,
    planned: Vec<&'a Maintenance>,
}

/// Renders the page. `base` is the prefix of its links to the stylesheet, the feed and the other
/// files: empty, or a relative path that ends with a slash.
///
/// # Errors
/// Returns an error if a value cannot be formatted.
pub fn html(page: &Page, base: &str) -> Result<String, Error> {
    let (past, active): (Vec<_>, Vec<_>) = page
        .incidents
        .iter()
        .partition(|incident| incident.resolved.is_some());
    let (recent, older) = past.split_at(past.len().min(RECENT_INCIDENTS));
    let (ongoing, planned) = page
        .maintenance
        .iter()
        .partition(|period| period.from <= page.updated);
    let html = Html {
        page,
        base,
        active,
        recent,
        older,
        ongoing,
        planned,
    };
    html.render()
}

/// The view's functions take references, because Askama passes its variables by reference.
impl Html<'_> {
    fn time(&self, at: &Timestamp) -> String {
        wording::time(*at)
    }

    fn machine_time(&self, at: &Timestamp) -> String {
        wording::rfc3339(*at)
    }

    fn period(&self) -> String {
        wording::count(self.page.days, "day")
    }

    /// Returns the label of the first bar on a wide or a narrow screen.
    fn first_bar(&self, is_narrow: bool) -> String {
        let shown = if is_narrow { NARROW_DAYS } else { usize::MAX };
        format!("{} ago", wording::count(self.page.days.min(shown), "day"))
    }

    fn lasted(&self, incident: &Incident) -> String {
        let end = incident.resolved.unwrap_or(self.page.updated);
        match incident.unobserved {
            Some(missing) => format!(
                "{}, not counting time without data",
                wording::elapsed(incident.started + missing, end)
            ),
            None => wording::elapsed(incident.started, end),
        }
    }

    fn uptime(&self, component: &Component) -> Option<String> {
        uptime(&component.days).map(percent)
    }

    /// Returns the period that a component's uptime covers, which is shorter for a new component.
    fn measured(&self, component: &Component) -> String {
        match days_since_first_data(component) {
            0 => self.period(),
            // A few minutes around midnight already touch two days.
            1 | 2 => wording::duration(measured_time(component)),
            days => {
                // The first day may have begun before the component existed.
                let share = crate::history::observed(
                    &component.days[component.days.len() - days + 1..],
                    self.page.updated,
                );
                let period = wording::count(days, "day");
                if share < 99.0 {
                    format!("{period} ({}% observed)", share.floor())
                } else {
                    period
                }
            }
        }
    }

    fn longest_measured(&self) -> String {
        let measured = self
            .page
            .components
            .iter()
            .filter(|it| measured_time(it).is_positive());
        let longest = measured.max_by_key(|it| (days_since_first_data(it), measured_time(it)));
        longest.map_or_else(|| self.period(), |it| self.measured(it))
    }

    fn overall_uptime(&self) -> String {
        let days = self
            .page
            .components
            .iter()
            .flat_map(|component| &component.days);
        uptime(days).map_or_else(|| State::NoData.label().to_owned(), percent)
    }

    fn working(&self) -> String {
        let components = &self.page.components;
        let count = |state| components.iter().filter(|one| one.state == state).count();
        if count(State::NoData) == components.len() {
            return State::NoData.label().to_owned();
        }
        format!("{} of {}", count(State::Operational), components.len())
    }

    /// Returns the SVG path of the tick or exclamation mark inside the headline's shape.
    fn glyph(&self) -> &'static str {
        match self.page.state() {
            State::Operational => "M3.9 6.1l1.5 1.5 2.7-3",
            State::NoData | State::Maintenance => "",
            State::Degraded | State::Outage => "M6 3.6v2.7M6 8.4v.01",
            State::PartialOutage => "M6 4.6v2.5M6 9.1v.01",
        }
    }

    fn last_incident(&self) -> String {
        if !self.active.is_empty() {
            return "Ongoing".to_owned();
        }
        let ends = self
            .page
            .incidents
            .iter()
            .filter_map(|incident| incident.resolved);
        let Some(ago) = ends.max().map(|end| self.page.updated.duration_since(end)) else {
            return "None".to_owned();
        };
        match usize::try_from(ago.as_hours() / 24) {
            Ok(days @ 1..) => format!("{} ago", wording::count(days, "day")),
            Ok(0) | Err(_) => format!("{} ago", wording::duration(ago)),
        }
    }

    /// Returns the rows of a component's table, newest first. Consecutive days without an event
    /// share a row.
    fn rows(&self, component: &Component) -> Vec<(String, Day)> {
        let is_quiet = |day: &Day| day.state() <= State::NoData;
        let runs = component
            .days
            .chunk_by(|a, b| is_quiet(a) && a.state() == b.state());
        let date = |day: &Day| day.date.strftime("%-d %b %Y").to_string();
        let rows = runs.rev().filter_map(|run| match run {
            [] => None,
            [day] => Some((date(day), *day)),
            [first, .., last] => Some((format!("{} to {}", date(first), date(last)), *last)),
        });
        rows.collect()
    }
}

fn measured_time(component: &Component) -> SignedDuration {
    component.days.iter().map(Day::measured).sum()
}

fn days_since_first_data(component: &Component) -> usize {
    let days = component.days.iter();
    days.skip_while(|day| day.state() == State::NoData).count()
}

fn percent(value: f64) -> String {
    if value >= 100.0 {
        "100%".to_owned()
    } else {
        format!("{value:.2}%")
    }
}
