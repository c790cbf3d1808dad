//! Turns a text or CSV file of URLs into monitors.

mod records;
mod sheet;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};

use api_types::AliasKind;
use input::text::trim;
use model::file::{MAX_FILE_BYTES, MAX_MONITOR_BYTES, MAX_MONITORS, Position, Problems};
use model::{MonitorDefinition, MonitorId};
use serde_json::json;

use self::sheet::Cells;
use super::Error;
use crate::api::Options;
use crate::api::batch::Change;
use crate::api::known_monitors::KnownMonitors;
use crate::commands::monitor::settings::parse_fields;
use crate::monitor_file::{Variables, escape};
use crate::style;
use crate::table::text;

/// A valid row.
pub(super) struct Row {
    file: String,
    line: u64,
    name: Option<MonitorId>,
    spec: MonitorDefinition,
    sets_interval: bool,
}

/// Returns the valid rows of a file, and adds a problem for each other row.
pub(super) fn read(path: &str, problems: &mut Problems) -> Vec<Row> {
    let file = if path == "-" { "stdin" } else { path };
    let sheet = read_text(path)
        .map(|it| sheet::parse(&it))
        .map_err(|it| it.to_string());
    let sheet = sheet.and_then(|it| match it.rows.len() {
        // With `--prune`, an empty download would otherwise delete every monitor.
        0 => Err("has no URLs; write one on each line".to_owned()),
        1..=MAX_MONITORS => Ok(it),
        _ => Err(format!("has more than {MAX_MONITORS} rows; split it")),
    });
    let sheet = sheet.unwrap_or_else(|problem| {
        problems.extend(Problems::of_file(file, None, problem));
        sheet::Sheet::default()
    });
    if !sheet.ignored_columns.is_empty() {
        let ignored = text(sheet.ignored_columns.join(", "));
        style::eprint(&format!(
            "warning: {}: only the columns url, name, interval and labels are read; ignored: {ignored}\n",
            text(file)
        ));
    }
    let rows = sheet.rows.into_iter().filter_map(|(line, cells)| {
        let row = cells.and_then(|cells| Row::new(file, line, &cells));
        row.map_err(|it| problems.extend(problem(file, line, &it)))
            .ok()
    });
    rows.collect()
}

fn problem(file: &str, line: u64, detail: &str) -> Problems {
    Problems::of_file(
        file,
        Some(Position { line, column: 1 }),
        detail.replace('\n', "; "),
    )
}

fn read_text(path: &str) -> io::Result<String> {
    let source: Box<dyn io::Read> = if path == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(std::fs::File::open(path)?)
    };
    let mut bytes = Vec::new();
    if source
        .take(MAX_FILE_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?
        > MAX_FILE_BYTES
    {
        return Err(io::Error::other(format!(
            "is larger than {MAX_FILE_BYTES} bytes; split it"
        )));
    }
    let decoded = input::text::decode(&bytes)
        .map_err(|error| io::Error::other(format!("{error}; in Excel, choose \"CSV UTF-8\"")))?;
    Ok(decoded.into_owned())
}

/// Reads pairs that are separated by commas, semicolons, line ends or spaces.
fn labels(cell: &str) -> Result<BTreeMap<&str, &str>, String> {
    let parts = cell
        .split([',', ';', '|', '\n'])
        .map(trim)
        .filter(|it| !it.is_empty());
    let pairs = parts.flat_map(|part| {
        if part.matches('=').count() > 1 {
            part.split_whitespace().collect()
        } else {
            vec![part]
        }
    });
    let mut labels = BTreeMap::new();
    for pair in pairs {
        let (name, value) = pair
            .split_once('=')
            .ok_or("labels: write NAME=VALUE pairs, such as `team=docs env=prod`")?;
        if labels.insert(trim(name), trim(value)).is_some() {
            return Err(format!("labels: `{}` occurs twice; remove one", text(name)));
        }
    }
    Ok(labels)
}

/// Turns a title such as `Docs Search` into a monitor's name, if no letter would be lost.
fn name_of(cell: &str) -> Option<MonitorId> {
    cell.to_lowercase()
        .replace([' ', '_', '.'], "-")
        .parse()
        .ok()
}

/// Like [`name_of`], but drops punctuation.
fn slug(title: &str) -> Option<MonitorId> {
    let words = title
        .split(|letter: char| {
            letter.is_whitespace() || letter.is_ascii_punctuation() || "–—’·".contains(letter)
        })
        .filter(|word| !word.is_empty());
    name_of(&Vec::from_iter(words).join("-"))
}

/// Returns `spec` with a short alias. A row that has no room for that label, or uses it, stays as it is.
fn with_alias(spec: &MonitorDefinition, alias: Option<&MonitorId>) -> MonitorDefinition {
    let mut labelled = spec.clone();
    if let Some(alias) = alias {
        AliasKind::Short.write(&mut labelled, alias);
    }

    if labelled.labels.len() > spec.labels.len() && labelled.problems().is_empty() {
        labelled
    } else {
        spec.clone()
    }
}

