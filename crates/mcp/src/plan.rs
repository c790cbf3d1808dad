//! The configuration of one probe.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::expect::{CallExpect, Expect, JsonPath};
use model::instance::InstanceSpec;
use model::monitor::CallSpec;
use model::{CheckId, EraPolicy, ListKind, Profile, Severity, TargetUrl, TraceId};

use crate::additions::Addition;
use crate::limits::CLOSE_TIMEOUT;
use crate::{EraRecord, ErrorRule, ListWait, PausedCalls, Read};

/// The `clientInfo` that the probe sends. All agents in a mesh send the same value, so that the
/// server treats every region alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientInfo {
    /// `clientInfo.name`.
    pub name: String,
    /// `clientInfo.version`.
    pub version: String,
}

impl ClientInfo {
    /// Returns Parallax's own name and version.
    #[must_use]
    pub fn parallax() -> Self {
        Self {
            name: "parallax".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }
}

/// A tool call that the user configured.
#[derive(Debug, Clone, PartialEq)]
pub struct ToolCall {
    /// The tool's name.
    pub name: String,
    /// The arguments, which may contain placeholders for captured values.
    pub arguments: serde_json::Map<String, serde_json::Value>,
    /// Responses to the tool's input requests, by request key (2026-07-28 basic/patterns/mrtr). For
    /// example: `{"action":"accept","content":{…}}`.
    pub answers: serde_json::Map<String, serde_json::Value>,
    /// Whether to request progress notifications and check that they are not buffered in transit.
    pub progress: bool,
    /// Expectations for the result.
    pub expect: CallExpect,
    /// Values to capture from the result, by name, for use in the arguments of later calls (see
    /// [`model::flow`]).
    pub capture: BTreeMap<String, JsonPath>,
    /// Whether this is a cleanup call. It runs even after an earlier call failed, provided that the
    /// values it needs were captured.
    pub cleanup: bool,
}

impl ToolCall {
    /// Creates a call with no expectations or captures.
    #[must_use]
    pub fn new(
        name: impl Into<String>,
        arguments: serde_json::Map<String, serde_json::Value>,
    ) -> Self {
        Self {
            name: name.into(),
            arguments,
            answers: serde_json::Map::new(),
            progress: false,
            expect: CallExpect::default(),
            capture: BTreeMap::new(),
            cleanup: false,
        }
    }
}

impl From<&CallSpec> for ToolCall {
    fn from(spec: &CallSpec) -> Self {
        Self {
            name: spec.name.clone(),
            arguments: spec.arguments.clone(),
            answers: spec.answers.clone(),
            progress: spec.progress,
            expect: spec.expect.clone(),
            capture: spec.capture.clone(),
            cleanup: spec.cleanup,
        }
    }
}

/// The steps, expectations and timeouts of a probe.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The URL of the MCP endpoint.
    pub url: TargetUrl,
    /// Which era to use, or whether to negotiate it.
    pub era: EraPolicy,
    /// The cached negotiation result for this endpoint, if there is an unexpired one.
    pub known: Option<EraRecord>,
    /// Tools to call, in order, after the tool list has been read.
    pub calls: Vec<ToolCall>,
    /// Whether to also call up to 8 tools that are annotated as read-only and have no required
    /// arguments.
    pub calls_read_only: bool,
    /// Lists to read in addition to the tool list, if the server announces them.
    pub lists: BTreeSet<ListKind>,
    /// Whether to subscribe to change notifications and wait for the acknowledgement. Applies to
    /// the modern era only.
    pub subscribe: bool,
    /// How long to keep an idle stream open, to detect proxies that close it. Capped at
    /// [`Plan::MAX_IDLE`] and not counted towards the total timeout.
    pub idle: Option<Duration>,
    /// Which set of checks to run.
    pub profile: Profile,
    /// The user's expectations of the target, in addition to protocol conformance.
    pub expect: Expect,
    /// Where to find the name of the server instance that responded.
    pub instance: InstanceSpec,
    /// Whether the driver adds a credential. If so, a 401 means that the credential was rejected.
    pub has_credential: bool,
    /// Whether the endpoint is reached through a proxy. If so, a timeout before the tunnel is
    /// established is attributed to the proxy.
    pub is_proxied: bool,
    /// Timeout for each step other than `tools_call` and `close`.
    pub step_timeout: Duration,
    /// Timeout for each `tools_call` step.
    pub call_timeout: Duration,
    /// Timeout for the whole probe, excluding closing sessions.
    pub total_timeout: Duration,
    /// Timeout for closing a session, in addition to the total timeout.
    pub close_timeout: Duration,
    /// Whether to return the unmodified tool definitions as a [`crate::Listing`].
    pub keep_listing: bool,
    /// Overrides for the default severities of checks.
    pub severities: BTreeMap<CheckId, Severity>,
    /// The `clientInfo` to send.
    pub client: ClientInfo,
    /// The probe's trace id. If set, requests carry a `traceparent` in `_meta`.
    pub trace: Option<TraceId>,
    /// The wall-clock time at the start of the probe, since the Unix epoch. Used to interpret a
    /// `Retry-After` date when the response has no `Date` header.
    pub wall: Option<Duration>,
    /// The resources and prompts to fetch.
    pub reads: Vec<Read>,
    /// Which results that are plainly errors fail the probe.
    pub error_rule: ErrorRule,
    /// The tools that are not called after an assertion that was not checked, because it may guard them.
    pub unrepeatable_tools: Vec<String>,
    /// What real applications would add to the requests.
    pub additions: Vec<&'static Addition>,
    /// When to wait for a change of the tool list.
    pub list_wait: ListWait,
    /// Set while no tool may be called.
    pub paused_calls: Option<PausedCalls>,
    /// Whether [`Self::trace`] is also sent as the HTTP header `traceparent`.
    pub sends_trace_header: bool,
    /// The content codings to request if the URL is `https`.
    pub codings: crate::Codings,
    /// Whether a fault of a response in a new coding fails the probe, because that coding has just worked.
    pub trusts_new_codings: bool,
}

