//! The page behind an acknowledge link.

use api_types::Time;
use api_types::incidents::{Incident, IncidentSeverity};
use askama::Template;

use crate::format::{Moment as _, Text as _};
use crate::state::Tone;

/// `GET /ui/ack?token=TOKEN`. Its form posts `token`, `revision` and `name` to `/ui/ack`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "ack.html")]
pub struct AckPage<'a> {
    /// Time of the response.
    pub now: Time,
    /// The incident that the link names.
    pub id: Option<u64>,
    /// The incident as the link's channel sees it, or why the link is refused.
    pub incident: Result<&'a Incident, &'a str>,
    /// The link's token.
    pub token: &'a str,
    /// The name of the browser's session, if it has one.
    pub name: &'a str,
    /// The update that acknowledging can post on a status page.
    pub public_acknowledgement: Option<&'a str>,
}
