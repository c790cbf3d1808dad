//! The operations for the state of status pages.

use api_types::internal::ObservedPage;

use super::OK;
use crate::access::keys::Scope::Read;
use crate::api::operation::Operation;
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
    ]
}
