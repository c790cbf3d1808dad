//! The state machine for one MCP probe.
//!
//! [`Sequence`] implements the five published revisions of MCP over HTTP and performs no I/O. A
//! *driver* (the `probe` crate) executes its [`Command`]s and feeds it timestamped network events.
//!
//! The revisions form two *eras*. The *modern* era (2026-07-28) is stateless and starts with
//! `server/discover`. The *legacy* era (all earlier revisions) starts with an `initialize`
//! handshake and may use sessions. Comments cite the MCP specification by revision and page, for
//! example "2025-11-25 basic/lifecycle".
//!
//! ```text
//!  driver ── handle_phase / handle_head / handle_chunk / handle_end / handle_failure(…, now) ──►
//!         ◄── poll_command(): Send, Release, Abort ── poll_timeout() ── finish(): Findings ──
//! ```
//!
//! Invariants:
//! - Server input never causes a Rust error. It becomes an outcome with a reason from a fixed set.
//!   Every body, stream, list and count is bounded (see [`limits`]).
//! - A session opened by a successful `initialize` is always closed with `DELETE`, even after a
//!   failure or cancellation.
//! - This crate never handles the user's credentials. The driver adds them to each request.
//! - The probe sends and accepts what the official TypeScript and Python SDK clients do. If it has to
//!   work around a fault, it reports the clients that would not.
//! - A step ends when the matching response is complete, even if its stream stays open.

mod additions;
mod call_result;
mod classify;
mod cookies;
mod era_cache;
mod exchange;
mod findings;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod header;
mod json_text;
mod jsonrpc;
pub mod limits;
mod listing;
mod negotiate;
mod param;
mod plan;
mod quota;
mod reply;
mod request;
mod results;
mod retry_after;
mod sequence;
mod sse;
mod timing;
mod valid_schemas;

pub use additions::{Addition, Part};
pub use call_result::{CallResult, PlainError, take_call_results};
pub use era_cache::{EraCache, EraRecord};
pub use exchange::{Command, ExchangeId, Head, Request};
pub use findings::readings::{call_limit, server_date};
pub use findings::{Findings, exempt_legacy_clients, unchecked_tools, undecided_check, untimed};
pub use json_text::JsonText;
pub use listing::{Listing, take_later_tools};
pub use model::challenge;
pub use negotiate::LISTS_BOTH_ERAS;
pub use plan::{ClientInfo, Plan, ToolCall};
pub use quota::{Quota, QuotaLog, stated_quota};
pub use request::{Codings, WIDGET_TYPE};
pub use retry_after::retry_after;
pub use sequence::Sequence;
pub use sequence::depth::Depth;
pub use sequence::error_results::{ErrorRule, JudgedCalls, judged_calls};
pub use sequence::evidence::{
    RawResponse, idempotent_tools, sent_arguments, take_failing_response,
};
pub use sequence::list_changes::{ListWait, read_lists};
pub use sequence::paused_calls::PausedCalls;
pub use sequence::reads::Read;
pub use sequence::start::challenge_request;
pub use sequence::widgets::{
    WidgetBody, WidgetNaming, WidgetRead, WidgetResource, take_widgets, widget_uris,
};
