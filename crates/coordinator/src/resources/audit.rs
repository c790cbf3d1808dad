//! Describes the changes of resources for the audit log.

use http::StatusCode;
use resource::{Action, Effect, Kind};

use crate::access::audit::Call;

/// Returns the operation IDs that create or replace, and that delete, a resource.
pub(crate) const fn actions(kind: Kind) -> [&'static str; 2] {
    match kind {
        Kind::Channel => ["putChannel", "deleteChannel"],
        Kind::Route => ["putRoute", "deleteRoute"],
        Kind::Slo => ["putSlo", "deleteSlo"],
        Kind::StatusPage => ["putStatusPage", "deleteStatusPage"],
    }
}

pub(crate) const fn status_of(action: Action) -> StatusCode {
    match action {
        Action::Created => StatusCode::CREATED,
        Action::Changed | Action::Unchanged => StatusCode::OK,
        Action::Deleted => StatusCode::NO_CONTENT,
    }
}

/// Returns the audit record of a change, under the name of the operation for a single resource.
pub(crate) fn call(effect: &Effect) -> Option<Call> {
    let [put, delete] = actions(effect.resource.spec.kind());
    let action = match effect.action {
        Action::Created | Action::Changed => put,
        Action::Deleted => delete,
        Action::Unchanged => return None,
    };
    Some(Call::new(
        action,
        &effect.resource.name,
        status_of(effect.action),
    ))
}
