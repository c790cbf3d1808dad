//! Renders a server's tools, their results, and advice on what to call and assert.

use model::MonitorId;
use model::expect::Assertion;
use model::internal::{ErrorResult, ToolChoice};
use serde_json::Value;

use crate::results::{ListedTool, ShownResult, ToolDetails};
use crate::shell;
use crate::style::Canvas;
use crate::table::{aligned, join, prose, text};
use crate::wrap::hanging;

const WHY_CALL: &str = "Listing tools does not test their back end, so call one that reaches it.";
const NO_SUGGESTION: &str = "No tool is known to be safe to call. To see all tools:";

/// A tool that requires more arguments than this gets no command.
const MAX_ARGUMENTS: usize = 12;

/// Renders the list and the results that the user asked for, and the results that are errors.
pub(crate) fn render(details: &ToolDetails, canvas: Canvas) -> String {
    let mut sections = Vec::from_iter(details.listed_tools.as_deref().map(list));
    if details.is_list_missing {
        sections.push(paragraph(
            "No tools are shown, because the probe did not get a complete list.",
            canvas,
        ));
    }
    let results = details.call_results.iter().flatten();
    sections.extend(results.map(|shown| result(shown, canvas)));
    sections.extend(
        details
            .errors
            .iter()
            .map(|error| error_advice(error, canvas)),
    );

    sections
        .iter()
        .flat_map(|section| ["\n", section])
        .collect()
}

fn list(tools: &[ListedTool]) -> String {
    if tools.is_empty() {
        return " The server lists no tools.\n".to_owned();
    }

    let mut rows = vec![[" TOOL", "READ-ONLY", "REQUIRED ARGUMENTS"].map(str::to_owned)];
    for tool in tools {
        let mark = if tool.read_only { "yes" } else { "no" };
        rows.push([
            format!(" {}", text(&tool.name)),
            mark.to_owned(),
            prose(&join(&tool.required, ", ")),
        ]);
    }
    aligned(&rows)
}

fn result(shown: &ShownResult, canvas: Canvas) -> String {
    let content = if shown.text.is_empty() {
        " no text."
    } else {
        ":"
    };
    let mut out = paragraph(&format!("{} returned{content}", text(&shown.tool)), canvas);

    // Every row has the margin, so that a result cannot imitate the advice.
    for mut line in shown.text.lines() {
        while !line.is_empty() {
            let (row, rest) =
                line.split_at(crate::wrap::fitting(line, canvas.width.saturating_sub(6)));
            out += &format!("   | {row}\n");
            line = rest;
        }
    }

    for offer in &shown.offers {
        if let Some(option) = assert_option(&offer.assertion) {
            let purpose = format!("To fail unless the result {}, add:", text(&offer.label));
            out += &pasteable(&purpose, &option, canvas);
        }
    }
    out
}

fn error_advice(error: &ErrorResult, canvas: Canvas) -> String {
    let problem = format!(
        "A monitor only warns about this error from {}.",
        text(&error.tool)
    );
    pasteable(
        &format!("{problem} To fail and page, add:"),
        "--fail-on-error-result",
        canvas,
    )
}

/// Renders the next step. `probe` is a command that probes the server without a call.
pub(crate) fn advice(
    details: &ToolDetails,
    probe: &str,
    monitor: Option<&MonitorId>,
    canvas: Canvas,
) -> String {
    let Some(choices) = &details.suggestions else {
        return assertion_advice(details, monitor, canvas);
    };

    let mut out = "\n".to_owned() + &paragraph(WHY_CALL, canvas);
    let Some(call) = choices.iter().find_map(call_options) else {
        if monitor.is_none() && details.listed_tools.is_none() {
            return out + &paragraph(&format!("{NO_SUGGESTION} add --list-tools."), canvas);
        }
        let (step, options) = if details.listed_tools.is_some() {
            (
                "Choose one that changes nothing:",
                "--call '<tool>' --show-result",
            )
        } else {
            (NO_SUGGESTION, "--list-tools")
        };
        return out + &pasteable(step, &format!("{probe} {options}"), canvas);
    };

    let names = join(choices.iter().map(|choice| &choice.name), ", ");
    let step = if call.contains("=<value>") {
        "Replace each <value>, and try"
    } else {
        "Try"
    };
    let trial = format!("{probe} {call} --show-result");
    out += &pasteable(
        &format!("Marked read-only: {names}. {step}:"),
        &trial,
        canvas,
    );

    if let Some(id) = monitor {
        let edit = format!("parallax monitor edit {id} {call}");
        out += &pasteable(
            "Then add the call to the monitor, with an --assert that the probe offers:",
            &edit,
            canvas,
        );
    }
    out
}

