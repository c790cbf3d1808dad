//! The form that ignores one warning, and the section of a monitor's form that lists them all.

use axum::Extension;
use axum::extract::Path;
use model::MonitorDefinition;
use model::monitor::WarningKind;
use pages::Input;
use serde_json::json;

use super::monitor::{self, Stored};
use super::remedy;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::joined;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

const WARNINGS: &str = "ignore_warnings";
const TOOLS: &str = "ignore_tools";
const INSTRUCTIONS: &str = "ignore_instructions";
const INSTRUCTIONS_EFFECT: &str =
    "The monitor still watches its tools, and still warns about hidden text in the instructions.";
const TOOLS_HINT: &str = "Names, separated by commas. * matches any text, as in beta_*.";
const EFFECT: &str = "An ignored warning opens no incident, but the monitor's page still shows the finding. Outages always page.";

/// Adds the initial values for a stored monitor.
pub(super) fn describe(spec: &MonitorDefinition, values: &mut Fields) {
    for kind in &spec.ignore_warnings {
        values.add(WARNINGS, kind.as_str());
    }
    values.add(TOOLS, joined(&spec.ignore_tools));
    if spec.ignore_instructions {
        values.add(INSTRUCTIONS, "true");
    }
}

pub(super) fn declare(form: &mut Form<'_>) {
    form.section("Ignored warnings", EFFECT).is_folded = true;
    let kinds = Input::Picker(WarningKind::ALL.iter().map(ToString::to_string).collect());
    form.row([field(WARNINGS, "Warnings to ignore", kinds, "")]);
    form.row([field(
        TOOLS,
        "Tools whose changes to ignore",
        Input::Text,
        TOOLS_HINT,
    )]);
    let check = Input::Checks(options([("true", "Ignore changes to the instructions")]));
    form.row([field(
        INSTRUCTIONS,
        "The server's instructions",
        check,
        INSTRUCTIONS_EFFECT,
    )]);
}

/// Applies the section. A form without it changes nothing.
pub(super) fn apply(form: &Form<'_>, spec: &mut MonitorDefinition) -> Result<(), Failure> {
    if form.values.has(TOOLS) {
        spec.ignore_warnings = form.read_list(WARNINGS)?;
        spec.ignore_tools = form.read_list(TOOLS)?;
        spec.ignore_instructions = form.get(INSTRUCTIONS) == "true";
    }
    Ok(())
}

/// Ignores the warning in the parameter `kind`, and returns to the one in `incident`.
pub(super) async fn confirm(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (mut form, stored) = remedy::open(&visit, &name, "ignore").await?;
    if visit.query.get("kind") == "instructions" {
        return confirm_instructions(form, stored).await;
    }

    let kind: WarningKind = visit
        .query
        .get("kind")
        .parse()
        .map_err(|error| Failure::field("/kind", format!("{error}")))?;

    form.content.title = format!("Ignore {kind} warnings for {name}");
    form.content.intro = EFFECT;
    form.content.buttons = vec![("save", "Ignore for this monitor")];
    if kind == WarningKind::ToolChanges {
        form.row([
            field(TOOLS, "Only for these tools", Input::Text, TOOLS_HINT).with_default("All tools"),
        ]);
    }
    if remedy::has_file(&stored) {
        form.content.warnings.push(line_to_add(&stored.spec, kind));
    }

    if !visit.is_submission() {
        return form.show(None).await;
    }
    match save(&mut form, stored, kind).await {
        Ok(()) => done(&form.content.parent.0, "ignored"),
        Err(failure) => form.show(Some(failure)).await,
    }
}

/// Sets `ignore_instructions`.
async fn confirm_instructions(mut form: Form<'_>, mut stored: Stored) -> Page {
    form.content.title = format!(
        "Ignore changes to the instructions of {}",
        stored.monitor.id
    );
    form.content.intro = INSTRUCTIONS_EFFECT;
    form.content.buttons = vec![("save", "Ignore for this monitor")];
    if remedy::has_file(&stored) {
        form.content.warnings.push(format!(
            "Give the monitor this line in its file: `{INSTRUCTIONS}: true` in YAML, or `{INSTRUCTIONS} = true` in TOML."
        ));
    }
    if !form.visit.is_submission() {
        return form.show(None).await;
    }

    stored.spec.ignore_instructions = true;
    let Stored { monitor, spec } = &stored;
    match monitor::apply(&mut form, &monitor.id, spec, monitor.generation, false).await {
        Ok(_) => done(&form.content.parent.0, "ignored"),
        Err(failure) => form.show(Some(failure)).await,
    }
}

fn line_to_add(spec: &MonitorDefinition, kind: WarningKind) -> String {
    let mut kinds = spec.ignore_warnings.clone();
    kinds.insert(kind);
    format!(
        "Give the monitor this line in its file: `{WARNINGS}: [{}]` in YAML, or `{WARNINGS} = {}` in TOML.",
        joined(&kinds),
        json!(kinds)
    )
}

async fn save(form: &mut Form<'_>, mut stored: Stored, kind: WarningKind) -> Result<(), Failure> {
    let spec = &mut stored.spec;
    let mut patterns: Vec<String> = form.read_list(TOOLS)?;
    if patterns.is_empty() {
        spec.ignore_warnings.insert(kind);
    } else {
        patterns.retain(|pattern| !spec.ignore_tools.contains(pattern));
        spec.ignore_tools.extend(patterns);
    }

    monitor::apply(
        form,
        &stored.monitor.id,
        &stored.spec,
        stored.monitor.generation,
        false,
    )
    .await?;
    Ok(())
}
