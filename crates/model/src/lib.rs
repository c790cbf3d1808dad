//! The shared domain types of Parallax.
//!
//! All other crates use these types, and their string forms are the same in the API, metric labels,
//! files and the command line. This crate does no IO, reads no clock, uses no randomness and
//! depends on no other crate in the workspace except `input`.
//!
//! - [`era`]: MCP protocol revisions, eras and transports.
//! - [`monitor`] and [`period`]: monitor specs and the durations used in them.
//! - [`mod@file`]: monitor files in TOML, JSON and YAML, and MCP client configuration files.
//! - [`fields`]: reads structured input into typed values, with errors that name the field.
//! - [`target`]: validated MCP endpoint URLs. [`route`]: connection address overrides.
//! - [`step`]: the steps of a probe ([`Step`]) and the timed phases of a request ([`Phase`]).
//! - [`reason`]: the fixed list of failure reasons, each with a [`Class`].
//! - [`check`]: the checks that a probe runs, each with an ID, a severity and a source.
//! - [`client`]: the official SDK clients, and which of them would work with a server.
//! - [`outcome`] and [`report`]: the result of one probe.
//! - [`regional`]: the results of an on-demand probe from several agents.
//! - [`contract`]: changes to a server's tool list and their severity.
//! - [`hosting`]: the hosting provider of a target and the network of an address.
//! - [`trace`]: traceroute results. [`trace_context`]: W3C trace context for distributed tracing.
//! - [`challenge`]: the `WWW-Authenticate` header parser.
//! - [`json`]: parsing of untrusted JSON with bounded memory.
//! - [`text`]: escaping of untrusted text for display.

mod allowance;
pub mod argument_secrets;
mod call_limit;
pub mod challenge;
pub mod check;
pub mod client;
pub mod closed;
pub mod cold_start;
pub mod contract;
pub mod credential;
mod durations;
pub mod era;
pub mod escapes;
pub mod expect;
pub mod fields;
pub mod file;
pub mod flow;
pub mod header;
pub mod hosting;
pub mod instance;
pub mod json;
pub mod json_schema;
mod lifetime;
pub mod login;
pub mod mask;
pub mod monitor;
mod os_error;
pub mod outcome;
pub mod period;
pub mod placeholder;
pub mod reason;
mod refusal;
pub mod regional;
pub mod report;
pub mod response;
mod round_trip;
pub mod route;
mod setup;
pub mod step;
mod step_time;
pub mod target;
pub mod text;
mod tool_choice;
mod tool_result;
mod tool_review;
pub mod trace;
pub mod trace_context;
pub mod verdict;
mod widget;
mod words;

pub use allowance::{Allowance, Unusual};
pub use call_limit::CallLimit;
pub use check::{CheckId, Profile, Severity};
pub use client::marks::{LEGACY_ABSENT, LEGACY_UNKNOWN, LEGACY_WORKS};
pub use client::{Client, is_old_revision, lacks_legacy_era};
pub use durations::{backoff, long_duration, short_duration};
pub use era::{Era, EraPolicy, Revision, Transport};
pub use expect::assertion::{describe_assertion, written_assertion};
pub use expect::budget::{OverLimit, PathBudget};
pub use expect::check::{Checked, check_body, check_result};
pub use expect::demands::{demands_content, demands_error};
pub use expect::path::{capture, instance_name};
pub use file::json::json_depth;
pub use json_schema::meta::Draft;
pub use lifetime::certificate_lifetime;
pub use monitor::capabilities::{agent_capabilities, required_capabilities};
pub use monitor::gate::{deserialize_warmup, parse_warmup};
pub use monitor::limits::{MAX_STORED_DEPTH, export_problem};
pub use monitor::load::{default_interval, probes_per_day};
pub use monitor::minimal::without_defaults;
pub use monitor::policy::{clear_preset_span, pages_on_refusal};
pub use monitor::secret::HIDDEN;
pub use monitor::url_secrets::{
    UrlSecrets, has_hidden_part, hidden_url_fields, hide_url_secrets, keep_url_secrets,
    secret_url_fields,
};
pub use monitor::usage::{Usage, affects_result};
pub use monitor::validation::MAX_CALLS;
pub use monitor::{Monitor, MonitorDefinition, MonitorId, RegionState, ToolRules};
pub use os_error::without_error_number;
pub use outcome::{Failure, Outcome};
pub use period::Period;
pub use reason::{Class, Reason};
pub use refusal::{QUOTA_MARK, asks_for_browser, is_aimed_at_caller, states_quota};
pub use report::Report;
pub use round_trip::round_trip_us;
pub use route::ConnectTo;
pub use setup::{TrialTools, agent_command, read_yaml_spec};
pub use step::{ListKind, Phase, Step};
pub use step_time::StepTime;
pub use target::TargetUrl;
pub use tool_choice::{ToolChoice, slow_call};
pub use tool_result::{
    AssertionOffer, ERROR_RESULT, ErrorResult, MAX_ERROR_RESULTS, MAX_QUOTE_CHARS, ResultPreview,
    TEXT_PATH, describes_error, has_assertion, quote_result, wrapped_text,
};
pub use tool_review::{Application, ToolFinding, ToolReview, ToolSize};
pub use trace_context::TraceId;
pub use widget::{
    MAX_WIDGETS, RegionalWidgetFault, WIDGET_BROKEN, Widget, WidgetReport, WidgetState,
};
pub use words::{
    Advice, change, changed_tools, changes, class_name, failure, group_changes, hosted, next_step,
    phrase, phrase_of_code, region_name, verdict_name, with_status,
};
