//! The form that corrects or withdraws a public note.

use api_types::incidents::Incident;
use api_types::with_note_numbers;
use axum::Extension;
use axum::extract::Path;
use http::{Request, StatusCode};
use pages::Input;
use serde_json::json;

use super::typed_fields;
use crate::access::keys::Scope;
use crate::web::failure::Failure;
use crate::web::form::{Form, field};
use crate::web::visit::{Page, Visit, done};

pub(super) async fn edit(
    Extension(visit): Extension<Visit>,
    Path((id, number)): Path<(u64, usize)>,
) -> Page {
    let (parent, path) = (
        format!("/ui/incidents/{id}"),
        format!("/incidents/{id}/notes/{number}"),
    );
    let mut form = Form::new(
        &visit,
        Scope::Respond,
        &format!("/ui{path}"),
        "Correct a public note",
        (&parent, &format!("Incident {id}")),
    )?;
    let incident: Incident = visit.api.get(&format!("/incidents/{id}")).await?;
    let note = with_note_numbers(&incident.timeline)
        .into_iter()
        .find(|(own, _)| *own == Some(number));
    if note.is_none() && !visit.is_submission() {
        return Err(Failure::new(
            StatusCode::NOT_FOUND,
            "This note is not public.",
        ));
    }
    let stored = json!({ "generation": 1, "spec": { "text": note.map(|(_, it)| &it.text) } });
    form.start_with(typed_fields(&stored["spec"], &["text"]), 1);
    form.content.intro =
        "Status pages and their feeds change. Your timeline keeps the earlier text.";
    form.row([field("text", "Note", Input::Prose, "")]);
    form.content.buttons = vec![("save", "Save correction"), ("withdraw", "Withdraw note")];
    let stale = form.check_unchanged(&stored).err();
    if !visit.is_submission() || stale.is_some() {
        return form.show(stale).await;
    }
    let body = (form.get("action") != "withdraw").then(|| json!({ "text": form.get("text") }));
    let request = Request::builder().method(if body.is_some() { "PUT" } else { "DELETE" });
    match visit
        .api
        .send(request.uri(format!("/api/v1{path}")), body.as_ref())
        .await
    {
        Ok(_) => done(&parent, if body.is_some() { "saved" } else { "withdrawn" }),
        Err(failure) => form.show(Some(failure)).await,
    }
}
