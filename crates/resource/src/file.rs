//! Reads the resources that files define beside their monitors.

use std::collections::BTreeMap;

use model::file::{self, DefinitionFile, Problems, ReadEntry, SectionEntry, Skipped, Source};
use model::monitor::FieldError;

use crate::{Kind, Spec};

/// The top-level key of the monitors that `parallax apply` neither changes nor prunes.
pub const KEEP_MONITORS: &str = "keep_monitors";

/// A resource in a file.
#[derive(Debug, Clone, PartialEq)]
pub struct Definition {
    /// The name of the file, escaped for display.
    pub file: String,
    /// The name of the resource.
    pub name: String,
    /// The validated spec. Its references have not been checked.
    pub spec: Spec,
}

/// Parses several files as one set. Returns their monitors, and their resources by kind and name.
/// `variable` looks up the value of a variable.
///
/// # Errors
/// Returns all problems found in any of the files.
pub fn parse_definitions(
    sources: &[Source<'_>],
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<(DefinitionFile, Vec<Definition>), Problems> {
    let mut skipped = Vec::new();
    let (mut file, resources) = parse_for_apply(sources, variable, &mut |entry| {
        let why = if entry.section == KEEP_MONITORS {
            "only `parallax apply` reads it"
        } else {
            "only `parallax apply` plans it; here, use the monitor's `maintenance` field"
        };
        skipped.push(Skipped {
            name: format!("{}/{}", entry.section, model::text::line(entry.name, 64)),
            why: why.to_owned(),
        });
        Ok(())
    })?;
    file.skipped.extend(skipped);
    Ok((file, resources))
}

/// Works like [`parse_definitions`], and passes each entry of `maintenance` and [`KEEP_MONITORS`]
/// to `read_other`.
///
/// # Errors
/// Returns all problems found in any of the files.
pub fn parse_for_apply(
    sources: &[Source<'_>],
    variable: &dyn Fn(&str) -> Option<String>,
    read_other: &mut ReadEntry<'_>,
) -> Result<(DefinitionFile, Vec<Definition>), Problems> {
    let keys = Vec::from_iter(
        Kind::ALL
            .iter()
            .map(|kind| kind.plural())
            .chain(["maintenance", KEEP_MONITORS]),
    );
    let mut found = BTreeMap::<(Kind, String), Definition>::new();
    let mut read = |entry: SectionEntry<'_>| {
        let kind = Kind::ALL.iter().find(|kind| kind.plural() == entry.section);
        let Some(&kind) = kind else {
            return read_other(entry);
        };
        let key = (kind, entry.name.to_owned());
        let file = model::text::line(entry.file, 200);
        let mut problems = Vec::from_iter(kind.check_name(entry.name).err());
        if let Some(other) = found.get(&key) {
            let (noun, other) = (kind.noun(), &other.file);
            let detail = format!("is also defined in {other}; give each {noun} a unique name");
            problems.push(FieldError::new("/name", detail));
        }
        match Spec::read(kind, entry.fields) {
            Ok(spec) if problems.is_empty() => {
                let name = key.1.clone();
                found.insert(key, Definition { file, name, spec });
                Ok(())
            }
            result => {
                problems.extend(result.err().unwrap_or_default());
                Err(problems)
            }
        }
    };
    let monitors = file::parse_definitions(sources, variable, &keys, &mut read)?;
    Ok((monitors, found.into_values().collect()))
}
