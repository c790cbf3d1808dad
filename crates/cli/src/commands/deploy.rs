//! `parallax deploy`: records and lists deploys.

use api_types::Time;
use api_types::deploys::{
    Deploy, DeployDetail, DeployKind, DeployList, DeployRequest, DeployResult, ProbeSummary,
};
use api_types::gates::Gate;
use api_types::gates::GateList;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use model::MonitorId;
use serde_json::{Value, json};

use super::gate::{RuleArgs, WaitArgs, fail};
use crate::api::{Error, Options, Request, with_query};
use crate::data_format::DataFormat;
use crate::output::gate::text::overview;
use crate::output::gate::{GateFormat, overall, report, worst_first};
use crate::table::{join, millis, optional, seconds, table, text};
use crate::time_arg::TimeArg;
use crate::{exit, output, style};

/// Arguments of `parallax deploy`.
#[derive(Debug, Args)]
pub(crate) struct DeployArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Record a deploy. Repeating it updates the monitors' latest deploy
    Create(Box<CreateArgs>),
    /// List the deploys, newest first
    List(ListArgs),
    /// Show a deploy with its gates, and the error rate and latency before and after it
    Show(ShowArgs),
}

#[derive(Debug, Args)]
#[command(disable_version_flag = true)]
struct CreateArgs {
    /// Names of the monitors whose server changed
    #[arg(required = true, value_name = "MONITOR")]
    monitors: Vec<MonitorId>,
    /// The version that was deployed [default: --revision]
    #[arg(long)]
    version: Option<String>,
    /// What changed [default: deploy]
    #[arg(long, value_parser = one_of(DeployKind::ALL, DeployKind::as_str))]
    kind: Option<DeployKind>,
    /// How the deploy ended [default: succeeded]
    #[arg(long, value_parser = one_of(DeployResult::ALL, DeployResult::as_str))]
    result: Option<DeployResult>,
    /// When the deploy happened: an age (5m) or a timestamp (2026-12-24T22:00:00Z) [default: now]
    #[arg(long, value_name = "WHEN")]
    at: Option<TimeArg>,
    /// Identifies the deploy in repeated commands [default: the kind and version]
    #[arg(long)]
    key: Option<String>,
    /// The source revision, such as a Git commit
    #[arg(long)]
    revision: Option<String>,
    /// The person or system that deployed [default: the name of the API key]
    #[arg(long)]
    actor: Option<String>,
    /// Link to the pipeline run or release notes
    #[arg(long)]
    url: Option<String>,
    /// Sync status from a GitOps controller, such as Synced
    #[arg(long, value_name = "STATUS")]
    sync: Option<String>,
    /// Health status from a GitOps controller, such as Healthy
    #[arg(long, value_name = "STATUS")]
    health: Option<String>,
    /// Run a gate for each monitor. Exits with 0 for promote, 1 for rollback and 8 for inconclusive
    #[arg(long)]
    gate: bool,
    /// Output format. `junit` and `github` need --gate
    #[arg(long, short, default_value = "text")]
    output: GateFormat,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    api: Options,
    #[command(flatten)]
    rules: RuleArgs,
}

/// Selects deploys or gates.
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Only show this monitor
    #[arg(value_name = "MONITOR", conflicts_with = "monitor")]
    name: Option<MonitorId>,
    /// Only show this monitor, as an option
    #[arg(long)]
    monitor: Option<MonitorId>,
    /// Earliest time: an age (30m, 7d), a date (2026-12-24, in UTC) or a timestamp
    #[arg(long, visible_alias = "from", value_name = "WHEN")]
    since: Option<TimeArg>,
    /// Latest time, in the same forms
    #[arg(long, visible_alias = "to", value_name = "WHEN")]
    until: Option<TimeArg>,
    /// Maximum number of rows
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Continue after the row with this ID
    #[arg(long, value_name = "ID")]
    after: Option<u64>,
    #[command(flatten)]
    pub(super) output: DataFormat,
    #[command(flatten)]
    pub(super) api: Options,
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// ID of the deploy
    id: u64,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Returns a parser for the names of `values`.
