//! `parallax report`: shows the uptime, outages and latency of monitors in a period.

use api_types::internal::{MonitorReport, UptimeReport, observed_words};
use clap::Args;
use model::internal::short_duration;

use crate::api::{Error, Options, Request, with_query};
use crate::table::{millis, optional, prose, seconds, table, text};
use crate::time_arg::TimeArg;
use crate::{output, style, wrap};

const TOTALS: [&str; 7] = [
    "MONITOR",
    "UPTIME",
    "OBSERVED",
    "OUTAGES",
    "DOWN",
    "MAINTENANCE",
    "UPTIME BEFORE",
];

/// Arguments of `parallax report`.
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Names of the monitors [default: all]
    #[arg(value_name = "MONITOR")]
    monitors: Vec<String>,
    /// The month in UTC [default: the current month]
    #[arg(long, value_name = "YYYY-MM", conflicts_with_all = ["since", "until"])]
    month: Option<String>,
    /// Start of the period: an age such as 7d, a date (in UTC) or a timestamp
    #[arg(long, value_name = "WHEN")]
    since: Option<TimeArg>,
    /// End of the period [default: now]
    #[arg(long, value_name = "WHEN", requires = "since")]
    until: Option<TimeArg>,
    /// Output format
    #[arg(long, short, alias = "format", default_value = "text")]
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
    if let Some(since) = args.since {
        query.push(("from", since.resolve(now).to_string()));
        query.push((
            "to",
            args.until
                .map_or(now, |until| until.resolve(now))
                .to_string(),
        ));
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
            .map(|line| prose(line) + "\r\n")
            .collect(),
    })?)
}

fn render(report: &UptimeReport) -> String {
    if report.monitors.is_empty() {
        return "no monitors; `parallax monitor add URL` adds one\n".to_owned();
    }

    let mut totals = vec![TOTALS.map(str::to_owned)];
    let mut outages = vec![["MONITOR", "OUTAGE BEGAN", "DURATION", "AFFECTED"].map(str::to_owned)];
    let mut latencies = vec![
        [
            "MONITOR",
            "REGION",
            "P50",
            "P95",
            "P50 BEFORE",
            "P95 BEFORE",
        ]
        .map(str::to_owned),
    ];
    let mut notes =
        "Uptime leaves out maintenance and unobserved time. Only outages for all users lower it.\n"
            .to_owned();
    for monitor in &report.monitors {
        let name = || text(&monitor.monitor);
        totals.push(total(monitor));
        outages.extend(monitor.outages.iter().map(|outage| {
            [
                name(),
                seconds(outage.from),
                short_duration(outage.to.0.duration_since(outage.from.0).as_secs()),
                text(if outage.is_partial {
                    "some users"
                } else {
                    "all users"
                }),
            ]
        }));
        latencies.extend(monitor.regions.iter().map(|region| {
            let [p50, p95, previous_p50, previous_p95] = region.percentiles().map(millis);
            [
                name(),
                text(&region.region),
                p50,
                p95,
                previous_p50,
                previous_p95,
            ]
        }));
        notes.extend(
            monitor
                .notes
                .iter()
                .map(|note| format!("{}: {}\n", name(), prose(note))),
        );
    }

    let mut sections = vec![
        format!("{} to {}\n", seconds(report.from), seconds(report.to)),
        table(&totals),
    ];
    sections.extend((outages.len() > 1).then(|| table(&outages)));
    sections.extend((latencies.len() > 1).then(|| table(&latencies)));
    sections.push(wrap::paragraphs(&notes));
    sections.join("\n")
}

fn total(monitor: &MonitorReport) -> [String; 7] {
    let (current, previous) = (&monitor.current, &monitor.previous);
    let duration =
        |seconds: u64| optional((seconds > 0).then(|| short_duration(seconds.cast_signed())));
    [
        text(&monitor.monitor),
        current
            .uptime_percent
            .map_or_else(|| "no data".to_owned(), |uptime| format!("{uptime:.2}%")),
        format!("{:.2}%", current.observed_percent),
        text(monitor.full_outages()),
        duration(current.outage_seconds),
        duration(current.maintenance_seconds),
        optional(previous.uptime_percent.map(|uptime| {
            format!(
                "{uptime:.2}% ({})",
                observed_words(previous.observed_percent)
            )
        })),
    ]
}
