//! The form that edits all fields of a monitor as YAML.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::Path;
use model::monitor::Secret;
use model::{MonitorDefinition, read_yaml_spec, without_defaults};
use pages::Input;
use serde_json::json;

use super::monitor::{apply, open};
use super::typed_secrets::{LOST, TypedSecrets};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field};
use crate::web::visit::{Page, Visit, done};

const WHY_LOST: &str =
    "A typed secret is discarded if a server's address changes, or the coordinator restarts.";

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (mut form, stored) = open(&visit, &name, "yaml").await?;
    let shown = to_yaml(&stored.spec)?;
    let mut values = Fields::default();
    values.add("yaml", &shown);
    form.start_with(values, stored.monitor.generation);
    form.content.intro =
        "These are the fields of a monitor file. A field that is left out has its default.";
    form.row([field(
        "yaml",
        "Definition",
        Input::Code,
        "Leave (hidden) in place to keep a stored secret. Variables are not expanded.",
    )]);
    form.blame("/yaml", "yaml");
    form.blame("", "yaml");
    form.content.buttons = vec![("check", "Show changes"), ("save", "Save monitor")];
    if !visit.is_submission() {
        return form.show(None).await;
    }
    let is_check = form.get("action") != "save";
    match submit(&mut form, &stored.monitor.id, &shown, is_check).await {
        Ok(()) if !is_check => done(&form.content.parent.0, "saved"),
        result => form.show(result.err()).await,
    }
}

fn to_yaml(spec: &MonitorDefinition) -> Result<String, Failure> {
    serde_saphyr::to_string(&without_defaults(spec)).map_err(Failure::internal)
}

async fn submit(
    form: &mut Form<'_>,
    name: &model::MonitorId,
    shown: &str,
    dry_run: bool,
) -> Result<(), Failure> {
    let spec = read(form, shown)?;
    let applied = apply(form, name, &spec, form.generation(), dry_run).await?;
    form.content.changes = Some(applied.changes);
    Ok(())
}

/// Returns the definition with the secrets that were typed now or before. Those leave the text, so
/// that the form does not show them again. `shown` is the stored definition.
fn read(form: &mut Form<'_>, shown: &str) -> Result<MonitorDefinition, Failure> {
    let opened = form.secret("secrets");
    let is_unreadable = opened.is_err();
    let carried = opened.ok().flatten();
    let carried = carried.and_then(|json| serde_json::from_str::<TypedSecrets>(&json).ok());
    let mut carried = carried.unwrap_or_default();

    let mut text = carried.restore(form.values.get("yaml"));
    let mut dropped = BTreeMap::new();
    if !carried.are_for(&text) {
        dropped = std::mem::take(&mut carried).fields;
        text = carried.restore(form.values.get("yaml"));
    }

    let parsed = if text.contains(LOST) {
        Err(format!("Replace each {LOST} with its value. {WHY_LOST}"))
    } else {
        read_yaml_spec(&text).map_err(|error| error.to_string())
    };
    let mut spec = match parsed {
        Ok(spec) => spec,
        Err(mut problem) => {
            let mut typed = TypedSecrets::new(&text, carried.fields);
            let safe = typed.take_from(&text, shown);
            problem = typed.hide_in(&problem);
            if safe.lines().ne(text.lines()) {
                let note = "Each (typed-N) stands for a value that may be a secret. Leave it in place, or replace it.";
                form.content.warnings.push(note.to_owned());
            }
            if is_unreadable || !dropped.is_empty() {
                form.content.warnings.push(enter_again());
            }
            show_again(form, &safe, &typed);
            return Err(Failure::field("/yaml", problem));
        }
    };

    let mut safe = spec.clone();
    let mut fields = BTreeMap::new();
    let mut is_incomplete = false;
    for (pointer, secret) in spec.secrets_mut() {
        if secret.is_hidden() {
            is_incomplete |= is_unreadable || dropped.contains_key(&pointer);
            let Some(earlier) = carried.fields.remove(&pointer) else {
                continue;
            };
            *secret = Secret::new(earlier);
        }
        fields.insert(pointer, secret.expose().to_owned());
    }
    if !fields.is_empty() {
        for (_, secret) in safe.secrets_mut() {
            *secret = Secret::hidden();
        }
        text = to_yaml(&safe)?;
    }
    show_again(form, &text, &TypedSecrets::new(&text, fields));

    if is_incomplete {
        return Err(Failure::field("/yaml", enter_again()));
    }
    Ok(spec)
}

fn enter_again() -> String {
    format!("Enter the secrets again that you typed before. {WHY_LOST}")
}

fn show_again(form: &mut Form<'_>, text: &str, typed: &TypedSecrets) {
    form.values.set("yaml", text);
    if !typed.is_empty() {
        form.carry("secrets", &json!(typed).to_string());
    }
}
