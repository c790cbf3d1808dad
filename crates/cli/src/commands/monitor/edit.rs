//! `parallax monitor edit`: changes a monitor in the user's editor or through options.

use std::path::PathBuf;

use api_types::apply::ApplyRequest;
use api_types::monitors::{ManagedBy, Monitor};
use clap::Args;
use http::StatusCode;
use model::file::Format;
use model::{MonitorDefinition, MonitorId};
use serde_json::json;

use super::probe_options::ProbeOptions;
use super::settings::{self, Settings};
use super::{Error, bulk, trial};
use crate::api::batch::{Applied, Change, Sender};
use crate::api::{self, Options, monitors};
use crate::commands::apply::report::{self, Warnings};
use crate::commands::editor::Session;
use crate::data_format::DataFormat;
use crate::monitor_file::{Definitions, Variables};
use crate::table::text;
use crate::{output, prompt, style};

/// Arguments of `parallax monitor edit`.
#[derive(Debug, Args)]
#[command(after_help = "\
Without an option that changes a field, the command opens $VISUAL, $EDITOR or vi.

Examples:
  parallax monitor edit docs
  parallax monitor edit docs --interval 30s --label team=search --unset regions
  parallax monitor edit docs --call list_orders --try
  parallax monitor edit --with-label env=dev --interval 5m")]
pub(super) struct EditArgs {
    /// Names of the monitors
    #[arg(required_unless_present = "with_label", value_name = "MONITOR")]
    monitors: Vec<String>,
    /// Select the monitors that have this label, whereas --label sets one. Repeatable
    #[arg(long, value_name = "NAME=VALUE", conflicts_with = "monitors")]
    with_label: Vec<String>,
    /// New URL of the MCP endpoint. Secrets must then be given again
    #[arg(long)]
    url: Option<String>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    probe: ProbeOptions,
    /// Reset a field to its default, such as `regions` or `labels.team`. Repeatable
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
    /// Open the file that a failed edit saved, instead of the current definition
    #[arg(
        long = "continue",
        value_name = "FILE",
        conflicts_with_all = ["url", "unset", "interval", "regions", "label", "header", "set"]
    )]
    saved: Option<PathBuf>,
    /// Make the monitor's agents try the change, show each call's result, and save only if the probes succeed
    #[arg(long = "try", conflicts_with_all = ["url", "with_label", "saved"])]
    tries_first: bool,
    /// Show what would change without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// An edit of one generation of a monitor.
struct Edit<'a> {
    args: &'a EditArgs,
    current: Monitor,
    variables: Variables,
}

pub(super) async fn edit(args: &EditArgs) -> Result<(), Error> {
    let has_options = args.url.is_some()
        || !args.unset.is_empty()
        || args.settings != Settings::default()
        || args.probe != ProbeOptions::default();
    let edit = match &args.monitors[..] {
        [name] => Edit::start(args, name).await?,
        _ if args.tries_first => return Err(Error::Usage("--try: name one monitor".to_owned())),
        _ if has_options => return edit_several(args).await,
        _ => {
            let problem = "the editor opens one monitor; name one, or pass an option such as --set";
            return Err(Error::Usage(problem.to_owned()));
        }
    };
    if has_options {
        return edit.with_options().await;
    }
    if edit.current.managed_by == ManagedBy::File {
        // The coordinator decides, because it may no longer watch the directory. Ask it before the
        // user types anything.
        let (id, spec) = edit.parse_options()?;
        edit.send(id, spec, edit.current.generation, true).await?;
    }
    edit.with_editor().await
}

async fn edit_several(args: &EditArgs) -> Result<(), Error> {
    let names = bulk::select(&args.api, &args.monitors, &args.with_label).await?;
    if !args.with_label.is_empty() && !args.dry_run && prompt::is_person_typing() {
        confirm_recipients(args, &names).await?;
    }

    let mut warnings = Warnings::default();
    let result = bulk::for_each(&names, args.output, async |name| {
        let edit = Edit::start(args, name).await?;
        let (id, spec) = edit.parse_options()?;
        let (is_paused, generation) = (spec.is_paused(), edit.current.generation);
        let mut applied = edit.send(id, spec, generation, args.dry_run).await?;
        edit.variables.hide_values(&mut applied.monitor.changes);
        if !args.output.is_json() {
            report::print_result(&applied.monitor, is_paused, &mut warnings)?;
        }
        Ok(report::as_json(&applied))
    })
    .await;
    warnings.print();
    if args.dry_run && !args.output.is_json() {
        style::eprint("dry run: nothing was changed\n");
    }
    result
}

