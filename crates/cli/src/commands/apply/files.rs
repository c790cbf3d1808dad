//! Reads the monitor files given on the command line.

use std::collections::BTreeSet;

use model::MonitorId;
use model::file::{DefinitionFile, Format, MAX_FILE_BYTES, Problems, Source};
use resource::{Definition, KEEP_MONITORS, parse_for_apply};

use super::{Error, keep, url_list};
use crate::maintenance_series::Series;

/// Maximum size of a JSON file. Claude Code's `~/.claude.json` includes its prompt history, which
/// the parser removes before it applies [`MAX_FILE_BYTES`].
const MAX_JSON_BYTES: usize = 128 << 20;

#[derive(Debug, Clone, Copy)]
pub(super) enum InputFormat {
    Definitions(Format),
    UrlList,
}

impl InputFormat {
    fn of_name(name: &str) -> Option<Self> {
        let definitions = Format::of_name(name).map(Self::Definitions);
        definitions.or_else(|| name.rsplit_once('.')?.1.parse().ok())
    }
}

impl std::str::FromStr for InputFormat {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "csv" | "tsv" | "txt" | "text" => Ok(Self::UrlList),
            _ => text
                .parse()
                .map(Self::Definitions)
                .map_err(|_| "use toml, json, yaml, csv or txt"),
        }
    }
}

/// What the files define.
pub(super) struct Contents {
    pub(super) file: DefinitionFile,
    pub(super) definitions: Vec<Definition>,
    pub(super) series: Vec<(String, Series)>,
    pub(super) rows: Vec<url_list::Row>,
    pub(super) kept: BTreeSet<MonitorId>,
}

/// Reads and parses all files, substituting variables from the environment.
pub(super) fn read(
    names: &[String],
    format: Option<InputFormat>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Contents, Error> {
    if names.iter().filter(|name| *name == "-").count() > 1 {
        return Err(Error::Usage(
            "-f -: stdin can only be given once".to_owned(),
        ));
    }
    let (mut texts, mut rows, mut series) = (Vec::new(), Vec::new(), Vec::new());
    let mut problems = Problems::default();
    for name in names {
        let shown = model::text::line(name, 200);
        let Some(format) = format.or_else(|| InputFormat::of_name(name)) else {
            if name != "-" && !std::path::Path::new(name).exists() {
                return Err(Error::Usage(format!("{shown}: no such file or directory")));
            }
            let hint = "pass --format toml, json or yaml, or csv for a list of URLs";
            let problem =
                format!("-f {shown}: cannot detect the format from the file name; {hint}");
            return Err(Error::Usage(problem));
        };
        let InputFormat::Definitions(format) = format else {
            rows.extend(url_list::read(name, &mut problems));
            continue;
        };
        match text(name, format) {
            Ok(text) => texts.push((name, text, format)),
            Err(problem) => problems.extend(Problems::of_file(name, None, problem)),
        }
    }
    let sources = texts.iter().map(|(name, text, format)| Source {
        name: if *name == "-" { "stdin" } else { name },
        text,
        format: *format,
    });

    let mut kept = BTreeSet::new();
    let read = parse_for_apply(&Vec::from_iter(sources), &variable, &mut |entry| {
        if entry.section == KEEP_MONITORS {
            kept.insert(keep::read(&entry).map_err(|error| vec![error])?);
        } else {
            let planned = Series::read(entry.fields).map_err(|error| vec![error])?;
            series.push((entry.name.to_owned(), planned));
        }
        Ok(())
    });
    match read {
        Ok((file, definitions)) if problems.is_empty() => Ok(Contents {
            file,
            definitions,
            series,
            rows,
            kept,
        }),
        Ok(_) => Err(Error::Files(problems)),
        Err(more) => {
            problems.extend(more);
            Err(Error::Files(problems))
        }
    }
}

fn text(name: &str, format: Format) -> Result<String, String> {
    let limit = match format {
        Format::Json => MAX_JSON_BYTES,
        Format::Toml | Format::Yaml => MAX_FILE_BYTES,
    };
    let text = if name == "-" {
        input::file::text_from(std::io::stdin().lock(), limit)
    } else {
        input::file::text(name, limit)
    };
    text.map_err(|error| {
        if error.kind() == std::io::ErrorKind::FileTooLarge {
            return format!("{error}; split it into several files");
        }
        error.to_string()
    })
}
