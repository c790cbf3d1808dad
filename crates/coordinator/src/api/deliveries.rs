//! Request handlers for channel tests and deliveries.

use api_types::deliveries::{ChannelTest, Delivery, DeliveryList};
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use notify::outbox::RetryError as Refusal;

use super::Shared;
use super::problem::{Id, Problem};
use super::query::{Query, invalid_parameter};
use crate::notifications::{DeliveryFilter, RetryError};

/// Sends a test message. A failure of the service is a result, not an error of the request.
pub(super) async fn test(State(state): Shared, Id(name): Id) -> Result<Json<ChannelTest>, Problem> {
    let result = state.features.notifier.test(&name).await;
    result.map(Json).ok_or_else(|| {
        let detail = format!(
            "There is no channel named \"{}\". `parallax channel list` shows the channels.",
            model::text::line(&name, 64)
        );
        Problem::new(StatusCode::NOT_FOUND, "no-such-channel", detail)
    })
}

/// Returns a page of deliveries, newest first.
pub(super) async fn list(
    State(state): Shared,
    query: Query,
) -> Result<Json<DeliveryList>, Problem> {
    let filter = filter(&query)?;
    Ok(Json(state.features.notifier.list(&filter)))
}

/// Queues a delivery again.
pub(super) async fn retry(State(state): Shared, Id(id): Id) -> Result<Json<Delivery>, Problem> {
    Ok(Json(state.features.notifier.retry(&id).await?))
}

impl From<RetryError> for Problem {
    fn from(error: RetryError) -> Self {
        let detail = error.to_string();
        match error {
            RetryError::Refused(Refusal::Unknown) => {
                Self::new(StatusCode::NOT_FOUND, "no-such-delivery", detail)
            }
            RetryError::Refused(Refusal::Superseded | Refusal::Cancelled) => {
                Self::new(StatusCode::CONFLICT, "not-retryable", detail)
            }
            RetryError::Store(error) => error.into(),
        }
    }
}

fn filter(query: &Query) -> Result<DeliveryFilter, Problem> {
    let not_a_number = "must be the number of an incident, as in ?incident=42";
    let not_a_state = "must be pending, delivered, dead, superseded or cancelled";
    let filter = DeliveryFilter {
        channel: query.text("channel"),
        cursor: query.text("cursor"),
        incident: query.value("incident", |it| it.parse().map_err(|_| not_a_number))?,
        state: query.value("state", |it| {
            serde_json::from_value(it.into()).map_err(|_| not_a_state)
        })?,
        limit: query.limit()?,
    };
    if !filter.has_valid_cursor() {
        return Err(invalid_parameter(
            "cursor",
            "must be the `next_cursor` of the previous page",
        ));
    }
    Ok(filter)
}
