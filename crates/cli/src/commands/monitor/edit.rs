//! `parallax monitor edit`: changes a monitor in the user's editor or through options.

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use api_types::apply::ApplyRequest;
use api_types::monitors::{ManagedBy, Monitor};
use clap::Args;
use http::StatusCode;
use model::file::{Format, MAX_FILE_BYTES, Source};
use model::{MonitorDefinition, MonitorId};
use serde_json::json;

use super::Error;
use super::probe_options::ProbeOptions;
use super::settings::{self, Settings};
use crate::api::batch::{Applied, Change, Sender};
use crate::api::{self, Options, monitors};
use crate::commands::apply::report;
use crate::data_format::DataFormat;
use crate::monitor_file::{Definitions, SECRET_PREFIX, Variables};
use crate::table::text;
use crate::{output, style};

/// The comment that records which generation of the monitor a file is based on.
const GENERATION: &str = "# generation: ";

/// Arguments of `parallax monitor edit`.
#[derive(Debug, Args)]
#[command(after_help = "\
Without an option that changes a field, the command opens $VISUAL, $EDITOR or vi.

Examples:
  parallax monitor edit docs
  parallax monitor edit docs --interval 30s --label team=search --unset regions")]
pub(super) struct EditArgs {
    /// Name of the monitor
    monitor: String,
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
    let edit = Edit {
        args,
        current: monitors::read(&args.api, &args.monitor).await?.monitor,
        variables: Variables::keeping_secrets(),
    };
    let has_options = args.url.is_some()
        || !args.unset.is_empty()
        || args.settings != Settings::default()
        || args.probe != ProbeOptions::default();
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

impl Edit<'_> {
    /// Returns the current definition with the options applied.
    fn parse_options(&self) -> Result<(MonitorId, MonitorDefinition), Error> {
        let fields = Definitions::default().add(&self.current);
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
        let editor = editor()?;
        let original = self.original_text()?;
        let path = match &self.args.saved {
            Some(path) => path.clone(),
            None => write_temporary(&original)
                .map_err(|error| Error::File(format!("cannot create a temporary file: {error}")))?,
        };
        let result = self.edit_file(&editor, &path).await;
        let is_edited = std::fs::read(&path).is_ok_and(|text| text != original.as_bytes());
        let shown = text(path.display());
        let command = format!(
            "parallax monitor edit {} --continue {shown}",
            self.current.id
        );
        match result {
            Err(error) if is_edited => {
                return Err(Error::Unsaved {
                    error: Box::new(error),
                    path: shown,
                    command,
                });
            }
            Ok(()) if is_edited && self.args.dry_run => {
                style::eprint(&format!("to make this change, run `{command}`\n"));
            }
            // A file that the user named may be their own.
            _ if self.args.saved.is_some() => {}
            _ => drop(std::fs::remove_file(&path)),
        }
        result
    }

    fn original_text(&self) -> Result<String, Error> {
        let mut definitions = Definitions::default();
        definitions.add(&self.current).map_err(Error::Conflict)?;
        let definition = definitions.render(Format::Yaml).map_err(Error::File)?;
        Ok(format!(
            "# Save and close this file to change the monitor. An empty file cancels the edit.\n\
             # Each ${{{SECRET_PREFIX}…}} keeps a stored secret.\n\
             {GENERATION}{}\n{definition}",
            self.current.generation
        ))
    }

    /// Runs the editor and applies the file.
    async fn edit_file(&self, editor: &OsString, path: &Path) -> Result<(), Error> {
        run_editor(editor, path)?;
        let name = &*path.to_string_lossy();
        let text = input::file::text(path, MAX_FILE_BYTES);
        let text = &text.map_err(|error| Error::File(format!("{name}: {error}")))?;
        let is_blank = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
        if text.lines().all(is_blank) {
            style::eprint("the file is empty, so nothing was changed\n");
            return Ok(());
        }
        let format = Format::Yaml;
        let parsed = settings::parse_file(Source { name, text, format }, &self.variables);
        let (id, spec) = parsed.map_err(Error::File)?;
        let recorded = text.lines().find_map(|line| line.strip_prefix(GENERATION));
        let recorded = recorded.and_then(|number| number.trim().parse().ok());
        let generation = recorded.unwrap_or(self.current.generation);
        match self.save(id, spec, generation).await {
            Err(Error::Conflict(problem)) => Err(Error::Conflict(format!(
                "{problem}. Merge that change into your file, and delete its `{}` line",
                GENERATION.trim_end()
            ))),
            result => result,
        }
    }

    /// Sends the change and prints its effect.
    async fn save(
        &self,
        id: MonitorId,
        spec: MonitorDefinition,
        generation: u64,
    ) -> Result<(), Error> {
        let is_paused = spec.is_paused();
        let mut applied = self.send(id, spec, generation, self.args.dry_run).await?;
        self.variables.hide_values(&mut applied.monitor.changes);
        if self.args.output.is_json() {
            return Ok(style::print(&output::pretty(&report::as_json(&applied)))?);
        }
        report::print(&applied.monitor, is_paused)?;
        if self.args.dry_run {
            style::eprint("dry run: nothing was changed\n");
        }
        Ok(())
    }

    async fn send(
        &self,
        id: MonitorId,
        mut spec: MonitorDefinition,
        generation: u64,
        dry_run: bool,
    ) -> Result<Applied, Error> {
        if id != self.current.id {
            let (name, hint) = (&self.current.id, "add a new monitor and delete this one");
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

/// Returns the command of the user's editor.
fn editor() -> Result<OsString, Error> {
    let mut chosen = ["VISUAL", "EDITOR"]
        .into_iter()
        .filter_map(std::env::var_os);
    match chosen.find(|command| !command.is_empty()) {
        Some(command) => Ok(command),
        None if std::io::stdin().is_terminal() => Ok("vi".into()),
        None => Err(Error::Usage(
            "there is no terminal for an editor; pass the changes as options, such as --interval \
             30s or --set FIELD=VALUE, or set EDITOR"
                .to_owned(),
        )),
    }
}

/// Writes a file that only the user can read, and that outlives this process.
fn write_temporary(contents: &str) -> std::io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    let mut file = builder.prefix("parallax-").suffix(".yaml").tempfile()?;
    file.write_all(contents.as_bytes())?;
    Ok(file.keep()?.1)
}

/// Runs the editor through the shell, as Git does, because the variable may contain arguments.
fn run_editor(editor: &OsString, path: &Path) -> Result<(), Error> {
    let mut script = editor.clone();
    script.push(" \"$@\"");
    let mut command = std::process::Command::new("sh");
    let problem = match command.arg("-c").arg(script).arg("sh").arg(path).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    let editor = text(editor.to_string_lossy());
    Err(Error::File(format!(
        "the editor `{editor}` failed ({problem}), so nothing was changed; check VISUAL and EDITOR"
    )))
}
