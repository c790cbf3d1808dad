//! Validates the JSON-RPC result of each step.

mod call;
mod items;
mod pages;
mod scalars;
mod shape;
mod shapes;
mod tools;

use model::report::ServerInfo;
use model::{CheckId, Client, Era, Reason, Revision, Step};
use serde_json::Value;

use crate::findings::Findings;
use crate::reply::Fault;

pub(crate) use call::{CallOutcome, call, is_tool_error};
pub(crate) use items::Items;
pub(crate) use tools::{Tools, order_hash};

const SERVER_INFO: &str = "io.modelcontextprotocol/serverInfo";
/// A draft of revision 2024-11-05 that the TypeScript client still accepts.
pub(crate) const PRERELEASE: &str = "2024-10-07";

/// Checks the `resultType` that every modern result must have (2026-07-28 basic, "Result").
///
/// The probe continues after a missing or unknown value, because the shape of the result decides
/// which clients reject it.
pub(crate) fn envelope(step: Step, result: &Value, findings: &mut Findings) -> Result<(), Fault> {
    match result.get("resultType").map(Value::as_str) {
        None => findings.violate(CheckId::ResResultType, step, "resultType is missing"),
        Some(Some("complete")) => findings.pass(CheckId::ResResultType),
        Some(Some("task")) if step == Step::ToolsCall => {
            let detail = "the result is a task, but the client did not declare the tasks extension";
            return Err(schema(CheckId::CallTask, detail));
        }
        Some(other) => {
            let shown = model::text::line(other.unwrap_or("not a string"), 40);
            let detail = format!("unexpected resultType: {shown}");
            findings.violate(CheckId::ResResultType, step, detail);
        }
    }
    Ok(())
}

/// The capabilities that a server announced.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Announced {
    pub(crate) tools: bool,
    pub(crate) resources: bool,
    pub(crate) prompts: bool,
    /// Whether the server notifies clients when its tool list changes.
    pub(crate) tool_changes: bool,
}

impl Announced {
    /// Reads the capabilities (schema `ServerCapabilities`). Fails if `tools`, `resources` or
    /// `prompts` is neither an object nor null, because both official clients reject that.
    fn parse(capabilities: &Value, check: CheckId) -> Result<Self, Fault> {
        for name in ["tools", "resources", "prompts"] {
            if !capabilities[name].is_object() && !capabilities[name].is_null() {
                let detail =
                    format!("capabilities.{name} is not an object, so clients reject the response");
                return Err(schema(check, detail));
            }
        }
        let has = |name: &str| capabilities.get(name).is_some_and(Value::is_object);
        Ok(Self {
            tools: has("tools"),
            resources: has("resources"),
            prompts: has("prompts"),
            tool_changes: capabilities["tools"]["listChanged"] == true,
        })
    }
}

/// Information from a modern server's `server/discover` result.
pub(crate) struct DiscoverInfo {
    pub(crate) server: Option<ServerInfo>,
    pub(crate) announced: Announced,
}

/// Validates a `server/discover` result (2026-07-28 server/discover).
pub(crate) fn discover(result: &Value, findings: &mut Findings) -> Result<DiscoverInfo, Fault> {
    let step = Step::Discover;
    envelope(step, result, findings)?;
    let Some(capabilities) = result.get("capabilities").filter(|c| c.is_object()) else {
        return Err(missing(CheckId::DiscRequired, "capabilities"));
    };
    let announced = Announced::parse(capabilities, CheckId::DiscRequired)?;
    findings.pass(CheckId::DiscRequired);
    let rejections = shape::rejections(step, result, Era::Modern);
    // Clients that reject the result try `initialize`, and so does the probe after this fault.
    if let [first, _] = rejections.as_slice() {
        return Err(schema(first.check, first.cause.as_str()));
    }
    shape::record(step, rejections, findings);
    // The result is only classified as modern if it lists a supported revision.
    findings.pass(CheckId::DiscVersionListed);
    cache_hints(step, result, None, findings);
    let server = server_info(server_info_value(step, result));
    check_server_info(CheckId::DiscServerInfo, step, server.as_ref(), findings);
    Ok(DiscoverInfo { server, announced })
}

/// Information from an `initialize` result.
pub(crate) struct InitializeInfo {
    pub(crate) revision: Revision,
    pub(crate) server: Option<ServerInfo>,
    pub(crate) announced: Announced,
}

