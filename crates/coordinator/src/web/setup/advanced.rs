//! The folded section of a monitor's form: regions, timeouts and limits.

use model::MonitorDefinition;
use model::monitor::{TOTAL_WITH_CALLS, Timeout};
use pages::Input;

use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::joined;
use crate::web::form::{Form, field};

const STEP_TIMEOUT: &str = "step_timeout";
const CALL_TIMEOUT: &str = "call_timeout";
const TOTAL_TIMEOUT: &str = "total_timeout";
const REQUIRED_TOOLS: &str = "expect/tools";
const MAX_TOTAL: &str = "expect/max_total";

/// Adds the initial values for a stored monitor.
pub(super) fn describe(stored: &MonitorDefinition, values: &mut Fields) {
    values.add(STEP_TIMEOUT, stored.step_timeout.to_string());
    values.add(CALL_TIMEOUT, joined(stored.call_timeout));
    values.add(TOTAL_TIMEOUT, joined(stored.total_timeout));
    values.add("regions", joined(&stored.regions));
    values.add(REQUIRED_TOOLS, joined(&stored.expect.tools));
    values.add(MAX_TOTAL, joined(stored.expect.max_total));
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
    let hint = "Use 60s for a server that scales to zero.";
    let step = text(STEP_TIMEOUT, "Timeout for each request", hint);
    form.row([step.with_default(defaults.step_timeout)]);
    let call = text(CALL_TIMEOUT, "Timeout for each tool call", "");
    form.row([call.with_default(defaults.timeout(Timeout::Call))]);
    let total = text(TOTAL_TIMEOUT, "Timeout for the whole probe", "");
    let without_calls = defaults.timeout(Timeout::Total);
    form.row([total.with_default(format!("{without_calls}, or {TOTAL_WITH_CALLS} with calls"))]);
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

/// Applies the section to `spec`. A form without the section changes nothing.
pub(super) fn apply(form: &Form<'_>, spec: &mut MonitorDefinition) -> Result<(), Failure> {
    if !form.values.has(MAX_TOTAL) {
        return Ok(());
    }
    let default = MonitorDefinition::new(spec.url.clone()).step_timeout;
    spec.step_timeout = form.read(STEP_TIMEOUT)?.unwrap_or(default);
    spec.call_timeout = form.read(CALL_TIMEOUT)?;
    spec.total_timeout = form.read(TOTAL_TIMEOUT)?;
    spec.regions = form.read_list("regions")?;
    spec.expect.max_total = form.read(MAX_TOTAL)?;
    if !form.is_untouched(REQUIRED_TOOLS) {
        spec.expect.tools = form.read_list(REQUIRED_TOOLS)?;
    }
    Ok(())
}
