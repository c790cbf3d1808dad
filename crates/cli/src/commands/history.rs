//! `parallax history`: shows a monitor's probe success, results and latencies over time.

use api_types::history::{History, HistoryLatency, HistorySummary};
use api_types::{ObservedHistory, Time, observed_words};
use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;

use crate::api::{Error, Options, Request, monitor_path, with_query};
use crate::table::{millis, table, text};
use crate::time_arg::TimeArg;
use crate::{output, style};

/// Arguments of `parallax history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Name of the monitor
    monitor: String,
    /// Start of the time range: an age such as 24h or 7d, a date (in UTC) or a timestamp [default:
    /// one day or 200 steps ago, whichever is shorter]
    #[arg(long, value_name = "WHEN")]
    since: Option<TimeArg>,
    /// End of the time range [default: now]
    #[arg(long, value_name = "WHEN")]
    until: Option<TimeArg>,
    /// Length of time that each row covers, such as 5m, 1h or 1d [default: chosen to fit a screen]
    #[arg(long)]
    step: Option<String>,
    /// Only show results from this region
    #[arg(long)]
    region: Option<String>,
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
}

/// Runs `parallax history`.
pub(crate) async fn history(args: HistoryArgs) -> Result<(), Error> {
    let now = telemetry::clock::wall();
    let (from, to) = TimeArg::period(args.since, args.until, now, &TimeZone::UTC);
    let mut query = Vec::from_iter(from.map(|time| ("from", time.to_string())));
    query.extend(to.map(|time| ("to", time.to_string())));
    query.extend(args.step.map(|step| ("step", step)));
    query.extend(args.region.map(|region| ("region", region)));
    let path = with_query(&monitor_path(&args.monitor, "/history"), &query);
    let response = args.api.send(&Request::get(&path)).await?;
    let output = match args.output {
        Output::Json => output::pretty(&response.parse::<Value>()?),
        Output::Text => render(&response.parse()?),
    };
    style::print(&output)?;

    // Scripts read the total from the last line of stdout.
    if args.output == Output::Text {
        let observed: ObservedHistory = response.parse()?;
        let widening = widening(&observed.history, from, to.filter(|to| *to < now));
        for note in widening.into_iter().chain(note(&observed)) {
            style::eprint(&format!("note: {note}\n"));
        }
    }
    Ok(())
}

/// States the period of the total, if it is wider than the one that was requested.
fn widening(history: &History, from: Option<Timestamp>, to: Option<Timestamp>) -> Option<String> {
    let is_wider =
        from.is_some_and(|from| history.from.0 < from) || to.is_some_and(|to| history.to.0 > to);
    (is_wider && !history.points.is_empty()).then(|| {
        format!(
            "the total covers {} to {}, because each row is a whole step; use a smaller --step or `parallax report`",
            minute(history.from),
            minute(history.to)
        )
    })
}

fn note(observed: &ObservedHistory) -> Option<String> {
    let history = &observed.history;
    if history.points.is_empty() {
        let regions = crate::table::join(&history.regions, ", ");
        if regions.is_empty() {
            return observed.hint.as_deref().map(crate::table::prose);
        }
        return Some(format!(
            "this period has results only from these regions: {regions}"
        ));
    }
    Some(format!(
        "this period was {}",
        observed_words(observed.observed_percent?)
    ))
}

