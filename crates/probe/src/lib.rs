//! Runs one MCP probe by performing the I/O for an [`mcp::Sequence`] over connections from
//! [`dial`].
//!
//! Each exchange runs in its own task, and a single loop feeds their events to the state machine.
//! Events are timestamped when they happen, so queueing inside the prober is never attributed to
//! the target. It appears as `own_us` in the report instead.
//!
//! A probe opens at most [`MAX_CONNECTIONS`] connections and reads at most
//! [`mcp::limits::MAX_PROBE_BYTES`] from them. Response bodies are bounded by [`mcp::limits`],
//! response heads by the HTTP client's limits, and everything else by the plan's timeouts.

mod access;
mod address_check;
mod addresses;
mod alt_svc;
mod body;
mod body_progress;
mod browser;
mod classical;
mod client_check;
mod clock;
mod contact;
mod driver;
mod edge;
mod entry;
mod event_loop;
mod exchange;
mod fault;
#[cfg(feature = "http3")]
mod h3;
#[cfg(not(feature = "http3"))]
#[path = "h3/disabled.rs"]
mod h3;
mod health;
mod http1;
mod http3_probe;
mod job;
mod late_finding;
mod link;
mod login;
mod meter;
mod network;
mod observer;
mod other_era;
mod periodic;
mod proxy_hint;
mod redact;
mod report;
mod response;
mod results;
mod summary;
mod template;
mod timestamps;
mod unauthenticated;
mod widgets;

pub use access::challenge;
pub use address_check::{handshake_at, probe_at};
pub use auth::{LoginCheck, LoginMemory};
pub use browser::{BrowserCheck, BrowserSupport};
pub use client_check::{ClientCheck, ClientSupport, Rejection};
pub use contact::{Contact, ContactError};
pub use entry::{run, survey};
pub use h3::IS_BUILT as HAS_HTTP3;
pub use job::Job;
pub use late_finding::require_first_page;
pub use link::MAX_CONNECTIONS;
pub use login::{LoginWatch, WatchedLogin};
pub use network::{HostHeader, HostHeaderError, Network};
pub use other_era::{
    EraFailure, ListDifference, OtherEra, check_other_era, follow_up_era, may_be_modern_fault,
};
pub use periodic::{PeriodicChecks, PeriodicMemory};
pub use proxy_hint::ignored_proxy_variable;
pub use redact::has_credential;
pub use report::{Readings, Survey};
pub use results::CallResults;
pub use summary::{check_naming_clients, finding, summary};
pub use template::{Template, TemplateError};
pub use widgets::{WidgetCheck, WidgetUris, check_widgets};
