//! Applies the channels, routes, SLOs and status pages in the files.

use std::collections::BTreeSet;

use api_types::resources::{APPLY_PATH, ResourceBatch, ResourceItem, ResourceOutcome};
use model::MonitorId;
use model::file::Problems;
use resource::{Definition, Kind};

use super::{ApplyArgs, Error};
use crate::api::batch::Change;
use crate::api::{self, Request};
use crate::monitor_file::Variables;

/// Checks the resources and their references on the coordinator, as if `monitors` had been applied.
/// Returns the predicted effect, or `None` if there is nothing to apply or prune.
pub(super) async fn check(
    args: &ApplyArgs,
    definitions: &[Definition],
    prunes: bool,
    monitors: &[Change],
) -> Result<Option<ResourceOutcome>, Error> {
    if definitions.is_empty() && !prunes {
        return Ok(None);
    }
    for Definition { name, spec, .. } in definitions {
        if let Some(variable) = Variables::unset_secret(&spec.to_json_with_secrets()) {
            let noun = spec.kind().noun();
            return Err(Error::Variable(format!(
                "{noun} {name}: the variable {variable} is not set; set it, or write `(hidden)` to \
                 keep a stored secret"
            )));
        }
    }
    let named = definitions
        .iter()
        .flat_map(|one| one.spec.monitor_references());
    let named: BTreeSet<&MonitorId> = named.map(|(_, id)| id).collect();
    let assumed = monitors.iter().map(|change| &change.id);
    let mut batch = batch(args, definitions, prunes);
    batch.dry_run = true;
    batch.assume_monitors = assumed.filter(|id| named.contains(id)).cloned().collect();
    let labels = |change: &Change| (change.id.clone(), change.spec.labels.clone());
    // Otherwise the warnings come from the real request, which follows the monitors.
    if args.dry_run {
        batch.assume_labels = monitors.iter().map(labels).collect();
    }
    let send = async |batch: &ResourceBatch| {
        let request = Request::post(APPLY_PATH).json(batch);
        args.api.call::<ResourceOutcome>(&request).await
    };
    let mut result = send(&batch).await;
    // The coordinator rejects the labels if they exceed the size limit.
    if matches!(result, Err(api::Error::Refused { .. })) && !batch.assume_labels.is_empty() {
        batch.assume_labels.clear();
        result = send(&batch).await;
    }
    match result {
        Ok(outcome) if !outcome.failures.is_empty() => {
            Err(Error::Files(problems(outcome, definitions)))
        }
        Ok(outcome) if outcome.resources.is_empty() && outcome.pruned.is_empty() => Ok(None),
        Ok(outcome) => Ok(Some(outcome)),
        Err(error) => Err(Error::Check(error)),
    }
}

/// Returns whether a batch has or prunes a channel or a route.
pub(super) fn concerns_routing(outcome: &ResourceOutcome) -> bool {
    let applied = outcome.resources.iter().map(|one| one.kind.as_str());
    let pruned = outcome.pruned.iter().filter_map(|id| id.split('/').next());
    let mut kinds = applied.chain(pruned);
    kinds.any(|kind| kind == Kind::Channel.as_str() || kind == Kind::Route.as_str())
}

/// Applies and prunes the resources in one transaction.
pub(super) async fn apply(
    args: &ApplyArgs,
    definitions: &[Definition],
    prunes: bool,
) -> Result<ResourceOutcome, Error> {
    let request = Request::post(APPLY_PATH).json(&batch(args, definitions, prunes));
    let outcome: ResourceOutcome = args.api.call(&request).await.map_err(Error::Resources)?;
    match outcome.failures.first() {
        Some(failure) => Err(Error::Resources(failure.problem.clone().into())),
        None => Ok(outcome),
    }
}

fn batch(args: &ApplyArgs, definitions: &[Definition], prunes: bool) -> ResourceBatch {
    let item = |one: &Definition| {
        let spec = one.spec.to_json_with_secrets();
        ResourceItem {
            kind: one.spec.kind(),
            name: one.name.clone(),
            spec: spec.as_object().cloned().unwrap_or_default(),
        }
    };
    let mut batch = ResourceBatch::default();
    batch.resources = definitions.iter().map(item).collect();
    batch.source.clone_from(&args.source);
    (batch.adopt, batch.prune) = (args.adopt, prunes);
    batch
}

/// Attributes each failure to the file that defines the resource.
fn problems(outcome: ResourceOutcome, definitions: &[Definition]) -> Problems {
    let mut problems = Problems::default();
    for failure in outcome.failures {
        let mut all = definitions.iter();
        let found =
            all.find(|one| one.name == failure.id && one.spec.kind().as_str() == failure.kind);
        let file = found.map_or("--prune", |one| &one.file);
        let mut add = |detail: &str| {
            problems.extend(Problems::of_file(file, None, crate::table::prose(detail)));
        };
        let Some(one) = found.filter(|_| !failure.problem.errors.is_empty()) else {
            add(&failure.problem.detail);
            continue;
        };
        let (section, name) = (one.spec.kind().plural(), &one.name);
        for error in &failure.problem.errors {
            add(&format!(
                "/{section}/{name}{}: {}",
                error.pointer, error.detail
            ));
        }
    }
    problems
}
