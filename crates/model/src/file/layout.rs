//! Determines the layout of a file from its top-level keys.

use super::problem::{Problem, Problems};
use super::{FileEntries, Format, MAX_FILE_BYTES, Source, client_config, native, pointer_to, tree};
use crate::fields::{Map, Node};

/// Parses a file and extracts its entries according to its layout. Also returns the values of
/// those top-level `sections` that the file has.
pub(super) fn read_entries(
    source: &Source<'_>,
    variable: &dyn Fn(&str) -> Option<String>,
    sections: &[&str],
    problems: &mut Problems,
) -> Result<(FileEntries, Map), Problems> {
    let bad = |detail: String| Problems::of_file(source.name, None, detail);
    let reduced = match source.format {
        Format::Json => client_config::without_history(source.text),
        Format::Toml | Format::Yaml => None,
    };
    let text = reduced.as_deref().unwrap_or(source.text);
    if text.len() > MAX_FILE_BYTES {
        return Err(bad(format!(
            "is larger than {MAX_FILE_BYTES} bytes; split it into several files"
        )));
    }
    let tree = tree::read(text, source.format);
    let tree = tree.map_err(|e| Problems::of_file(source.name, e.position, e.detail))?;
    let in_file = |pointer: String, detail: &str| Problem {
        pointer,
        detail: detail.to_owned(),
        ..Problem::in_file(source.name)
    };
    let Some(root) = tree.as_map() else {
        let problem = if tree == Node::Null {
            "is empty"
        } else {
            "the top level must be a map"
        };
        return Err(bad(with_layout_hint(problem)));
    };
    if !root.contains_key("monitors") {
        let imports =
            client_config::entries(source.name, &tree, variable).unwrap_or_else(|pointer| {
                problems.push(in_file(
                    pointer,
                    "must be a map from names to servers, and occur once",
                ));
                Some(Vec::new())
            });
        let present = sections.iter().filter(|key| root.contains_key(**key));
        let present: Map = present.map(|key| ((*key).to_owned(), Node::Null)).collect();
        match imports {
            Some(imports) => return Ok((FileEntries::Client(imports), present)),
            None if present.is_empty() => return Err(bad(no_monitors(root, sections))),
            None => {}
        }
    }
    if let Some(error) = tree.find_duplicate() {
        problems.push(in_file(error.pointer(), error.detail()));
        return Ok((FileEntries::Native(Vec::new()), Map::new()));
    }
    let (mut entries, mut others) = (Vec::new(), Map::new());
    if let Node::Map(root) = tree {
        for (name, value) in root {
            if name == "monitors" {
                entries = native::entries(source.name, value, problems);
            } else if sections.contains(&name.as_str()) {
                others.insert(name, value);
            } else {
                problems.push(in_file(pointer_to(&name), &unknown_key(&name, sections)));
            }
        }
    }
    Ok((FileEntries::Native(entries), others))
}

fn unknown_key(key: &str, sections: &[&str]) -> String {
    if sections.is_empty() {
        return "is not allowed next to `monitors`; remove it".to_owned();
    }
    let known = [&["monitors"], sections].concat();
    format!("unknown key; {}", input::suggest::hint(key, &known, "keys"))
}

/// Describes a file that has none of the known top-level keys.
fn no_monitors(root: &Map, sections: &[&str]) -> String {
    let known = [&["monitors", "mcpServers", "servers"], sections].concat();
    let near = root
        .keys()
        .find_map(|key| Some((key, input::suggest::nearest(key, &known)?)));
    match near {
        Some((key, name)) if key != name => {
            let key = crate::text::line(key, 64);
            format!("defines no monitors; unknown key `{key}`; did you mean `{name}`?")
        }
        Some(_) | None => with_layout_hint("defines no monitors"),
    }
}

fn with_layout_hint(problem: &str) -> String {
    format!("{problem}; add a `monitors` list, or use a client configuration with `mcpServers`")
}
