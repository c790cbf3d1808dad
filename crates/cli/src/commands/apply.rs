//! `parallax apply`: creates or updates monitors, channels, routes, SLOs and status pages from
//! files. The files and their references are validated before the first change. Definitions that
//! already match are left unchanged.

mod directories;
mod files;
mod keep;
pub(crate) mod load;
mod logins;
mod losses;
mod maintenance;
mod names;
pub(crate) mod report;
mod resources;
mod stored_arguments;
mod url_list;

use std::collections::{BTreeMap, BTreeSet};

use api_types::apply::{ApplyRequest, MAX_BATCH};
use api_types::resources::ResourceOutcome;
use clap::{ArgGroup, Args};
use model::MonitorId;
use model::file::{Problems, Skipped};
use resource::Definition;

use super::probe::Progress;
use super::route::is_uncovered;
use crate::api::batch::{Change, Sender};
use crate::api::monitors::{self, Filter};
use crate::api::{self, Options};
use crate::data_format::DataFormat;
use crate::exit;
use crate::maintenance_series::Series;
use crate::monitor_file::Variables;
use crate::url_secrets::SecretUrls;
use losses::Losses;
use report::Report;

/// Arguments of `parallax apply`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("input").required(true).multiple(true).args(["paths", "files"])))]
pub(crate) struct ApplyArgs {
    /// File of monitors, channels, routes, SLOs and status pages (.toml, .json or .yaml), MCP
    /// client's configuration file, directory of such files, or list of URLs (.txt or .csv). Use `-` for stdin
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// The same as PATH. Repeatable
    #[arg(short, long = "file", value_name = "FILE", num_args = 1..)]
    files: Vec<String>,
    /// Format of the files: toml, json, yaml, csv or txt [default: from each file's extension]
    #[arg(long)]
    format: Option<files::InputFormat>,
    /// Show what would change without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Name of this set of files, such as its repository. It owns the resources that it creates
    #[arg(long, value_name = "NAME", value_parser = source_name)]
    source: Option<String>,
    /// Delete the monitors and other resources that the source owns and that are no longer in the files
    #[arg(long, requires = "source")]
    prune: bool,
    /// Make the source the owner of the resources in the files that already exist
    #[arg(long, requires = "source")]
    adopt: bool,
    /// Remove the stored secrets that the files lack. Without this, a person is asked and a script fails
    #[arg(long)]
    allow_secret_removal: bool,
    /// Probe each server without a credential from this host, and check its login if it needs one
    #[arg(long)]
    login_check: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

impl ApplyArgs {
    /// Returns a request without monitors.
    fn request_options(&self) -> ApplyRequest {
        let mut options = ApplyRequest::default();
        options.source.clone_from(&self.source);
        (options.adopt, options.dry_run) = (self.adopt, self.dry_run);
        options
    }
}

fn source_name(text: &str) -> Result<String, &'static str> {
    let name = model::monitor::is_id(text).then(|| text.to_owned());
    name.ok_or("a source name consists of 1 to 64 letters, digits, `-`, `_` or `.`")
}

/// Error from `parallax apply`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The files are invalid, so nothing was applied.
    #[error("nothing was applied because the files have errors:\n{0}")]
    Files(Problems),
    /// A variable that stands for a secret is misused, so nothing was applied.
    #[error("nothing was applied: {0}")]
    Variable(String),
    /// A person has declined to lose a secret or scheduled maintenance.
    #[error("nothing was applied; `parallax monitor export` writes a file that keeps them")]
    Declined,
    /// Stored secrets would be lost, and there is no terminal.
    #[error(
        "nothing was applied, because stored secrets would be lost:\n{0}\n\
         To keep them, start from the file that `parallax export` writes. To remove them, pass \
         --allow-secret-removal"
    )]
    SecretRemoval(String),
    /// A file's format is unknown, or stdin was given twice.
    #[error("{0}")]
    Usage(String),
    /// The request for one monitor failed. The monitors before it were applied.
    #[error("monitor {monitor}: {error}{hint}; stopped after {done} of {total} monitors{doubt}")]
    Monitor {
        monitor: MonitorId,
        error: Box<api::Error>,
        /// Names the unset variables of the monitor's secrets, if they may be the cause.
        hint: String,
        /// Number of monitors processed before this one.
        done: usize,
        /// Total number of monitors in the files.
        total: usize,
        /// The result of [`Run::doubt`].
        doubt: &'static str,
    },
    /// The definitions could not be checked.
    #[error("nothing was applied: {0}")]
    Check(api::Error),
    /// The channels, routes, SLOs and status pages failed after the monitors were applied.
    #[error("the monitors were applied, {}: {}", resources_outcome(.0), .0)]
    Resources(api::Error),
    /// Repeating maintenance failed after everything else was applied.
    #[error("the definitions were applied, but not all repeating maintenance: {0}")]
    Maintenance(api::Error),
    /// The monitors to prune could not be listed or deleted.
    #[error("--prune: {0}")]
    Prune(api::Error),
    /// An entry has a problem, so the files may lack a monitor that the user wants to keep.
    #[error("--prune: nothing was deleted, because the entry `{0}` could not be imported; fix it")]
    Incomplete(String),
    /// Writing to stdout failed.
    #[error("stdout: {0}")]
    Stdout(#[from] std::io::Error),
}

