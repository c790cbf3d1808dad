//! The folded section of a monitor's form: regions, timeouts and limits.

use model::monitor::CallSpec;
use model::{MonitorDefinition, MonitorSpec, Period};
use pages::internal::Input;
use serde_json::{Value, json};

use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::joined;
use crate::web::form::{Form, field};

/// The name, the label and the hint of each timeout, in the order of [`timeouts`].
const TIMEOUTS: [(&str, &str, &str); 3] = [
    (
        "step_timeout",
        "Timeout for each request",
        "Use 60s for a server that scales to zero.",
    ),
    ("call_timeout", "Timeout for each tool call", ""),
    ("total_timeout", "Timeout for the whole probe", ""),
];
const REQUIRED_TOOLS: &str = "expect/tools";
const MAX_TOTAL: &str = "expect/max_total";
/// A field of the form of release 0.7.0, which a replica of that release can still serve.
const CONTAINS: &str = "expected_text";

const fn timeouts(spec: &mut MonitorSpec) -> [&mut Period; 3] {
    [
        &mut spec.step_timeout,
        &mut spec.call_timeout,
        &mut spec.total_timeout,
    ]
}

/// Returns the assertion that [`CONTAINS`] edits.
fn assertion(text: &str) -> Value {
    json!({ "path": "$.content[0].text", "contains": text })
}

/// Returns the position and the text of that assertion in a call.
fn expected_text(call: &CallSpec) -> Option<(usize, &str)> {
    call.expect
        .assertions
        .iter()
        .enumerate()
        .find_map(|(index, known)| {
            let text = known.contains.as_deref()?;
            (json!(known) == assertion(text) && !text.contains(char::is_control))
                .then_some((index, text))
        })
}

/// Adds the initial values for a stored monitor.
pub(super) fn describe(stored: &MonitorDefinition, values: &mut Fields) {
    for ((name, ..), timeout) in TIMEOUTS
        .into_iter()
        .zip(timeouts(&mut stored.spec().clone()))
    {
        values.add(name, timeout.to_string());
    }
    values.add("regions", joined(&stored.regions));
    values.add(REQUIRED_TOOLS, joined(&stored.expect.tools));
    values.add(MAX_TOTAL, joined(stored.expect.max_total));
    let (_, text) = stored
        .calls
        .first()
        .and_then(expected_text)
        .unwrap_or_default();
    values.add(CONTAINS, text);
}

pub(super) fn declare(form: &mut Form<'_>, defaults: &MonitorDefinition) {
    let text = |name, label, hint| field(name, label, Input::Text, hint);
    form.section(
        "Regions, timeouts and limits",
        "The defaults suit most servers.",
    )
    .is_folded = true;
    let members = form.visit.state().scheduling.assignments.members();
    let regions = std::collections::BTreeSet::from_iter(
        members
            .locations
            .values()
            .map(|location| location.region.clone()),
    );
    let picker = form.picker("regions", &Vec::from_iter(regions));
    form.row([field(
        "regions",
        "Regions",
        picker,
        "Without a selection, every region probes the server.",
    )]);
    for ((name, label, hint), default) in TIMEOUTS
        .into_iter()
        .zip(timeouts(&mut defaults.spec().clone()))
    {
        form.row([text(name, label, hint).with_default(default)]);
    }
    form.row([
        text(
            REQUIRED_TOOLS,
            "Tools that must be listed",
            "Names, separated by commas.",
        )
        .with_default("None"),
        text(MAX_TOTAL, "Longest acceptable probe", "Such as 2s.").with_default("No limit"),
    ]);
}

/// Applies the section to `spec`, whose calls must be set. A form of release 0.5.0 lacks it.
pub(super) fn apply(form: &Form<'_>, spec: &mut MonitorSpec) -> Result<(), Failure> {
    if !form.values.has(MAX_TOTAL) {
        return Ok(());
    }
    let mut defaults = MonitorDefinition::new(spec.url.clone());
    let pairs = timeouts(spec)
        .into_iter()
        .zip(timeouts(defaults.spec_mut()));
    for ((name, ..), (timeout, default)) in TIMEOUTS.into_iter().zip(pairs) {
        *timeout = form.read(name)?.unwrap_or(*default);
    }
    spec.regions = form.read_list("regions")?;
    spec.expect.max_total = form.read(MAX_TOTAL)?;
    if !form.is_untouched(REQUIRED_TOOLS) {
        spec.expect.tools = form.read_list(REQUIRED_TOOLS)?;
    }
    if form.values.has(CONTAINS) {
        apply_expected_text(form, spec)?;
    }
    Ok(())
}

fn apply_expected_text(form: &Form<'_>, spec: &mut MonitorSpec) -> Result<(), Failure> {
    // Another call may have become the first.
    let current = spec
        .calls
        .first()
        .and_then(expected_text)
        .map(|(_, text)| text);
    let shown = form.text(CONTAINS);
    if form.is_untouched(CONTAINS)
        && (shown.is_none() || spec.calls.is_empty() || shown.as_deref() == current)
    {
        return Ok(());
    }
    if let Some(call) = spec.calls.first_mut()
        && let Some((index, _)) = expected_text(call)
    {
        call.expect.assertions.remove(index);
    }
    if let Some(text) = shown {
        let call = spec.calls.first_mut().ok_or_else(|| {
            Failure::field(
                "/expected_text",
                "Choose a tool to call, or clear this field.",
            )
        })?;
        call.expect
            .assertions
            .push(serde_json::from_value(assertion(&text)).map_err(Failure::internal)?);
    }
    Ok(())
}
