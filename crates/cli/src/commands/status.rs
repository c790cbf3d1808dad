//! `parallax status`: shows the current verdicts of monitors, once or continuously.

mod cryptography;
mod findings;
mod overview;
mod past;
mod phases;
mod slow_regions;
mod warnings;

use std::time::Duration;

use api_types::Lenient;
use api_types::contract::Contract;
use api_types::status::{RegionStatus, Status};
use api_types::statuses::OnlyChecks;
use api_types::transitions::{Transition, TransitionList};
use clap::Args;
use model::report::Edge;
use model::verdict::Verdict;
use model::{Reason, changes, class_name, phrase_of_code, region_name, verdict_name};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::api::monitors::{self, Filter};
use crate::api::{Error, Options, Request, Response, monitor_path, statuses};
use crate::data_format::DataFormat;
use crate::table::{millis, optional, plural, prose, seconds, table, text, when};
use crate::{output, style, wrap};

/// Number of recent transitions in the details of a monitor.
const RECENT_TRANSITIONS: usize = 10;

/// Arguments of `parallax status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Show details for this monitor, including each region and the recent transitions [default:
    /// list all monitors]
    #[arg(conflicts_with_all = ["labels", "source"])]
    monitor: Option<String>,
    #[command(flatten)]
    filter: Filter,
    /// Show what the monitor saw at a past time, and who was alerted: an age such as 8h, or a timestamp
    #[arg(long, value_name = "WHEN", requires = "monitor", conflicts_with_all = ["watch", "labels", "source"])]
    at: Option<crate::time_arg::TimeArg>,
    /// How far from --at to look for a failure [default: the interval, and at least 1m]
    #[arg(long, requires = "at")]
    within: Option<model::Period>,
    /// Print the status again whenever it changes, until interrupted
    #[arg(long)]
    watch: bool,
    /// Polling interval for --watch
    #[arg(long, default_value = "2s", requires = "watch")]
    every: model::Period,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Runs `parallax status`.
pub(crate) async fn status(args: StatusArgs) -> Result<(), Error> {
    if let Some((monitor, at)) = args.monitor.as_ref().zip(args.at) {
        return past::print(&args, monitor, at).await;
    }

    let every = args.every.duration().max(Duration::from_millis(100));
    let mut previous = String::new();
    loop {
        let (current, is_empty) = match &args.monitor {
            Some(monitor) => (one_monitor(&args, monitor).await?, false),
            None => all_monitors(&args).await?,
        };
        if current != previous {
            if args.watch && !previous.is_empty() {
                style::print("\n")?;
            }
            style::print(&current)?;
            let hint = args.filter.empty_hint();
            args.output.explain_empty(is_empty, hint);
            previous = current;
        }
        if !args.watch {
            return Ok(());
        }
        tokio::time::sleep(every).await;
    }
}

async fn fetch(api: &Options, monitor: &str) -> Result<Response, Error> {
    let request = Request::get(&monitor_path(monitor, "/status"));
    api.send(&request).await
}

/// Returns a status as it was received, including unknown fields.
fn raw(args: &StatusArgs, mut status: Map<String, Value>) -> Map<String, Value> {
    if args.watch {
        // This field changes on every poll, which would count as a status change.
        status.remove("as_of");
    }
    status
}

async fn one_monitor(args: &StatusArgs, monitor: &str) -> Result<String, Error> {
    if !args.output.is_json() {
        return details(&args.api, monitor).await;
    }
    let response = fetch(&args.api, monitor).await?;
    Ok(output::pretty(&raw(args, response.parse()?)))
}

/// Returns a monitor's status and its recent transitions as text.
pub(crate) async fn details(api: &Options, monitor: &str) -> Result<String, Error> {
    let status: Status = fetch(api, monitor).await?.parse()?;
    let mut text = render_details(&status);
    if !status.paused {
        for warning in warnings::of(&status, &warnings::open_incidents(api).await) {
            text += &format!("\n{warning}\n");
        }
        text += &findings::render(&status);
        text += &phases::render(&status);
    }
    text.extend(depth_note(api, monitor).await);
    if status.contract_drift.is_some() {
        let path = monitor_path(monitor, "/contract");
        text += &tool_changes(&api.call(&Request::get(&path)).await?, &status);
    }
    let path = monitor_path(monitor, &format!("/transitions?limit={RECENT_TRANSITIONS}"));
    let recent: TransitionList = api.call(&Request::get(&path)).await?;
    text += &render_transitions(&recent.transitions, &status.why);
    Ok(wrap::paragraphs(&text))
}

