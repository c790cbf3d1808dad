//! `parallax monitor add`: probes a server, registers a monitor and waits for its first verdict.

use std::time::Duration;

use api_types::AliasKind;
use api_types::apply::ApplyRequest;
use api_types::status::Status;
use clap::Args;
use model::login::is_advertised;
use model::verdict::Verdict;
use model::{MonitorDefinition, MonitorId, Period, Report, TargetUrl, cold_start};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Error;
use super::login::{self, LoginOptions};
use super::probe_options::ProbeOptions;
use super::settings::{Settings, parse_fields};
use crate::api::batch::{Applied, Change, Sender};
use crate::api::known_monitors::KnownMonitors;
use crate::api::{self, Options, Request, Response, aliases, monitor_path, monitors};
use crate::commands::apply::load::daily_calls;
use crate::commands::apply::report;
use crate::commands::auth::recipient;
use crate::commands::probe::{Progress, Trial, UsageError, try_monitor};
use crate::commands::status;
use crate::data_format::DataFormat;
use crate::monitor_file::Variables;
use crate::results::Shown;
use crate::style::{self, Canvas, When};
use crate::table::prose;
use crate::url_secrets::SecretUrls;
use crate::{exit, human, output, prompt};

/// Delay between two requests for the status.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for an agent to be assigned. One that has just started may still be enrolling.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `parallax monitor add`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  parallax monitor add https://mcp.example.com/mcp --name docs
  parallax monitor add https://mcp.example.com/mcp --login
  parallax monitor add https://mcp.example.com/mcp -H 'Authorization: Bearer ${MCP_TOKEN}'

If the probe from this host fails, a person at a terminal is asked. A script adds the monitor anyway.")]
#[command(mut_group("login_flow", |group| group.requires("login")))]
pub(super) struct AddArgs {
    /// URL of the MCP endpoint
    #[arg(value_name = "URL")]
    url: String,
    /// Name of the monitor [default: derived from the URL]
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    probe: ProbeOptions,
    /// Do not probe the server from this host
    #[arg(long)]
    no_probe: bool,
    /// Show the start of each call's result, which can be private, and assertions that it meets
    #[arg(long, conflicts_with = "no_probe")]
    show_result: bool,
    /// How long to wait for the first verdict
    #[arg(long, value_name = "TIME", default_value = "30s")]
    wait: Period,
    /// Do not wait for the first verdict
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
    // This is last, because its help heading also applies to any later option.
    #[command(flatten)]
    login: LoginOptions,
}

pub(super) async fn add(mut args: AddArgs) -> Result<(), Error> {
    let login_request = if args.login.is_requested {
        Some(args.login.flow.request(args.probe.take_client()?)?)
    } else {
        None
    };
    let (id, mut spec) = define(&args).await?;

    let (trial, tokens) = match login_request {
        Some(request) => {
            recipient::check_saving(&args.api, &id, &spec, 0).await?;
            let tokens = args
                .login
                .log_in(request, &spec, args.output, &args.api)
                .await?;
            recipient::attach(&mut spec, &tokens);
            (
                probe(&args, &login::for_trial(&spec, &tokens)).await?,
                Some(tokens),
            )
        }
        None => (probe(&args, &spec).await?, None),
    };

    let mut advice = String::new();
    if let Some(trial) = &trial {
        review(&trial.report, &id, &mut spec)?;
        let canvas = Canvas::for_stdout(When::Auto);
        if trial.tools.suggestions.is_some() || spec.calls.len() == 1 {
            advice = human::next_command::for_monitor(&trial.tools, &id, canvas);
        }
    }

    let mut secret_urls = SecretUrls::default();
    secret_urls.add(&id, &spec);
    secret_urls.warn_saved();

    let is_paused = spec.is_paused();
    let (calls, interval) = (spec.calls.len(), spec.interval);
    let change = Change {
        id: id.clone(),
        spec,
        if_generation: Some(0),
    };
    let mut sender = Sender::new(&args.api, ApplyRequest::default());
    let mut applied = sender.send_one(change).await?;

    if let Some(tokens) = &tokens {
        args.login.flow.report_saved(
            &tokens.issuer,
            tokens.refresh_token.is_some(),
            &format!("with monitor {id}"),
        );
    }
    if !args.output.is_json() {
        // This warning follows with the verdict, unless that already gives it.
        applied
            .monitor
            .warnings
            .retain(|warning| warning.pointer != "/policy/quorum");
        report::print(&applied.monitor, is_paused)?;
        if let Some(load) = &applied.monitor.load {
            style::eprint(&daily_calls(load, calls, interval));
        }
    }
    print_verdict(&args, &applied, trial, advice).await
}

