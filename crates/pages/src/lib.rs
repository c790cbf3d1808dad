//! Renders the operator pages of the web UI.
//!
//! Each page is a struct that borrows API responses and a [`Frame`], and [`Template::render`]
//! returns its HTML. The struct's documentation gives the page's URL and forms. Every form is sent
//! with `POST` and has a `csrf` field, except for the login form and the overview's filter.
//!
//! This crate does no IO and reads no clock. Pages load only the [`ASSETS`] and have no inline
//! styles or scripts, so they work with the content security policy `default-src 'self'`. Templates
//! escape all text, and a URL from a user becomes a link only if it uses `http` or `https`.

mod access;
mod ack;
mod assets;
mod charts;
mod deploys;
mod evidence;
mod form;
mod format;
mod frame;
mod gate;
mod incidents;
mod login;
mod maintenance;
mod manual;
mod mesh;
mod monitor;
pub mod overview;
mod paths;
mod probe;
mod reports;
mod slos;
mod state;
#[cfg(test)]
mod tests;
mod tool_lists;
mod wording;

pub use access::{AuditPage, KeysPage};
pub use ack::AckPage;
pub use askama::Template;
pub use assets::{ASSETS, Asset};
pub use charts::{Histogram, Percentile, RegionHistory, RoundTripHistory, RoundTripPoint};
pub use deploys::{DeployPage, DeploysPage};
pub use form::{Field, FormContent, FormPage, Input, Item, Section};
pub use frame::{Frame, Notice, Scopes, Snooze};
pub use gate::GatePage;
pub use incidents::{IncidentFilters, IncidentPage, IncidentsPage, Surroundings};
pub use login::{AlreadyDonePage, ErrorPage, InvitationPage, LoginPage};
pub use maintenance::MaintenancePage;
pub use manual::{Article, Hit, ManualIndex, ManualPage, ManualSearchPage};
pub use mesh::MeshPage;
pub use monitor::{
    MonitorPage, Period, PhaseHistory, Phases, Probes, STRIP_INTERVALS, StoredProbe, Tab, Uptime,
    UsualProbe,
};
pub use overview::row::OverviewRow;
pub use overview::sort::Sort;
pub use overview::view::OverviewPage;
pub use probe::{AddMonitorPage, MonitorForm, ProbePage};
pub use reports::{PastStatusPage, ReportPage};
pub use slos::{SloPage, SlosPage};
pub use tool_lists::{Approval, ToolLists};
