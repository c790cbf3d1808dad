//! The form that adds, edits or clones a monitor.

mod layout;
mod login;

use api_types::AliasKind;
use api_types::apply::{AppliedMonitor, ApplyItem, ApplyOutcome, ApplyRequest};
use api_types::monitors::{ManagedBy, Monitor};
use axum::Extension;
use axum::extract::Path;
use http::StatusCode;
use model::monitor::Grant;
use model::{MonitorDefinition, MonitorId, TargetUrl, cold_start};
use serde_json::json;
use store::Store as _;

use super::trial::Trial;
use super::{advanced, calls, credential, ignore, oauth, trial};
use crate::access::keys::Scope;
use crate::api::warnings::weak_fleet_warnings;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::Form;
use crate::web::form::typed::joined_pairs;
use crate::web::visit::{Page, Visit, done};

/// A monitor as the API returns it, with markers for its secrets.
pub(super) struct Stored {
    pub(super) monitor: Monitor,
    pub(super) spec: MonitorDefinition,
}

impl Stored {
    pub(super) async fn read(visit: &Visit, name: &str) -> Result<Self, Failure> {
        let monitor: Monitor = visit
            .api
            .get(&format!("/monitors/{}", encode(name)))
            .await?;
        let spec = monitor
            .definition()
            .ok_or_else(|| Failure::internal("the monitor's spec is not readable"))?;
        Ok(Self { monitor, spec })
    }

    fn values(&self) -> Fields {
        let (spec, mut values) = (&self.spec, Fields::default());
        values.add("url", spec.url.to_string());
        values.add(
            "display_name",
            spec.display_name.clone().unwrap_or_default(),
        );
        values.add("interval", spec.interval.to_string());
        values.add("labels", joined_pairs(&spec.labels));
        if spec.always_checks_login() {
            values.add("login_check", "true");
        }
        if spec.always_fails_on_error_result() {
            values.add(calls::FAILS_ON_ERRORS, "true");
        }
        if spec.widgets {
            values.add("widgets", "true");
        }
        advanced::describe(spec, &mut values);
        ignore::describe(spec, &mut values);
        credential::describe(spec, &mut values);
        values
    }

    /// Returns why this key may not use the monitor's secrets with other settings under another name.
    fn copy_obstacle(&self, visit: &Visit) -> Option<&'static str> {
        if self.spec.secrets().is_empty() {
            None
        } else if visit.key.monitors.is_some() {
            Some("your key is restricted to some monitors")
        } else if self.monitor.managed_by != ManagedBy::Api {
            Some("a file defines the original")
        } else {
            let oauth = self.spec.authorization.as_ref();
            oauth
                .filter(|it| it.grant == Grant::TokenSet)
                .map(|_| "two monitors cannot share a refresh token")
        }
    }
}

#[derive(Clone, Copy)]
enum Mode<'a> {
    Add,
    Edit(&'a Stored),
    Clone(&'a Stored),
}

impl<'a> Mode<'a> {
    const fn stored(self) -> Option<&'a Stored> {
        match self {
            Self::Add => None,
            Self::Edit(stored) | Self::Clone(stored) => Some(stored),
        }
    }
}

pub(super) async fn add(Extension(mut visit): Extension<Visit>) -> Page {
    login::resume(&mut visit, "/ui/add")?;
    let mut form = Form::new(
        &visit,
        Scope::Write,
        "/ui/add",
        "Add a monitor",
        ("/ui", "Overview"),
    )?;
    form.content.intro =
        "Parallax tries the server from every region, and then asks for what it needs.";
    run(form, Mode::Add).await
}

