//! Points out what a file would delete from a monitor although no file can bring it back.

use api_types::apply::{AppliedMonitor, ApplyRequest};
use model::monitor::FieldChange;

use crate::api::Options;
use crate::api::batch::{Change, Sender};
use crate::prompt;
use crate::table::text;

/// Returns a warning for each stored secret or maintenance period that a change removes.
pub(super) fn describe(monitor: &AppliedMonitor) -> String {
    let warnings = monitor
        .changes
        .iter()
        .filter(|it| !it.before.is_null())
        .filter_map(|it| {
            // Only the letter case of a header's name may have changed.
            let is_set = |other: &FieldChange| {
                other.pointer.eq_ignore_ascii_case(&it.pointer) && !other.after.is_null()
            };
            let is_removed = !monitor.changes.iter().any(is_set);
            let what = if it.pointer.starts_with("/maintenance") {
                // Windows are compared by position, so another start is another window.
                (!it.before.is_string() || it.pointer.ends_with("/from"))
                    .then_some("scheduled maintenance")?
            } else {
                (is_removed && it.before.to_string().contains("(hidden)"))
                    .then_some("stored secret")?
            };
            Some(format!(
                "warning: {}: applying deletes the {what} at {}, because the file lacks it\n",
                monitor.id,
                text(&it.pointer)
            ))
        });
    warnings.collect()
}

/// Asks a person at a terminal before anything is lost. Returns whether to go on.
pub(super) async fn confirm(api: &Options, mut changes: &[Change]) -> bool {
    if !prompt::can_ask() {
        return true;
    }
    let mut options = ApplyRequest::default();
    options.dry_run = true;
    let (mut sender, mut warnings) = (Sender::new(api, options), String::new());
    // The real run stops at the same failure, and reports it.
    while !changes.is_empty()
        && let Ok(sent) = sender.send(changes).await
        && !sent.applied.is_empty()
    {
        warnings.extend(sent.applied.iter().map(|it| describe(&it.monitor)));
        changes = changes.get(sent.applied.len()..).unwrap_or_default();
    }
    warnings.is_empty() || prompt::confirm_even_in_script(&format!("{warnings}Apply anyway?"))
}