impl Row {
    /// Returns the row's name, and its alias if a title names a new monitor instead of the URL.
    /// A monitor that exists keeps its name.
    fn names(
        &self,
        known: &mut KnownMonitors,
        is_reserved: impl Fn(&MonitorId) -> bool,
    ) -> (MonitorId, Option<MonitorId>) {
        if let Some(name) = &self.name {
            return (name.clone(), None);
        }

        let by_url = known.name_for(&self.spec.url, &is_reserved);
        let is_free = |name: &MonitorId| known.get(name).is_none() && !is_reserved(name);
        match self.spec.display_name.as_deref().and_then(slug) {
            Some(by_title) if by_title != by_url && is_free(&by_url) && is_free(&by_title) => {
                (by_title, Some(by_url))
            }
            Some(_) | None => (by_url, None),
        }
    }

    fn new(file: &str, line: u64, cells: &Cells) -> Result<Self, String> {
        // Parsed labels take many times the memory of their text, so check the size first.
        if cells.values().map(String::len).sum::<usize>() > MAX_MONITOR_BYTES {
            return Err(format!(
                "is larger than the API limit of {MAX_MONITOR_BYTES} bytes"
            ));
        }

        let mut fields = json!(cells);
        if let Some(cell) = cells.get("labels") {
            fields["labels"] = json!(labels(cell)?);
        }
        let name = cells.get("name").and_then(|it| name_of(it));
        if let Some(cell) = fields.as_object_mut().and_then(|it| it.remove("name"))
            && name.as_ref().is_none_or(|it| cell != it.as_str())
        {
            fields["display_name"] = cell;
        }
        // A URL parser would encode or drop the space, and so hide a second URL or a remark.
        if cells
            .get("url")
            .is_some_and(|it| it.contains(char::is_whitespace))
        {
            return Err(
                "url: contains a space; write one URL, such as https://mcp.example.com/mcp"
                    .to_owned(),
            );
        }
        // A shared sheet must not be able to read this host's variables.
        escape(&mut fields);
        let (_, spec) =
            parse_fields(&fields, &Variables::default()).map_err(|it| it.to_string())?;
        Ok(Self {
            file: file.to_owned(),
            line,
            name,
            spec,
            sets_interval: cells.contains_key("interval"),
        })
    }

    /// A row cannot express credentials or calls, so an existing monitor keeps what the row omits.
    fn to_change(
        &self,
        id: MonitorId,
        alias: Option<&MonitorId>,
        known: &KnownMonitors,
    ) -> Result<Change, String> {
        let Some(stored) = known.get(&id) else {
            return Ok(Change {
                id,
                spec: with_alias(&self.spec, alias),
                if_generation: Some(0),
            });
        };
        let mut spec = stored.definition().ok_or_else(|| {
            format!("monitor {id} has settings that this version does not know; upgrade parallax")
        })?;
        if spec.url != self.spec.url && !spec.secrets().is_empty() {
            return Err(format!(
                "url: monitor {id} has a credential for another URL; change it with `parallax monitor edit {id}`"
            ));
        }
        // The markers of hidden secrets count as problems, but the coordinator accepts them.
        let earlier = spec.problems();
        spec.url = self.spec.url.clone();
        if let Some(title) = &self.spec.display_name {
            spec.display_name = Some(title.clone());
        }
        if self.sets_interval {
            spec.interval = self.spec.interval;
        }
        if !self.spec.labels.is_empty() {
            let alias = AliasKind::Short.read(&id, &spec);
            spec.labels
                .clone_from(&with_alias(&self.spec, alias.as_ref()).labels);
        }
        match spec.problems().iter().find(|it| !earlier.contains(it)) {
            Some(it) => Err(format!("monitor {id}: {}: {}", it.pointer, it.detail)),
            None => Ok(Change {
                id,
                spec,
                if_generation: Some(stored.generation),
            }),
        }
    }
}

/// Names the rows, and appends them to the changes from other files.
pub(super) async fn add_changes(
    api: &Options,
    rows: Vec<Row>,
    changes: &mut Vec<Change>,
) -> Result<(), Error> {
    if rows.is_empty() {
        return Ok(());
    }
    let mut known = KnownMonitors::read(api).await.map_err(Error::Check)?;
    let chosen = BTreeSet::from_iter(rows.iter().filter_map(|it| it.name.as_ref()));
    let mut used = BTreeSet::from_iter(changes.iter().map(|it| it.id.clone()));
    let (mut earlier, mut problems) = (BTreeMap::new(), Problems::default());
    for row in &rows {
        let identity = row
            .name
            .as_ref()
            .map_or(row.spec.url.as_url().as_str(), MonitorId::as_str);
        let change = match earlier.insert(identity, row) {
            Some(other) if other.spec == row.spec => continue,
            Some(other) => Err(format!(
                "name: line {} of {} defines the same monitor differently; give each row its own name",
                other.line,
                text(&other.file)
            )),
            None => {
                let is_reserved = |name: &MonitorId| used.contains(name) || chosen.contains(name);
                let (id, alias) = row.names(&mut known, is_reserved);
                if used.insert(id.clone()) {
                    row.to_change(id, alias.as_ref(), &known)
                } else {
                    Err(format!("name: another file also defines {id}; remove one"))
                }
            }
        };
        match change {
            Ok(change) => changes.push(change),
            Err(detail) => problems.extend(problem(&row.file, row.line, &detail)),
        }
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(Error::Files(problems))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_drops_punctuation_but_no_letter() {
        for (title, name) in [
            ("Stats (EU)", Some("stats-eu")),
            ("Team\u{a0}Handbook", Some("team-handbook")),
            ("Zürich", None),
            ("Zu\u{308}rich", None),
            ("?", None),
        ] {
            assert_eq!(super::slug(title), name.map(|name| name.parse().unwrap()));
        }
    }
}
