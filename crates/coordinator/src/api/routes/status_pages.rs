//! The operations for the state of status pages.

use api_types::ObservedPage;
use http::StatusCode;

use super::{NO_CONTENT, OK};
use crate::access::keys::Scope::{Admin, Read};
use crate::api::operation::{Body, Operation};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::AllMonitors;
use crate::api::status_pages;

pub(super) fn operations() -> Vec<Operation> {
    vec![
        Operation::get(
            "/api/v1/status-pages/{id}/status",
            Key(Read, AllMonitors),
            status_pages::status,
        )
        .named(
            "getStatusPageStatus",
            "Get a status page's URL and the states that it shows",
        )
        .response::<ObservedPage>(OK),
        Operation::delete(
            "/api/v1/status-pages/{id}/former-monitors/{monitor}",
            Key(Admin, AllMonitors),
            status_pages::remove_former_monitor,
        )
        .named(
            "removeFormerMonitor",
            "Remove the history of a monitor that has left a status page. Only this page changes.",
        )
        .response_with(NO_CONTENT, Body::Empty)
        .errors(&[StatusCode::CONFLICT]),
    ]
}
