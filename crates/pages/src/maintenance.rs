//! The page that lists maintenance.

use api_types::maintenance::MaintenancePeriod;
use askama::Template;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::Tone;
use crate::{Frame, Notice};

/// `GET /ui/maintenance`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "maintenance.html")]
pub struct MaintenancePage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The active and future periods, earliest first.
    pub periods: &'a [MaintenancePeriod],
}