fn render(history: &History) -> String {
    if history.points.is_empty() {
        return format!("no results from {} to {}\n", history.from, history.to);
    }
    let head = [
        "FROM", "SUCCESS", "PROBES", "P50", "P90", "P99", "MAX", "NOT OK",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    let points = history.points.iter();
    rows.extend(points.map(|point| row(minute(point.at), &point.summary)));
    rows.push(row("all".to_owned(), &history.total));
    table(&rows)
}

fn row(at: String, summary: &HistorySummary) -> [String; 8] {
    let latency = |field: fn(&HistoryLatency) -> f64| millis(summary.latency.as_ref().map(field));
    let results = || summary.results.iter();
    let probes = results().filter(|result| result.outcome != "missed");
    let mut others: Vec<(u64, String)> = results()
        .filter(|result| result.outcome != "ok")
        .map(|result| {
            let label = result.reason.as_ref().unwrap_or(&result.outcome);
            (result.count, text(label))
        })
        .collect();
    others.sort_by(|one, other| other.0.cmp(&one.0).then_with(|| one.1.cmp(&other.1)));
    let others = others
        .iter()
        .map(|(count, label)| format!("{count} {label}"));
    [
        at,
        percent(summary.uptime),
        probes.map(|result| result.count).sum::<u64>().to_string(),
        latency(|latency| latency.p50_ms),
        latency(|latency| latency.p90_ms),
        latency(|latency| latency.p99_ms),
        latency(|latency| latency.max_ms),
        others.collect::<Vec<_>>().join(", "),
    ]
}

/// Formats a timestamp to the minute. Steps always start on a whole minute.
fn minute(time: Time) -> String {
    time.0.strftime("%Y-%m-%d %H:%MZ").to_string()
}

/// Formats a ratio as a percentage, rounding down so that 99.996 % is not shown as 100 %.
fn percent(ratio: Option<f64>) -> String {
    match ratio {
        // A binary fraction such as 0.57 is slightly less than the decimal one.
        Some(ratio) => format!("{:.2}%", (ratio * 10_000.0 + 1e-7).floor() / 100.0),
        None => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::sample;

    #[test]
    fn renders_a_row_per_step_and_a_total() {
        let summary = json!({
            "uptime": 0.99996,
            "results": [
                { "outcome": "ok", "reason": null, "count": 58 },
                { "outcome": "degraded", "reason": null, "count": 1 },
                { "outcome": "failed", "reason": "tcp_timeout", "count": 2 },
                { "outcome": "missed", "reason": "held", "count": 1 },
            ],
            "latency": { "p50_ms": 20.4, "p90_ms": 30.0, "p99_ms": 41.0, "max_ms": 1200.0,
                "mean_ms": 22.0, "samples": 59 },
            "phases": [],
        });
        let mut point = summary.clone();
        point["at"] = json!("2026-12-24T22:00:00Z");
        let mut history = sample::response("monitors/docs/history");
        history["points"] = json!([point]);
        history["total"] = summary;
        let shown = super::render(&sample::parse(&history));
        let lines: Vec<Vec<&str>> = shown
            .lines()
            .map(|line| line.split("  ").collect())
            .collect();
        assert_eq!(lines.len(), 3);
        let cells: Vec<&str> = lines[1].iter().map(|cell| cell.trim()).collect();
        let cells: Vec<&str> = cells.into_iter().filter(|cell| !cell.is_empty()).collect();
        assert_eq!(
            cells,
            [
                "2026-12-24 22:00Z",
                "99.99%",
                "61",
                "20 ms",
                "30 ms",
                "41 ms",
                "1200 ms",
                "2 tcp_timeout, 1 degraded, 1 held",
            ]
        );
        assert!(shown.lines().last().unwrap().starts_with("all "), "{shown}");
    }

    #[test]
    fn exact_percentage_is_not_rounded_down() {
        assert_eq!(super::percent(Some(0.57)), "57.00%");
    }

    #[test]
    fn reports_an_empty_history() {
        let mut history = sample::response("monitors/docs/history");
        history["points"] = json!([]);
        assert_eq!(
            super::render(&sample::parse(&history)),
            "no results from 2027-01-07T18:30:00Z to 2027-01-08T18:45:00Z\n"
        );
    }

    #[test]
    fn states_a_period_that_is_wider_than_the_request() {
        let mut history = sample::response("monitors/docs/history");
        let mut point = history["total"].clone();
        point["at"] = history["from"].clone();
        history["points"] = json!([point]);
        let history = sample::parse(&history);
        let note =
            |from: &str, to: &str| super::widening(&history, from.parse().ok(), to.parse().ok());

        assert_eq!(note("2027-01-07T18:30Z", "2027-01-08T18:45Z"), None);
        for (from, to) in [("2027-01-07T18:31Z", ""), ("", "2027-01-08T18:44Z")] {
            assert!(
                note(from, to)
                    .unwrap()
                    .contains("2027-01-07 18:30Z to 2027-01-08 18:45Z")
            );
        }
    }
}
