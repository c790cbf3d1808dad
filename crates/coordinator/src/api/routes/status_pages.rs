//! The operations for the state of status pages.

use api_types::status_pages::StatusPageStatus;

use super::OK;
use crate::api::operation::Operation;
use crate::api::status_pages;

pub(super) fn operations() -> Vec<Operation> {
    vec![
        Operation::get("/api/v1/status-pages/{id}/status", status_pages::status)
            .named(
                "getStatusPageStatus",
                "Get a status page's URL and the states that it shows",
            )
            .response::<StatusPageStatus>(OK),
    ]
}
