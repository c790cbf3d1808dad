//! Actions on the monitors that are selected in the overview. Each monitor gets its own API call,
//! with its own permission check and audit entry, and one failure does not stop the others.

use std::collections::{BTreeMap, BTreeSet};

use api_types::Dependents;
use api_types::apply::{ApplyItem, ApplyOutcome, ApplyRequest};
use api_types::monitors::Monitor;
use axum::Extension;
use axum::response::{IntoResponse as _, Redirect};
use http::{Request, StatusCode};
use model::MonitorId;
use pages::overview::PAGE_SIZE;
use pages::{Input, Item};
use serde_json::json;

use super::client::{decode, with_query};
use super::failure::Failure;
use super::form::typed::{joined, joined_pairs};
use super::form::{Form, field};
use super::overview::PARAMETERS;
use super::visit::{Page, Visit};
use crate::access::keys::Scope;

type Names = BTreeSet<MonitorId>;

enum Change {
    Pause,
    Resume,
    Label(Labels),
    Delete,
}

#[derive(Default)]
struct Labels {
    set: BTreeMap<String, String>,
    remove: Vec<String>,
}

pub(super) async fn submit(Extension(visit): Extension<Visit>) -> Page {
    let [action, back] = ["/ui/bulk", "/ui"].map(|path| visit.url(path, &PARAMETERS));
    let mut form = Form::new(
        &visit,
        Scope::Write,
        &action,
        "Change monitors",
        (&back, "Overview"),
    )?;
    let names: Names = form.read_list("monitors")?;
    // The whole form counts as one request towards the key's rate limit.
    if !(1..=PAGE_SIZE).contains(&names.len()) {
        let detail = format!("Select from 1 to {PAGE_SIZE} monitors in the overview.");
        return form.show(Some(Failure::bad_request(detail))).await;
    }
    form.content
        .hidden
        .push(("monitors".to_owned(), joined(&names)));
    let change = match visit.form.get("action") {
        "pause" => Change::Pause,
        "resume" => Change::Resume,
        "label" => return ask_for_labels(form, &names, None).await,
        "save-labels" => match Labels::read(&form) {
            Ok(labels) => Change::Label(labels),
            Err(failure) => return ask_for_labels(form, &names, Some(failure)).await,
        },
        "maintenance" => {
            let url = with_query("/ui/maintenance/new", &[("monitors", &joined(&names))]);
            return Ok(Redirect::to(&url).into_response());
        }
        "delete" => return confirm_deletion(form, &names).await,
        "confirm-delete" => Change::Delete,
        _ => {
            return Err(Failure::field(
                "/action",
                "Use one of the overview's buttons.",
            ));
        }
    };
    run(form, &names, &change).await
}

fn count(names: &Names) -> String {
    match names.len() {
        1 => "1 monitor".to_owned(),
        count => format!("{count} monitors"),
    }
}

fn item(name: &MonitorId, text: String) -> Item {
    (name.to_string(), text, Vec::new())
}

/// Reads the resources that can use a monitor, as far as the key may.
pub(super) async fn dependents(visit: &Visit) -> Result<Dependents, Failure> {
    Ok(Dependents {
        pages: visit.api.find("/status-pages").await?,
        slos: visit.api.find("/slos").await?,
        routes: visit.api.find("/routes").await?,
    })
}

async fn confirm_deletion(mut form: Form<'_>, names: &Names) -> Page {
    let (dependents, mut items) = (dependents(form.visit).await?, Vec::new());
    for name in names {
        let text = match form.visit.api.get(&format!("/monitors/{name}")).await {
            Ok(monitor) => {
                let uses = dependents.warnings(&monitor).into_iter();
                form.content.warnings.extend(uses.map(|it| it + "."));
                form.visit.display_name(name.as_str()).unwrap_or_default()
            }
            Err(failure) => failure.message(),
        };
        items.push(item(name, text));
    }
    form.content.title = format!("Delete {}?", count(names));
    form.content.intro = "This also deletes each monitor's credential and verdicts, and closes its alerts. A pause would keep them.";
    form.content.lists = vec![("Monitors to delete", "", items)];
    form.content.buttons = vec![("confirm-delete", "Delete")];
    form.show(None).await
}

