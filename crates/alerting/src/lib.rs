//! The decisions between a verdict and a person, without IO. The coordinator and the paging
//! simulation both drive this crate. `docs/design/incidents.md` shows how its parts are joined.

mod addresses;
mod agents;
mod backups;
mod burns;
mod detectors;
mod facts;
mod findings;
mod graces;
mod ignored;
mod own_expiries;
mod pager;
mod past;
mod periods;
mod reporting;
mod storage;
mod store_alarm;
#[cfg(test)]
mod tests;
mod tracker;
mod transitions;
mod unseen;

pub use backups::accept_stopped_backups;

/// Items for other Parallax crates. They are not part of the stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::addresses::BlockedAddress;
    pub use crate::agents::{Hosts, PeerPath, Trouble};
    pub use crate::burns::SloAlerts;
    pub use crate::detectors::*;
    pub use crate::facts::{Diagnosis, Facts, MonitorState};
    pub use crate::findings::{AgentState, Findings, Logins, warning};
    pub use crate::graces::Graces;
    pub use crate::own_expiries::DatedKey;
    pub use crate::pager::Pager;
    pub use crate::past::{PastFacts, PastProbe, RoutedIncident};
    pub use crate::periods::{
        MAX_LEAD_IN, Origin, apply_grade, has_led_to_outage, has_led_to_regional_fault, lead_in,
        period,
    };
    pub use crate::storage::{DamagedLog, UnreadableRow};
    pub use crate::store_alarm::{StoreAlarm, StoreHealth};
    pub use crate::tracker::Tracker;
    pub use crate::unseen::Sight;
}
