//! The operations for the status and reports of SLOs.

use api_types::slos::{CheckedSlo, CheckedSloList};
use http::StatusCode;
use serde_json::json;

use crate::access::keys::Scope::Read;
use crate::api::operation::{Body, Operation, Type};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::CheckedByHandler;
use crate::api::query::QueryRule;
use crate::api::slos;

pub(super) fn operations() -> Vec<Operation> {
    vec![
        Operation::get(
            "/api/v1/slo-statuses",
            Key(Read, CheckedByHandler),
            slos::list,
        )
        .named(
            "listSloStatuses",
            "List the indicator, error budget and burn rates of every SLO.",
        )
        .response::<CheckedSloList>(StatusCode::OK),
        Operation::get(
            "/api/v1/slos/{id}/status",
            Key(Read, CheckedByHandler),
            slos::status,
        )
        .named(
            "getSloStatus",
            "Get the indicator, error budget, burn rates and monthly report of an SLO.",
        )
        .query_param(
            "month",
            "The month of the report in UTC, as `YYYY-MM`. Default: the current month.",
            json!({ "type": "string", "pattern": "^[0-9]{4}-[0-9]{2}$" }),
        )
        .query_param(
            "format",
            "`csv` returns only the report, as `Accept: text/csv` does. Default: `json`.",
            json!({ "type": "string", "enum": ["json", "csv"] }),
        )
        .query_rules(&[QueryRule::IgnoreEmpty("month")])
        .response_with(
            StatusCode::OK,
            Body::JsonOrText(Type::of::<CheckedSlo>(), slos::CSV),
        ),
    ]
}
