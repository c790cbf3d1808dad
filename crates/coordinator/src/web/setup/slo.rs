//! The form that adds or edits an SLO.

use axum::Extension;
use axum::extract::Path;
use pages::Input;
use resource::SloSpec;
use serde_json::{Value, json};

use super::{SLOS, open, spec_of};
use crate::access::keys::Scope;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::{joined, joined_pairs};
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(&visit, Scope::Write, "/ui/add-slo", "Add an SLO", SLOS)?;
    form.row([field("name", "Name", Input::Text, "Such as docs.")]);
    if !visit.is_submission() {
        form.values.add("objective", "99.9");
    }
    run(form, &Value::Null).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let values = |spec: &SloSpec| {
        Fields::of([
            ("monitors", joined(&spec.monitors)),
            ("labels", joined_pairs(&spec.labels)),
            ("objective", spec.objective.to_string()),
            ("window", spec.window.to_string()),
            ("latency", joined(spec.latency)),
        ])
    };
    let (form, stored) = open(&visit, Scope::Write, ("slos", &name), SLOS, values).await?;
    run(form, &stored).await
}

async fn run(mut form: Form<'_>, stored: &Value) -> Page {
    form.content.intro = "An SLO alerts when failed probes spend its error budget too quickly.";
    form.section("What to measure", "");
    form.select_monitors();
    form.section("Target", "");
    form.row([
        field(
            "objective",
            "Objective",
            Input::Text,
            "The percentage of probes that must succeed.",
        ),
        field(
            "window",
            "Window",
            Input::Select(options([("30d", "30 days"), ("28d", "28 days")])),
            "",
        ),
        field(
            "latency",
            "Latency limit",
            Input::Text,
            "Such as 800ms. A slower probe counts as failed.",
        )
        .with_default("No limit"),
    ]);
    form.content.buttons = vec![("save", "Save SLO")];
    let stale = form.check_unchanged(stored).err();
    if !form.visit.is_submission() || stale.is_some() {
        return form.show(stale).await;
    }
    match save(&form, stored).await {
        Ok(_) => done(SLOS.0, "saved"),
        Err(failure) => form.show(Some(failure)).await,
    }
}

async fn save(form: &Form<'_>, stored: &Value) -> Result<Value, Failure> {
    let mut spec = spec_of::<SloSpec>(stored)?.unwrap_or_default();
    let objective = form
        .get("objective")
        .trim_end_matches(['%', ' '])
        .parse::<f64>();
    spec.objective = objective
        .ok()
        .filter(|it| it.is_finite())
        .ok_or_else(|| Failure::field("/objective", "Use a percentage such as 99.9."))?;
    spec.window = form.read("window")?.unwrap_or_default();
    spec.latency = form.read("latency")?;
    spec.monitors = form.read_list("monitors")?;
    form.update_pairs("labels", &mut spec.labels)?;
    super::save(form, "slos", stored, json!(spec)).await
}
