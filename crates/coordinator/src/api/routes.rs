//! The table of all API operations, from which the router and the OpenAPI document are built.

mod access;
mod corrections;
mod deliveries;
mod deploys;
mod hooks;
mod incidents;
mod maintenance;
mod monitors;
mod probes;
mod reports;
mod resources;
mod server_logins;
mod sessions;
mod slos;
mod status_pages;

use std::time::Duration;

use api_types::agents::{AgentListDetail, Token, TokenRequest};
use api_types::contract::{ApprovalRequest, LockFile};
use api_types::health::{Health, MonitorsDir};
use api_types::peers::PeerMatrix;
use api_types::summary::Summary;
use api_types::{Installer, ObservedHistory, RetainedEvidence, ReviewedContract, ToolHistory};
use http::StatusCode;
use serde_json::{Map, Value, json};
use telemetry::exposition::Format;

use super::operation::{Body, Operation};
use super::policy::Auth::{Key, Public};
use super::policy::Restriction::{AllMonitors, CheckedByHandler, MonitorInPath};
use super::{
    agents, backup, contract, enrolment, evidence, health, history, openapi, peers, summary,
};
use crate::access::keys::Scope::{Admin, Agents, Read, Write};

/// Media types of `/metrics`.
const METRICS: &[&str] = &[
    Format::OpenMetrics.content_type(),
    Format::Protobuf.content_type(),
];

const OK: StatusCode = StatusCode::OK;
const CREATED: StatusCode = StatusCode::CREATED;
const NO_CONTENT: StatusCode = StatusCode::NO_CONTENT;
/// The status for an invalid monitor name.
const INVALID: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;
/// The status for reaching the maximum number of monitors, keys or tokens.
const FULL: StatusCode = StatusCode::INSUFFICIENT_STORAGE;
/// The status for an `If-Match` or `If-None-Match` header that does not hold.
const OUTDATED: StatusCode = StatusCode::PRECONDITION_FAILED;

const DRY_RUN: &str =
    "Validate the request and report its effect in `dry_run`, without changing anything";

/// Returns all operations. `/metrics` needs no API key if `open_metrics` is set.
pub(super) fn operations(open_metrics: bool) -> Vec<Operation> {
    let mut all = Vec::from(monitors::definitions());
    all.extend(monitors::states());
    all.push(super::changes::operation());
    all.extend(monitors::batches_and_pauses());
    all.extend(results());
    all.extend(maintenance::operations());
    all.extend(corrections::operations());
    all.extend(probes::operations());
    all.extend(server_logins::operations());
    all.extend(super::traces::operations());
    all.extend(contracts());
    all.extend(resources::operations());
    all.extend(incidents::operations());
    all.extend(deliveries::operations());
    all.extend(reports::operations());
    all.extend(slos::operations());
    all.extend(deploys::markers());
    all.extend(deploys::gates());
    all.extend(hooks::operations());
    all.extend(status_pages::operations());
    all.extend(sessions::operations());
    all.extend(mesh());
    all.extend(access::agent_trust());
    all.extend(access::keys_and_audit());
    all.extend(coordinator(open_metrics));
    all.push(super::front::health_operation());
    all
}

fn text() -> Value {
    json!({ "type": "string" })
}

fn tool_latency() -> Operation {
    let time = || json!({ "type": "string", "format": "date-time" });
    Operation::get(
        "/api/v1/monitors/{id}/tool-latency",
        Key(Read, MonitorInPath),
        history::tool_latency,
    )
    .named(
        "getToolLatency",
        "Compare the latency of each tool that a monitor calls with the previous period.",
    )
    .query_param(
        "from",
        "Start of the period. Default: one hour before `to`.",
        time(),
    )
    .query_param("to", "End of the period. Default: now.", time())
    .response::<ToolHistory>(OK)
    .errors(&[INVALID])
}

/// Returns the operations that read past probe results.
fn results() -> [Operation; 3] {
    let time = || json!({ "type": "string", "format": "date-time" });
    [
        Operation::get(
            "/api/v1/monitors/{id}/history",
            Key(Read, MonitorInPath),
            history::history,
        )
        .named(
            "getHistory",
            "Get a monitor's probe success, result counts and latencies over time.",
        )
        .query_param(
            "from",
            "Start of the range. Default: one day before `to`, or 200 steps if that is \
             shorter.",
            time(),
        )
        .query_param("to", "End of the range. Default: now.", time())
        .query_param(
            "step",
            "Length of each interval in whole minutes, hours or days, such as `5m`, `1h` or \
             `1d`, up to `366d`. Default: a step that gives at most about 200 points.",
            json!({ "type": "string", "pattern": "^[0-9]+[mhd]$" }),
        )
        .query_param(
            "region",
            "Include only this region. Default: all regions.",
            text(),
        )
        .query_param(
            "phases",
            "Include the latency of each phase of each probe step. Only hourly and daily \
             rollups have this data.",
            json!({ "type": "boolean", "default": false }),
        )
        .response::<ObservedHistory>(OK)
        .errors(&[INVALID]),
        tool_latency(),
        Operation::get(
            "/api/v1/monitors/{id}/evidence",
            Key(Read, MonitorInPath),
            evidence::list,
        )
        .named(
            "listEvidence",
            "List the stored results of a monitor's probes, one page at a time.",
        )
        .query_param(
            "from",
            "Include only probes that started at or after this time",
            time(),
        )
        .query_param(
            "to",
            "Include only probes that started before this time",
            time(),
        )
        .query_param("after", "The `next` value of the previous page", text())
        .response::<RetainedEvidence>(OK)
        .errors(&[INVALID]),
    ]
}

