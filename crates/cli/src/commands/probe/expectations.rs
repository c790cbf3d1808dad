//! Options for the user's expectations of the target, and for optional probe steps.

use std::path::PathBuf;

use mcp::Plan;
use model::expect::{Assertion, Expect, HealthSpec, OriginExpect, WebOrigin, WebOriginError};
use model::monitor::{CallSpec, FieldError};
use model::{Era, ListKind, MonitorDefinition, Period, Profile, Revision, Step, TargetUrl};

use crate::redacting_parser::redacted;

/// Maximum size of a `--flow` file.
const MAX_FLOW_BYTES: usize = 1 << 20;

/// Expectations in addition to protocol conformance.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Expectations")]
pub(crate) struct Expectations {
    /// Set of checks to run. `strict` also sends deliberately invalid requests
    #[arg(long, value_name = "PROFILE", default_value = "standard", value_parser = parse_keyword::<Profile>)]
    profile: Profile,
    /// Also fetch all pages of this list: resources, resource_templates or prompts. Repeatable
    #[arg(long = "list", value_name = "LIST", value_parser = parse_keyword::<ListKind>)]
    lists: Vec<ListKind>,
    /// Subscribe to change notifications and wait for the acknowledgement (modern era only)
    #[arg(long)]
    subscribe: bool,
    /// Request progress notifications from called tools, and check that they arrive without
    /// buffering
    #[arg(long)]
    progress: bool,
    /// Keep an idle stream open for this long (at most 10m) to check that no proxy or firewall
    /// closes it
    #[arg(long, value_name = "TIME")]
    idle_stream: Option<Period>,
    /// JSON file with a list of tool calls, in the format of `calls` in a monitor definition.
    /// Supports `expect`, `capture`, `cleanup`, and `{{name}}` in arguments
    #[arg(long, value_name = "FILE", conflicts_with = "call")]
    flow: Option<PathBuf>,
    /// Response to send if a called tool asks for input: KEY={"action":"accept","content":{}}.
    /// Repeatable
    #[arg(long, value_name = "KEY=JSON", value_parser = parse_answer)]
    answer: Vec<(String, serde_json::Value)>,
    /// Also GET this health endpoint, which must return a 2xx status
    #[arg(long, value_name = "URL", value_parser = redacted::<TargetUrl>())]
    health: Option<TargetUrl>,
    /// Require this status from the health endpoint instead of any 2xx
    #[arg(long, value_name = "STATUS", requires = "health")]
    health_status: Option<u16>,
    /// Assertion on the health endpoint's JSON: {"path":"$.status","equals":"HEALTHY"}. Repeatable
    #[arg(long, value_name = "JSON", requires = "health", value_parser = assertion)]
    health_assert: Vec<Assertion>,
    /// Require the server to list this tool. Repeatable
    #[arg(long, value_name = "TOOL")]
    pub(crate) expect_tool: Vec<String>,
    /// Require the server to report this name
    #[arg(long, value_name = "NAME")]
    expect_server_name: Option<String>,
    /// Require the server to report this version, for example to check that a new build is live
    #[arg(long, value_name = "VERSION")]
    expect_server_version: Option<String>,
    /// Require the server to use this protocol era
    #[arg(long, value_name = "ERA", value_parser = parse_keyword::<Era>)]
    expect_era: Option<Era>,
    /// Require the server to negotiate this protocol revision
    #[arg(long, value_name = "REVISION", value_parser = parse_keyword::<Revision>)]
    expect_protocol_version: Option<Revision>,
    /// Require the server to accept requests with this `Origin`, such as `https://app.example.com`.
    /// Repeatable
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    expect_origin_accepted: Vec<WebOrigin>,
    /// Require the server to reject requests with this `Origin` (DNS rebinding protection).
    /// Repeatable
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    expect_origin_refused: Vec<WebOrigin>,
    /// Minimum remaining validity of every certificate, in days [default: 14, or a third of its
    /// lifetime]
    #[arg(long, value_name = "DAYS")]
    certificate_days: Option<u32>,
    /// Report the target as degraded if the whole probe takes longer than this
    #[arg(long, value_name = "TIME")]
    max_total: Option<Period>,
    /// Report the target as degraded if a step takes longer than this: `tools_list=500ms`.
    /// The usual steps are `discover`, `initialize`, `ping`, `tools_list` and `tools_call`. Repeatable
    #[arg(long, value_name = "STEP=TIME", value_parser = step_time)]
    max_step: Vec<(Step, Period)>,
    /// Report the target as degraded if the time to first byte of a response exceeds this
    #[arg(long, value_name = "TIME")]
    max_ttfb: Option<Period>,
    /// Report the target as degraded if a response is larger than this
    #[arg(long, value_name = "BYTES")]
    max_response_bytes: Option<u64>,
}

