//! Plans the repeating maintenance in the files.

use api_types::maintenance::MaintenancePeriod;
use api_types::monitors::PutChange;
use api_types::resources::{AppliedResource, ResourceOutcome};

use super::{ApplyArgs, Error};
use crate::api::batch::Change;
use crate::api::{self, Options, Request, monitors};
use crate::maintenance_series::{self, PATH, Series};
use crate::table::{join, optional};

/// Fails if a series names a monitor that neither exists nor is in the files.
pub(super) async fn check(
    api: &Options,
    all: &[(String, Series)],
    changes: &[Change],
) -> Result<(), Error> {
    for (name, series) in all {
        for id in series
            .monitors()
            .iter()
            .filter(|id| changes.iter().all(|it| it.id != **id))
        {
            if monitors::find(api, id.as_str())
                .await
                .map_err(Error::Check)?
                .is_none()
            {
                let detail =
                    format!("/monitors: there is no monitor {id}; add it, or correct the name");
                return Err(Error::Files(model::file::Problems::of_file(
                    &format!("maintenance {name}"),
                    None,
                    detail,
                )));
            }
        }
    }
    Ok(())
}

/// Creates or updates each series. It never cancels one, because a series has no name or owner.
pub(super) async fn apply(
    args: &ApplyArgs,
    all: &[(String, Series)],
    changes: &[Change],
    outcome: &mut ResourceOutcome,
) -> Result<(), api::Error> {
    let mut stored = maintenance_series::list(&args.api).await?;
    for (name, series) in all {
        let old = stored
            .iter()
            .position(|it| series.includes(it))
            .map(|it| stored.remove(it));
        let (result, start) = match &old {
            Some(old) if series.has_details_of(old) => (PutChange::Unchanged, old.from.0),
            Some(old) => (PutChange::Changed, old.from.0),
            None => (
                PutChange::Created,
                series.next_start(telemetry::clock::wall()),
            ),
        };
        let mut warnings = Vec::new();
        if result != PutChange::Unchanged && !args.dry_run {
            let mut plan = series.plan(start);
            plan.replaces = old.and_then(|it| it.id);
            let period: MaintenancePeriod = args.api.call(&Request::post(PATH).json(&plan)).await?;
            warnings = period.warnings;
        }
        outcome.resources.push(AppliedResource {
            kind: "maintenance".to_owned(),
            id: name.clone(),
            result: result.into(),
            changes: Vec::new(),
            warnings,
        });
    }
    for period in stored {
        let named = all.iter().flat_map(|(_, series)| series.monitors());
        let mut named = named.chain(changes.iter().map(|it| &it.id));
        if named.any(|id| period.monitors.contains(&id.to_string())) {
            let (monitors, id) = (join(&period.monitors, ", "), optional(period.id));
            outcome.warnings.push(api_types::FieldError {
                pointer: "/maintenance".to_owned(),
                detail: format!("{monitors}: repeating maintenance that is not in the files still mutes alerts; to remove it, run `parallax maintenance --cancel {id}`"),
            });
        }
    }
    Ok(())
}