fn contracts() -> [Operation; 3] {
    [
        Operation::get(
            "/api/v1/monitors/{id}/contract",
            Key(Read, MonitorInPath),
            contract::show,
        )
        .named(
            "getContract",
            "Get a monitor's contract, the lists that agents see, and the differences.",
        )
        .response::<ReviewedContract>(OK)
        .errors(&[INVALID]),
        Operation::get(
            "/api/v1/monitors/{id}/contract/surfaces/{fingerprint}",
            Key(Read, MonitorInPath),
            contract::surface,
        )
        .named(
            "getSurface",
            "Get the tool list with this fingerprint, as a lock file.",
        )
        .response::<LockFile>(OK)
        .errors(&[INVALID, StatusCode::INTERNAL_SERVER_ERROR]),
        Operation::post(
            "/api/v1/monitors/{id}/contract/approve",
            Key(Write, MonitorInPath),
            contract::approve,
        )
        .named(
            "approveSurface",
            "Approve a tool list that an agent has seen, and pin it.",
        )
        .query(contract::approval_query())
        .request_body::<ApprovalRequest>()
        .response::<ReviewedContract>(OK)
        .errors(&[StatusCode::CONFLICT]),
    ]
}

/// Returns the operations that list, enrol and revoke agents.
fn mesh() -> [Operation; 5] {
    [
        Operation::get("/api/v1/agents", Key(Read, AllMonitors), agents::list)
            .named("listAgents", "List all agents and their current state.")
            .paged()
            .with_label_filter()
            .response::<AgentListDetail>(OK),
        Operation::get("/api/v1/peers", Key(Read, AllMonitors), peers::matrix)
            .named(
                "listPeers",
                "List the network paths between agents, with their latency and loss.",
            )
            .response::<PeerMatrix>(OK),
        Operation::post(
            "/api/v1/agents/{id}/revoke",
            Key(Agents, AllMonitors),
            enrolment::revoke,
        )
        .named(
            "revokeAgent",
            "Revoke an agent. It needs a new enrolment token to rejoin.",
        )
        .response_with(NO_CONTENT, Body::Empty),
        Operation::get(
            "/api/v1/installer",
            Key(Agents, AllMonitors),
            super::downloads::installer,
        )
        .named(
            "getInstaller",
            "Get the URL and the checksum of the agent's install script.",
        )
        .response::<Installer>(OK)
        .errors(&[StatusCode::NOT_FOUND]),
        Operation::post(
            "/api/v1/tokens",
            Key(Agents, AllMonitors),
            enrolment::create_token,
        )
        .named(
            "createToken",
            "Create a single-use token that enrols one agent.",
        )
        .request_body::<TokenRequest>()
        .response::<Token>(CREATED)
        .errors(&[
            StatusCode::CONFLICT,
            StatusCode::INTERNAL_SERVER_ERROR,
            FULL,
        ]),
    ]
}

/// Returns the operations that concern the coordinator itself.
fn coordinator(open_metrics: bool) -> [Operation; 8] {
    let metrics_auth = if open_metrics {
        Public
    } else {
        Key(Read, AllMonitors)
    };
    let metrics = Operation::get("/metrics", metrics_auth, super::scraping::metrics)
        .named(
            "getMetrics",
            "Get the metrics of the coordinator, agents and monitors.",
        )
        .query(super::scraping::query_spec())
        .response_with(OK, Body::Text(METRICS))
        .errors(&[StatusCode::BAD_REQUEST, StatusCode::INTERNAL_SERVER_ERROR]);
    [
        Operation::post("/api/v1/backup", Key(Admin, AllMonitors), backup::create)
            .named(
                "makeBackup",
                "Download a snapshot of all stored data as a tar archive. `parallax backup` \
                 verifies and stores it.",
            )
            .response_with(OK, Body::Text(&[backup::TAR]))
            .errors(&[StatusCode::CONFLICT]),
        Operation::get(
            "/api/v1/monitors-dir",
            Key(Read, AllMonitors),
            health::monitors_dir,
        )
        .named(
            "getMonitorsDir",
            "Get the state of the monitors directory and any errors in its files.",
        )
        .response::<MonitorsDir>(OK)
        .errors(&[StatusCode::NOT_FOUND]),
        Operation::get("/api/v1/openapi.json", Public, openapi::show)
            .named("getDocument", "Get this OpenAPI document.")
            .response::<Map<String, Value>>(OK),
        metrics,
        Operation::get("/api/v1/summary", Public, summary::summary)
            .named(
                "getSummary",
                "Get all verdicts without an API key. Requires `--public-summary`.",
            )
            .response::<Summary>(OK)
            .errors(&[StatusCode::NOT_FOUND]),
        Operation::get("/livez", Public, health::live)
            .named("isAlive", "Check that the coordinator process responds.")
            .unlimited()
            .response_with(OK, Body::Empty),
        Operation::get("/readyz", Public, health::ready)
            .named(
                "isReady",
                "Check that the coordinator is ready to serve requests.",
            )
            .unlimited()
            .response_with(OK, Body::Empty)
            .errors(&[StatusCode::SERVICE_UNAVAILABLE]),
        Operation::get("/health", Public, health::health)
            .named(
                "getHealth",
                "Get the coordinator's own health. Failing targets do not affect it.",
            )
            .response::<Health>(OK),
    ]
}
