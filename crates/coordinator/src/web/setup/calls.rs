//! The tool calls in a monitor's form: a row for each stored call, and the fields that add one.

use std::sync::LazyLock;

use model::internal::MAX_CALLS;
use model::monitor::CallSpec;
use pages::internal::Input;
use serde_json::json;

use super::arguments::{Arguments, Tool};
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};

/// Maximum total size of the arguments that are shown. URL encoding can triple it, and the form must
/// stay within its own limit.
const MAX_SHOWN_BYTES: usize = 16 << 10;
/// With more tools than this, a name is typed.
const MAX_LISTED_TOOLS: usize = 500;

/// The names of the fields of one stored call.
struct Row {
    name: String,
    arguments: Arguments,
}

static ROWS: LazyLock<[Row; MAX_CALLS]> = LazyLock::new(|| {
    std::array::from_fn(|n| Row {
        name: format!("calls/{n}/name"),
        arguments: Arguments::new(format!("calls/{n}/arguments")),
    })
});
static NEW_ARGUMENTS: LazyLock<Arguments> =
    LazyLock::new(|| Arguments::new("arguments".to_owned()));

/// Removes the characters that a browser drops or changes in a field.
fn one_line(text: &str) -> String {
    text.replace(['\r', '\n', '\0'], "")
}

/// Returns the control that picks a tool. `none` is the label of the empty choice.
fn picker(tools: &[Tool], current: &str, none: &str) -> Input {
    if !(1..=MAX_LISTED_TOOLS).contains(&tools.len()) {
        return Input::Text;
    }
    let mut all = options([("", none)]);
    if !current.is_empty() && tools.iter().all(|it| it.name != current) {
        all.push((
            current.to_owned(),
            format!("{current} (not listed by the server)"),
        ));
    }
    all.extend(tools.iter().map(|it| {
        let mark = if it.is_read_only() {
            ""
        } else {
            " (may change data)"
        };
        (it.name.clone(), model::text::line(&it.name, 128) + mark)
    }));
    Input::Expanding(all)
}

pub(super) fn declare(form: &mut Form<'_>, stored: &[CallSpec], tools: &[Tool]) {
    let intro =
        "Without a call, the monitor only lists the tools, and does not notice one that fails.";
    form.section("Tool call", intro).is_folded = stored.is_empty() && tools.is_empty();
    let mut remaining = MAX_SHOWN_BYTES;
    for ((row, call), number) in ROWS.iter().zip(stored).zip(1..) {
        let arguments = json!(call.arguments).to_string();
        if arguments.len() <= remaining && !form.values.has(&row.arguments.json) {
            form.values.add(&row.arguments.json, &arguments);
        }
        remaining = remaining.checked_sub(arguments.len()).unwrap_or(remaining);
        if !form.values.has(&row.name) {
            form.values.add(&row.name, one_line(&call.name));
        }
        // A replica of release 0.4.0 deletes the calls that this field does not name.
        form.content
            .hidden
            .push(("calls".to_owned(), one_line(&call.name)));
        let current = form.values.get(&row.name);
        let tool = tools.iter().find(|it| it.name == current);
        let input = picker(tools, current, "Remove this call");
        let hint = if input == Input::Text {
            "The tool's name. Clear it to remove the call."
        } else {
            "The tool that every probe calls."
        };
        let mut name = field(&row.name, &format!("Call {number}"), input, hint);
        let mut fields = Vec::new();
        if form.values.has(&row.arguments.json) {
            fields = row
                .arguments
                .declare(form, tool, &format!("Arguments of call {number}"));
        } else {
            name.hint += " Its arguments are too long for this form; use parallax monitor edit.";
        }
        form.row([name].into_iter().chain(fields));
    }
    declare_new(form, stored, tools);
}

fn declare_new(form: &mut Form<'_>, stored: &[CallSpec], tools: &[Tool]) {
    let current = form.values.get("tool");
    let tool = tools.iter().find(|it| it.name == current);
    let input = picker(tools, current, "None");
    let shows_arguments = input == Input::Text || !current.is_empty();
    let label = if stored.is_empty() {
        "Tool"
    } else {
        "Another tool"
    };
    let mut fields = vec![field(
        "tool",
        label,
        input,
        "Every probe calls it, so it should change nothing.",
    )];
    if shows_arguments {
        fields.extend(NEW_ARGUMENTS.declare(form, tool, "Its arguments"));
    }
    form.row(fields);
}

/// Returns the calls to save. The form of release 0.5.0 also selects tools in `calls` and `picked`.
pub(super) fn read(form: &mut Form<'_>, stored: &[CallSpec]) -> Result<Vec<CallSpec>, Failure> {
    let mut selected = form.values.all("calls");
    selected.retain(|name| stored.iter().all(|it| one_line(&it.name) != one_line(name)));
    if selected.len() > MAX_CALLS {
        return Err(Failure::field(
            "/calls",
            format!("Select at most {MAX_CALLS} tools."),
        ));
    }
    let mut calls = edited(form, stored)?;
    let mut added = Vec::new();
    for name in selected {
        if !calls.iter().chain(&added).any(|it| it.call.name == name) {
            added.push(Entered {
                call: CallSpec::new(name),
                fields: ["calls"; 2],
            });
        }
    }
    let arguments = NEW_ARGUMENTS.read(form)?;
    match (form.get("tool"), form.get("picked")) {
        ("", "") if arguments.is_empty() => {}
        ("", "") => {
            return Err(Failure::field(
                "/tool",
                "Name the tool that gets these arguments.",
            ));
        }
        (name, "") | ("", name) => added.push(Entered {
            call: CallSpec {
                arguments,
                ..CallSpec::new(name)
            },
            fields: ["tool", "arguments"],
        }),
        _ => {
            return Err(Failure::field(
                "/tool",
                "A tool with arguments is also picked. Clear one of the two, and add it after saving.",
            ));
        }
    }
    // Clean-up calls must be last.
    let end = calls.partition_point(|it| !it.call.cleanup);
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
    call: CallSpec,
    fields: [&'static str; 2],
}

/// Returns the stored calls that remain, with the changes in their rows.
fn edited(form: &Form<'_>, stored: &[CallSpec]) -> Result<Vec<Entered>, Failure> {
    let mut calls = Vec::new();
    for (row, call) in ROWS.iter().zip(stored) {
        let mut call = call.clone();
        if form.values.has(&row.name) && form.values.get(&row.name) != one_line(&call.name) {
            match form.get(&row.name) {
                "" => continue,
                name => name.clone_into(&mut call.name),
            }
        }
        if form.values.has(&row.arguments.json) {
            let arguments = row.arguments.read(form)?;
            // Equal arguments keep their order.
            if arguments != call.arguments {
                call.arguments = arguments;
            }
        }
        calls.push(Entered {
            call,
            fields: [&row.name, &row.arguments.json],
        });
    }
    Ok(calls)
}
