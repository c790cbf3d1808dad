//! Notices that a failed probe has ignored the proxy of its environment.

use dial::ignored_proxy_variable as ignored_variable_for;
use model::{Outcome, Phase, Report};

/// Returns the proxy variable of this process that may explain why a direct probe could not connect.
#[must_use]
pub fn ignored_proxy_variable(report: &Report) -> Option<&'static str> {
    let Outcome::Failed(failure) = &report.outcome else {
        return None;
    };
    let is_proxied = report
        .connection
        .as_ref()
        .is_some_and(|connection| connection.proxy.is_some());
    if is_proxied || !matches!(failure.phase, Phase::Dns | Phase::Connect) {
        return None;
    }
    ignored_variable_for(&report.url)
}
