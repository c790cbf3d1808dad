//! `parallax monitor export`, and `parallax export` without a monitor. They write definitions as a file for `parallax apply`.

use std::path::{Path, PathBuf};

use api_types::monitors::{ManagedBy, Monitor};
use clap::Args;
use model::file::{Format, MAX_FILE_BYTES, MAX_MONITORS};

use model::export_problem;
use resource::Kind;

use super::Error;
use crate::api::Options;
use crate::api::monitors::{self, Filter};
use crate::commands::probe;
use crate::monitor_file::Definitions;
use crate::table::{join, plural, text};
use crate::{maintenance_series, style};

/// Maximum number of variables that the note about secrets lists.
const MAX_LISTED_VARIABLES: usize = 10;

/// Arguments of `parallax monitor export`.
#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// Names of the monitors [default: all, except those from the coordinator's --monitors-dir]
    #[arg(value_name = "MONITOR", conflicts_with_all = ["labels", "source"])]
    monitors: Vec<String>,
    #[command(flatten)]
    filter: Filter,
    /// Write to this file atomically [default: stdout]
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Output format: yaml, toml or json [default: from the extension of --file, or yaml]
    #[arg(long, short, visible_alias = "format", value_name = "FORMAT", value_parser = format)]
    output: Option<Format>,
    #[command(flatten)]
    api: Options,
}

fn format(text: &str) -> Result<Format, &'static str> {
    let hint = "expected yaml, toml or json; to write a file, use --file FILE";
    text.parse().map_err(|_| hint)
}

pub(super) async fn export(args: &ExportArgs) -> Result<(), Error> {
    let mut selected = Vec::new();
    for name in &args.monitors {
        selected.push(monitors::read(&args.api, name).await?);
    }
    if args.monitors.is_empty() {
        selected = monitors::list(&args.api, &args.filter).await?;
        let all = selected.len();
        // `apply` may not change these, so it would reject the file.
        selected.retain(|listed| listed.monitor.managed_by != ManagedBy::File);
        if all == 0 {
            style::eprint(&format!("{}\n", args.filter.empty_hint()));
        } else if selected.len() < all {
            let omitted = plural((all - selected.len()) as u64, "monitor", "monitors");
            style::eprint(&format!(
                "omitted {omitted} from --monitors-dir; name a monitor to export it anyway\n"
            ));
        }
    }
    let mut definitions = Definitions::default();
    for listed in &selected {
        if args.monitors.is_empty() {
            add_or_keep(&mut definitions, &listed.monitor)?;
        } else {
            definitions.add(&listed.monitor).map_err(Error::Conflict)?;
        }
    }
    // A series can include other monitors, so it does not belong in a partial export.
    let series = maintenance_series::list(&args.api)
        .await
        .unwrap_or_default();
    let mut names = series.iter().flat_map(|it| &it.monitors);
    if names.any(|name| selected.iter().any(|it| it.monitor.id.as_str() == name)) {
        style::eprint("warning: repeating maintenance is omitted; `parallax export` includes it\n");
    }
    write(
        &definitions,
        selected.len(),
        args.file.as_deref(),
        args.output,
    )
}

/// Writes all monitors and resources, except those that `apply` may not change.
pub(crate) async fn export_all(
    api: &Options,
    file: Option<&Path>,
    format: Option<Format>,
) -> Result<(), Error> {
    let (mut definitions, mut omitted) = (Definitions::default(), 0);
    let all = monitors::list(api, &Filter::default()).await?;
    for listed in &all {
        if listed.monitor.managed_by == ManagedBy::File {
            omitted += 1;
        } else {
            add_or_keep(&mut definitions, &listed.monitor)?;
        }
    }
    for &kind in Kind::ALL {
        for one in crate::commands::resource::list(api, kind).await?.0 {
            if one.managed_by == ManagedBy::File {
                omitted += 1;
            } else {
                definitions
                    .add_resource(kind, &one)
                    .map_err(Error::Conflict)?;
            }
        }
    }
    for period in maintenance_series::list(api).await? {
        definitions.add_series(&period);
    }
    if omitted > 0 {
        style::eprint(&format!(
            "omitted {} from --monitors-dir\n",
            plural(omitted, "definition", "definitions")
        ));
    }
    write(&definitions, all.len(), file, format)
}

/// Adds a monitor's definition, or an entry that keeps the monitor if `apply` would reject the
/// definition. Releases up to 0.5.0 stored such monitors.
fn add_or_keep(definitions: &mut Definitions, monitor: &Monitor) -> Result<(), Error> {
    let definition = monitor.definition();
    let Some(problem) = definition.as_ref().and_then(export_problem) else {
        return definitions.add(monitor).map(drop).map_err(Error::Conflict);
    };

    let id = &monitor.id;
    definitions.keep(id, "a monitor file cannot hold its definition");
    style::eprint(&format!(
        "warning: omitted {id}{}: {}. The file lists the monitor in `keep_monitors`, so `apply` \
         keeps it unchanged. `parallax monitor export {id}` writes its definition anyway\n",
        problem.pointer, problem.detail
    ));
    Ok(())
}

fn write(
    definitions: &Definitions,
    monitors: usize,
    file: Option<&Path>,
    format: Option<Format>,
) -> Result<(), Error> {
    let file = file.filter(|file| file.as_os_str() != "-");
    let of_file = file.and_then(|file| Format::of_name(&file.to_string_lossy()));
    let format = format.or(of_file).unwrap_or(Format::Yaml);
    let contents = definitions.render(format).map_err(Error::Usage)?;
    match file {
        None => style::print(&contents)?,
        Some(file) => probe::replace(file, &contents).map_err(|error| {
            let hint = "choose a file in a writable directory";
            Error::File(format!("--file {}: {error}; {hint}", text(file.display())))
        })?,
    }
    if file.is_some() && of_file != Some(format) {
        style::eprint(&format!(
            "warning: the file contains {format}, but its name does not end in .{format}; rename \
             it, or apply it with --format {format}\n"
        ));
    }
    if contents.len() > MAX_FILE_BYTES || monitors > MAX_MONITORS {
        style::eprint(
            "warning: `apply` rejects a file of this size; export parts with `parallax monitor export --label`\n",
        );
    }
    note_secrets(definitions);
    Ok(())
}

fn note_secrets(definitions: &Definitions) {
    let variables = definitions.variables();
    if variables.is_empty() {
        return;
    }
    let mut names = join(variables.iter().take(MAX_LISTED_VARIABLES), ", ");
    if variables.len() > MAX_LISTED_VARIABLES {
        names += &format!(" and {} more", variables.len() - MAX_LISTED_VARIABLES);
    }
    style::eprint(&format!(
        "secrets are not exported; `apply` keeps the stored ones unless you set these variables: \
         {names}\n"
    ));

    for name in definitions
        .ambiguous_variables()
        .iter()
        .take(MAX_LISTED_VARIABLES)
    {
        style::eprint(&format!(
            "warning: several secrets would have the variable {name}, so all but the first are \
             numbered; before you set one, check in the file which URL receives it\n"
        ));
    }
}
