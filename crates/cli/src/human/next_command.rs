//! Renders the next command on the way to a monitor that calls a tool. No command saves an untried call.

use model::{MonitorId, ToolChoice};
use serde_json::Value;

use super::tools::{assert_option, paragraph, pasteable};
use crate::results::ToolDetails;
use crate::shell;
use crate::style::Canvas;
use crate::table::join;

const WHY_CALL: &str = "Listing tools does not test their back end, so call one that reaches it.";
const STOP_BACK_END: &str = "A tool may answer without its back end. To find out, stop the back end once and repeat the call.";
const NO_SUGGESTION: &str = "No tool is known to be safe to call. To see all tools:";

/// A tool that requires more arguments than this gets no command.
const MAX_ARGUMENTS: usize = 12;

/// Renders the step after a probe. `probe` repeats that probe, and `add` adds it as a monitor, if a
/// command can.
pub(crate) fn after_probe(
    details: &ToolDetails,
    probe: &str,
    add: Option<&str>,
    canvas: Canvas,
) -> String {
    let Some(choices) = &details.suggestions else {
        if !has_sound_results(details) {
            return String::new();
        }

        let options = assertions(details);
        let is_new = |option: &String| add.is_none_or(|add| !add.contains(option.as_str()));
        let options = String::from_iter(options.filter(is_new).map(|option| format!(" {option}")));
        let step = match add {
            Some(add) => pasteable("To monitor this:", &format!("{add}{options}"), canvas),
            None => paragraph(
                "To monitor this, pass the same calls to `parallax monitor add URL` or `parallax monitor edit NAME`.",
                canvas,
            ),
        };
        return format!("\n{step}{}", paragraph(STOP_BACK_END, canvas));
    };

    let step = match suggestion(choices) {
        Some((intro, call)) => pasteable(
            &format!("{intro}try:"),
            &format!("{probe} {call} --show-result"),
            canvas,
        ),
        None if details.listed_tools.is_some() => {
            let command = format!("{probe} --call '<tool>' --show-result");
            pasteable("Choose one that changes nothing:", &command, canvas)
        }
        None => paragraph(&format!("{NO_SUGGESTION} add --list-tools."), canvas),
    };
    format!("\n{}{step}", paragraph(WHY_CALL, canvas))
}

/// Renders the step after a trial of a monitor that has at most one call.
pub(crate) fn for_monitor(details: &ToolDetails, id: &MonitorId, canvas: Canvas) -> String {
    let edit = format!("parallax monitor edit {id}");
    let Some(choices) = &details.suggestions else {
        let options = Vec::from_iter(assertions(details));
        if options.is_empty() {
            return String::new();
        }

        let purpose = "To be paged also for an error that Parallax does not recognise:";
        return "\n".to_owned()
            + &pasteable(
                purpose,
                &format!("{edit} {} --try", options.join(" ")),
                canvas,
            );
    };

    let command = |call: &str| format!("{edit} {call} --try");
    let step = match suggestion(choices) {
        Some((intro, call)) => {
            let purpose =
                format!("{intro}let the agents try this call, which is saved only if it works:");
            pasteable(&purpose, &command(&call), canvas)
        }
        None => {
            let purpose = "Then put one that changes nothing in place of <tool>:";
            pasteable(
                NO_SUGGESTION,
                &format!("parallax contract show {id}"),
                canvas,
            ) + &pasteable(purpose, &command("--call '<tool>'"), canvas)
        }
    };
    format!("\n{}{step}", paragraph(WHY_CALL, canvas))
}

/// Returns the start of a sentence about the suggested tools, and the options that call the best one.
fn suggestion(choices: &[ToolChoice]) -> Option<(String, String)> {
    let call = choices.iter().find_map(call_options)?;
    let names = join(choices.iter().map(|choice| &choice.name), ", ");
    let first = if call.contains("=<value>") {
        "Replace each <value>, and "
    } else {
        "First, "
    };
    let intro = format!(
        "Marked read-only: {names}. A tool may answer without its back end, which only stopping the back end shows. {first}"
    );
    Some((intro, call))
}

/// Returns whether results are shown, and none is an error. An error has its own advice.
fn has_sound_results(details: &ToolDetails) -> bool {
    details.call_results.iter().flatten().next().is_some() && details.errors.is_empty()
}

/// Returns the options that add the offered assertions.
fn assertions(details: &ToolDetails) -> impl Iterator<Item = String> {
    let results = details.call_results.iter().flatten();
    let offers = results.flat_map(|shown| &shown.offers);
    offers.filter_map(|offer| assert_option(&offer.assertion))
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