async fn ask_for_labels(mut form: Form<'_>, names: &Names, failure: Option<Failure>) -> Page {
    form.content.title = format!("Label {}", count(names));
    form.content.intro =
        "Other labels stay as they are. Labels can decide which routes and SLOs apply.";
    let hint = format!("Such as team=docs, env=prod. Applies to {}.", joined(names));
    form.row([
        field("labels", "Set labels", Input::Text, &hint),
        field(
            "remove",
            "Remove labels",
            Input::Text,
            "Names, separated by commas.",
        ),
    ]);
    form.content.buttons = vec![("save-labels", "Save labels")];
    form.show(failure).await
}

/// Changes each monitor and shows the results. If all fail, the page has the first failure's status.
async fn run(mut form: Form<'_>, names: &Names, change: &Change) -> Page {
    let (mut changed, mut failed, mut status) = (Vec::new(), Vec::new(), None);
    for name in names {
        match change.apply(form.visit, name).await {
            Ok(note) => changed.push(item(name, note)),
            Err(failure) => {
                status = status.or(Some(failure.status));
                failed.push(item(name, failure.message()));
            }
        }
    }
    let verb = match change {
        Change::Pause => "Paused",
        Change::Resume => "Resumed",
        Change::Label(_) => "Labelled",
        Change::Delete => "Deleted",
    };
    let failure = status
        .filter(|_| changed.is_empty())
        .map(|it| Failure::new(it, "No monitor was changed."));
    if matches!(change, Change::Label(_)) {
        // A label can move a monitor out of its route.
        let uncovered = super::setup::coverage::warning(form.visit).await;
        form.content.warnings.extend(uncovered.unwrap_or_default());
    }
    form.content.title = format!("{verb} {} of {}", changed.len(), count(names));
    form.content.lists = vec![("Not changed", "", failed), (verb, "", changed)];
    form.content.lists.retain(|(.., items)| !items.is_empty());
    form.content.links = vec![(form.content.parent.0.clone(), "Back to the overview")];
    form.show(failure).await
}

impl Change {
    /// Changes one monitor. Returns the text to show below its name.
    async fn apply(&self, visit: &Visit, name: &MonitorId) -> Result<String, Failure> {
        let path = format!("/api/v1/monitors/{name}");
        let request = match self {
            Self::Pause => Request::post(path + "/pause"),
            Self::Resume => Request::post(path + "/resume"),
            Self::Delete => Request::delete(path),
            Self::Label(labels) => return labels.apply(visit, name).await,
        };
        visit.api.send(request, None).await?;
        Ok(String::new())
    }
}

impl Labels {
    fn read(form: &Form<'_>) -> Result<Self, Failure> {
        let mut labels = Self::default();
        form.update_pairs("labels", &mut labels.set)?;
        labels.remove = form.read_list("remove")?;
        if labels.remove.iter().any(|it| it.contains('=')) {
            return Err(Failure::field("/remove", "Give only names, such as team."));
        }
        if labels.set.is_empty() && labels.remove.is_empty() {
            return Err(Failure::field(
                "/labels",
                "Give a label to set or to remove.",
            ));
        }
        Ok(labels)
    }

    /// Changes the labels of one monitor, and describes those that it then has.
    async fn apply(&self, visit: &Visit, name: &MonitorId) -> Result<String, Failure> {
        let monitor: Monitor = visit.api.get(&format!("/monitors/{name}")).await?;
        let mut spec = monitor
            .definition()
            .ok_or_else(|| Failure::internal("the monitor's definition cannot be read"))?;
        spec.labels.retain(|it, _| !self.remove.contains(it));
        spec.labels.extend(self.set.clone());
        let mut request = ApplyRequest::default();
        request.monitors.push(ApplyItem {
            name: name.clone(),
            spec: spec.written(),
            if_generation: Some(monitor.generation),
        });
        let outcome: ApplyOutcome =
            decode(visit.api.post("/apply", &json!(request)).await?).await?;
        if let Some(problem) = outcome.failure.map(|it| it.problem) {
            let status = StatusCode::from_u16(problem.status).map_err(Failure::internal)?;
            return Err(Failure {
                errors: problem.errors,
                ..Failure::new(status, problem.detail)
            });
        }
        let note = monitor
            .source
            .map(|it| format!(" (until the next apply of the source {it})"));
        Ok(joined_pairs(&spec.labels) + &note.unwrap_or_default())
    }
}
