//! Finds what the files would delete although no file can bring it back, and stops a script that
//! would lose a secret.

use std::collections::BTreeMap;

use api_types::apply::AppliedMonitor;
use api_types::resources::{AppliedResource, ResourceOutcome};
use model::monitor::{FieldChange, Secret};
use model::{HIDDEN, MonitorDefinition};
use serde_json::Value;

use super::{ApplyArgs, Error};
use crate::api::batch::{Change, Sender};
use crate::table::text;
use crate::{api, prompt};

/// What applying deletes, as one sentence for each loss.
#[derive(Default)]
pub(super) struct Losses {
    secrets: Vec<String>,
    maintenance: Vec<String>,
}

impl Losses {
    /// Adds the losses of applying `spec`, which has the effect `monitor`.
    pub(super) fn add_monitor(&mut self, monitor: &AppliedMonitor, spec: &MonitorDefinition) {
        let (id, mut changes) = (monitor.id.as_str(), monitor.changes.clone());
        if !changes.is_empty() {
            // An empty variable leaves a secret that replaces nothing.
            let secrets = spec.secrets();
            for change in &mut changes {
                if secrets.get(&change.pointer).is_some_and(is_blank) {
                    change.after = Value::Null;
                }
            }
        }
        self.add_secrets(id, &changes);

        // Windows are compared by position, so another start is another window.
        let windows = changes.iter().filter(|change| {
            change.pointer.starts_with("/maintenance")
                && !change.before.is_null()
                && (!change.before.is_string() || change.pointer.ends_with("/from"))
        });
        let sentences = windows.map(|it| sentence(id, "scheduled maintenance", &it.pointer));
        self.maintenance.extend(sentences);
    }

    pub(super) fn add_resource(&mut self, resource: &AppliedResource) {
        // A channel of another type replaces all of its secrets.
        if !resource.changes.iter().any(|it| it.pointer == "/type") {
            let name = format!("{}/{}", resource.kind, resource.id);
            self.add_secrets(&text(&name), &resource.changes);
        }
    }

    fn add_secrets(&mut self, name: &str, changes: &[FieldChange]) {
        let removed = removed_secrets(changes).into_iter();
        let sentences = removed.map(|pointer| sentence(name, "stored secret", &pointer));
        self.secrets.extend(sentences);
    }

    /// Prints the warnings. A dry run also says what the real run will need.
    pub(super) fn print(&self, args: &ApplyArgs) {
        let mut text = self.warnings();
        if args.dry_run && !args.allow_secret_removal && !self.secrets.is_empty() {
            text += "warning: a script cannot apply this without --allow-secret-removal\n";
        }
        crate::style::eprint(&text);
    }

    fn warnings(&self) -> String {
        let sentences = self.secrets.iter().chain(&self.maintenance);
        sentences.map(|it| format!("warning: {it}\n")).collect()
    }
}

/// Returns whether a secret is empty, or only a scheme such as `Bearer`.
fn is_blank(secret: &Secret) -> bool {
    !model::header::holds_credential("authorization", secret.expose().as_bytes())
}

fn sentence(name: &str, what: &str, pointer: &str) -> String {
    let pointer = text(pointer);
    format!("{name}: applying deletes the {what} at {pointer}, because the file lacks it")
}

/// Returns the JSON Pointer of each secret whose field has no secret afterwards.
fn removed_secrets(changes: &[FieldChange]) -> Vec<String> {
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for change in changes {
        collect_fields(change.pointer.clone(), &change.before, &mut before);
        collect_fields(change.pointer.clone(), &change.after, &mut after);
    }
    let mut remaining = BTreeMap::<String, usize>::new();
    for pointer in &after {
        *remaining.entry(field_name(pointer)).or_default() += 1;
    }

    let mut removed = Vec::new();
    for pointer in before {
        match remaining.get_mut(&field_name(&pointer)) {
            Some(count) if *count > 0 => *count -= 1,
            Some(_) | None => removed.push(pointer),
        }
    }
    removed
}

/// Lists the fields that have a secret. A list of plain values, such as a webhook's `secrets`, is one field.
fn collect_fields(pointer: String, value: &Value, fields: &mut Vec<String>) {
    match value {
        Value::Null => {}
        Value::Array(items) if items.iter().all(Value::is_object) => {
            for (index, item) in items.iter().enumerate() {
                collect_fields(format!("{pointer}/{index}"), item, fields);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                collect_fields(format!("{pointer}/{name}"), member, fields);
            }
        }
        Value::Array(_) | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            if value.to_string().contains(HIDDEN) {
                fields.push(pointer);
            }
        }
    }
}

