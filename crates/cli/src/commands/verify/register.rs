//! Creates the monitor, or changes the fields of it that the options name. The probed URL is no such
//! option, because a pipeline often probes an idle pool or an internal address.

use api_types::apply::ApplyRequest;
use api_types::monitors::{ManagedBy, Monitor, PutChange};
use http::StatusCode;
use model::{MonitorDefinition, MonitorId, UrlSecrets, keep_url_secrets};
use serde_json::{Value, json};

use super::VerifyArgs;
use crate::api::batch::{Change, Sender};
use crate::api::{self, monitors};
use crate::commands::monitor::{Error, settings};
use crate::commands::probe::call_fields;
use crate::monitor_file::{self, Definitions, Variables};
use crate::output::verify::{Effect, Registered};
use crate::table::{prose, text};

/// Maximum number of retries after another client has changed the monitor at the same time.
const MAX_CONFLICTS: usize = 5;

pub(super) async fn register(args: &VerifyArgs, id: &MonitorId) -> Result<Registered, Error> {
    for _ in 0..MAX_CONFLICTS {
        match attempt(args, id).await {
            Err(Error::Api(api::Error::Refused { status, .. }))
                if status == StatusCode::PRECONDITION_FAILED => {}
            result => return result,
        }
    }
    attempt(args, id).await
}

async fn attempt(args: &VerifyArgs, id: &MonitorId) -> Result<Registered, Error> {
    let current = monitors::find(args.api(), id.as_str()).await?;
    let mut registered = Registered {
        id: id.to_string(),
        result: Effect::Unchanged,
        changes: Vec::new(),
        warnings: Vec::new(),
    };
    let variables = Variables::keeping_secrets();
    let before = current
        .as_ref()
        .map(|current| Definitions::for_editing().add(current));
    let before = before.transpose().map_err(Error::Conflict)?;
    let mut fields = before.clone().map_or_else(|| new_fields(args), Ok)?;
    registered.warnings = Vec::from_iter(edit(args, current.as_ref(), &mut fields)?);
    let is_same = before.as_ref() == Some(&fields);
    if current.as_ref().is_some_and(is_managed_by_file) {
        registered.result = Effect::ManagedByFile;
        registered.warnings.extend((!is_same).then(|| {
            format!(
                "monitor {id} is defined in a file, so the --monitor-… options were not \
                 applied; change the file, or pass --no-register"
            )
        }));
        return Ok(registered);
    }
    // Without a write, a key with only the scope `deploy` is enough.
    if is_same {
        return Ok(registered);
    }
    fields["name"] = json!(id);
    let (id, spec) = settings::parse_fields(&fields, &variables)?;
    if current.is_none() && args.probe.has_credential() && !has_credential(&spec) {
        registered.warnings.push(format!(
            "monitor {id} has no credential, because the probe's is not stored; give it one with \
             --monitor-header or --monitor-set authorization=…"
        ));
    }
    let secrets = UrlSecrets::of_probe(&spec);
    let mut options = ApplyRequest::default();
    options.dry_run = args.dry_run;
    let change = Change {
        id,
        spec,
        if_generation: Some(current.map_or(0, |current| current.generation)),
    };
    let mut sender = Sender::new(args.api(), options);
    let mut applied = sender.send_one(change).await?.monitor;
    variables.hide_values(&mut applied.changes);
    registered.changes = applied.changes;
    registered.result = match applied.result.known() {
        Some(PutChange::Created) => Effect::Created,
        Some(PutChange::Unchanged) => Effect::Unchanged,
        Some(PutChange::Changed) | None => Effect::Changed,
    };
    let warnings = applied.warnings.iter();
    let warnings = warnings.map(|it| format!("{}: {}", text(&it.pointer), prose(&it.detail)));
    let warnings = warnings.map(|warning| secrets.hide(&warning).unwrap_or(warning));
    registered.warnings.extend(warnings);
    Ok(registered)
}

/// Applies the options to a monitor's fields. Returns a warning if it keeps another URL.
fn edit(
    args: &VerifyArgs,
    current: Option<&Monitor>,
    fields: &mut Value,
) -> Result<Option<String>, Error> {
    let kept = current.filter(|_| args.monitor_url.is_none());
    let difference = kept.map_or(Ok(None), |monitor| compare_urls(args, monitor))?;
    if difference.is_none() {
        fields["url"] = url(args);
    }

    let chosen_url = fields["url"].clone();
    args.probe.options.apply(fields);
    args.settings.0.apply(fields).map_err(with_prefix)?;
    if current.is_some() && fields["url"] != chosen_url {
        let problem = "--monitor-set: only --monitor-url changes a monitor's URL";
        return Err(Error::Usage(problem.to_owned()));
    }
    Ok(difference)
}

/// Returns a warning if the monitor watches another URL than the probed one. Fails instead if a gate is
/// to follow, because the gate uses the monitor's probes.
fn compare_urls(args: &VerifyArgs, monitor: &Monitor) -> Result<Option<String>, Error> {
    let (Some(stored), Ok(probed)) = (monitor.definition(), args.probe.target()) else {
        return Ok(None);
    };
    let (mut watched, mut probed) = (
        MonitorDefinition::new(stored.url),
        MonitorDefinition::new(probed),
    );
    // A key without `write` cannot see a secret in the URL. The coordinator then refuses another one.
    let is_comparable = keep_url_secrets(&monitor.id, &mut watched, Some(&probed)).is_ok();
    if is_comparable && watched.url == probed.url {
        return Ok(None);
    }

    for spec in [&mut watched, &mut probed] {
        UrlSecrets::of_probe(spec).hide_in_url(&mut spec.url);
    }
    let (id, watched, probed) = (&monitor.id, watched.url, probed.url);
    let difference = if watched == probed {
        format!("monitor {id} watches {watched}, but the probed URL has another secret")
    } else {
        format!("monitor {id} watches {watched}, but the probe went to {probed}")
    };
    if args.gate {
        return Err(Error::Usage(format!(
            "--gate: {difference}, so the gate might judge another server; pass --monitor-url with \
             the URL that the monitor is to watch, or --no-register to gate it as it is"
        )));
    }
    Ok(Some(format!(
        "{difference}; it keeps its URL. To change it, pass --monitor-url"
    )))
}

/// Corrects the option in an error, because `--header` is also an option of the probe.
fn with_prefix(error: Error) -> Error {
    if let Error::Usage(problem) = &error {
        return Error::Usage(problem.replacen("--", "--monitor-", 1));
    }
    error
}

fn is_managed_by_file(monitor: &Monitor) -> bool {
    monitor.managed_by == ManagedBy::File
}

fn has_credential(spec: &MonitorDefinition) -> bool {
    !spec.secrets().is_empty() || spec.authorization.is_some()
}

/// Returns the monitor's URL. The probe used it literally, so `${` in it is not a placeholder.
fn url(args: &VerifyArgs) -> Value {
    let mut url = json!(args.monitor_url.as_ref().unwrap_or(&args.probe.url));
    monitor_file::escape(&mut url);
    url
}

/// Returns the fields that a new monitor takes from the probe.
fn new_fields(args: &VerifyArgs) -> Result<Value, Error> {
    let calls = args.probe.calls();
    let calls = calls.map_err(|error| Error::Usage(error.to_string()))?;
    let calls = calls.iter().map(call_fields);
    let mut fields = json!({
        "calls": calls.collect::<Vec<_>>(),
        "expect": { "tools": args.probe.expectations.expect_tool },
    });
    monitor_file::escape(&mut fields);
    Ok(fields)
}