/// Returns the note about a monitor that calls no tool, if its definition can be read.
async fn depth_note(api: &Options, name: &str) -> Option<String> {
    let monitor = monitors::find(api, name).await.ok()??;
    let mark = statuses::mark_of(&monitor)?;

    let fix = if mark == OnlyChecks::Login {
        "give it a credential and a call"
    } else {
        "`parallax probe URL` suggests a tool to call"
    };
    Some(format!(
        "\nthis monitor {}, so it misses a dead back end; {fix}\n",
        mark.label()
    ))
}

/// Names the changes in each tool list that differs from the pinned one.
fn tool_changes(contract: &Contract, status: &Status) -> String {
    let groups = contract
        .seen
        .iter()
        .filter(|group| !status.is_behind(&group.tool_list));
    let drifts = groups.filter_map(|group| group.changes.as_ref()?.known());
    let lines = drifts.filter_map(|drift| {
        let (class, changes) = (class_name(drift.worst()?), prose(&changes(drift)));
        Some(format!("tools changed ({class}): {changes}\n"))
    });
    format!(
        "\n{}review the tool list with `parallax contract diff {}`\n",
        lines.collect::<String>(),
        text(&contract.monitor)
    )
}

/// Returns the list of monitors, and whether it is empty.
async fn all_monitors(args: &StatusArgs) -> Result<(String, bool), Error> {
    let list = statuses::list(&args.api, &args.filter).await?;
    let is_empty = list.is_empty();
    if args.output.is_json() {
        let documents = Vec::from_iter(list.into_iter().map(|status| raw(args, status)));
        return Ok((output::pretty(&documents), is_empty));
    }
    let entries = list.into_iter().map(overview::Entry::parse);
    let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
    let incidents = warnings::open_incidents(&args.api).await;
    for entry in &mut entries {
        entry.add_warnings(&incidents);
    }
    Ok((overview::render(entries), is_empty))
}

/// Formats a monitor's row in the list of all monitors.
fn row(status: &Status) -> [String; 6] {
    [
        text(&status.monitor),
        verdict(status),
        optional(status.scope.as_ref()),
        seconds(status.since),
        text(&status.url),
        prose(&status.why),
    ]
}

fn render_details(status: &Status) -> String {
    let mut lines = format!(
        "{}  {}  since {}\n{}\nurl: {}\n",
        text(&status.monitor),
        state_word(status),
        seconds(status.since),
        prose(&status.why),
        prose(&status.url),
    );
    if status.paused {
        let name = text(&status.monitor);
        return format!("{lines}resume it with `parallax monitor resume {name}`\n");
    }
    lines.push_str(&warnings(status));
    lines.push_str(&suspicion(status));
    lines.push_str(&certificate(&status.regions));
    lines.push_str(&cryptography::render(&status.regions));
    if let Some(trace) = &status.trace {
        lines.push_str(&format!("trace: {}\n", prose(&trace.summary)));
    }
    let witnesses = &status.witnesses;
    // A fleet that is too small for its quorum can still page on weak evidence.
    let rule = if witnesses.independent < witnesses.quorum {
        String::new()
    } else {
        format!("; an outage needs {} of those to fail", witnesses.quorum)
    };
    lines.push_str(&format!(
        "{}, {} independent{rule}\n",
        plural(witnesses.assigned as u64, "agent", "agents"),
        status.independent_count(),
    ));
    if let Some(load) = &status.load
        && let Some(throttle) = &load.thinned
    {
        lines.push_str(&format!(
            "throttled: probed every {} instead of every {} to stay within {} requests/min\n",
            throttle.interval, throttle.from, load.cap,
        ));
    }
    let mut rows = vec![["REGION", "STATE", "REASON", "SINCE", "P50", "P95"].map(str::to_owned)];
    for region in &status.regions {
        let latency = region.latency.as_ref();
        rows.push([
            text(&region.region),
            region_word(region),
            optional(region.reason.as_deref().map(phrase_of_code)),
            optional(region.since.map(when)),
            millis(latency.map(|latency| latency.p50_ms)),
            millis(latency.map(|latency| latency.p95_ms)),
        ]);
    }
    lines + "\n" + &table(&rows) + &slow_regions::render(status) + &responders(&status.regions)
}

/// Renders a table of transitions, oldest first. Returns an empty string if there are none.
/// It leaves out the caveats that `current`, the present explanation, has already given.
fn render_transitions(transitions: &[Transition], current: &str) -> String {
    if transitions.is_empty() {
        return String::new();
    }
    let mut rows = vec![["TRANSITION AT", "VERDICT", "WHY"].map(str::to_owned)];
    for transition in transitions {
        let why = match transition.why.split_once(". ") {
            Some((answer, caveats)) if current.ends_with(caveats) => answer,
            Some(_) | None => &transition.why,
        };
        rows.push([
            seconds(transition.at),
            verdict_word(&transition.verdict, transition.reason.as_deref()),
            prose(why),
        ]);
    }
    format!("\n{}", table(&rows))
}

