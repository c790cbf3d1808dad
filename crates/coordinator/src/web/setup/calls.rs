//! The tool calls in a monitor's form: a row for each stored call, and the fields that add one.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use model::internal::MAX_CALLS;
use pages::internal::Input;
use serde_json::{Map, Value, json};

use super::{items, typed};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};

/// Maximum total size of the arguments that are shown. URL encoding can triple it, and the form must
/// stay within its own limit.
const MAX_SHOWN_BYTES: usize = 16 << 10;

/// The names and labels of the fields of one stored call.
struct Row {
    name: String,
    name_label: String,
    arguments: String,
    arguments_label: String,
}

static ROWS: LazyLock<[Row; MAX_CALLS]> = LazyLock::new(|| {
    std::array::from_fn(|n| Row {
        name: format!("calls/{n}/name"),
        name_label: format!("Call {}", n + 1),
        arguments: format!("calls/{n}/arguments"),
        arguments_label: format!("Arguments of call {}", n + 1),
    })
});

fn rows(stored: &Value) -> impl Iterator<Item = (&'static Row, &Value)> {
    ROWS.iter().zip(items(&stored["calls"]))
}

/// Returns the values with which the rows start.
fn initial(stored: &Value) -> Fields {
    let mut values = Fields::default();
    let mut remaining = MAX_SHOWN_BYTES;
    for (row, call) in rows(stored) {
        // A text field drops line breaks.
        values.add(&row.name, typed(&call["name"]).replace(['\r', '\n'], ""));
        let arguments = call
            .get("arguments")
            .map(Value::to_string)
            .unwrap_or_default();
        if arguments.len() <= remaining {
            remaining -= arguments.len();
            values.add(&row.arguments, arguments);
        }
    }
    values
}

pub(super) fn declare(form: &mut Form<'_>, stored: &Value) {
    for (name, value) in initial(stored).0 {
        if !form.values.has(&name) {
            form.values.add(&name, value);
        }
    }
    let mut tools = BTreeSet::from_iter(form.values.all("offered"));
    for (row, call) in rows(stored) {
        tools.remove(&typed(&call["name"]));
        // A replica of release 0.4.0 deletes the calls that this field does not name.
        form.content
            .hidden
            .push(("calls".to_owned(), typed(&call["name"])));
        let mut name = field(
            &row.name,
            &row.name_label,
            Input::Text,
            "The tool's name. Clear it to remove the call.",
        );
        if form.values.has(&row.arguments) {
            form.row([
                name,
                field(
                    &row.arguments,
                    &row.arguments_label,
                    Input::Text,
                    "A JSON object, or empty.",
                ),
            ]);
        } else {
            name.hint += " Its arguments are too long for this form; use parallax monitor edit.";
            form.row([name]);
        }
    }
    form.content
        .hidden
        .extend(tools.iter().map(|it| ("offered".to_owned(), it.clone())));
    let hint = match form.get("with_arguments") {
        "" => "Optional. Every probe calls it, so it should change nothing.".to_owned(),
        names => format!("Read-only tools that need arguments: {names}."),
    };
    let checks = Input::Checks(options(tools.iter().map(|it| (it, it))));
    form.row([field("calls", "Tools to call", checks, "A trial probe lists the read-only tools here. Without a call, a failing tool is not noticed.")]);
    form.row([
        field("tool", "Another tool", Input::Text, &hint),
        field(
            "arguments",
            "Its arguments",
            Input::Text,
            r#"A JSON object, such as {"query": "status"}."#,
        ),
    ]);
}

/// Returns the calls to save.
pub(super) fn read(form: &mut Form<'_>, stored: &Value) -> Result<Vec<Value>, Failure> {
    let mut selected = form.values.all("calls");
    // A browser changes the line breaks in a hidden field.
    let bare = |name: &str| name.replace(['\r', '\n'], "");
    selected.retain(|name| rows(stored).all(|(_, call)| bare(&typed(&call["name"])) != bare(name)));
    if selected.len() > MAX_CALLS {
        return Err(Failure::field(
            "/calls",
            format!("Select at most {MAX_CALLS} tools."),
        ));
    }
    let mut calls = edited(form, stored)?;
    let mut added = Vec::new();
    for name in selected {
        if !calls.iter().chain(&added).any(|it| it.call["name"] == name) {
            added.push(Entered {
                call: json!({ "name": name }),
                fields: ["calls"; 2],
            });
        }
    }
    match (form.get("tool"), form.get("arguments")) {
        ("", "") => {}
        ("", _) => {
            return Err(Failure::field(
                "/tool",
                "Name the tool that gets these arguments.",
            ));
        }
        (name, _) => added.push(Entered {
            call: json!({ "name": name, "arguments": arguments(form, "arguments")? }),
            fields: ["tool", "arguments"],
        }),
    }
    // Clean-up calls must be last.
    let end = calls.partition_point(|it| it.call["cleanup"] != true);
    calls.splice(end..end, added);
    for (n, Entered { fields, .. }) in calls.iter().enumerate() {
        form.blame(&format!("/calls/{n}/name"), fields[0]);
        if form.values.has(fields[1]) {
            form.blame(&format!("/calls/{n}/arguments"), fields[1]);
        }
        form.blame(&format!("/calls/{n}"), fields[0]);
    }
    Ok(calls.into_iter().map(|it| it.call).collect())
}

/// A call, and the fields that show the errors in its name and its arguments.
struct Entered {
    call: Value,
    fields: [&'static str; 2],
}

/// Returns the stored calls that remain, with the changes in their rows.
fn edited(form: &Form<'_>, stored: &Value) -> Result<Vec<Entered>, Failure> {
    let initial = initial(stored);
    let has_changed =
        |name: &str| form.values.has(name) && form.values.get(name) != initial.get(name);
    let mut calls = Vec::new();
    for (row, call) in rows(stored) {
        let mut call = call.clone();
        if has_changed(&row.name) {
            match form.get(&row.name) {
                "" => continue,
                name => call["name"] = name.into(),
            }
        }
        if has_changed(&row.arguments) {
            call["arguments"] = arguments(form, &row.arguments)?.into();
        }
        calls.push(Entered {
            call,
            fields: [&row.name, &row.arguments],
        });
    }
    Ok(calls)
}

fn arguments(form: &Form<'_>, field: &str) -> Result<Map<String, Value>, Failure> {
    match form.get(field) {
        "" => Ok(Map::new()),
        text => serde_json::from_str(text).map_err(|_| {
            Failure::field(
                &format!("/{field}"),
                r#"Write a JSON object, such as {"query": "status"}."#,
            )
        }),
    }
}