/// Asks before monitors that a label selects get a new secret, because any monitor's owner can set that label.
async fn confirm_recipients(args: &EditArgs, names: &[String]) -> Result<(), Error> {
    let mut recipients = String::new();
    for name in names {
        // The edit itself reports a monitor that it cannot change.
        if let Ok(edit) = Edit::start(args, name).await
            && let Ok((id, mut spec)) = edit.parse_options()
            && spec
                .secrets_mut()
                .into_iter()
                .any(|(_, secret)| !secret.is_hidden())
        {
            recipients += &format!("  {id}  {}\n", text(&spec.url));
        }
    }

    if recipients.is_empty()
        || prompt::confirm(&format!("{recipients}Send the secret to these URLs?"))
    {
        return Ok(());
    }
    Err(Error::Conflict(
        "nothing was changed; name the monitors instead of --with-label".to_owned(),
    ))
}

impl<'a> Edit<'a> {
    async fn start(args: &'a EditArgs, name: &str) -> Result<Self, Error> {
        Ok(Self {
            args,
            current: monitors::read(&args.api, name).await?.monitor,
            variables: Variables::keeping_secrets(),
        })
    }

    /// Returns the current definition with the options applied.
    fn parse_options(&self) -> Result<(MonitorId, MonitorDefinition), Error> {
        let fields = Definitions::for_editing().add(&self.current);
        let mut fields = fields.map_err(Error::Conflict)?;
        for field in &self.args.unset {
            if !settings::unset(&mut fields, field) {
                style::eprint(&format!("warning: --unset {}: is not set\n", text(field)));
            }
        }
        fields["name"] = json!(self.current.id);
        if let Some(url) = &self.args.url {
            fields["url"] = json!(url);
        }
        self.args.probe.apply(&mut fields)?;
        self.args.settings.apply(&mut fields)?;
        settings::parse_fields(&fields, &self.variables)
    }

    async fn with_options(&self) -> Result<(), Error> {
        let (id, spec) = self.parse_options()?;
        self.save(id, spec, self.current.generation).await
    }

    async fn with_editor(&self) -> Result<(), Error> {
        let mut definitions = Definitions::for_editing();
        definitions.add(&self.current).map_err(Error::Conflict)?;
        let session = Session {
            command: format!("parallax monitor edit {}", self.current.id),
            definition: definitions.render(Format::Yaml).map_err(Error::File)?,
            generation: self.current.generation,
            saved: self.args.saved.as_deref(),
            is_dry_run: self.args.dry_run,
        };
        session
            .run(async |source, generation| {
                let (id, spec) =
                    settings::parse_file(source, &self.variables).map_err(Error::File)?;
                self.save(id, spec, generation).await
            })
            .await
    }

    /// Sends the change and prints its effect.
    async fn save(
        &self,
        id: MonitorId,
        spec: MonitorDefinition,
        generation: u64,
    ) -> Result<(), Error> {
        let mut advice = String::new();
        if self.args.tries_first {
            advice = trial::run(&self.args.api, self.args.output, &id, &spec).await?;
        }

        let is_paused = spec.is_paused();
        let mut applied = self.send(id, spec, generation, self.args.dry_run).await?;
        self.variables.hide_values(&mut applied.monitor.changes);
        if self.args.output.is_json() {
            return Ok(style::print(&output::pretty(&report::as_json(&applied)))?);
        }
        report::print(&applied.monitor, is_paused)?;
        if self.args.dry_run {
            style::eprint("dry run: nothing was changed\n");
            return Ok(());
        }
        Ok(style::print(&advice)?)
    }

    async fn send(
        &self,
        id: MonitorId,
        mut spec: MonitorDefinition,
        generation: u64,
        dry_run: bool,
    ) -> Result<Applied, Error> {
        if id != self.current.id {
            let (name, hint) = (&self.current.id, "set its display_name instead");
            let problem = format!("monitor {name} cannot be renamed; {hint}");
            return Err(Error::Usage(problem));
        }
        // The user saw `paused: true`, so removing it must resume the monitor.
        spec.paused = Some(spec.is_paused());
        let change = Change {
            id,
            spec,
            if_generation: Some(generation),
        };
        let mut options = ApplyRequest::default();
        options.dry_run = dry_run;
        match Sender::new(&self.args.api, options).send_one(change).await {
            Err(api::Error::Refused { status, .. })
                if status == StatusCode::PRECONDITION_FAILED =>
            {
                let id = &self.current.id;
                Err(Error::Conflict(format!(
                    "monitor {id} was changed or deleted during the edit, so the edit was not \
                     applied; see `parallax monitor show {id}`"
                )))
            }
            result => Ok(result?),
        }
    }
}
