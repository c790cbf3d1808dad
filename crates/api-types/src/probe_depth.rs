//! Decides whether a monitor's probes go beyond the login and the tool list.

use model::{MonitorOptions, MonitorSpec};

use crate::statuses::OnlyChecks;

/// Returns whether a spec calls a tool or a health endpoint.
#[must_use]
pub const fn makes_calls(spec: &MonitorSpec) -> bool {
    !spec.calls.is_empty() || spec.health.is_some()
}

/// Returns where a monitor's probes stop. `makes_calls` is the result of [`makes_calls`].
#[must_use]
pub fn only_checks(
    is_login_only: bool,
    makes_calls: bool,
    options: &MonitorOptions,
) -> Option<OnlyChecks> {
    if is_login_only {
        return Some(OnlyChecks::Login);
    }

    let reads =
        !options.read_resources.is_empty() || !options.get_prompts.is_empty() || options.widgets;
    (!makes_calls && !reads).then_some(OnlyChecks::ToolList)
}