pub(super) async fn edit(Extension(mut visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    login::resume(&mut visit, &format!("/ui/monitors/{}/edit", encode(&name)))?;
    let (mut form, stored) = open(&visit, &name, "edit").await?;
    let path = &form.content.parent.0;
    form.content.links = vec![
        (format!("{path}/yaml"), "Edit as YAML"),
        (format!("{path}/delete"), "Delete"),
    ];
    form.content.intro = "Settings that this form does not show stay as they are.";
    form.start_with(stored.values(), stored.monitor.generation);
    run(form, Mode::Edit(&stored)).await
}

pub(super) async fn clone(
    Extension(mut visit): Extension<Visit>,
    Path(name): Path<String>,
) -> Page {
    login::resume(&mut visit, &format!("/ui/monitors/{}/clone", encode(&name)))?;
    let mut form = start(&visit, &name, "clone", "Clone")?;
    let mut stored = Stored::read(&visit, &name).await?;
    form.content.intro = "The new monitor also gets the settings that this form does not show. A secret is copied only for the same URL.";
    if let Some(obstacle) = stored.copy_obstacle(&visit) {
        let fields = Vec::from_iter(stored.spec.secrets().into_keys()).join(", ");
        form.content.warnings.push(format!("The secrets (`{fields}`) are not copied, because {obstacle}. Enter the credential again."));
        let spec = &mut stored.spec;
        spec.headers.clear();
        (spec.authorization, spec.client_cert, spec.client_key) = (None, None, None);
        spec.credential_expires_at = None;
    }
    let shown = &mut stored.spec.display_name;
    *shown = Some(format!("{} copy", shown.as_ref().unwrap_or(&name)));
    stored.spec.paused = None;
    for kind in AliasKind::ALL {
        stored.spec.labels.remove(kind.label());
    }
    form.start_with(stored.values(), stored.monitor.generation);
    run(form, Mode::Clone(&stored)).await
}

fn start<'a>(visit: &'a Visit, name: &str, page: &str, verb: &str) -> Result<Form<'a>, Failure> {
    let path = format!("/ui/monitors/{}", encode(name));
    Form::new(
        visit,
        Scope::Write,
        &format!("{path}/{page}"),
        &format!("{verb} {name}"),
        (&path, name),
    )
}

/// Starts a form that changes a stored monitor.
pub(super) async fn open<'a>(
    visit: &'a Visit,
    name: &str,
    page: &str,
) -> Result<(Form<'a>, Stored), Failure> {
    let mut form = start(visit, name, page, "Edit")?;
    let stored = Stored::read(visit, name).await?;
    form.check_owner("monitors", &json!(stored.monitor)).await;
    Ok((form, stored))
}

async fn run(mut form: Form<'_>, mode: Mode<'_>) -> Page {
    let mut failure = None;
    if form.get("action") == oauth::LOGIN {
        match login::begin(&mut form, mode).await {
            Ok(response) => return Ok(response),
            Err(problem) => failure = Some(problem),
        }
    } else if form.visit.is_submission() && form.get("action") != "arguments" {
        match submit(&mut form, mode).await {
            Ok(Some((id, notice))) => return done(&format!("/ui/monitors/{id}"), notice),
            result => failure = result.err(),
        }
    }
    layout::declare(&mut form, mode).await?;
    let stored = mode.stored().map(|it| &it.spec);
    let header = format!("/headers/{}", credential::chosen_header(&form, stored));
    for error in failure.iter_mut().flat_map(|it| &mut it.errors) {
        if error.pointer.starts_with("/headers/") && error.pointer != header {
            error.detail += match mode {
                Mode::Add | Mode::Edit(_) => " under Edit as YAML",
                Mode::Clone(_) => " under Edit as YAML, after cloning with the same URL",
            };
        }
    }
    form.show(failure).await
}

/// Returns `stored` with the form's changes.
fn read(
    form: &mut Form<'_>,
    stored: Option<&MonitorDefinition>,
) -> Result<MonitorDefinition, Failure> {
    let url: TargetUrl = form
        .get("url")
        .parse()
        .map_err(|it| Failure::field("/url", format!("{it}")))?;
    let defaults = MonitorDefinition::new(url.clone());
    let mut spec = stored.unwrap_or(&defaults).clone();
    spec.url = url;
    spec.interval = form.read("interval")?.unwrap_or(defaults.interval);
    form.update_pairs("labels", &mut spec.labels)?;
    spec.display_name = form.text("display_name");
    spec.login_check = calls::choice(form, "login_check", spec.login_check);
    spec.widgets = form.get("widgets") == "true";
    spec.calls = calls::read(form, &spec.calls)?;
    calls::apply_error_results(form, &mut spec);
    advanced::apply(form, &mut spec)?;
    ignore::apply(form, &mut spec)?;
    credential::apply(form, &mut spec)?;
    Ok(spec)
}

/// Returns the name of a new monitor.
fn new_name(form: &Form<'_>, url: &TargetUrl) -> Result<MonitorId, Failure> {
    if let Some(name) = form.read("name")? {
        return Ok(name);
    }
    let shown = form.get("display_name").to_ascii_lowercase();
    let words = shown.split(|it: char| !it.is_ascii_alphanumeric());
    let mut name = Vec::from_iter(words.filter(|it| !it.is_empty())).join("-");
    name.truncate(63);
    Ok(name
        .trim_end_matches('-')
        .parse()
        .unwrap_or_else(|_| MonitorId::of_url(url)))
}

