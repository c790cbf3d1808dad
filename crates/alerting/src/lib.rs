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
mod preferences;
mod reporting;
mod storage;
mod store_alarm;
#[cfg(test)]
mod tests;
mod tracker;
mod transitions;
mod unseen;

pub use addresses::BlockedAddress;
pub use agents::{Hosts, PeerPath, Trouble};
pub use backups::accept_stopped_backups;
pub use burns::SloAlerts;
pub use detectors::*;
pub use facts::{Diagnosis, Facts, MonitorState};
pub use findings::{AgentState, Findings, Logins, warning};
pub use graces::Graces;
pub use own_expiries::DatedKey;
pub use pager::Pager;
pub use past::{PastFacts, PastProbe, RoutedIncident};
pub use periods::{
    MAX_LEAD_IN, Origin, apply_grade, has_led_to_outage, has_led_to_regional_fault, lead_in, period,
};
pub use preferences::Preferences;
pub use storage::{DamagedLog, UnreadableRow};
pub use store_alarm::{StoreAlarm, StoreHealth};
pub use tracker::Tracker;
pub use unseen::Sight;
