//! `parallax incident`: lists incidents, responds to them, and runs drills.

mod create;
mod drill;
mod failures;
mod pages;
mod render;

use api_types::failures::IncidentDetail;
use api_types::incidents::{
    Incident, IncidentAction, IncidentKind, IncidentResolution, IncidentSeverity, IncidentState,
    NewNote,
};
use api_types::status_pages::ChangedIncident;
use clap::{Args, Subcommand};
use model::Period;
use serde::Serialize;
use serde_json::Value;

use crate::api::{Error, Options, Request};
use crate::data_format::DataFormat;
use crate::exit;
use crate::table::{prose, text};
use crate::time_arg::TimeArg;

const PATH: &str = "/api/v1/incidents";

/// Arguments of `parallax incident`.
#[derive(Debug, Args)]
pub(crate) struct IncidentArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List incidents, newest first
    #[command(visible_alias = "ls")]
    List(List),
    /// Show an incident with its evidence, deliveries and timeline
    Show(Target),
    /// Open an incident for a problem that no monitor detects. It stays open until it is resolved
    ///
    /// With --past, it declares an outage that has ended. `parallax correction` lists and withdraws those.
    Create(create::Create),
    /// Send a harmless alert, marked DRILL, to check that a real one would arrive
    ///
    /// It follows the routes, so it can wake the person on call. Exits with 1 if a channel that
    /// should receive it does not.
    Drill(drill::Drill),
    /// Acknowledge an incident, which stops reminders and escalation until a failure is new or worse
    ///
    /// A status page that shows the problem gets the update "We are investigating the problem."
    #[command(visible_alias = "acknowledge")]
    Ack(Respond),
    /// Add a note to an incident's timeline
    Note(AddNote),
    /// Replace the text of a public note
    Correct {
        #[command(flatten)]
        note: PublicNote,
        /// The new text
        text: String,
    },
    /// Remove a note from status pages. It stays in the timeline
    Withdraw(PublicNote),
    /// Resolve an incident. If its problem continues, it alerts again after 5 minutes or the snooze
    Resolve(Resolve),
    /// Mark an ended incident as a false alarm, which removes its downtime from status pages, reports and SLOs
    #[command(visible_alias = "retract")]
    FalseAlarm {
        #[command(flatten)]
        target: Target,
        /// Why it did not affect users
        #[arg(long, value_name = "TEXT", required_unless_present = "undo")]
        reason: Option<String>,
        /// Remove the mark
        #[arg(long, conflicts_with = "reason")]
        undo: bool,
    },
}