/// Returns a name that a field keeps when its call moves, or when a header's letter case changes.
fn field_name(pointer: &str) -> String {
    let parts = pointer.split('/');
    let names = parts.filter(|part| part.parse::<usize>().is_err());
    Vec::from_iter(names).join("/").to_ascii_lowercase()
}

/// Asks a person at a terminal before anything is lost. `resources` is the predicted effect on
/// the other definitions.
///
/// # Errors
/// Fails if the person declines, or if a secret would be lost and there is no terminal.
pub(super) async fn confirm(
    args: &ApplyArgs,
    changes: &[Change],
    resources: Option<&ResourceOutcome>,
) -> Result<(), Error> {
    if args.dry_run || args.allow_secret_removal && !prompt::can_ask() {
        return Ok(());
    }
    let mut losses = predict(args, changes).await?;
    for resource in resources.iter().flat_map(|outcome| &outcome.resources) {
        losses.add_resource(resource);
    }
    if args.allow_secret_removal {
        losses.secrets.clear();
    }

    if prompt::can_ask() {
        let warnings = losses.warnings();
        if warnings.is_empty()
            || prompt::confirm_even_in_script(&format!("{warnings}Apply anyway?"))
        {
            return Ok(());
        }
        return Err(Error::Declined);
    }
    if losses.secrets.is_empty() {
        Ok(())
    } else {
        Err(Error::SecretRemoval(losses.secrets.join("\n")))
    }
}

/// Returns the losses of the monitors that the real run would reach.
async fn predict(args: &ApplyArgs, mut changes: &[Change]) -> Result<Losses, Error> {
    let mut options = args.request_options();
    options.dry_run = true;
    let (mut sender, mut losses) = (Sender::new(&args.api, options), Losses::default());
    while !changes.is_empty() {
        let sent = match sender.send(changes).await {
            Ok(sent) => sent,
            // The real run stops at the same failure, and reports it.
            Err(error) if is_repeatable(&error) => break,
            Err(error) => return Err(Error::Check(error)),
        };
        for (applied, change) in sent.applied.iter().zip(changes) {
            losses.add_monitor(&applied.monitor, &change.spec);
        }
        match sent.failure {
            Some((_, error)) if !is_repeatable(&error) => return Err(Error::Check(error)),
            Some(_) => break,
            None => changes = changes.get(sent.applied.len()..).unwrap_or_default(),
        }
    }
    Ok(losses)
}

/// Returns whether the coordinator would refuse the same request again.
fn is_repeatable(error: &api::Error) -> bool {
    matches!(error, api::Error::Refused { status, .. }
            if status.is_client_error() && !matches!(status.as_u16(), 408 | 429))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_is_removed_only_if_nothing_takes_its_place() {
        let call = |name| json!({ "name": name, "arguments": { "api_key": HIDDEN } });
        let plain = json!({ "name": "ping", "arguments": {} });
        for (before, after, expected) in [
            (
                json!({ "headers": { "A": HIDDEN } }),
                json!({}),
                "/headers/A",
            ),
            (
                json!({ "headers": { "A": HIDDEN } }),
                json!({ "headers": { "B": HIDDEN } }),
                "/headers/A",
            ),
            (
                json!({ "headers": { "A": HIDDEN } }),
                json!({ "headers": { "a": HIDDEN } }),
                "",
            ),
            (
                json!({ "authorization": { "client_id": "a", "client_secret": HIDDEN } }),
                json!({}),
                "/authorization/client_secret",
            ),
            (
                json!({ "secrets": [HIDDEN] }),
                json!({ "secrets": [] }),
                "/secrets",
            ),
            (
                json!({ "secrets": [HIDDEN, HIDDEN] }),
                json!({ "secrets": [HIDDEN] }),
                "",
            ),
            (
                json!({ "url": "https://a/?key=(hidden)" }),
                json!({ "url": "https://b/?key=(hidden)" }),
                "",
            ),
            (
                json!({ "url": "https://a/?key=(hidden)" }),
                json!({ "url": "https://a/" }),
                "/url",
            ),
            (
                json!({ "calls": [call("a")] }),
                json!({ "calls": [plain, call("a")] }),
                "",
            ),
            (
                json!({ "calls": [call("a"), call("b")] }),
                json!({ "calls": [call("a")] }),
                "/calls/1/arguments/api_key",
            ),
        ] {
            let changes = FieldChange::between(&before, &after);
            assert_eq!(
                removed_secrets(&changes).join(" "),
                expected,
                "{before} {after}"
            );
        }
    }
}