pub(super) fn one_of<T: Copy + Default + Send + Sync + 'static, const N: usize>(
    values: [T; N],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(values.map(name)).map(move |given| {
        let found = values.into_iter().find(|value| name(*value) == given);
        found.unwrap_or_default()
    })
}

impl ListArgs {
    pub(super) fn request(&self, path: &str) -> Request {
        let now = telemetry::clock::wall();
        let (from, to) = TimeArg::period(self.since, self.until, now, &jiff::tz::TimeZone::UTC);
        let monitor = self.name.as_ref().or(self.monitor.as_ref());
        let params = [
            ("monitor", monitor.map(MonitorId::to_string)),
            ("from", from.map(|time| time.to_string())),
            ("to", to.map(|time| time.to_string())),
            ("limit", Some(self.limit.to_string())),
            ("after", self.after.map(|id| id.to_string())),
        ];
        let given = params
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        Request::get(&with_query(path, &given.collect::<Vec<_>>()))
    }

    /// Explains on stderr how to read the next page, if there is one.
    pub(super) fn explain_more(&self, next_after: Option<u64>) {
        if let Some(id) = next_after.filter(|_| !self.output.is_json()) {
            style::eprint(&format!("there are more; add --after {id}\n"));
        }
    }
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: DeployArgs) -> Result<u8, Error> {
    match args.command {
        Command::Create(args) if args.gate => Ok(create_and_gate(&args)
            .await
            .unwrap_or_else(|error| fail(&error))),
        Command::Create(args) => create(&args).await,
        Command::List(args) => list(args).await.map(|()| exit::HEALTHY),
        Command::Show(args) => show(args).await.map(|()| exit::HEALTHY),
    }
}

/// Records the deploy, and returns it with a line that describes it.
async fn record(args: &CreateArgs) -> Result<(Deploy, String), Error> {
    let request = Request::post("/api/v1/deploys").json(&DeployRequest {
        monitors: args.monitors.clone(),
        version: args.version.clone(),
        kind: args.kind,
        result: args.result,
        at: args.at.map(|at| Time(at.resolve(telemetry::clock::wall()))),
        key: args.key.clone(),
        revision: args.revision.clone(),
        actor: args.actor.clone(),
        url: args.url.clone(),
        sync: args.sync.clone(),
        health: args.health.clone(),
    });
    let deploy: Deploy = args.api.call(&request).await?;
    let (title, monitors) = (text(deploy.title()), join(&deploy.monitors, ", "));
    let line = format!("Recorded {title} of {monitors} (#{}).\n", deploy.id);
    Ok((deploy, output::escape_message(line)))
}

async fn create(args: &CreateArgs) -> Result<u8, Error> {
    let is_report = matches!(args.output, GateFormat::Junit | GateFormat::Github);
    if is_report || args.rules != RuleArgs::default() {
        style::eprint("parallax: gate rules, `-o junit` and `-o github` need --gate; add it\n");
        return Ok(exit::USAGE);
    }
    let (deploy, line) = record(args).await?;
    let is_json = args.output == GateFormat::Json;
    style::print(&if is_json {
        output::pretty(&deploy)
    } else {
        line
    })?;
    Ok(exit::HEALTHY)
}

async fn create_and_gate(args: &CreateArgs) -> Result<u8, Error> {
    let (deploy, line) = record(args).await?;
    args.wait.note(&line);
    let mut monitors = args.monitors.clone();
    monitors.sort();
    monitors.dedup();
    let mut gates = Vec::new();
    for monitor in monitors {
        let mut request = args.rules.request(monitor);
        request.deploy = Some(deploy.id);
        let started = args
            .wait
            .start_for_deploy(&args.api, request, args.revision.is_some());
        gates.push(started.await?);
    }
    let gates = args.wait.until_decided(&args.api, gates).await?;
    let document = json!({ "decision": overall(&gates), "deploy": deploy, "gates": gates });
    Ok(report(&gates, &document, args.output)?)
}