fn resources_outcome(error: &api::Error) -> &'static str {
    if error.is_outcome_unknown() {
        "and the other definitions may have been applied, so run the command again"
    } else {
        "but no channel, route, SLO or status page"
    }
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Files(_)
            | Self::Variable(_)
            | Self::Declined
            | Self::SecretRemoval(_)
            | Self::Incomplete(_) => exit::CONFIG,
            Self::Usage(_) => exit::USAGE,
            Self::Monitor { error, .. } => error.exit_code(),
            Self::Prune(error)
            | Self::Maintenance(error)
            | Self::Check(error)
            | Self::Resources(error) => error.exit_code(),
            Self::Stdout(_) => exit::INTERNAL,
        }
    }
}

/// One run of the command.
struct Run<'a> {
    args: &'a ApplyArgs,
    variables: Variables,
    changes: Vec<Change>,
    definitions: Vec<Definition>,
    series: Vec<(String, Series)>,
    /// The monitors that `--prune` must not delete although the files do not define them.
    kept: BTreeSet<MonitorId>,
    /// The variables of each monitor's secrets that are not set.
    unset: BTreeMap<MonitorId, Vec<String>>,
    secret_urls: SecretUrls,
    sender: Sender<'a>,
    progress: Progress,
    report: Report,
}

/// Runs `parallax apply`.
pub(crate) async fn apply(args: ApplyArgs) -> Result<(), Error> {
    let names = directories::expand(args.paths.iter().chain(&args.files));
    let variables = Variables::default();
    let lookup = |name: &str| variables.value(name);
    let mut contents = files::read(&names.map_err(Error::Files)?, args.format, &lookup)?;
    names::resolve_entries(&args, &mut contents).await;

    let files::Contents {
        mut file,
        mut definitions,
        mut series,
        rows,
        mut kept,
    } = contents;
    let (mut changes, mut unset) = (Vec::new(), BTreeMap::new());
    for (id, mut spec) in file.monitors {
        let secrets = Variables::mark_kept_secrets(&id, &mut spec).map_err(Error::Variable)?;
        unset.insert(id.clone(), secrets);
        changes.push(Change {
            id,
            spec,
            if_generation: None,
        });
    }
    url_list::add_changes(&args.api, rows, &mut changes).await?;
    names::resolve_references(
        &args.api,
        &changes,
        &mut definitions,
        &mut series,
        &mut kept,
    )
    .await;
    file.skipped
        .extend(keep::check(&args.api, &kept, &changes).await?);
    maintenance::check(&args.api, &series, &changes).await?;
    if args.login_check {
        logins::detect(&args.api, &mut changes)
            .await
            .map_err(Error::Check)?;
    }
    let mut secret_urls = SecretUrls::default();
    for change in &changes {
        secret_urls.add(&change.id, &change.spec);
    }
    stored_arguments::restore(&args.api, &mut changes).await;

    let mut run = Run {
        args: &args,
        variables,
        changes,
        definitions,
        series,
        kept,
        unset,
        secret_urls,
        sender: Sender::new(&args.api, args.request_options()),
        progress: Progress::for_stderr(false),
        report: Report::default(),
    };
    let result = run.apply_and_prune(&file.skipped).await;
    run.progress.clear();
    run.report
        .finish(args.output, &file.skipped, args.dry_run)?;
    result
}

