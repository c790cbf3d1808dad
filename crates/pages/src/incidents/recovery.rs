//! The sentences about an incident that waits to close.

use api_types::incidents::{Incident, IncidentKind};
use api_types::{Time, recovered_at};
use askama::Template;
use askama::filters::HtmlSafe;

use crate::format::Moment as _;

#[derive(Template)]
#[template(
    ext = "html",
    source = "Recovered at {{ recovered_at.clock(now) }}. Closes {% if let Some(at) = closes_at %}at {{ at.clock(now) }}{% else %}soon{% endif %} {{ condition }}."
)]
pub(crate) struct Recovery {
    recovered_at: Time,
    closes_at: Option<Time>,
    condition: &'static str,
    now: Time,
}

impl HtmlSafe for Recovery {}

impl Recovery {
    /// Returns `None` unless the incident is recovering.
    pub(crate) fn of(incident: &Incident, closes_at: Option<Time>, now: Time) -> Option<Self> {
        let condition = if incident.kind == IncidentKind::Availability {
            "if it stays up"
        } else {
            "unless the problem returns"
        };
        Some(Self {
            recovered_at: recovered_at(incident)?,
            closes_at,
            condition,
            now,
        })
    }
}
