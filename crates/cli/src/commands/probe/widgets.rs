//! `--widgets`: checks the server's widgets after a successful probe.

use std::collections::BTreeSet;

use dial::Dialer;
use mcp::{Listing, widget_uris};
use model::login::is_only_login;
use model::{Application, CheckId, Outcome, Reason, Report, Severity, Widget, WidgetReport};
use probe::{Job, WidgetUris, check_widgets};
use tokio_util::sync::CancellationToken;

use super::baseline::record_violation;

/// The check that a broken widget violates. The manual names it, so users may have set its severity.
const CHECK: CheckId = CheckId::ResSchema;

/// Returns whether a tool names a widget.
pub(super) fn are_named(listing: Option<&Listing>) -> bool {
    let Some(Listing::Whole { tools, .. }) = listing else {
        return false;
    };
    tools.iter().any(|tool| widget_uris(tool).next().is_some())
}

/// Checks the widgets. Degrades the report if one is broken, or if they cannot be listed.
pub(super) async fn check(
    dialer: &Dialer,
    job: &Job,
    required_clients: &BTreeSet<Application>,
    report: &mut Report,
    cancel: &CancellationToken,
) -> Option<WidgetReport> {
    if !matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }) || is_only_login(report) {
        return None;
    }
    let mut checked = Box::pin(check_widgets(dialer, job, &WidgetUris::new(), cancel)).await;
    checked.widgets = checked
        .widgets
        .map(|widgets| widgets.requiring(required_clients));

    let detail = match (&checked.widgets, &checked.session) {
        (Some(widgets), _) => widgets.broken().next().map(Widget::sentence),
        (None, _) if cancel.is_cancelled() => {
            Some("the check of the widgets was interrupted".to_owned())
        }
        (None, Some(session)) => Some(format!(
            "the widgets could not be listed: {}",
            session.summary
        )),
        (None, None) => Some("the widgets could not be listed: no token was issued".to_owned()),
    };
    let is_violated =
        matches!(&report.outcome, Outcome::Degraded { checks } if checks.contains(&CHECK));
    if let Some(detail) = detail
        && !is_violated
    {
        record_violation(
            report,
            CHECK,
            Severity::Degrade,
            Reason::CheckViolated,
            &detail,
        );
        for check in report.checks.iter_mut().filter(|check| check.id == CHECK) {
            "--widgets".clone_into(&mut check.source);
        }
    }
    checked.widgets
}