/// Formats the warnings that the explanation of the verdict does not already give.
pub(crate) fn warnings(status: &Status) -> String {
    let details = status.warnings.iter().map(|warning| &warning.detail);
    // The explanation starts with a capital letter, and a warning does not.
    let why = status.why.to_lowercase();
    let details = details.filter(|detail| !why.contains(&detail.to_lowercase()));
    let lines = details.map(|detail| format!("warning: {}\n", prose(detail)));
    lines.collect::<Vec<_>>().concat()
}

/// Formats a verdict in capitals. The API reports a pause as `unknown`, with the reason `paused`.
fn verdict_word(verdict: &Lenient<Verdict>, reason: Option<&str>) -> String {
    if *verdict == Verdict::Unknown && reason == Some("paused") {
        return "PAUSED".to_owned();
    }
    let name = verdict.known().map(|known| verdict_name(*known));
    name.map_or_else(|| text(verdict), str::to_owned)
        .to_uppercase()
}

/// Like [`verdict_word`], with the words of the web UI for a terminal. A pipe always gets the verdict.
fn state_word(status: &Status) -> String {
    let is_for_people = style::terminal_width().is_some() && !status.paused;
    if is_for_people && status.is_ignored {
        "UP".to_owned()
    } else if is_for_people && status.is_recovering {
        "RECOVERING".to_owned()
    } else {
        verdict_word(&status.verdict, status.reason.as_deref())
    }
}

/// Formats a region's state with the names that verdicts have.
fn region_word(region: &RegionStatus) -> String {
    let is_limited = (region.reason.as_ref()).is_some_and(|it| it == Reason::RateLimited.as_str());
    let verdict = is_limited.then_some(Verdict::RateLimited);
    let name = region.state.known().map(|it| region_name(*it, verdict));
    name.map_or_else(|| text(&region.state), str::to_lowercase)
}

/// Formats the verdict, noting a suspected failure if there is one.
pub(crate) fn verdict(status: &Status) -> String {
    let verdict = verdict_word(&status.verdict, status.reason.as_deref());
    if status.suspected_since.is_some() {
        format!("{verdict}, failure suspected")
    } else {
        verdict
    }
}

/// Describes a suspected failure that is not yet confirmed. Returns an empty string if there is
/// none.
fn suspicion(status: &Status) -> String {
    let Some(since) = status.suspected_since else {
        return String::new();
    };
    let by = status.suspected_by.as_ref();
    if by.is_none_or(|by| by.failing == 0) {
        let since = seconds(since);
        return format!("a probe failed at {since}, and the agents are trying again\n");
    }
    format!(
        "failure suspected since {}: seen by {} of {} independent agents, not yet \
         confirmed\n",
        seconds(since),
        optional(by.map(|by| by.failing)),
        optional(status.independent_agents.or(by.map(|by| by.independent))),
    )
}

/// Describes the earliest certificate expiry that any region reports.
fn certificate(regions: &[RegionStatus]) -> String {
    let expiries = regions
        .iter()
        .filter_map(|region| region.certificate_ends_at);
    expiries.min().map_or_else(String::new, |expiry| {
        format!("the target's certificate expires at {}\n", seconds(expiry))
    })
}

/// Renders a table of the server, instance and CDN edge that responded to each agent. Returns an
/// empty string if no agent reports any.
fn responders(regions: &[RegionStatus]) -> String {
    let mut rows = vec![["AGENT", "REGION", "SERVER", "INSTANCE", "EDGE"].map(str::to_owned)];
    for region in regions {
        for probe in &region.agents {
            if probe.server.is_none() && probe.edge.is_none() && probe.instance.is_none() {
                continue;
            }
            let server = probe.server.as_ref();
            rows.push([
                text(&probe.agent),
                text(&region.region),
                server.map_or_else(String::new, |server| words(&server.name, &server.version)),
                optional(probe.instance.as_ref()),
                probe.edge.as_ref().and_then(edge).unwrap_or_default(),
            ]);
        }
    }
    if rows.len() == 1 {
        return String::new();
    }
    format!("\n{}", table(&rows))
}

/// Formats a CDN edge as its provider and location, even if this version does not know the
/// provider.
fn edge(edge: &Lenient<Edge>) -> Option<String> {
    #[derive(Deserialize)]
    struct AnyEdge {
        provider: String,
        pop: Option<String>,
    }
    let edge = AnyEdge::deserialize(serde_json::to_value(edge).ok()?).ok()?;
    Some(words(&edge.provider, &edge.pop.unwrap_or_default()))
}

/// Joins two words, either of which may be empty.
fn words(first: &str, second: &str) -> String {
    text(format!("{first} {second}").trim())
}

#[cfg(test)]
mod tests {
    use api_types::monitors::MonitorList;
    use serde_json::json;

    use super::*;
    use crate::sample::{self, parse};

