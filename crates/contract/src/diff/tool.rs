//! Compares the fields of a tool object (`Tool` in the 2026-07-28 and 2025-11-25 schemas).

use model::contract::ChangeClass;
use serde_json::{Map, Value, json};

use super::recorder::{Direction, Recorder, display_value};
use super::{metadata, references, schema};

/// Compares two versions of the tool with the same name.
pub(super) fn compare(recorder: &mut Recorder, old: &Value, new: &Value) {
    let (Value::Object(old), Value::Object(new)) = (old, new) else {
        return recorder.add_unclassified("the tool changed");
    };
    for (name, old, new) in changed(old, new) {
        recorder.at(name, |recorder| member(recorder, name, old, new));
    }
}

/// Returns the name, old value and new value of each member that differs, sorted by name.
pub(super) fn changed<'v>(
    old: &'v Map<String, Value>,
    new: &'v Map<String, Value>,
) -> Vec<(&'v str, Option<&'v Value>, Option<&'v Value>)> {
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let mut names: Vec<&String> = new.keys().chain(removed).collect();
    names.sort_unstable();
    let both = names
        .into_iter()
        .map(|name| (name.as_str(), old.get(name), new.get(name)));
    both.filter(|(_, old, new)| old != new).collect()
}

fn member(recorder: &mut Recorder, name: &str, old: Option<&Value>, new: Option<&Value>) {
    match (name, old, new) {
        ("description", old, new) => text(recorder, "the description", old, new),
        ("title" | "icons", old, new) => display_field(recorder, name, old, new),
        ("annotations", old, new) => annotations(recorder, old, new),
        ("execution", old, new) => execution(recorder, old, new),
        // Client extensions act on `_meta`, for example to choose the page shown with a result.
        ("_meta", old, new) => {
            recorder.add(ChangeClass::SecurityRelevant, &metadata::describe(old, new))
        }
        ("inputSchema", Some(old), Some(new)) => root_schema(recorder, old, new, Direction::Input),
        ("outputSchema", Some(old), Some(new)) => {
            root_schema(recorder, old, new, Direction::Output)
        }
        ("outputSchema", None, Some(_)) => {
            recorder.add(ChangeClass::Additive, "an output schema was added");
        }
        ("outputSchema", _, None) => {
            recorder.add(ChangeClass::Breaking, "the output schema was removed");
        }
        (other, ..) => {
            recorder.add_unclassified(&format!("`{}` changed", model::text::line(other, 64)))
        }
    }
}

fn root_schema(recorder: &mut Recorder, old: &Value, new: &Value, direction: Direction) {
    let root = references::analyse(old, new, direction, recorder.depth());
    schema::compare(recorder, &root, old, new, root.direction);
}

/// Records a change to text that a model reads.
pub(super) fn text(
    recorder: &mut Recorder,
    description: &str,
    old: Option<&Value>,
    new: Option<&Value>,
) {
    let describe = |value: Option<&Value>| match value {
        None => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
    };
    recorder.add_text_change(description, &describe(old), &describe(new));
}

fn display_field(recorder: &mut Recorder, name: &str, old: Option<&Value>, new: Option<&Value>) {
    let describe = |value: Option<&Value>| value.map_or_else(|| "(none)".to_owned(), display_value);
    let description = format!(
        "`{name}` changed from {} to {}",
        describe(old),
        describe(new)
    );
    recorder.add(ChangeClass::Cosmetic, &description);
}

/// Compares `ToolAnnotations`: a title and risk hints. An absent hint has its default value.
fn annotations(recorder: &mut Recorder, old: Option<&Value>, new: Option<&Value>) {
    let empty = json!({});
    let (old, new) = (old.unwrap_or(&empty), new.unwrap_or(&empty));
    let (Value::Object(old), Value::Object(new)) = (old, new) else {
        return recorder.add(ChangeClass::SecurityRelevant, "the annotations changed");
    };
    let initial_total = recorder.total();
    for (name, old, new) in changed(old, new) {
        recorder.at(name, |recorder| annotation(recorder, name, old, new));
    }
    if recorder.total() == initial_total {
        recorder.add(
            ChangeClass::Cosmetic,
            "rewritten without changing its meaning",
        );
    }
}

fn annotation(recorder: &mut Recorder, name: &str, old: Option<&Value>, new: Option<&Value>) {
    let default = match name {
        "title" => return display_field(recorder, name, old, new),
        "destructiveHint" | "openWorldHint" => Some(Value::Bool(true)),
        "readOnlyHint" | "idempotentHint" => Some(Value::Bool(false)),
        _ => None,
    };
    let (before, after) = (old.or(default.as_ref()), new.or(default.as_ref()));
    let describe = |value: Option<&Value>| value.map_or_else(|| "(none)".to_owned(), display_value);
    let name = model::text::line(name, 64);
    if before == after {
        let description = format!(
            "`{name}` was added or removed, but its value is the default, {}",
            describe(after)
        );
        recorder.add(ChangeClass::Cosmetic, &description);
    } else {
        let description = format!(
            "the hint `{name}` changed from {} to {}",
            describe(before),
            describe(after)
        );
        recorder.add(ChangeClass::SecurityRelevant, &description);
    }
}

/// Compares `ToolExecution` (2025-11-25), which specifies whether calls must or may run as tasks.
/// The default is `forbidden`.
fn execution(recorder: &mut Recorder, old: Option<&Value>, new: Option<&Value>) {
    match (task_support(old), task_support(new)) {
        (Some(old), Some(new)) if old == new => {
            recorder.add(
                ChangeClass::Cosmetic,
                "rewritten without changing its meaning",
            );
        }
        (Some("forbidden" | "required"), Some("optional")) => {
            recorder.add(
                ChangeClass::Additive,
                "running calls as tasks is now optional",
            );
        }
        (Some(_), Some("required")) => {
            recorder.add(ChangeClass::Breaking, "calls must now run as tasks")
        }
        (Some("optional" | "required"), Some("forbidden")) => {
            recorder.add(ChangeClass::Breaking, "calls can no longer run as tasks");
        }
        _ => recorder.add_unclassified("`execution` changed"),
    }
}

fn task_support(execution: Option<&Value>) -> Option<&str> {
    match execution {
        None => Some("forbidden"),
        Some(Value::Object(members)) if members.is_empty() => Some("forbidden"),
        Some(Value::Object(members)) if members.len() == 1 => members.get("taskSupport")?.as_str(),
        Some(_) => None,
    }
}
