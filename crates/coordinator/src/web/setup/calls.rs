//! The tool calls in a monitor's form: a row for each stored call, and the fields that add one.

use std::sync::LazyLock;

use model::monitor::CallSpec;
use model::{MAX_CALLS, MonitorDefinition, default_interval, probes_per_day};
use pages::Input;
use serde_json::json;

use super::arguments::{Arguments, Tool};
use super::assertions::AssertionRows;
use super::results::{TrialResults, add_assertions};
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};

/// Maximum total size of the arguments and assertions that are shown. URL encoding can triple it, and the form must
/// stay within its own limit.
const MAX_SHOWN_BYTES: usize = 16 << 10;
/// The checkbox for the option of this name.
pub(super) const FAILS_ON_ERRORS: &str = "fail_on_error_result";
/// A browser does not send a checkbox that is cleared, so this field shows that the form had it.
const SHOWS_FAILS_ON_ERRORS: &str = "shows_fail_on_error_result";
/// With more tools than this, a name is typed.
const MAX_LISTED_TOOLS: usize = 500;

/// The names of the fields of one stored call.
struct Row {
    name: String,
    arguments: Arguments,
    offers: String,
    assertions: AssertionRows,
}

static ROWS: LazyLock<[Row; MAX_CALLS]> = LazyLock::new(|| {
    std::array::from_fn(|n| Row {
        name: format!("calls/{n}/name"),
        offers: format!("calls/{n}/assertions"),
        assertions: AssertionRows::new(&format!("calls/{n}/assert")),
        arguments: Arguments::new(format!("calls/{n}/arguments")),
    })
});
static NEW_ARGUMENTS: LazyLock<Arguments> =
    LazyLock::new(|| Arguments::new("arguments".to_owned()));
static NEW_ASSERTIONS: LazyLock<AssertionRows> = LazyLock::new(|| AssertionRows::new("assert"));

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

/// States how often a call is made, because plans limit that.
fn daily_calls(form: &Form<'_>) -> String {
    let interval = form.get("interval").parse().unwrap_or(default_interval());
    format!(
        "Each agent makes {} calls per day.",
        probes_per_day(interval)
    )
}

pub(super) fn declare(form: &mut Form<'_>, stored: &[CallSpec], tools: &[Tool]) {
    let intro =
        "Without a call, the monitor only lists the tools, and does not notice one that fails.";
    form.section("Tool call", intro).is_folded = stored.is_empty() && tools.is_empty();

    let mut results = TrialResults::take(form);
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
        let current = form.values.get(&row.name);
        let tool = tools.iter().find(|it| it.name == current);
        let input = picker(tools, current, "Remove this call");
        let hint = if input == Input::Text {
            format!("Clear the name to remove the call. {}", daily_calls(form))
        } else {
            daily_calls(form)
        };
        let mut name = field(&row.name, &format!("Call {number}"), input, &hint);
        let mut fields = Vec::new();
        if form.values.has(&row.arguments.json) {
            fields = row
                .arguments
                .declare(form, tool, &format!("Arguments of call {number}"));
        } else {
            name.hint += " Its arguments are too long for this form; use parallax monitor edit.";
        }
        if call.expect.schema.is_some() {
            name.hint += " Its schema is under Edit as YAML.";
        }
        form.row([name].into_iter().chain(fields));
        let called = form.get(&row.name).to_owned();
        results.declare(form, &called, &row.offers, &call.expect.assertions);
        row.assertions
            .declare(form, &call.expect.assertions, &mut remaining);
    }

    declare_new(form, stored, tools);
    let called = form.get("tool").to_owned();
    results.declare(form, &called, "assertions", &[]);
    if !called.is_empty() {
        NEW_ASSERTIONS.declare(form, &[], &mut remaining);
    }
    if !called.is_empty() || !stored.is_empty() {
        declare_error_results(form);
    }
}

fn declare_error_results(form: &mut Form<'_>) {
    let check = Input::Checks(options([("true", "Page me for all of them")]));
    let hint = "By default they page once the call has worked, and warn until then.";
    form.row([field(
        FAILS_ON_ERRORS,
        "Results that read like errors",
        check,
        hint,
    )]);
    form.content
        .hidden
        .push((SHOWS_FAILS_ON_ERRORS.to_owned(), "true".to_owned()));
}

/// Applies the choice about results that read like errors, if the form had it.
pub(super) fn apply_error_results(form: &Form<'_>, spec: &mut MonitorDefinition) {
    if form.values.has(SHOWS_FAILS_ON_ERRORS) || form.values.has(FAILS_ON_ERRORS) {
        spec.fail_on_error_result = choice(form, FAILS_ON_ERRORS, spec.fail_on_error_result);
    }
}

/// Reads the checkbox of an option that has a default beside true and false. A cleared box keeps a stored false.
pub(super) fn choice(form: &Form<'_>, name: &str, stored: Option<bool>) -> Option<bool> {
    if form.get(name) == "true" {
        Some(true)
    } else {
        stored.filter(|is_on| !is_on)
    }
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
    let mut hint = format!("It should change nothing. {}", daily_calls(form));
    if !current.is_empty() {
        hint += " A trial shows its result.";
    } else if stored.is_empty() {
        hint += &suggestion(tools);
    }
    let mut fields = vec![field("tool", label, input, &hint)];
    if shows_arguments {
        fields.extend(NEW_ARGUMENTS.declare(form, tool, "Its arguments"));
    }
    form.row(fields);
}

fn suggestion(tools: &[Tool]) -> String {
    let mut suggested = Vec::from_iter(
        tools
            .iter()
            .filter_map(|tool| Some((tool.rank?, &tool.name))),
    );
    suggested.sort();
    let names = Vec::from_iter(
        suggested
            .iter()
            .map(|(_, name)| model::text::line(name, 64)),
    );

    let advice = " A good choice reaches the back end, such as the database.";
    if names.is_empty() {
        return advice.to_owned();
    }
    format!("{advice} Suggested: {}.", names.join(", "))
}

/// Returns the calls to save.
pub(super) fn read(form: &mut Form<'_>, stored: &[CallSpec]) -> Result<Vec<CallSpec>, Failure> {
    let mut calls = edited(form, stored)?;
    let arguments = NEW_ARGUMENTS.read(form)?;
    match form.get("tool") {
        "" if arguments.is_empty() => {}
        "" => {
            return Err(Failure::field(
                "/tool",
                "Name the tool that gets these arguments.",
            ));
        }
        name => {
            let mut call = CallSpec {
                arguments,
                ..CallSpec::new(name)
            };
            call.expect.assertions = NEW_ASSERTIONS.read(form, &[])?;
            add_assertions(form, "assertions", &mut call)?;
            // Clean-up calls must be last.
            let end = calls.partition_point(|it| !it.call.cleanup);
            let fields = ["tool", "arguments"];
            calls.insert(end, Entered { call, fields });
        }
    }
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
        call.expect.assertions = row.assertions.read(form, &call.expect.assertions)?;
        add_assertions(form, &row.offers, &mut call)?;
        calls.push(Entered {
            call,
            fields: [&row.name, &row.arguments.json],
        });
    }
    Ok(calls)
}