impl Plan {
    /// Default timeout for one step.
    pub const STEP_TIMEOUT: Duration = Duration::from_secs(10);
    /// Default timeout for the whole probe.
    pub const TOTAL_TIMEOUT: Duration = Duration::from_secs(30);
    /// Maximum configurable timeout for a tool call.
    pub const MAX_CALL_TIMEOUT: Duration = Duration::from_secs(120);

    /// Maximum time that an idle stream is kept open.
    pub const MAX_IDLE: Duration = Duration::from_secs(600);

    /// Creates the default plan for a URL, which negotiates the era and calls no tools.
    #[must_use]
    pub fn new(url: TargetUrl, client: ClientInfo) -> Self {
        Self {
            url,
            era: EraPolicy::Auto,
            known: None,
            calls: Vec::new(),
            calls_read_only: false,
            lists: BTreeSet::new(),
            subscribe: false,
            idle: None,
            profile: Profile::Standard,
            expect: Expect::default(),
            instance: InstanceSpec::default(),
            has_credential: false,
            is_proxied: false,
            step_timeout: Self::STEP_TIMEOUT,
            call_timeout: Self::STEP_TIMEOUT,
            total_timeout: Self::TOTAL_TIMEOUT,
            close_timeout: CLOSE_TIMEOUT,
            keep_listing: false,
            severities: BTreeMap::new(),
            client,
            trace: None,
            wall: None,
            reads: Vec::new(),
            error_rule: ErrorRule::Never,
            unrepeatable_tools: Vec::new(),
            additions: Vec::new(),
            list_wait: ListWait::NEVER,
            paused_calls: None,
            sends_trace_header: false,
            codings: crate::Codings::WithNew,
            trusts_new_codings: false,
        }
    }

    /// Returns the plan for a session beside the probe's own, such as one for a single address.
    /// It leaves out what only the probe's own session sends or judges.
    #[must_use]
    pub fn for_side_session(self) -> Self {
        Self {
            reads: Vec::new(),
            error_rule: ErrorRule::Never,
            unrepeatable_tools: Vec::new(),
            additions: Vec::new(),
            list_wait: ListWait::NEVER,
            paused_calls: None,
            sends_trace_header: false,
            ..self
        }
    }

    /// Returns the severity of a check, taking overrides into account.
    #[must_use]
    pub fn severity(&self, id: CheckId) -> Severity {
        self.severities
            .get(&id)
            .copied()
            .unwrap_or_else(|| id.rule().severity)
    }
}