/// Like [`advice`], for a monitor whose tokens this host does not store. Its agents try the call.
pub(crate) fn advice_after_login(details: &ToolDetails, id: &MonitorId, canvas: Canvas) -> String {
    let Some(choices) = &details.suggestions else {
        return assertion_advice(details, Some(id), canvas);
    };

    let mut out = "\n".to_owned() + &paragraph(WHY_CALL, canvas);
    let call = if let Some(call) = choices.iter().find_map(call_options) {
        let names = join(choices.iter().map(|choice| &choice.name), ", ");
        out += &paragraph(&format!("Marked read-only: {names}."), canvas);
        call
    } else {
        out += &pasteable(
            NO_SUGGESTION,
            &format!("parallax contract show {id}"),
            canvas,
        );
        "--call '<tool>'".to_owned()
    };

    let step = if call.contains("=<value>") {
        "Replace each <value>, and add the call:"
    } else {
        "Add a call that changes nothing:"
    };
    out += &pasteable(step, &format!("parallax monitor edit {id} {call}"), canvas);
    out + &pasteable(
        "Then try it:",
        &format!("parallax monitor probe {id}"),
        canvas,
    )
}

fn assertion_advice(details: &ToolDetails, monitor: Option<&MonitorId>, canvas: Canvas) -> String {
    let mut results = details.call_results.iter().flatten();
    let has_offer = results.any(|shown| !shown.offers.is_empty())
        || details.errors.iter().any(|error| error.assertion.is_some());
    if !has_offer {
        return String::new();
    }

    let command = monitor.map_or_else(
        || "`parallax monitor add URL` or `parallax monitor edit NAME`".to_owned(),
        |id| format!("`parallax monitor edit {id}`"),
    );
    paragraph(
        &format!("To monitor this, pass the same call and its --assert to {command}."),
        canvas,
    )
}

/// Returns the options that call a tool, or `None` if they cannot express its name or arguments.
fn call_options(choice: &ToolChoice) -> Option<String> {
    // `--call` would read `a={}` as a call of another tool.
    let mut names = choice.required.iter().chain([&choice.name]);
    if choice.required.len() > MAX_ARGUMENTS
        || names.any(|name| name.is_empty() || name.contains('='))
    {
        return None;
    }

    let mut options = vec![shell::option("call", &choice.name)?];
    for name in &choice.required {
        let option = |value: &str| shell::option("arg", &format!("{name}={value}"));
        let example = choice.example.get(name).map(argument_text);
        // In a call, `{{name}}` refers to a captured value.
        let example = example.filter(|value| !value.contains("{{"));
        options.push(
            example
                .as_deref()
                .and_then(option)
                .or_else(|| option("<value>"))?,
        );
    }
    Some(options.join(" "))
}

/// Returns the text that `--arg` parses as this value.
fn argument_text(value: &Value) -> String {
    let plain = value
        .as_str()
        .filter(|text| serde_json::from_str::<Value>(text).is_err());
    plain.map_or_else(|| value.to_string(), str::to_owned)
}

fn assert_option(assertion: &Assertion) -> Option<String> {
    shell::option("assert", &serde_json::to_string(assertion).ok()?)
}

fn paragraph(text: &str, canvas: Canvas) -> String {
    hanging(" ", text, canvas.width)
}

/// Renders words for a shell below their purpose. They are not wrapped, so that they can be copied.
fn pasteable(purpose: &str, words: &str, canvas: Canvas) -> String {
    format!("{}   {words}\n", paragraph(purpose, canvas))
}
