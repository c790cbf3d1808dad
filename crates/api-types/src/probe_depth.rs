//! Decides whether a monitor's probes go beyond the login and the tool list.

use model::MonitorDefinition;

use crate::statuses::OnlyChecks;

/// Returns where a monitor's probes stop, unless they go further.
#[must_use]
pub fn only_checks(spec: &MonitorDefinition) -> Option<OnlyChecks> {
    if spec.checks_only_login() {
        return Some(OnlyChecks::Login);
    }

    let makes_calls = !spec.calls.is_empty() || spec.health.is_some();
    let reads = !spec.read_resources.is_empty() || !spec.get_prompts.is_empty() || spec.widgets;
    (!makes_calls && !reads).then_some(OnlyChecks::ToolList)
}
