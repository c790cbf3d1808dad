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
mod released;
mod reports;
mod slos;
mod state;
#[cfg(test)]
mod tests;
mod tool_lists;
mod wording;

/// Internal to Parallax. These items can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::access::{AuditPage, KeysPage};
    pub use crate::ack::AckPage;
    pub use crate::charts::{Percentile, RegionHistory, RoundTripHistory, RoundTripPoint};
    pub use crate::deploys::DeployView;
    pub use crate::form::{Field, FormContent, FormPage, Input, Item, Section};
    pub use crate::gate::GateView;
    pub use crate::incidents::{IncidentFilters, IncidentView, IncidentsView, Surroundings};
    pub use crate::login::{InvitationPage, LoginView};
    pub use crate::maintenance::MaintenancePage;
    pub use crate::manual::{Article, Hit, ManualIndex, ManualPage, ManualSearchPage};
    pub use crate::mesh::MeshView;
    pub use crate::monitor::{
        MonitorView, Period, PhaseHistory, Phases, Probes, STRIP_INTERVALS, StoredProbe, Tab,
        Uptime, UsualProbe,
    };
    pub use crate::overview::row::OverviewRow;
    pub use crate::overview::sort::Sort;
    pub use crate::overview::view::OverviewView;
    pub use crate::reports::{PastStatusPage, ReportPage};
    pub use crate::slos::SloView;
    pub use crate::tool_lists::ToolLists;
}

pub use askama::Template;
pub use assets::{ASSETS, Asset};
pub use charts::Histogram;
pub use deploys::{DeployPage, DeploysPage};
pub use frame::{Frame, Notice, Scopes};
pub use gate::GatePage;
pub use incidents::{IncidentPage, IncidentsPage};
pub use login::{ErrorPage, LoginPage};
pub use mesh::MeshPage;
pub use monitor::{MonitorPage, Range};
pub use overview::OverviewPage;
pub use probe::{AddMonitorPage, MonitorForm, ProbePage};
pub use slos::{SloPage, SlosPage};
