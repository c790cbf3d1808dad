//! The entries of `keep_monitors`, which protect monitors from `--prune` without defining them.

use std::collections::BTreeSet;

use model::MonitorId;
use model::file::{SectionEntry, Skipped};
use model::monitor::FieldError;

use super::Error;
use crate::api::batch::Change;
use crate::api::{Options, monitors};
use crate::style;

/// Returns the monitor that an entry names.
pub(super) fn read(entry: &SectionEntry<'_>) -> Result<MonitorId, FieldError> {
    let mut fields = entry.fields.as_object().into_iter().flatten();
    if fields.any(|(name, _)| name != "reason") {
        let detail = "may only have a `reason`; to change the monitor, define it in `monitors`";
        return Err(FieldError::new("", detail));
    }

    entry
        .name
        .parse::<MonitorId>()
        .map_err(|error| FieldError::new("/name", error.to_string()))
}

/// Returns a line of the report for each kept monitor that no file defines. Warns if one does not
/// exist, as when an export is applied to another coordinator.
pub(super) async fn check(
    api: &Options,
    kept: &BTreeSet<MonitorId>,
    changes: &[Change],
) -> Result<Vec<Skipped>, Error> {
    let defined = BTreeSet::from_iter(changes.iter().map(|change| &change.id));

    let mut skipped = Vec::new();
    for id in kept.iter().filter(|id| !defined.contains(id)) {
        let stored = monitors::find(api, id.as_str()).await;
        let why = if stored.map_err(Error::Check)?.is_some() {
            "is kept unchanged"
        } else {
            style::eprint(&format!(
                "warning: {id}: `keep_monitors` cannot create a monitor; define it in `monitors`\n"
            ));
            "does not exist"
        };
        skipped.push(Skipped {
            name: id.to_string(),
            why: why.to_owned(),
        });
    }
    Ok(skipped)
}
