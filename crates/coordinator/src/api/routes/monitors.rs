//! The operations that define, pause and delete monitors and read their verdicts.

use api_types::apply::{ApplyOutcome, ApplyRequest};
use api_types::credential::CredentialRequest;
use api_types::monitors::{Monitor, MonitorList, MonitorRequest};
use api_types::recipients::Recipients;
use api_types::status::Status;
use api_types::transitions::TransitionList;
use axum::extract::DefaultBodyLimit;
use axum::handler::Handler as _;
use http::StatusCode;
use model::MonitorDefinition;
use model::verdict::Verdict;
use serde_json::json;

use super::{CREATED, DRY_RUN, FULL, INVALID, NO_CONTENT, OK, OUTDATED, text};
use crate::access::keys::Scope::{Read, Write};
use crate::api::operation::{Body, Operation};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::{AllMonitors, CheckedByHandler, MonitorInPath};
use crate::api::query::{DEFAULT_LIMIT, QueryRule};
use crate::api::{apply, credential, monitors, recipients, status, statuses, transitions};

pub(super) fn definitions() -> [Operation; 6] {
    let path = "/api/v1/monitors/{id}";
    [
        Operation::get("/api/v1/monitors", Key(Read, AllMonitors), monitors::list)
            .named("listMonitors", "List the monitors. Secrets are redacted.")
            .paged()
            .with_label_filter()
            .query_param("source", "Include only the monitors of this source", text())
            .response::<MonitorList>(OK),
        Operation::post("/api/v1/monitors", Key(Write, AllMonitors), monitors::post)
            .named(
                "registerMonitor",
                "Create or replace a monitor. The default name is derived from the URL.",
            )
            .with_dry_run(DRY_RUN)
            .request_body::<MonitorRequest>()
            .response::<Monitor>(CREATED)
            .response::<Monitor>(OK)
            .with_etag()
            .errors(&[StatusCode::CONFLICT, OUTDATED, FULL]),
        Operation::get(path, Key(Read, MonitorInPath), monitors::show)
            .named("getMonitor", "Get a monitor. Secrets are redacted.")
            .response::<Monitor>(OK)
            .with_etag()
            .errors(&[INVALID]),
        Operation::put(path, Key(Write, MonitorInPath), monitors::put)
            .named(
                "putMonitor",
                "Create a monitor or replace its definition. An equivalent one changes nothing.",
            )
            .with_dry_run(DRY_RUN)
            .request_body::<MonitorDefinition>()
            .response::<Monitor>(CREATED)
            .response::<Monitor>(OK)
            .with_etag()
            .errors(&[StatusCode::CONFLICT, OUTDATED, FULL]),
        Operation::delete(path, Key(Write, MonitorInPath), monitors::delete)
            .named("deleteMonitor", "Delete a monitor and its verdicts.")
            .response_with(NO_CONTENT, Body::Empty)
            .errors(&[StatusCode::CONFLICT, INVALID]),
        Operation::put(
            "/api/v1/monitors/{id}/credential",
            Key(Write, MonitorInPath),
            credential::put,
        )
        .named(
            "putCredential",
            "Replace a monitor's OAuth credential, or accept its new issuer, without changing anything else.",
        )
        .request_body::<CredentialRequest>()
        .response_with(NO_CONTENT, Body::Empty),
    ]
}

fn list_statuses() -> Operation {
    Operation::get(
        "/api/v1/statuses",
        Key(Read, CheckedByHandler),
        statuses::list,
    )
    .named(
        "listStatuses",
        "List each monitor's verdict, scope and regional states.",
    )
    .query_param(
        "verdict",
        "Include only monitors with one of these verdicts",
        json!({ "type": "array", "items": { "type": "string", "enum": Verdict::ALL } }),
    )
    .query_param(
        "region",
        "Include only these regions, and only monitors that have a state in one of them",
        json!({ "type": "array", "items": text() }),
    )
    .with_label_filter()
    .query_param(
        "detail",
        "Add each monitor's full status, which changes with every probe",
        json!({ "type": "boolean", "default": false }),
    )
    .query_param(
        "limit",
        "Maximum number of monitors",
        json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": DEFAULT_LIMIT }),
    )
    .query_param("cursor", "The `next_cursor` of the previous page", text())
    .query_rules(&[QueryRule::AllowRepeated])
    .response::<statuses::Page>(OK)
    .response_with(StatusCode::NOT_MODIFIED, Body::Empty)
    .with_etag()
    .errors(&[StatusCode::BAD_REQUEST])
}

pub(super) fn states() -> [Operation; 4] {
    [
        list_statuses(),
        Operation::get(
            "/api/v1/monitors/{id}/status",
            Key(Read, MonitorInPath),
            status::monitor,
        )
        .named(
            "getStatus",
            "Get a monitor's verdict, its evidence and the state of each region.",
        )
        .response::<Status>(OK)
        .errors(&[INVALID]),
        Operation::get(
            "/api/v1/monitors/{id}/recipients",
            Key(Read, MonitorInPath),
            recipients::show,
        )
        .named(
            "getRecipients",
            "List the channels that a monitor's outage and warnings would reach, and whether they \
             work. Nothing is sent.",
        )
        .response::<Recipients>(OK)
        .errors(&[INVALID]),
        Operation::get(
            "/api/v1/monitors/{id}/transitions",
            Key(Read, MonitorInPath),
            transitions::list,
        )
        .named(
            "listTransitions",
            "List the most recent changes of a monitor's verdict, oldest first.",
        )
        .query_param(
            "limit",
            "Maximum number of transitions to return",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": 100 }),
        )
        .response::<TransitionList>(OK)
        .errors(&[INVALID]),
    ]
}

pub(super) fn batches_and_pauses() -> [Operation; 3] {
    let batch = apply::apply.layer(DefaultBodyLimit::max(apply::MAX_BODY_BYTES));
    [
        Operation::post("/api/v1/apply", Key(Write, CheckedByHandler), batch)
            .named(
                apply::OPERATION,
                "Create, replace and prune up to 100 monitors, and report what changed.",
            )
            .request_body::<ApplyRequest>()
            .response::<ApplyOutcome>(OK),
        Operation::post(
            "/api/v1/monitors/{id}/pause",
            Key(Write, MonitorInPath),
            monitors::pause,
        )
        .named(
            "pauseMonitor",
            "Pause a monitor. It is not probed and raises no alerts until it is resumed.",
        )
        .response::<Monitor>(OK)
        .with_etag()
        .errors(&[StatusCode::CONFLICT, INVALID]),
        Operation::post(
            "/api/v1/monitors/{id}/resume",
            Key(Write, MonitorInPath),
            monitors::resume,
        )
        .named("resumeMonitor", "Resume a paused monitor.")
        .response::<Monitor>(OK)
        .with_etag()
        .errors(&[StatusCode::CONFLICT, INVALID]),
    ]
}
