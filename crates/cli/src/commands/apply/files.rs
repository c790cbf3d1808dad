//! Reads the monitor files given on the command line.

use model::file::{DefinitionFile, Format, MAX_FILE_BYTES, Problems, Source};
use resource::internal::FullDefinition;

use super::Error;

/// Maximum size of a JSON file. Claude Code's `~/.claude.json` includes its prompt history, which
/// the parser removes before it applies [`MAX_FILE_BYTES`].
const MAX_JSON_BYTES: usize = 128 << 20;

/// Reads and parses all files, substituting variables from the environment.
pub(super) fn read(
    names: &[String],
    format: Option<Format>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<(DefinitionFile, Vec<FullDefinition>), Error> {
    if names.iter().filter(|name| *name == "-").count() > 1 {
        return Err(Error::Usage(
            "-f -: stdin can only be given once".to_owned(),
        ));
    }
    let mut texts = Vec::new();
    let mut problems = Problems::default();
    for name in names {
        let shown = model::text::line(name, 200);
        let Some(format) = format.or_else(|| Format::of_name(name)) else {
            if name != "-" && !std::path::Path::new(name).exists() {
                return Err(Error::Usage(format!("{shown}: no such file or directory")));
            }
            let hint = "pass --format toml, json or yaml";
            let problem =
                format!("-f {shown}: cannot detect the format from the file name; {hint}");
            return Err(Error::Usage(problem));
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
    let read = resource::internal::parse_with_options(&sources.collect::<Vec<_>>(), &variable);
    match read {
        Ok(file) if problems.is_empty() => Ok(file),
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