async fn list(args: ListArgs) -> Result<(), Error> {
    let response = args.api.send(&args.request("/api/v1/deploys")).await?;
    let list: DeployList = response.parse()?;
    let head = ["ID", "AT", "MONITORS", "KIND", "VERSION", "RESULT", "ACTOR"];
    let mut rows = vec![head.map(str::to_owned)];
    for deploy in &list.deploys {
        rows.push([
            text(deploy.id),
            seconds(deploy.at),
            text(deploy.monitors.join(",")),
            text(&deploy.kind),
            optional(Some(&deploy.version).filter(|version| !version.is_empty())),
            text(&deploy.result),
            optional(deploy.actor.as_ref()),
        ]);
    }
    let hint = "no deploy matches; record one with `parallax deploy create MONITOR --version V`";
    args.output.explain_empty(list.deploys.is_empty(), hint);
    args.output
        .print(&response.parse::<Value>()?, &table(&rows))?;
    args.explain_more(list.next_after);
    Ok(())
}

async fn show(args: ShowArgs) -> Result<(), Error> {
    let request = Request::get(&format!("/api/v1/deploys/{}", args.id));
    let response = args.api.send(&request).await?;
    let DeployDetail { deploy, comparison } = response.parse()?;
    let (title, result, at) = (
        text(deploy.title()),
        text(&deploy.result),
        seconds(deploy.at),
    );
    let heading = format!("#{}  {title}  {result}  {at}\n", deploy.id);
    let fields = [
        ("Monitors", Some(deploy.monitors.join(", "))),
        ("Actor", deploy.actor),
        ("Revision", deploy.revision),
        ("Link", deploy.url),
        ("Sync", deploy.sync),
        ("Health", deploy.health),
    ];
    let field = |(name, value): (&str, Option<String>)| {
        Some([name.to_owned(), model::text::line(&value?, 2048)])
    };
    let fields: Vec<_> = fields.into_iter().filter_map(field).collect();
    let head = [
        "MONITOR",
        "REGION",
        "ERRORS BEFORE",
        "ERRORS AFTER",
        "P95 BEFORE",
        "P95 AFTER",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    for row in &comparison {
        rows.push([
            text(&row.monitor),
            text(row.region.as_deref().unwrap_or("(all)")),
            errors(&row.before),
            errors(&row.after),
            millis(row.before.p95_ms),
            millis(row.after.p95_ms),
        ]);
    }
    let gates = gates_of(&args.api, args.id).await?;
    let shown = format!(
        "{heading}{}{}\n{}",
        crate::table::columns(&fields),
        overview(gates.as_deref().unwrap_or_default()),
        table(&rows)
    );
    let mut document: Value = response.parse()?;
    if let Some(gates) = gates {
        document["decision"] = json!((!gates.is_empty()).then(|| overall(&gates)));
        document["gates"] = json!(gates);
    }
    Ok(args.output.print(&document, &shown)?)
}

/// Returns all gates of a deploy with the worst first. A coordinator of 0.10.0 cannot list them.
async fn gates_of(api: &Options, deploy: u64) -> Result<Option<Vec<Gate>>, Error> {
    let mut gates = Vec::new();
    let mut after = String::new();
    loop {
        let request = Request::get(&format!("/api/v1/gates?deploy={deploy}{after}"));
        let page: GateList = match api.call(&request).await {
            Err(Error::Refused { status, .. }) if status.as_u16() == 400 => {
                style::eprint(
                    "this coordinator cannot list a deploy's gates; use `parallax gate list`\n",
                );
                return Ok(None);
            }
            page => page?,
        };
        gates.extend(page.gates);
        match page.next_after {
            Some(id) => after = format!("&after={id}"),
            None => return Ok(Some(worst_first(&gates))),
        }
    }
}

fn errors(summary: &ProbeSummary) -> String {
    let ProbeSummary { failed, probes, .. } = summary;
    let share = |rate: f64| format!("{:.1}% ({failed} of {probes})", rate * 100.0);
    optional(summary.error_rate.map(share))
}
