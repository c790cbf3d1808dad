//! `parallax report`: shows the uptime, outages and latency of monitors in a period.

use api_types::{MonitorReport, Outage, Time, UptimeReport, observed_words, time_zone};
use clap::Args;
use jiff::tz::TimeZone;
use model::short_duration;

use super::slo::indicator_text;
use crate::api::{Error, Options, Request, with_query};
use crate::table::{join, millis, optional, prose, seconds, table, text};
use crate::time_arg::TimeArg;
use crate::{output, style, wrap};

const TOTALS: [&str; 9] = [
    "MONITOR",
    "UPTIME",
    "PROBE SUCCESS",
    "OBSERVED",
    "OUTAGES",
    "DOWN",
    "DEGRADED",
    "MAINTENANCE",
    "UPTIME BEFORE",
];
const SLOS: [&str; 5] = ["MONITOR", "SLO", "OBJECTIVE", "ACHIEVED", "RESULT"];
const OUTAGES: [&str; 4] = ["MONITOR", "OUTAGE BEGAN", "DURATION", "AFFECTED"];
const REGIONS: [&str; 8] = [
    "MONITOR",
    "REGION",
    "AVAILABILITY",
    "PROBE SUCCESS",
    "P50",
    "P95",
    "P50 BEFORE",
    "P95 BEFORE",
];
const CORRECTIONS: [&str; 6] = [
    "MONITOR",
    "CORRECTED FROM",
    "DURATION",
    "COUNTS AS",
    "AUTHOR",
    "REASON",
];
const EXPLANATION: &str = "Uptime leaves out maintenance and unobserved time. It loses the whole of an outage for \
all users, and the failed share of a time with errors. Probe success also loses rare errors.\n";

/// Arguments of `parallax report`.
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Names of the monitors, which may have been deleted [default: all]
    #[arg(value_name = "MONITOR")]
    monitors: Vec<String>,
    /// The month [default: the current month]
    #[arg(long, value_name = "YYYY-MM", conflicts_with_all = ["since", "until"])]
    month: Option<String>,
    /// Start of the period: an age such as 7d, a date or a timestamp
    #[arg(long, value_name = "WHEN")]
    since: Option<TimeArg>,
    /// End of the period. A date is not included, unless it is also --since [default: now]
    #[arg(long, value_name = "WHEN", requires = "since")]
    until: Option<TimeArg>,
    /// Time zone of the month, the dates and the output, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = time_zone)]
    time_zone: Option<TimeZone>,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: Output,
    #[command(flatten)]
    api: Options,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Text,
    Json,
    Csv,
}

/// Runs `parallax report`.
pub(crate) async fn report(args: ReportArgs) -> Result<(), Error> {
    let now = telemetry::clock::wall();
    let mut query = Vec::from_iter(args.monitors.into_iter().map(|name| ("monitor", name)));
    query.push(("limit", "250".to_owned()));
    query.extend(args.month.map(|month| ("month", month)));
    let zone_name = args.time_zone.as_ref().and_then(TimeZone::iana_name);
    query.extend(zone_name.map(|name| ("time_zone", name.to_owned())));
    let zone = args.time_zone.unwrap_or(TimeZone::UTC);
    if let (Some(from), to) = TimeArg::period(args.since, args.until, now, &zone) {
        query.push(("from", from.to_string()));
        query.push(("to", to.unwrap_or(now).to_string()));
    }

    let path = with_query("/api/v1/report", &query);
    let mut report: UptimeReport = args.api.call(&Request::get(&path)).await?;
    while let Some(cursor) = report.next_cursor {
        let page: UptimeReport = args
            .api
            .call(&Request::get(&format!("{path}&cursor={cursor}")))
            .await?;
        report.monitors.extend(page.monitors);
        report.next_cursor = page.next_cursor;
    }

    Ok(style::print(&match args.output {
        Output::Text => render(&report),
        Output::Json => output::pretty(&report),
        Output::Csv => report
            .to_csv()
            .lines()
            .map(|line| model::text::line(line, usize::MAX) + "\r\n")
            .collect(),
    })?)
}