/// Replaces the markers in a clone with the original's secrets, under the rules of an edit.
/// [`clone`] has removed from `original` those that this key may not copy.
async fn copy_secrets(
    form: &Form<'_>,
    original: &Stored,
    spec: &mut MonitorDefinition,
) -> Result<(), Failure> {
    let current = form
        .visit
        .state()
        .store
        .monitor(&original.monitor.id)
        .await?;
    let current = current
        .filter(|it| {
            it.generation == form.generation() && it.generation == original.monitor.generation
        })
        .ok_or_else(|| Failure::new(StatusCode::PRECONDITION_FAILED, ""))?;
    let source = (!original.spec.secrets().is_empty()).then_some(&current.spec);
    spec.keep_secrets(source).map_err(|errors| Failure {
        errors: errors
            .into_iter()
            .flat_map(|it| Failure::field(&it.pointer, it.detail).errors)
            .collect(),
        ..Failure::new(StatusCode::UNPROCESSABLE_ENTITY, "")
    })
}

/// Saves the monitor and returns its name and a notice, or only runs a trial probe.
async fn submit(
    form: &mut Form<'_>,
    mode: Mode<'_>,
) -> Result<Option<(MonitorId, &'static str)>, Failure> {
    let mut draft = read(form, mode.stored().map(|it| &it.spec))?;
    let login = login::add_tokens(form, mode, &mut draft).await?;
    if form.get("action") == "continue" {
        return Ok(None);
    }
    let (id, generation, [tried, untried]) = match mode {
        Mode::Edit(it) => (
            it.monitor.id.clone(),
            form.generation(),
            ["saved", "saved-untried"],
        ),
        Mode::Add | Mode::Clone(_) => (new_name(form, &draft.url)?, 0, ["added", "added-untried"]),
    };
    let mut spec = draft.clone();
    if let Mode::Clone(original) = mode {
        copy_secrets(form, original, &mut spec).await?;
    }
    let is_trial = form.get("action") == "probe";
    let is_changed = !matches!(mode, Mode::Edit(it) if trial::is_same_request(&it.spec, &draft));
    let mut notice = tried;
    if form.get("action") == trial::SAVE_WITH_LONGER_TIMEOUTS {
        cold_start::lengthen(&mut spec);
        notice = untried;
    } else if is_trial || (is_changed && form.get("action") != trial::SAVE_ANYWAY) {
        apply(form, &id, &spec, generation, true).await?;
        if is_trial {
            return trial::run(form, mode.stored(), &draft).await.map(|_| None);
        }
        if trial::before_saving(form, mode.stored(), &draft).await? == Trial::Impossible {
            notice = untried;
        }
    }
    let request = apply(form, &id, &spec, generation, false);
    match login {
        Some(login) => login.save(request).await?,
        None => request.await?,
    };
    Ok(Some((id, notice)))
}

/// Stores a monitor if it has `generation`, which is 0 for a new one. The form shows the warnings.
pub(super) async fn apply(
    form: &mut Form<'_>,
    name: &MonitorId,
    spec: &MonitorDefinition,
    generation: u64,
    dry_run: bool,
) -> Result<AppliedMonitor, Failure> {
    let mut request = ApplyRequest::default();
    request.dry_run = dry_run;
    request.monitors.push(ApplyItem {
        name: name.clone(),
        spec: spec.written(),
        if_generation: Some(generation),
    });
    let mut outcome: ApplyOutcome =
        decode(form.visit.api.post("/apply", &json!(request)).await?).await?;
    if let Some(problem) = outcome.failure.map(|it| it.problem) {
        let status = StatusCode::from_u16(problem.status).map_err(Failure::internal)?;
        // The form of a clone has the original's generation, so it would report a stale edit.
        if status == StatusCode::PRECONDITION_FAILED
            && generation == 0
            && form.values.has("generation")
        {
            return Err(Failure::field(
                "/name",
                format!("The name {name} already exists. Choose another one."),
            ));
        }
        return Err(Failure {
            errors: problem.errors,
            ..Failure::new(status, problem.detail)
        });
    }
    let applied = outcome
        .monitors
        .pop()
        .ok_or_else(|| Failure::internal("the batch has no result"))?;

    // The monitor's page has those about the fleet, which this form cannot change.
    let monitor = model::Monitor {
        id: name.clone(),
        generation,
        spec: MonitorDefinition::clone(spec),
    };
    let hidden = weak_fleet_warnings(form.visit.state(), &monitor).await;
    let hidden = hidden.unwrap_or_default();
    let shown = applied.warnings.iter().map(|warning| &warning.detail);
    let shown = shown.filter(|detail| hidden.iter().all(|warning| warning.detail != **detail));
    form.content.warnings.extend(shown.cloned());
    Ok(applied)
}