/// Validates an `initialize` result (2025-11-25 basic/lifecycle).
pub(crate) fn initialize(result: &Value, findings: &mut Findings) -> Result<InitializeInfo, Fault> {
    let step = Step::Initialize;
    // A client that discarded the response to `server/discover` would also have come here.
    for id in [CheckId::RpcEnvelope, CheckId::RpcId, CheckId::RpcNoBatch] {
        findings.clear_breakages(id, Step::Discover);
    }
    let Some(version) = result.get("protocolVersion").and_then(Value::as_str) else {
        return Err(missing(CheckId::InitRequired, "protocolVersion"));
    };
    let mut known = version.parse::<Revision>().ok();
    if version == PRERELEASE {
        let cause = format!("the server chose the unpublished protocolVersion {PRERELEASE}");
        findings.break_clients(&[Client::Python], CheckId::InitVersion, step, cause);
        known = Some(Revision::V2024_11_05);
    }
    let Some(revision) = known.filter(|r| r.era() == Era::Legacy) else {
        return Err(Fault::new(
            Reason::McpVersionUnsupported,
            CheckId::InitVersion,
            crate::classify::upgrade_advice(&[version].into()).unwrap_or_else(|| {
                format!(
                    "the server chose protocolVersion {}, which is not a known legacy revision",
                    model::text::line(version, 40)
                )
            }),
        ));
    };
    findings.pass(CheckId::InitVersion);
    let Some(capabilities) = result.get("capabilities").filter(|c| c.is_object()) else {
        return Err(missing(CheckId::InitRequired, "capabilities"));
    };
    let server = server_info(result.get("serverInfo"));
    if server.is_none() {
        return Err(missing(CheckId::InitRequired, "serverInfo"));
    }
    let announced = Announced::parse(capabilities, CheckId::InitRequired)?;
    findings.pass(CheckId::InitRequired);
    shape::check(step, result, Era::Legacy, findings);
    check_server_info(CheckId::InitServerInfo, step, server.as_ref(), findings);
    Ok(InitializeInfo {
        revision,
        server,
        announced,
    })
}

/// Checks that a list method works if and only if the server announced its capability
/// (server/tools, "Capabilities").
pub(crate) fn capability(step: Step, announced: bool, works: bool, findings: &mut Findings) {
    let method = step.method().unwrap_or_default();
    let detail = if announced {
        format!("{method} fails, although the server announces the capability")
    } else {
        format!("{method} works, but the server does not announce the capability")
    };
    findings.demand(announced == works, CheckId::CapabilityTruth, step, detail);
}

/// Checks `ttlMs` and `cacheScope`. `scope` is the previous page's `cacheScope`, if any.
fn cache_hints(step: Step, result: &Value, scope: Option<&str>, findings: &mut Findings) {
    let ttl = &result["ttlMs"];
    let current_scope = result["cacheScope"].as_str();
    let problem = if ttl.as_u64().is_none() {
        Some("ttlMs is missing or is not a non-negative integer")
    } else if !matches!(current_scope, Some("public" | "private")) {
        Some("cacheScope is missing or is neither public nor private")
    } else if scope.is_some() && scope != current_scope {
        Some("cacheScope differs between pages")
    } else {
        None
    };
    findings.demand(
        problem.is_none(),
        CheckId::ListCacheHints,
        step,
        format!("{step}: {}", problem.unwrap_or_default()),
    );
}

/// Returns a result's `serverInfo` from `_meta`. For `initialize`, and for `server/discover` in
/// drafts before 2026-07-28, it is a top-level member instead.
pub(crate) fn server_info_value(step: Step, result: &Value) -> Option<&Value> {
    let is_handshake = matches!(step, Step::Discover | Step::Initialize);
    let top_level = || result.get("serverInfo").filter(|_| is_handshake);
    result["_meta"].get(SERVER_INFO).or_else(top_level)
}

pub(crate) fn server_info(info: Option<&Value>) -> Option<ServerInfo> {
    let info = info.filter(|info| info.is_object())?;
    let text = |key: &str| model::text::line(info[key].as_str().unwrap_or_default(), 128);
    Some(ServerInfo {
        name: text("name"),
        version: text("version"),
    })
}

fn check_server_info(
    id: CheckId,
    step: Step,
    server: Option<&ServerInfo>,
    findings: &mut Findings,
) {
    let problem = match server {
        None => Some("serverInfo is missing"),
        Some(info) if info.name.is_empty() => Some("serverInfo.name is empty"),
        Some(info) if info.version.is_empty() => Some("serverInfo.version is empty"),
        Some(_) => None,
    };
    findings.demand(problem.is_none(), id, step, problem.unwrap_or_default());
}

fn missing(check: CheckId, member: &str) -> Fault {
    schema(check, format!("the result has no valid `{member}`"))
}

fn schema(check: CheckId, detail: impl Into<String>) -> Fault {
    Fault::new(Reason::McpSchemaViolation, check, detail)
}

#[cfg(test)]
mod tests;