/// Returns the monitor that the options describe. Fails if its name is taken.
async fn define(args: &AddArgs) -> Result<(MonitorId, MonitorDefinition), Error> {
    let mut fields = json!({ "url": args.url });
    if let Some(name) = &args.name {
        fields["name"] = json!(name);
    }
    args.probe.apply(&mut fields)?;
    args.settings.apply(&mut fields)?;
    if args.login.is_requested {
        login::set_grant(&mut fields)?;
    }

    let (mut id, mut spec) = parse_fields(&fields, &Variables::default())?;
    if args.name.is_none() {
        let hashed = std::mem::replace(&mut id, default_name(args, &spec.url).await);
        if id != hashed {
            AliasKind::Hashed.write(&mut spec, &hashed);
        }
    }

    if let Some(existing) = monitors::find(&args.api, id.as_str()).await? {
        let hint = if args.login.is_requested && recipient::has_target(&existing, &spec.url) {
            recipient::login_hint(&existing)
        } else {
            format!("change it with `parallax monitor edit {id}`")
        };
        return Err(Error::Conflict(format!(
            "monitor {id} already exists; {hint}, or choose another --name"
        )));
    }
    if args.show_result && spec.calls.is_empty() {
        return Err(Error::Usage(UsageError::ResultWithoutCall.to_string()));
    }
    Ok((id, spec))
}

/// Waits for the first verdict, and prints it with the advice or as part of the JSON output.
async fn print_verdict(
    args: &AddArgs,
    applied: &Applied,
    trial: Option<Trial>,
    advice: String,
) -> Result<(), Error> {
    let id = &applied.monitor.id;
    let response = first_verdict(args, id).await?;
    if args.output.is_json() {
        let mut json = report::as_json(applied);
        json["probe"] = json!(trial.as_ref().map(|trial| &trial.report));
        json["status"] = response.parse::<Value>()?;
        if let Some(results) = trial.and_then(|trial| trial.tools.call_results) {
            json["call_results"] = json!(results);
        }
        return Ok(style::print(&output::pretty(&json))?);
    }

    let mut current: Status = response.parse()?;
    let shown = &applied.monitor.warnings;
    current.warnings.retain(|warning| !shown.contains(warning));
    style::eprint(&status::warnings(&current));
    let (verdict, why) = (status::verdict(&current), prose(&current.why));
    style::print(&format!("{id}: {verdict}\n{why}\n"))?;
    if is_pending(&current) {
        style::eprint(&format!(
            "there is no verdict yet; follow the monitor with `parallax status {id} --watch`\n"
        ));
    }
    Ok(style::print(&output::escape_message(advice))?)
}

/// Returns the name under which the URL was already added, or else a new name.
async fn default_name(args: &AddArgs, url: &TargetUrl) -> MonitorId {
    // A script on a terminal gets the short name too. The hashed name can be computed later, but
    // the number in a short name such as `docs-2` cannot.
    if prompt::has_terminal()
        && !args.output.is_json()
        && let Ok(mut known) = KnownMonitors::read(&args.api).await
    {
        return known.name_for(url, |_| false);
    }

    let hashed = MonitorId::of_url(url);
    let mut found = aliases::find(&args.api, [hashed.clone()].into()).await;
    found.remove(&hashed).map_or(hashed, |monitor| monitor.id)
}