fn render(report: &UptimeReport) -> String {
    if report.monitors.is_empty() {
        return "no monitors; `parallax monitor add URL` adds one\n".to_owned();
    }

    let mut totals = vec![TOTALS.map(str::to_owned)];
    let mut slos = vec![SLOS.map(str::to_owned)];
    let mut outages = vec![OUTAGES.map(str::to_owned)];
    let mut regions = vec![REGIONS.map(str::to_owned)];
    let mut corrections = vec![CORRECTIONS.map(str::to_owned)];
    let mut notes = EXPLANATION.to_owned();
    for monitor in &report.monitors {
        let name = || text(&monitor.monitor);
        totals.push(total(monitor));
        slos.extend(slo_rows(monitor));
        regions.extend(region_rows(monitor));
        outages.extend(monitor.outages.iter().map(|outage| {
            [
                name(),
                local(report, outage.from),
                length(outage.from, outage.to),
                affected(outage),
            ]
        }));
        corrections.extend(monitor.corrections.iter().map(|correction| {
            [
                name(),
                local(report, correction.from),
                length(correction.from, correction.to),
                text(correction.kind.as_str()),
                text(&correction.author),
                prose(&correction.reason),
            ]
        }));
        notes.extend(
            monitor
                .notes
                .iter()
                .map(|note| format!("{}: {}\n", name(), prose(note))),
        );
    }

    let period = [report.from, report.to].map(|time| local(report, time));
    let mut sections = vec![period.join(" to ") + "\n", table(&totals)];
    sections.extend((slos.len() > 1).then(|| table(&slos)));
    sections.extend((outages.len() > 1).then(|| table(&outages)));
    sections.extend((regions.len() > 1).then(|| table(&regions)));
    sections.extend((corrections.len() > 1).then(|| table(&corrections)));
    sections.push(wrap::paragraphs(&notes));
    sections.join("\n")
}

/// Formats a time in the report's time zone.
fn local(report: &UptimeReport, time: Time) -> String {
    match report.time_zone {
        Some(_) => report.local(time).strftime("%FT%T%:z").to_string(),
        None => seconds(time),
    }
}

fn length(from: Time, to: Time) -> String {
    short_duration(to.0.duration_since(from.0).as_secs())
}

fn percent(value: Option<f64>) -> String {
    value.map_or_else(|| "no data".to_owned(), |value| format!("{value:.2}%"))
}

fn affected(outage: &Outage) -> String {
    if !outage.is_partial {
        "all users".to_owned()
    } else if outage.regions.is_empty() {
        "some users".to_owned()
    } else {
        format!("some users: {}", join(&outage.regions, ", "))
    }
}

fn slo_rows(monitor: &MonitorReport) -> impl Iterator<Item = [String; 5]> {
    monitor.slos.iter().map(|slo| {
        [
            text(&monitor.monitor),
            text(&slo.name),
            format!("{}%", slo.objective),
            indicator_text(slo.indicator, slo.estimated),
            text(slo.outcome()),
        ]
    })
}

fn region_rows(monitor: &MonitorReport) -> impl Iterator<Item = [String; 8]> {
    monitor.regions.iter().map(|region| {
        let [p50, p95, previous_p50, previous_p95] = region.percentiles().map(millis);
        [
            text(&monitor.monitor),
            text(&region.region),
            percent(region.availability_percent),
            percent(region.probe_success_percent),
            p50,
            p95,
            previous_p50,
            previous_p95,
        ]
    })
}

fn total(monitor: &MonitorReport) -> [String; 9] {
    let (current, previous) = (&monitor.current, &monitor.previous);
    let duration =
        |seconds: u64| optional((seconds > 0).then(|| short_duration(seconds.cast_signed())));
    [
        text(&monitor.monitor),
        percent(current.uptime_percent),
        percent(monitor.probe_success_percent),
        format!("{:.2}%", current.observed_percent),
        text(monitor.full_outages()),
        duration(current.outage_seconds),
        duration(current.degraded_seconds),
        duration(current.maintenance_seconds),
        optional(previous.uptime_percent.map(|uptime| {
            format!(
                "{uptime:.2}% ({})",
                observed_words(previous.observed_percent)
            )
        })),
    ]
}
