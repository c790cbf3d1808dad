//! The operations for channels, routes, SLOs and status pages.

use api_types::resources::{
    APPLY_PATH, Resource, ResourceBatch, ResourceOutcome, StoredChannels, StoredRoutes, StoredSlos,
    StoredStatusPages,
};
use axum::Extension;
use axum::extract::DefaultBodyLimit;
use axum::handler::Handler as _;
use http::StatusCode;
use resource::{Channel, Kind, RouteSpec, SloSpec, StatusPageSpec};
use schemars::JsonSchema;

use super::{CREATED, DRY_RUN, FULL, NO_CONTENT, OK, OUTDATED, text};
use crate::access::keys::Scope::{Admin, Read, Write};
use crate::api::operation::{Body, Operation};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::{AllMonitors, CheckedByHandler};
use crate::api::resources::{self, batch};

pub(super) fn operations() -> Vec<Operation> {
    let mut all = Vec::from(of_kind::<Channel, StoredChannels>(
        Kind::Channel,
        "/api/v1/channels/{id}",
        ["listChannels", "getChannel"],
        [
            "List the notification channels. Secrets are redacted.",
            "Get a notification channel. Secrets are redacted.",
            "Create or replace a channel. A secret with the value `(hidden)` keeps its stored value.",
            "Delete a channel that no route uses.",
        ],
    ));
    all.extend(of_kind::<RouteSpec, StoredRoutes>(
        Kind::Route,
        "/api/v1/routes/{id}",
        ["listRoutes", "getRoute"],
        [
            "List the notification routes.",
            "Get a notification route.",
            "Create or replace a route. Its channels and monitors must exist.",
            "Delete a route. Without any routes, every channel receives incidents, and only critical ones trigger PagerDuty.",
        ],
    ));
    all.extend(of_kind::<SloSpec, StoredSlos>(
        Kind::Slo,
        "/api/v1/slos/{id}",
        ["listSlos", "getSlo"],
        [
            "List the definitions of the SLOs.",
            "Get the definition of an SLO.",
            "Create or replace an SLO. Its monitors must exist.",
            "Delete an SLO.",
        ],
    ));
    all.extend(of_kind::<StatusPageSpec, StoredStatusPages>(
        Kind::StatusPage,
        "/api/v1/status-pages/{id}",
        ["listStatusPages", "getStatusPage"],
        [
            "List the definitions of the status pages.",
            "Get the definition of a status page.",
            "Create or replace a status page. Its monitors must exist.",
            "Delete a status page.",
        ],
    ));
    let handler = batch::apply.layer(DefaultBodyLimit::max(batch::MAX_BODY_BYTES));
    let summary = "Create, replace and prune channels, routes, SLOs and status pages in one \
                   transaction. All kinds except SLOs require the scope `admin`.";
    let apply = Operation::post(APPLY_PATH, Key(Write, CheckedByHandler), handler)
        .named("applyResources", summary);
    all.push(
        apply
            .request_body::<ResourceBatch>()
            .response::<ResourceOutcome>(OK),
    );
    all
}

/// Returns the operations of one kind, whose spec is `S` and whose list is `L`.
fn of_kind<S: JsonSchema, L: JsonSchema>(
    kind: Kind,
    path: &'static str,
    [list_id, get_id]: [&'static str; 2],
    [list, get, put, delete]: [&'static str; 4],
) -> [Operation; 4] {
    let [put_id, delete_id] = crate::resources::audit::actions(kind);
    let (read, change) = match kind {
        Kind::Slo => (Key(Read, CheckedByHandler), Key(Write, CheckedByHandler)),
        Kind::Channel | Kind::Route | Kind::StatusPage => {
            (Key(Read, AllMonitors), Key(Admin, AllMonitors))
        }
    };
    [
        Operation::get(kind.path(), read, resources::list.layer(Extension(kind)))
            .named(list_id, list)
            .paged()
            .query_param(
                "source",
                "Include only the resources of this source",
                text(),
            )
            .response::<L>(OK),
        Operation::get(path, read, resources::show.layer(Extension(kind)))
            .named(get_id, get)
            .response::<Resource<S>>(OK)
            .with_etag(),
        Operation::put(path, change, resources::put.layer(Extension(kind)))
            .named(put_id, put)
            .with_dry_run(DRY_RUN)
            .request_body::<S>()
            .response::<Resource<S>>(CREATED)
            .response::<Resource<S>>(OK)
            .with_etag()
            .errors(&[StatusCode::CONFLICT, OUTDATED, FULL]),
        Operation::delete(path, change, resources::delete.layer(Extension(kind)))
            .named(delete_id, delete)
            .with_dry_run("Check the request without deleting anything")
            .response_with(NO_CONTENT, Body::Empty)
            .errors(&[StatusCode::CONFLICT]),
    ]
}
