//! The coordinator sends schedules to agents, ingests their evidence, evaluates verdicts and serves
//! the results through the API and metrics.
//!
//! ```text
//!  API, files ─► store ─► planner ─► gRPC Watch ─► agents
//!                                             │
//!  API, metrics ◄─ status ◄─ ledger ◄─ gRPC Report
//!                    └─► evaluation ─► confirmation requests to agents
//!                             └─► transitions ─► store ─► feed consumers
//! ```
//!
//! The top-level modules are layers. Each may import only those before it in this list, which
//! `tests/repo/layers.rs` enforces: `base`, `access`, `identity`, `cluster`, `fleet`, `status`,
//! `ingest`, `scheduling`, `credentials`, `diagnostics`, `resources`, `monitors`, `history`,
//! `control`, `notifications`, `deploys`, `slos`, `incidents`, `status_pages`, `reports`,
//! `metrics`, `replica`, `state`, `grpc`, `api`, `web`, `app`.
//!
//! Invariants:
//! - A record is counted in the monitor states once, when the ledger applies it. It is acknowledged
//!   only when the store reports it as durable. While the store is stalled, records are counted but
//!   not acknowledged.
//! - State survives a restart. Monitors, applied sequence numbers and evidence are in the store,
//!   and the monitor states are rebuilt from them.
//! - An agent is identified by its certificate. Its region and provider come from the roster, never
//!   from a message.
//! - Only `grpc`, `api` and `web` deal with status codes.

mod access;
mod api;
mod app;
mod base;
mod cluster;
mod control;
mod credentials;
mod deploys;
mod diagnostics;
mod fleet;
mod grpc;
mod history;
mod identity;
mod incidents;
mod ingest;
mod metrics;
mod monitors;
mod notifications;
mod record;
mod replica;
mod reports;
mod resources;
mod scheduling;
mod slos;
mod state;
mod status;
mod status_pages;
mod web;

pub use access::audit::AuditOutput;
pub use access::oidc_rules::Pipelines;
pub use access::sso::settings::SingleSignOn;
pub use app::acme::Acme;
pub use app::builder::Coordinator;
pub use app::config::{Config, ConfigError, Durability, Storage};
#[cfg(any(test, feature = "fuzzing"))]
pub use app::fuzzing;
pub use app::heartbeat::Heartbeat;
pub use app::listeners::Bound;
pub use app::local_agent::LocalAgent;
pub use app::replica::settings::Cluster;
#[cfg(any(test, feature = "simulation"))]
pub use app::simulation;
pub use app::{run, run_with_consumers};
pub use control::feed::{FeedConsumer, FeedConsumers, FeedTransition};
pub use deploys::PrometheusAccess;
pub use history::retention::{Retention, RetentionError};
pub use metrics::push::Pushing;
pub use metrics::{LatencyBuckets, MetricsDetail};
