//! Pushes metrics and traces to receivers, with Prometheus remote write 1.0 or OTLP over HTTP.
//!
//! ```text
//!  families of /metrics ─► remote_write ─┐
//!                                        ├─► batches ─► queue (disk) ─► sender ─► fetch ─► receiver
//!  families, operations ─► otlp ─────────┘
//! ```
//!
//! A *collection* is a snapshot of all metrics at one time. It is split into *batches*, each of
//! which is the body of one request. A [`Line`] is one receiver with its queue.
//!
//! These modules do no IO: [`remote_write`] and [`otlp`] build batches, `response` classifies
//! responses, `attempt` splits rejected batches and `backoff` computes retry delays. The queue, the
//! credentials and the sender do IO.
//!
//! Invariants:
//! - Each receiver has one request in flight at a time, and the oldest batch is sent first. The
//!   samples of a series therefore arrive in time order.
//! - A batch leaves the queue when it is accepted, permanently rejected or evicted. Each sample is
//!   counted exactly once, under one of these outcomes.
//! - Credentials never appear in logs, errors or metrics, even if a receiver echoes them.

mod access;
mod attempt;
mod backoff;
mod batch;
mod exponential;
mod history;
mod line;
mod operations;
pub mod otlp;
mod protocol;
mod queue;
pub mod remote_write;
mod response;
mod sender;
mod settings;
mod status;

pub use batch::Batch;
pub use exponential::Exponential;
pub use line::Line;
pub use operations::{Counted, Operation, Operations};
pub use protocol::Protocol;
pub use queue::{Limits, Queue};
pub use settings::{Header, Settings};
pub use status::{Standing, View};
