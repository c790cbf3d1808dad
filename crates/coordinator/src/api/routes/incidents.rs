//! The operations for incidents.

use api_types::failures::{IncidentDetail, NewFalseAlarm};
use api_types::incidents::{
    IncidentAction, IncidentList, IncidentResolution, NewIncident, NewNote,
};
use api_types::status_pages::{ChangedIncident, NoteCorrection};
use http::StatusCode;
use serde_json::json;

use super::{CREATED, OK};
use crate::access::keys::Scope::{Read, Respond};
use crate::api::incidents;
use crate::api::operation::Operation;
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::CheckedByHandler;
use crate::api::query::QueryRule;

pub(super) fn operations() -> Vec<Operation> {
    let (read, respond) = (Key(Read, CheckedByHandler), Key(Respond, CheckedByHandler));
    vec![
        list(),
        Operation::post("/api/v1/incidents", respond, incidents::create)
            .named("createIncident", "Open a manual incident, or start a drill")
            .request_body::<NewIncident>()
            .response::<ChangedIncident>(CREATED)
            .errors(&[StatusCode::NOT_FOUND, StatusCode::CONFLICT]),
        Operation::get("/api/v1/incidents/{id}", read, incidents::show)
            .named("getIncident", "Get an incident with its failures, timeline and deliveries")
            .response::<IncidentDetail>(OK),
        with_revision(Operation::post("/api/v1/incidents/{id}/ack", respond, incidents::acknowledge))
            .named(
                "acknowledgeIncident",
                "Acknowledge an incident. This stops reminders and escalation until a failure is new or worse.",
            )
            .without_monitors()
            .optional_request_body::<IncidentAction>()
            .response::<ChangedIncident>(OK)
            .errors(&[StatusCode::CONFLICT]),
        Operation::post("/api/v1/incidents/{id}/notes", respond, incidents::note)
            .named("addIncidentNote", "Add a private or public note to an incident")
            .request_body::<NewNote>()
            .response::<ChangedIncident>(OK)
            .errors(&[StatusCode::CONFLICT]),
        Operation::put("/api/v1/incidents/{id}/notes/{number}", respond, incidents::correct_note)
            .named("correctIncidentNote", "Correct a public note. All notes are numbered from 1.")
            .request_body::<NoteCorrection>()
            .response::<ChangedIncident>(OK),
        Operation::delete("/api/v1/incidents/{id}/notes/{number}", respond, incidents::withdraw_note)
            .named("withdrawIncidentNote", "Make a public note private")
            .response::<ChangedIncident>(OK),
        Operation::put("/api/v1/incidents/{id}/false-alarm", respond, incidents::mark_false_alarm)
            .named("markFalseAlarm", "Remove an ended incident and its downtime from status pages, reports and SLOs")
            .request_body::<NewFalseAlarm>()
            .response::<IncidentDetail>(OK)
            .errors(&[StatusCode::CONFLICT]),
        Operation::delete("/api/v1/incidents/{id}/false-alarm", respond, incidents::unmark_false_alarm)
            .named("unmarkFalseAlarm", "Count an incident and its downtime again")
            .response::<IncidentDetail>(OK),
        with_revision(Operation::post("/api/v1/incidents/{id}/resolve", respond, incidents::resolve))
            .named(
                "resolveIncident",
                "Resolve an incident. It reopens if its problem outlasts the snooze or gets worse.",
            )
            .optional_request_body::<IncidentResolution>()
            .response::<ChangedIncident>(OK)
            .errors(&[StatusCode::CONFLICT]),
    ]
}

fn with_revision(operation: Operation) -> Operation {
    operation
        .query_param(
            "revision",
            "The `revision` of the incident that the user has seen. A member that joined later alerts, unless a message has announced it. Without it, the response covers every member",
            json!({ "type": "integer", "minimum": 0 }),
        )
        .query_rules(&[QueryRule::IgnoreUnknown, QueryRule::AllowRepeated])
}

fn list() -> Operation {
    let text = || json!({ "type": "string" });
    let time = || json!({ "type": "string", "format": "date-time" });
    Operation::get(
        "/api/v1/incidents",
        Key(Read, CheckedByHandler),
        incidents::list,
    )
    .named("listIncidents", "List incidents, newest first")
    .query_param("monitor", "Only incidents of this monitor", text())
    .query_param(
        "state",
        "Only these states, separated by commas: `open`, `acknowledged` or `resolved`",
        text(),
    )
    .query_param("search", "Only incidents whose title, summary, monitors, timeline or failing responses contain all these words. A page can be short.", json!({ "type": "string" }))
.query_param("severity", "Only incidents whose highest severity was this one.", json!({ "type": "string", "enum": ["warning", "critical"] }))
.query_param("kind", "Only these kinds, separated by commas", text())
    .query_param(
        "from",
        "Omit incidents that were resolved before this time",
        time(),
    )
    .query_param("to", "Omit incidents that began after this time", time())
    .query_param(
        "limit",
        "Maximum number of incidents. Default: 100.",
        json!({ "type": "integer", "minimum": 1, "maximum": 1000 }),
    )
    .query_param(
        "after",
        "The `next_after` of the previous page",
        json!({ "type": "integer", "minimum": 0 }),
    )
    .response::<IncidentList>(OK)
    .errors(&[StatusCode::BAD_REQUEST])
}