/// Error from validating the expectations.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExpectationError {
    /// The flow file cannot be read.
    #[error("--flow {path}: {source}")]
    Unreadable {
        path: String,
        source: std::io::Error,
    },
    /// The flow file is too large.
    #[error("--flow {0}: the file is larger than 1 MiB")]
    TooLarge(String),
    /// The flow file is not a valid list of calls.
    #[error("--flow {path}: {problem}")]
    InvalidFlow { path: String, problem: String },
    /// One or more option values are invalid or contradictory.
    #[error("{}", describe(.0))]
    Fields(Vec<FieldError>),
}

fn describe(problems: &[FieldError]) -> String {
    let lines = problems
        .iter()
        .map(|problem| format!("{}: {}", problem.pointer, problem.detail));
    lines.collect::<Vec<_>>().join("\n")
}

impl Expectations {
    /// Validates the expectations and adds them to a spec.
    pub(crate) fn add_to(&self, spec: &mut MonitorDefinition) -> Result<(), ExpectationError> {
        spec.profile = self.profile;
        spec.lists = self.lists.iter().copied().collect();
        spec.subscribe = self.subscribe;
        spec.idle_stream = self.idle_stream;
        if self
            .idle_stream
            .is_some_and(|idle| idle.duration() > Plan::MAX_IDLE)
        {
            let detail = "must be at most 10m";
            let problem = FieldError::new("--idle-stream", detail);
            return Err(ExpectationError::Fields(vec![problem]));
        }
        spec.expect = Expect {
            tools: self.expect_tool.clone(),
            server_name: self.expect_server_name.clone(),
            server_version: self.expect_server_version.clone(),
            era: self.expect_era,
            protocol_version: self.expect_protocol_version,
            origin: OriginExpect {
                accepted: self.expect_origin_accepted.clone(),
                refused: self.expect_origin_refused.clone(),
            },
            certificate_days: self.certificate_days,
            max_total: self.max_total,
            max_step: self.max_step.iter().copied().collect(),
            max_ttfb: self.max_ttfb,
            max_response_bytes: self.max_response_bytes,
        };
        let problems = spec.expect.problems("--expect");
        if !problems.is_empty() {
            return Err(ExpectationError::Fields(problems));
        }
        if let Some(path) = &self.flow {
            spec.calls = flow(path)?;
        }
        for call in &mut spec.calls {
            call.answers.extend(self.answer.iter().cloned());
            call.progress |= self.progress;
        }
        spec.health = self.health()?;
        Ok(())
    }

    /// Returns the validated health endpoint check, if `--health` was given.
    fn health(&self) -> Result<Option<HealthSpec>, ExpectationError> {
        let Some(url) = &self.health else {
            return Ok(None);
        };
        let spec = HealthSpec {
            url: url.clone(),
            status: self.health_status,
            assertions: self.health_assert.clone(),
        };
        let problems = spec.problems("--health");
        if problems.is_empty() {
            Ok(Some(spec))
        } else {
            Err(ExpectationError::Fields(problems))
        }
    }
}

fn assertion(text: &str) -> Result<Assertion, String> {
    model::fields::read_json_file(text).map_err(|error| error.to_string())
}

fn origin(text: &str) -> Result<WebOrigin, String> {
    text.parse()
        .map_err(|error: WebOriginError| error.to_string())
}

fn flow(path: &std::path::Path) -> Result<Vec<CallSpec>, ExpectationError> {
    let shown = model::text::line(&path.display().to_string(), 120);
    let text = input::file::text(path, MAX_FLOW_BYTES).map_err(|source| {
        let path = shown.clone();
        if source.kind() == std::io::ErrorKind::FileTooLarge {
            return ExpectationError::TooLarge(path);
        }
        ExpectationError::Unreadable { path, source }
    })?;
    let invalid_flow = |problem: String| ExpectationError::InvalidFlow {
        path: shown.clone(),
        problem,
    };
    let calls: Vec<CallSpec> =
        model::fields::read_json_file(&text).map_err(|error| invalid_flow(error.to_string()))?;
    let problems = model::monitor::call_problems(&calls);
    if problems.is_empty() {
        Ok(calls)
    } else {
        Err(invalid_flow(describe(&problems)))
    }
}

fn parse_keyword<T: std::str::FromStr<Err = model::closed::UnknownWord>>(
    text: &str,
) -> Result<T, String> {
    text.parse()
        .map_err(|error: model::closed::UnknownWord| error.to_string())
}

pub(crate) fn parse_answer(text: &str) -> Result<(String, serde_json::Value), String> {
    let problem = "expected KEY=JSON, such as confirm={\"action\":\"accept\",\"content\":{}}";
    let (key, json) = text.split_once('=').ok_or(problem)?;
    let value = serde_json::from_str(json).map_err(|_| problem)?;
    Ok((key.to_owned(), value))
}

fn step_time(text: &str) -> Result<(Step, Period), String> {
    let (step, time) = text
        .split_once('=')
        .ok_or("expected STEP=TIME, such as tools_list=500ms")?;
    let time = time.parse::<Period>().map_err(|error| error.to_string())?;
    Ok((parse_keyword(step)?, time))
}