/// The options of every subcommand.
#[derive(Debug, Args)]
struct Client {
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
struct List {
    /// Only incidents of this monitor
    #[arg(long)]
    monitor: Option<String>,
    /// Only these states, separated by commas: open, acknowledged or resolved
    #[arg(long, value_delimiter = ',')]
    state: Vec<IncidentState>,
    /// Only these kinds, separated by commas: availability, contract, expiry, slo, mesh or manual
    #[arg(long, value_delimiter = ',')]
    kind: Vec<IncidentKind>,
    /// Only incidents whose title, summary, monitors, timeline or failing responses contain all these words
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// Only incidents whose highest severity was this one: warning or critical
    #[arg(long)]
    severity: Option<IncidentSeverity>,
    /// Omit incidents that were resolved before this time: an age (12h, 7d), a date or a timestamp
    #[arg(long, visible_alias = "since", value_name = "WHEN")]
    from: Option<TimeArg>,
    /// Omit incidents that began after this time
    #[arg(long, value_name = "WHEN")]
    to: Option<TimeArg>,
    /// Maximum number of incidents
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Continue a list after this incident
    #[arg(long, value_name = "ID", value_parser = id)]
    after: Option<u64>,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct Target {
    /// Number of the incident
    #[arg(value_parser = id)]
    id: u64,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct OptionalNote {
    /// Note for the timeline
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Show the note on status pages
    #[arg(long, requires = "note")]
    public: bool,
}

#[derive(Debug, Args)]
struct Respond {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    note: OptionalNote,
}

#[derive(Debug, Args)]
struct Resolve {
    #[command(flatten)]
    respond: Respond,
    /// How long a problem that continues stays resolved, at most 24h. It alerts sooner if it gets
    /// worse [default: 5m]
    #[arg(long, value_name = "DURATION")]
    snooze: Option<Period>,
}

#[derive(Debug, Args)]
struct AddNote {
    #[command(flatten)]
    target: Target,
    /// The note
    text: String,
    /// Show the note on status pages
    #[arg(long)]
    public: bool,
}

#[derive(Debug, Args)]
struct PublicNote {
    #[command(flatten)]
    target: Target,
    /// Number of the note, as `parallax incident show` prints it
    note: usize,
}

impl PublicNote {
    async fn send(self, verb: &str, request: impl FnOnce(&str) -> Request) -> Result<(), Error> {
        let (Target { id, client }, note) = (self.target, self.note);
        let done = |_: &Incident| format!("{verb} note {note} of incident {id}.\n");
        client
            .print(&request(&format!("{PATH}/{id}/notes/{note}")), done)
            .await
    }
}

fn id(text: &str) -> Result<u64, &'static str> {
    let number = text.strip_prefix('#').unwrap_or(text).parse();
    number.map_err(|_| "use the number that `parallax incident list` shows, such as 42")
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: IncidentArgs) -> Result<u8, Error> {
    match args.command {
        Command::List(args) => list(args).await?,
        Command::Show(Target { id, client }) => {
            let now = telemetry::clock::wall().into();
            let request = Request::get(&format!("{PATH}/{id}"));
            let describe = |it: &IncidentDetail| render::incident(it, now);
            client.print(&request, describe).await?;
        }
        Command::Create(args) => create::run(args).await?,
        Command::Drill(args) => return drill::run(args).await,
        Command::Ack(args) => acknowledge(args).await?,
        Command::Resolve(args) => resolve(args).await?,
        Command::Correct { note, text } => {
            let body = serde_json::json!({ "text": text });
            note.send("Corrected", |path| Request::put(path).json(&body))
                .await?;
        }
        Command::FalseAlarm {
            target: Target { id, client },
            reason,
            undo,
        } => {
            let path = format!("{PATH}/{id}/false-alarm");
            let (request, not) = if undo {
                (Request::delete(&path), "not ")
            } else {
                (
                    Request::put(&path).json(&serde_json::json!({ "reason": reason })),
                    "",
                )
            };
            client
                .print(&request, |_: &Incident| {
                    format!("Incident {id} is {not}marked as a false alarm.\n")
                })
                .await?;
        }
        Command::Withdraw(note) => note.send("Withdrew", Request::delete).await?,
        Command::Note(AddNote {
            target,
            text,
            public,
        }) => {
            let kind = if public { "public note" } else { "note" };
            let done = |found: &Incident| format!("Added a {kind} to incident {}.\n", found.id);
            target
                .post("notes", &NewNote { text, public }, done)
                .await?;
        }
    }
    Ok(exit::HEALTHY)
}

impl Client {
    /// Sends a request, and prints the incident in its response.
    async fn print<T: serde::de::DeserializeOwned>(
        &self,
        request: &Request,
        describe: impl FnOnce(&T) -> String,
    ) -> Result<(), Error> {
        let response = self.api.send(request).await?;
        let text = describe(&response.parse()?);
        self.output.print(&response.parse::<Value>()?, &text)?;
        for warning in response.parse::<ChangedIncident>()?.warnings {
            crate::style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
        }
        Ok(())
    }
}

impl Target {
    async fn post(
        &self,
        action: &str,
        body: &impl Serialize,
        describe: impl FnOnce(&Incident) -> String,
    ) -> Result<(), Error> {
        let request = Request::post(&format!("{PATH}/{}/{action}", self.id)).json(body);
        self.client.print(&request, describe).await
    }
}

fn describe_state(incident: &Incident) -> String {
    let (id, state, title) = (incident.id, text(&incident.state), text(&incident.title));
    let mut lines = format!("Incident {id} is {state}: {title}\n");

    // The response covers every member, and the title may not name them all.
    if incident.monitors.len() > 1 {
        lines += &format!("Monitors: {}\n", text(incident.monitors.join(", ")));
    }
    lines
}

async fn acknowledge(args: Respond) -> Result<(), Error> {
    let OptionalNote { note, public } = args.note;
    let body = IncidentAction { note, public };
    args.target.post("ack", &body, describe_state).await
}

async fn resolve(args: Resolve) -> Result<(), Error> {
    let Respond { target, note } = args.respond;
    let mut body = IncidentResolution::default();
    (body.note, body.public, body.snooze) = (note.note, note.public, args.snooze);
    let mut warning = None;
    let done = |found: &Incident| {
        warning = render::snooze(found);
        describe_state(found)
    };
    target.post("resolve", &body, done).await?;
    if let Some(warning) = warning {
        let hint = match args.snooze {
            Some(_) => "",
            None => " To wait longer, repeat the command with --snooze, such as `--snooze 2h`.",
        };
        crate::style::eprint(&format!("warning: {warning}.{hint}\n"));
    }
    Ok(())
}

async fn list(args: List) -> Result<(), Error> {
    let now = telemetry::clock::wall();
    let (from, to) = TimeArg::period(args.from, args.to, now, &jiff::tz::TimeZone::UTC);
    let words = |joined: String| Some(joined).filter(|joined| !joined.is_empty());
    let params = [
        ("monitor", args.monitor),
        ("state", words(crate::table::join(args.state, ","))),
        ("kind", words(crate::table::join(args.kind, ","))),
        ("search", args.search),
        (
            "severity",
            args.severity.map(|severity| severity.to_string()),
        ),
        ("from", from.map(|time| time.to_string())),
        ("to", to.map(|time| time.to_string())),
    ];
    let params = params.into_iter();
    let params: Vec<_> = params
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    let Client { output, api } = args.client;
    let (list, json) = pages::read(&api, &params, args.after, args.limit.into()).await?;
    let listed = json["incidents"].as_array().into_iter().flatten();
    let marked = listed.filter(|incident| incident["false_alarm"].is_object());
    let false_alarms = Vec::from_iter(marked.filter_map(|incident| incident["id"].as_u64()));
    output.print(&json, &render::list(&list, &false_alarms))?;
    let hint = "no incident matches; `parallax incident drill MONITOR` tests your alerting";
    output.explain_empty(list.incidents.is_empty(), hint);
    if let Some(after) = list.next_after.filter(|_| !output.is_json()) {
        crate::style::eprint(&format!("there are more incidents; add --after {after}\n"));
    }
    Ok(())
}
