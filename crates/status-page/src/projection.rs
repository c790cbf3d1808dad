//! Decides what a status page shows.
//!
//! The page follows from the record. A [`View`] derives the components, the incidents and the history
//! from the timelines of the page's monitors. An internal incident contributes only what people did,
//! and the identifier under which related outages are published.
//!
//! This is the only module of the crate that may use Parallax's own types.

mod incidents;
mod members;
mod view;

pub use incidents::may_show;
pub use members::Members;
pub use view::{Timelines, View, region_state, served_region_state};

use record::{DAY, Service};
use verdict::Ms;

use crate::State;

const MINUTE: Ms = 60_000;

/// Returns the state that a page shows.
const fn state(service: Service) -> State {
    match service {
        Service::Up => State::Operational,
        Service::Unmonitored | Service::Unseen => State::NoData,
        Service::Degraded => State::Degraded,
        Service::Maintenance => State::Maintenance,
        Service::Partial => State::PartialOutage,
        Service::Down => State::Outage,
    }
}

fn time(at: Ms) -> jiff::Timestamp {
    api_types::Time::from_unix_ms(at).0
}

fn ms(at: api_types::Time) -> Ms {
    Ms::try_from(at.0.as_millisecond()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
