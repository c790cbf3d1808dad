//! The request and response bodies of the coordinator's HTTP API.
//!
//! The coordinator and its clients share these types. Their doc comments become the descriptions in
//! `docs/openapi.json`. This crate does no IO.
//!
//! # Compatibility
//!
//! JSON field names, values and schema names are stable. A type whose Rust name differs from its
//! schema name has `#[schemars(rename)]`, and the OpenAPI document appends `Request` to the schema
//! name of a request body.
//!
//! - **Requests are strict.** The coordinator rejects unknown fields and values. Fields that it
//!   validates together, to report all errors at once, are plain strings.
//! - **Responses are lenient**, so that a client works with a newer coordinator. Unknown fields are
//!   ignored, and an enumeration, or a `model` type that contains one, is wrapped in [`Lenient`].
//!   The exception is [`probes::RegionalProbe`]: a client derives its exit status from those
//!   reports, so it must not skip an outcome that it does not know.
//! - A field that is added to a response must be an `Option` or have `#[serde(default)]`, so that a
//!   client still works with an older coordinator.

mod address;
pub mod agents;
mod aliases;
pub mod apply;
pub mod audit;
pub mod authority;
mod changes;
mod check_ids;
mod closure;
pub mod contract;
mod corrections;
mod course;
pub mod credential;
mod csv;
mod date_or_time;
mod delay;
pub mod deliveries;
mod dependents;
pub mod deploys;
pub mod egress;
pub mod evidence;
pub mod failures;
pub mod gate_evidence;
mod gate_findings;
pub mod gates;
pub mod gitops;
pub mod health;
pub mod history;
pub mod hooks;
mod host_fault;
pub mod incidents;
mod installer;
pub mod keys;
mod lenient;
mod local_time;
pub mod maintenance;
pub mod member_facts;
pub mod monitors;
mod names;
pub mod network_findings;
mod notes;
mod observed;
mod past_status;
pub mod peers;
mod phases;
mod probe_depth;
pub mod probes;
mod problem;
pub mod recipients;
pub mod resources;
mod reviews;
pub mod rollout;
pub mod routes;
mod server_login;
mod server_version;
pub mod sessions;
mod silent_agents;
pub mod slos;
pub mod status;
pub mod status_pages;
pub mod statuses;
pub mod summary;
mod time;
mod tool_latency;
pub mod transitions;
mod trial;
mod trouble;
mod uptime_report;
mod witness_errors;

pub use address::is_private;
pub use aliases::AliasKind;
pub use changes::{Change, ChangeList};
pub use check_ids::without_check_ids;
pub use closure::{
    EDIT_NOTE, ended_at, has_edit_note, has_ended_without_recovery, highest_severity,
    is_closed_without_recovery, is_ended_by_edit, recovered_at,
};
pub use corrections::{DeclaredCorrection, DeclaredCorrections, DeclaredState, NewCorrection};
pub use course::course;
pub use csv::csv_text;
pub use date_or_time::DateOrTime;
pub use delay::{Delay, added_delay};
pub use dependents::Dependents;
pub use gate_findings::{GateBaseline, GateFindings, GateLatency, GateVersion};
pub use host_fault::HostFault;
pub use installer::{AgentNetwork, Installer, PEER_HINT};
pub use lenient::Lenient;
pub use local_time::{local_end, local_time, time_zone};
pub use names::{numbered, short_name};
pub use notes::{NOTE_REVISION, with_note_numbers};
pub use observed::{
    ObservedHistory, ObservedPage, RetainedEvidence, is_partly_observed, observed_percent,
    observed_words,
};
pub use past_status::{
    AlertReason, PastAlert, PastFailure, PastIncident, PastRegion, PastStatus, PastVerdict,
};
pub use phases::{ByPhase, PhasePercentiles, REGION_PHASES, RegionPhases};
pub use probe_depth::only_checks;
pub use problem::{FieldError, Problem};
pub use reviews::ReviewedContract;
pub use server_login::{
    CLIENT_DOCUMENT_PATH, LOOPBACK_CALLBACK, SavedServerLogin, ServerLogin, ServerLoginCallback,
    ServerLoginRequest,
};
pub use server_version::version_change;
pub use silent_agents::SilentAgents;
pub use time::Time;
pub use tool_latency::{ToolHistory, ToolLatency, ToolPercentiles, ToolPeriods};
pub use trial::MonitorTrial;
pub use trouble::{FailedProbe, FailingShare, SlowRegion, Unwatched};
pub use uptime_report::{
    Availability, MonitorReport, Outage, RegionLatency, ReportCorrection, ReportCorrectionKind,
    ReportLatency, UptimeReport,
};
pub use witness_errors::differing_errors;

/// The names that `model::monitor::is_id` accepts.
const ID_PATTERN: &str = "^[A-Za-z0-9._-]{1,64}$";
