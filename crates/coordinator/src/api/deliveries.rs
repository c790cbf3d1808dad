//! Request handlers for channel tests and deliveries.

use api_types::deliveries::{ChannelTest, Delivery, DeliveryList};
use axum::Json;
use axum::extract::{RawQuery, State};
use http::StatusCode;
use notify::outbox::RetryError as Refusal;
use url::form_urlencoded;

use super::Shared;
use super::problem::{Id, Problem};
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
    RawQuery(query): RawQuery,
) -> Result<Json<DeliveryList>, Problem> {
    let filter = parse_filter(query.as_deref().unwrap_or_default());
    let filter = filter.map_err(|it| Problem::new(StatusCode::BAD_REQUEST, "invalid-query", it))?;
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

fn parse_filter(query: &str) -> Result<DeliveryFilter, String> {
    let mut filter = DeliveryFilter::default();
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "channel" => filter.channel = Some(value.into_owned()),
            "cursor" | "after" => filter.cursor = Some(value.into_owned()),
            "incident" => {
                let hint = "incident: must be the number of an incident, as in ?incident=42";
                filter.incident = Some(value.parse().map_err(|_| hint)?);
            }
            "state" => {
                let hint = "state: must be pending, delivered, dead, superseded or cancelled";
                filter.state = Some(serde_json::from_value(value.into()).map_err(|_| hint)?);
            }
            "limit" => {
                let limit = value.parse().ok().filter(|it| (1..=1000).contains(it));
                let hint = "limit: must be between 1 and 1000, as in ?limit=100";
                filter.limit = Some(limit.ok_or(hint)?);
            }
            other => {
                return Err(format!(
                    "{}: unknown parameter; use channel, incident, state, limit or cursor",
                    model::text::line(other, 64)
                ));
            }
        }
    }
    if !filter.has_valid_cursor() {
        return Err("cursor: must be the `next_cursor` of the previous page".to_owned());
    }
    Ok(filter)
}