    fn docs() -> Value {
        sample::plain_status()
    }

    #[test]
    fn renders_the_status_from_a_released_coordinator() {
        let list: MonitorList = parse(&sample::response("monitors"));
        assert_eq!(list.monitors[3].id.as_str(), "docs");
        let mut status = docs();
        status["url"] = json!("https://mcp.example.com/mcp");
        status["load"]["thinned"] = json!({ "interval": "2m", "from": "1m" });
        let expected = "\
docs  UP  since 2027-01-08T18:37:52Z
2 independent agents can reach the target
url: https://mcp.example.com/mcp
2 agents, 2 independent; an outage needs 2 of those to fail
throttled: probed every 2m instead of every 1m to stay within 600 requests/min

REGION  STATE  REASON  SINCE                 P50    P95
eu      ok     -       2027-01-08T18:37:50Z  30 ms  46 ms
us      ok     -       2027-01-08T18:37:52Z  17 ms  65 ms

AGENT  REGION  SERVER              INSTANCE  EDGE
eu-1   eu      parallax-testbed 1  -
us-1   us      parallax-testbed 1  -
";
        assert_eq!(
            render_details(&serde_json::from_value(status.clone()).unwrap()),
            expected
        );
        let outage = row(&parse(&sample::response("monitors/broken/status")));
        assert_eq!(outage[..3], ["broken", "OUTAGE", "protocol"]);
    }

    #[test]
    fn does_not_claim_that_a_single_witness_cannot_page() {
        let mut status = docs();
        status["witnesses"]["independent"] = json!(1);
        status["independent_agents"] = json!(1);
        let shown = render_details(&serde_json::from_value(status.clone()).unwrap());
        assert!(shown.contains("1 independent\n"), "{shown}");
    }

    #[test]
    fn shows_unknown_values_and_escapes_them() {
        let mut status = docs();
        status["added_later"] = json!(1);
        status["verdict"] = json!("flapping");
        status["why"] = json!("a\u{1b}[2J");
        status["regions"][0]["state"] = json!("b\u{1b}[2J");
        status["regions"][0]["agents"][0]["edge"] = json!({ "provider": "new", "pop": "FRA" });
        let shown = render_details(&serde_json::from_value(status.clone()).unwrap());
        for part in ["FLAPPING", "a\\u{1b}[2J", "b\\u{1b}[2J", "new FRA"] {
            assert!(shown.contains(part), "{shown}");
        }
    }

    #[test]
    fn shows_up_to_1000_characters_of_the_explanation() {
        let mut status: Status = parse(&docs());
        let why = "x".repeat(1000);
        status.why.clone_from(&why);
        assert_eq!(row(&status)[5], why);
        status.why.push('x');
        let status = serde_json::from_value(json!(status)).unwrap();
        assert!(render_details(&status).contains(&format!("\n{why}…\n")));
    }

    #[test]
    fn shows_responders_only_when_an_agent_reports_one() {
        let mut region = docs()["regions"][0].take();
        region["agents"][0]["server"] = json!(null);
        assert_eq!(responders(&[parse(&region)]), "");
        let agent = &mut region["agents"][0];
        agent["instance"] = json!("pod-7");
        agent["server"] = json!({ "name": "docs", "version": "1.4" });
        agent["edge"] = json!({ "provider": "cloudflare", "pop": "FRA" });
        let shown = responders(&[parse(&region)]);
        for part in ["docs 1.4", "pod-7", "cloudflare FRA"] {
            assert!(shown.contains(part), "{shown}");
        }
    }

    #[test]
    fn shows_the_earliest_certificate_expiry() {
        let mut regions = docs()["regions"].take();
        regions[0]["certificate_ends_at"] = json!("2026-03-01T00:00:00Z");
        regions[1]["certificate_ends_at"] = json!("2026-02-01T00:00:00Z");
        let regions: Vec<RegionStatus> = parse(&regions);
        assert_eq!(
            certificate(&regions),
            "the target's certificate expires at 2026-02-01T00:00:00Z\n"
        );
        assert_eq!(certificate(&regions[2..]), "");
    }

    #[test]
    fn shows_a_suspected_failure_with_the_verdict() {
        let mut status = docs();
        assert_eq!(verdict(&parse(&status)), "UP");
        assert_eq!(suspicion(&parse(&status)), "");
        status["suspected_since"] = json!("2026-01-01T00:00:01.25Z");
        status["suspected_by"] = json!({ "failing": 1, "independent": 5 });
        status["independent_agents"] = json!(5);
        assert_eq!(verdict(&parse(&status)), "UP, failure suspected");
        let shown = suspicion(&parse(&status));
        assert!(
            shown.starts_with("failure suspected since 2026-01-01T00:00:01Z: seen by 1 of 5 "),
            "{shown}"
        );
    }
}
