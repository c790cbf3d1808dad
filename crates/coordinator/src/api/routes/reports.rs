//! The operations for uptime reports, past states and bug reports.

use api_types::health::DescribedSettings;
use api_types::{PastStatus, UptimeReport};
use serde_json::json;

use super::{INVALID, OK, text};
use crate::access::keys::Scope::{Admin, Read};
use crate::api::operation::{Body, Operation, Type};
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::{AllMonitors, CheckedByHandler, MonitorInPath};
use crate::api::query::QueryRule;
use crate::api::{reports, slos};

pub(super) fn operations() -> Vec<Operation> {
    let time = || json!({ "type": "string", "format": "date-time" });
    vec![
        Operation::get("/api/v1/report", Key(Read, CheckedByHandler), reports::uptime)
            .named("getReport", "Get the uptime, outages and latency of monitors in a period.")
            .query_param("monitor", "Names of monitors, separated by commas. Default: all that the key may read, including deleted ones that existed in the period.", text())
            .query_param("month", "The month, as `YYYY-MM`. Default: the current month.", text())
            .query_param("from", "Start of the period, instead of `month`. A date such as `2026-12-24` is accepted too.", time())
            .query_param("to", "End of that period. A date is not included, unless it is also `from`. Default: now.", time())
            .query_param("time_zone", "The time zone of months and dates, such as `Europe/Berlin`. Default: UTC.", text())
            .query_param("format", "`csv` returns all monitors at once. Default: `json`.", json!({ "type": "string", "enum": ["json", "csv"] }))
            .query_param("limit", "Maximum number of monitors on a page. Default: 100.", json!({ "type": "integer", "minimum": 1, "maximum": 1000 }))
            .query_param("cursor", "The `next_cursor` of the previous page.", text())
            .query_rules(&[QueryRule::AllowRepeated])
            .response_with(OK, Body::JsonOrText(Type::of::<UptimeReport>(), slos::CSV))
            .errors(&[http::StatusCode::NOT_FOUND]),
        Operation::get("/api/v1/monitors/{id}/past-status", Key(Read, MonitorInPath), reports::past_status)
            .named("getPastStatus", "Get what a monitor saw at a past time, and who was alerted or why nobody was.")
            .query_param("at", "The time. Default: now.", time())
            .query_param("within", "How far from `at` to look for a failure, at most `12h`. Default: the interval, and at least `1m`.", text())
            .response::<PastStatus>(OK)
            .errors(&[INVALID]),
        Operation::get("/api/v1/settings", Key(Admin, AllMonitors), reports::settings)
            .named("getSettings", "Get the coordinator's settings, without secrets.")
            .response::<DescribedSettings>(OK),
    ]
}
