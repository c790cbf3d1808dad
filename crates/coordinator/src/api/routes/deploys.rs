//! The operations for deploy markers and gates.

use api_types::deploys::{Deploy, DeployDetail, DeployList, DeployRequest};
use api_types::gates::{Gate, GateList, GateOverrideRequest, GateRequest};
use http::StatusCode;
use serde_json::json;

use super::{CREATED, OK};
use crate::access::keys::Scope::{self, Read, Respond};
use crate::api::deploys;
use crate::api::operation::Operation;
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::CheckedByHandler;
use crate::api::query::QueryRule;

pub(super) fn markers() -> [Operation; 3] {
    [
        Operation::post(
            "/api/v1/deploys",
            Key(Scope::Deploy, CheckedByHandler),
            deploys::create,
        )
        .named(
            "createDeploy",
            "Record a deploy. Repeating the key of the monitors' latest deploy updates it.",
        )
        .request_body::<DeployRequest>()
        .response::<Deploy>(CREATED)
        .response::<Deploy>(OK)
        .errors(&[StatusCode::NOT_FOUND]),
        filtered(Operation::get(
            "/api/v1/deploys",
            Key(Read, CheckedByHandler),
            deploys::list,
        ))
        .named("listDeploys", "List the deploys, newest first.")
        .response::<DeployList>(OK),
        Operation::get(
            "/api/v1/deploys/{id}",
            Key(Read, CheckedByHandler),
            deploys::show,
        )
        .named(
            "getDeploy",
            "Get a deploy with the error rate and latency before and after it, by region.",
        )
        .response::<DeployDetail>(OK),
    ]
}

pub(super) fn gates() -> [Operation; 4] {
    [
        Operation::post(
            "/api/v1/gates",
            Key(Scope::Deploy, CheckedByHandler),
            deploys::start_gate,
        )
        .named(
            "startGate",
            "Start a gate. Repeating its monitor and key returns the same gate until 5 minutes \
             after its decision.",
        )
        .query_param(
            "deploy_timeout",
            "How long a new gate waits for a `running` deploy before it is inconclusive, at most \
             `2h`. Default: it starts to judge 10 minutes after the deploy began.",
            json!({ "type": "string" }),
        )
        .query_param(
            "after_rollout",
            "Whether the caller has finished the rollout of the `deploy` that it names. A new gate then \
             judges the server at once, whatever version it reports. Default: false.",
            json!({ "type": "boolean" }),
        )
        .query_rules(&[QueryRule::IgnoreUnknown])
        .request_body::<GateRequest>()
        .response::<Gate>(CREATED)
        .response::<Gate>(OK)
        .errors(&[StatusCode::NOT_FOUND]),
        filtered(Operation::get(
            "/api/v1/gates",
            Key(Read, CheckedByHandler),
            deploys::list_gates,
        ))
        .named("listGates", "List the gates, newest first.")
        .query_param(
            "deploy",
            "Include only the gates of these deploys: up to 100 IDs, separated by commas",
            json!({ "type": "string" }),
        )
        .response::<GateList>(OK),
        Operation::get(
            "/api/v1/gates/{id}",
            Key(Read, CheckedByHandler),
            deploys::show_gate,
        )
        .named("getGate", "Get a gate with its decision and evidence.")
        .query_param(
            "wait",
            "How long to wait for the decision of a pending gate, such as `25s`, which is the \
             maximum. Default: no wait.",
            json!({ "type": "string" }),
        )
        .query_rules(&[QueryRule::AllowRepeated])
        .waits()
        .response::<Gate>(OK),
        Operation::post(
            "/api/v1/gates/{id}/override",
            Key(Respond, CheckedByHandler),
            deploys::override_gate,
        )
        .named("overrideGate", "Set the decision of a gate, and stop it.")
        .request_body::<GateOverrideRequest>()
        .response::<Gate>(OK),
    ]
}

/// Declares the query parameters of a list of deploys or gates.
fn filtered(operation: Operation) -> Operation {
    let time = json!({ "type": "string", "format": "date-time" });
    operation
        .query_param(
            "monitor",
            "Include only this monitor",
            json!({ "type": "string" }),
        )
        .query_param("from", "Earliest time, inclusive", time.clone())
        .query_param("to", "Latest time, inclusive", time)
        .query_param(
            "limit",
            "Maximum number of items. Default: 100.",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000 }),
        )
        .query_param(
            "after",
            "The `next_after` of the previous page",
            json!({ "type": "integer", "minimum": 1 }),
        )
        .errors(&[StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND])
}