impl Run<'_> {
    async fn apply_and_prune(&mut self, skipped: &[Skipped]) -> Result<(), Error> {
        let Some(source) = self.args.source.as_ref().filter(|_| self.args.prune) else {
            return self.apply(skipped).await;
        };
        // List first, so that a key that may not list monitors changes nothing.
        let owned = monitors::list(&self.args.api, &Filter::of_source(source)).await;
        let owned = owned.map_err(Error::Prune)?.into_iter();
        self.report.pruned = Some(Vec::new());
        self.apply(skipped).await?;
        if let Some(entry) = skipped.iter().find(|entry| entry.is_problem()) {
            return Err(Error::Incomplete(model::text::line(&entry.name, 64)));
        }
        let defined = self.changes.iter().map(|change| &change.id);
        let wanted: BTreeSet<_> = defined.chain(&self.kept).collect();
        let owned = owned.map(|listed| listed.monitor.id);
        let obsolete: Vec<_> = owned.filter(|id| !wanted.contains(id)).collect();
        for (n, ids) in obsolete.chunks(MAX_BATCH).enumerate() {
            self.show_progress("pruning", n * MAX_BATCH, obsolete.len());
            let sent = self.sender.prune(ids).await.map_err(Error::Prune)?;
            let pruned = self.report.pruned.get_or_insert_default();
            pruned.extend(sent.pruned);
            if let Some((_, error)) = sent.failure {
                return Err(Error::Prune(error));
            }
        }
        Ok(())
    }

    /// Checks the other resources, then applies the monitors, then the resources that name them.
    async fn apply(&mut self, skipped: &[Skipped]) -> Result<(), Error> {
        let prunes = self.args.prune && !skipped.iter().any(Skipped::is_problem);
        let planned = resources::check(self.args, &self.definitions, prunes, &self.changes).await?;
        losses::confirm(self.args, &self.changes, planned.as_ref()).await?;
        self.secret_urls.warn_saved();

        let sets_routes = planned.as_ref().is_some_and(resources::concerns_routing);
        self.apply_monitors(sets_routes).await?;
        let mut outcome = match planned {
            None if self.series.is_empty() => return Ok(()),
            None => ResourceOutcome::default(),
            Some(planned) if self.args.dry_run => planned,
            Some(_) => resources::apply(self.args, &self.definitions, prunes).await?,
        };
        let result = if self.series.is_empty() {
            Ok(())
        } else {
            maintenance::apply(self.args, &self.series, &self.changes, &mut outcome).await
        };
        self.report_resources(outcome)?;
        result.map_err(Error::Maintenance)
    }

    fn report_resources(&mut self, mut outcome: ResourceOutcome) -> Result<(), Error> {
        for applied in &mut outcome.resources {
            let mut losses = Losses::default();
            losses.add_resource(applied);
            losses.print(self.args);
            self.variables.hide_values(&mut applied.changes);
            if !self.args.output.is_json() {
                report::print_resource(applied)?;
            }
        }
        self.report.resources = Some(outcome);
        Ok(())
    }

    /// If the run `sets_routes` afterwards, that step reports the monitors that no route covers.
    async fn apply_monitors(&mut self, sets_routes: bool) -> Result<(), Error> {
        while self.report.applied.len() < self.changes.len() {
            let done = self.report.applied.len();
            self.show_progress("applying", done, self.changes.len());
            let rest = &self.changes[done..];
            let sent = self.sender.send(rest).await;
            self.progress.clear();
            let sent = sent.map_err(|error| self.failure(rest[0].id.clone(), error))?;
            for (mut applied, change) in sent.applied.into_iter().zip(rest) {
                let mut losses = Losses::default();
                losses.add_monitor(&applied.monitor, &change.spec);
                losses.print(self.args);
                self.variables.hide_values(&mut applied.monitor.changes);
                let is_json = self.args.output.is_json();
                if (sets_routes || !is_json) && applied.monitor.warnings.iter().any(is_uncovered) {
                    applied.monitor.warnings.retain(|it| !is_uncovered(it));
                    let id = (!sets_routes).then(|| change.id.to_string());
                    self.report.uncovered.extend(id);
                }
                if !is_json {
                    let warnings = &mut self.report.warnings;
                    report::print_result(&applied.monitor, change.spec.is_paused(), warnings)?;
                }
                self.report.applied.push(applied);
            }
            if let Some((id, error)) = sent.failure {
                return Err(self.failure(id, error));
            }
        }
        Ok(())
    }

    fn show_progress(&mut self, action: &str, done: usize, total: usize) {
        if self.progress.is_live() {
            let detail = format!("{done} of {total} monitors");
            self.progress.update(action, &detail);
        }
    }

    /// Returns a note to append if the coordinator may have applied a request despite its error.
    fn doubt(&self, error: &api::Error) -> &'static str {
        if error.is_outcome_unknown() && !self.args.dry_run {
            ". The last batch may have been applied too; run the command again to finish"
        } else {
            ""
        }
    }

    fn failure(&self, monitor: MonitorId, error: api::Error) -> Error {
        let is_about_spec = error.exit_code() == exit::USAGE;
        let unset = self.unset.get(&monitor);
        let unset = unset.filter(|names| is_about_spec && !names.is_empty());
        let hint =
            unset.map(|names| format!(" (variables that are not set: {})", names.join(", ")));
        Error::Monitor {
            monitor,
            doubt: self.doubt(&error),
            error: Box::new(error),
            hint: hint.unwrap_or_default(),
            done: self.report.applied.len(),
            total: self.changes.len(),
        }
    }
}
