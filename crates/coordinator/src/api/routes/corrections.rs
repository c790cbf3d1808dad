//! The operations that correct or erase the past.

use api_types::{DeclaredCorrection, DeclaredCorrections, NewCorrection};
use http::StatusCode;

use super::{CREATED, INVALID, NO_CONTENT, OK, text};
use crate::access::keys::Scope::{Admin, Read, Respond};
use crate::api::corrections;
use crate::api::operation::{Body, Operation};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::{CheckedByHandler, MonitorInPath};

pub(super) fn operations() -> [Operation; 4] {
    let (path, respond) = ("/api/v1/corrections", Key(Respond, CheckedByHandler));
    [
        Operation::get(path, Key(Read, CheckedByHandler), corrections::list)
            .named("listCorrections", "List the corrections of the past.")
            .query_param("monitor", "Only those of this monitor", text())
            .response::<DeclaredCorrections>(OK)
            .errors(&[StatusCode::BAD_REQUEST]),
        Operation::post(path, respond, corrections::declare)
            .named(
                "declareCorrection",
                "Declare maintenance or an outage for a past time. It sends no alert.",
            )
            .request_body::<NewCorrection>()
            .response::<DeclaredCorrection>(CREATED)
            .errors(&[StatusCode::NOT_FOUND, StatusCode::CONFLICT]),
        Operation::delete("/api/v1/corrections/{id}", respond, corrections::withdraw)
            .named(
                "withdrawCorrection",
                "Withdraw a correction, which restores the earlier figures.",
            )
            .response_with(NO_CONTENT, Body::Empty),
        Operation::delete(
            "/api/v1/monitors/{id}/record",
            Key(Admin, MonitorInPath),
            corrections::erase_record,
        )
        .named(
            "eraseRecord",
            "Erase the record of a deleted monitor. This cannot be undone.",
        )
        .response_with(NO_CONTENT, Body::Empty)
        .errors(&[StatusCode::CONFLICT, INVALID]),
    ]
}
