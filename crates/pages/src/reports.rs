//! The uptime report, and a monitor's status at a past time.

use api_types::{
    AlertReason, MonitorReport, PastStatus, Time, UptimeReport, is_partly_observed, observed_words,
};
use askama::Template;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{State, Stateful as _, Tone};
use crate::{Frame, Notice};

/// `GET /ui/report?monitor=NAME&month=YYYY-MM&from=DATE&to=DATE&time_zone=ZONE`. It is laid out for
/// printing, and shows no URL, agent or error, so that a customer may read it.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "report.html")]
pub struct ReportPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// One page of the report, with the names that a reader should see.
    pub report: &'a UptimeReport,
    /// The `monitor` parameter, or an empty string.
    pub monitor: &'a str,
    /// The `from` parameter, or an empty string.
    pub from: &'a str,
    /// The `to` parameter, or an empty string.
    pub to: &'a str,
    /// The URL of the same report as CSV.
    pub csv_url: &'a str,
    /// The URL of the next page.
    pub next_url: Option<&'a str>,
}

/// Formats a time in the report's time zone. The script must not convert it to the browser's.
fn local(report: &UptimeReport, time: &Time) -> String {
    report
        .local(*time)
        .strftime("%b %-d, %Y, %H:%M")
        .to_string()
}

fn month(report: &UptimeReport) -> String {
    report.local(report.from).strftime("%Y-%m").to_string()
}

fn is_partial(monitor: &MonitorReport) -> bool {
    is_partly_observed(monitor.current.observed_percent)
}

fn previous_uptime(monitor: &MonitorReport) -> String {
    let previous = &monitor.previous;
    previous.uptime_percent.map_or_else(
        || "no data".to_owned(),
        |uptime| {
            format!(
                "{}, {}",
                uptime.percent(),
                observed_words(previous.observed_percent)
            )
        },
    )
}

/// `GET /ui/monitors/{name}/past?at=TIME`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "past_status.html")]
pub struct PastStatusPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The answer.
    pub status: &'a PastStatus,
}

impl PastStatusPage<'_> {
    fn headline(&self) -> State {
        match self.status.reason.known() {
            Some(AlertReason::Paged) => Tone::Down.named("The team was paged"),
            Some(AlertReason::NoFailure) => Tone::Up.named("No failure was seen"),
            Some(AlertReason::TooShort) => Tone::Degraded.named("Too short for an alert"),
            Some(AlertReason::TooFewRegions) => Tone::Degraded.named("Too few regions for a page"),
            Some(AlertReason::WarningOnly) => Tone::Degraded.named("Only a warning"),
            Some(AlertReason::Maintenance) => Tone::Paused.named("In maintenance"),
            Some(AlertReason::Paused) => Tone::Paused.named("Paused"),
            Some(AlertReason::Acknowledged) => Tone::Warn.named("Already acknowledged"),
            Some(AlertReason::NoRoute) => Tone::Down.named("No route for the alert"),
            Some(AlertReason::NotDelivered) => Tone::Down.named("The alert was not delivered"),
            Some(AlertReason::NotObserved) => Tone::Unknown.named("Not observed"),
            Some(AlertReason::Expired) => Tone::Unknown.named("The details have expired"),
            Some(AlertReason::Unknown) | None => Tone::Unknown.named("No reason is recorded"),
        }
    }
}