/// Probes from this host and prints the result.
async fn probe(args: &AddArgs, spec: &MonitorDefinition) -> Result<Option<Trial>, Error> {
    if args.no_probe {
        return Ok(None);
    }

    let shown = Shown {
        tools: false,
        results: args.show_result,
    };
    let trial = match try_monitor(spec.clone(), shown).await {
        Ok(trial) => trial,
        Err(reason) if args.show_result => {
            return Err(Error::Usage(format!(
                "--show-result: this host cannot try the monitor: {reason}; use the option with `parallax probe`"
            )));
        }
        Err(reason) => {
            style::eprint(&format!("not probed from this host: {reason}\n"));
            return Ok(None);
        }
    };
    if !args.output.is_json() {
        let canvas = Canvas::for_stdout(When::Auto);
        let text =
            human::render(&trial.report, canvas) + &human::tools::render(&trial.tools, canvas);
        style::print(&output::escape_message(text + "\n"))?;
    }
    if !trial.omitted.is_empty() {
        style::eprint(&format!(
            "not applied in the probe from this host: {}; the agents apply every field\n",
            trial.omitted.join(", ")
        ));
    }
    Ok(Some(trial))
}

/// Offers the settings that the trial suggests. Fails if a person declines to save a failing monitor.
fn review(report: &Report, id: &MonitorId, spec: &mut MonitorDefinition) -> Result<(), Error> {
    let mut is_failing = exit::for_outcome(&report.outcome, false) != exit::HEALTHY;
    let is_person = prompt::is_person_typing();
    if is_failing && !is_person {
        style::eprint(
            "warning: the probe from this host did not succeed; adding the monitor anyway, because \
             the agents may get another result\n",
        );
    }

    if is_advertised(report) && !spec.has_credential() {
        style::eprint(&format!(
            "to monitor the server's tools, add it with --login, or later run `parallax auth login \
             --monitor {id} --replace-credential`\n"
        ));
        if spec.watches_login() && offer_login_check(id) {
            spec.login_check = Some(true);
            is_failing = false;
        }
    }
    if cold_start::needs_longer_timeouts(report, spec) && offer_longer_timeouts(id) {
        cold_start::lengthen(spec);
        is_failing = false;
    }

    let question = "The probe failed, so the monitor may alert at once. Add it anyway?";
    if is_failing && is_person && !prompt::confirm(question) {
        return Err(Error::Conflict(format!("monitor {id} was not added")));
    }
    Ok(())
}

/// Returns whether a person at a terminal accepts the check. Others learn how to turn it on.
fn offer_login_check(id: &MonitorId) -> bool {
    let is_accepted =
        prompt::confirm("The server needs a login. Check only that users can log in?");
    if !is_accepted {
        style::eprint(&format!(
            "the monitor pages if the login breaks, and warns that it has no credential; to check only \
             the login, without that warning, run `parallax monitor edit {id} --login-check`\n"
        ));
    }
    is_accepted
}

/// Returns whether a person at a terminal accepts the timeouts. Others learn how to set them.
fn offer_longer_timeouts(id: &MonitorId) -> bool {
    style::eprint(&format!("warning: {}\n", cold_start::OFFER));
    let is_accepted = prompt::confirm("Wait 60 s for the server?");
    if !is_accepted {
        style::eprint(&format!(
            "to wait longer, run `parallax monitor edit {id} {}`\n",
            cold_start::FLAGS
        ));
    }
    is_accepted
}

/// Returns whether the monitor runs but its agents have not reported enough for a verdict.
fn is_pending(status: &Status) -> bool {
    status.verdict == Verdict::Unknown && status.reason.as_deref() == Some("no_evidence")
}

/// Polls the status until there is a verdict or the time is up, and returns the last response.
async fn first_verdict(args: &AddArgs, id: &MonitorId) -> Result<Response, api::Error> {
    let request = Request::get(&monitor_path(id.as_str(), "/status"));
    let (started, mut progress) = (Instant::now(), Progress::for_stderr(false));
    loop {
        let response = args.api.send(&request).await;
        progress.clear();
        let response = response?;
        let (status, waited): (Status, _) = (response.parse()?, started.elapsed());
        let unwatched = &status.unwatched;
        // An agent may be about to connect, but its address policy changes only with a restart.
        let is_unwatched = unwatched
            .as_ref()
            .is_some_and(|cause| cause.is_address_blocked)
            || (unwatched.is_some() || status.witnesses.assigned == 0)
                && waited >= ASSIGNMENT_TIMEOUT;
        if args.no_wait || !is_pending(&status) || is_unwatched || waited >= args.wait.duration() {
            return Ok(response);
        }
        if progress.is_live() {
            let detail = format!("{} s", waited.as_secs());
            progress.update("waiting for the first verdict", &detail);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
