//! The operations for channel tests and deliveries.

use api_types::deliveries::{ChannelTest, Delivery, DeliveryList};
use http::StatusCode;
use serde_json::json;

use super::OK;
use crate::access::keys::Scope::Admin;
use crate::api::deliveries;
use crate::api::operation::Operation;
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::AllMonitors;
use crate::api::query::QueryRule;

pub(super) fn operations() -> Vec<Operation> {
    let states = ["pending", "delivered", "dead", "superseded", "cancelled"];
    vec![
        Operation::post(
            "/api/v1/channels/{id}/test",
            Key(Admin, AllMonitors),
            deliveries::test,
        )
        .named(
            "testChannel",
            "Send a test message and report the service's answer. A success enables a \
             disabled channel.",
        )
        .response::<ChannelTest>(OK),
        Operation::get(
            "/api/v1/deliveries",
            Key(Admin, AllMonitors),
            deliveries::list,
        )
        .named(
            "listDeliveries",
            "List deliveries of notifications, newest first, and the health of each channel.",
        )
        .query_param(
            "channel",
            "Include only deliveries to this channel",
            json!({ "type": "string" }),
        )
        .query_param(
            "incident",
            "Include only deliveries about this incident",
            json!({ "type": "integer", "minimum": 1 }),
        )
        .query_param(
            "state",
            "Include only deliveries in this state",
            json!({ "type": "string", "enum": states }),
        )
        .query_param(
            "limit",
            "Maximum number of deliveries. Default: 100.",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000 }),
        )
        .query_param(
            "cursor",
            "The `next_cursor` of the previous page",
            json!({ "type": "string" }),
        )
        .query_rules(&[QueryRule::AllowRepeated])
        .response::<DeliveryList>(OK)
        .errors(&[StatusCode::BAD_REQUEST]),
        Operation::post(
            "/api/v1/deliveries/{id}/retry",
            Key(Admin, AllMonitors),
            deliveries::retry,
        )
        .named(
            "retryDelivery",
            "Queue a dead letter again, or attempt a pending delivery now. A delivery that \
             has succeeded is not sent again.",
        )
        .response::<Delivery>(OK)
        .errors(&[StatusCode::CONFLICT]),
    ]
}
