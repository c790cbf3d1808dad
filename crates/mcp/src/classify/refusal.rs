//! Finds refusals of one caller that the status does not show: in JSON-RPC errors, in other error
//! bodies, and in challenges.

use model::{CheckId, Reason, Step, json, response};
use serde_json::Value;
use url::Url;

use super::wording::{self, Refusal};
use super::{RequestContext, describe_error, without_query};
use crate::challenge;
use crate::jsonrpc::RpcError;
use crate::limits::{MAX_ERROR_BODY_BYTES, MAX_RETRY_AFTER};
use crate::reply::Fault;

/// Maximum length of a message that is examined. Longer texts are stack traces or documents.
const MAX_MESSAGE_CHARS: usize = 500;

/// The members in which error documents name their error: those of OAuth (RFC 6749 §5.2), of problem
/// details (RFC 9457) and of common frameworks.
const NAMING_MEMBERS: [&str; 10] = [
    "error",
    "error_description",
    "message",
    "msg",
    "title",
    "detail",
    "reason",
    "code",
    "error_code",
    "type",
];

/// The OAuth errors that concern the caller's credential (RFC 6749 §5.2, RFC 6750 §3.1).
const OAUTH_ERRORS: [&str; 5] = [
    "invalid_token",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "insufficient_scope",
];

/// Returns the fault if a JSON-RPC error refuses only this caller. `is_server_error` says whether
/// it came with a 5xx status.
pub(crate) fn in_error(
    error: &RpcError,
    is_server_error: bool,
    context: RequestContext,
) -> Option<Fault> {
    let is_call = context.step == Step::ToolsCall;
    match error.code {
        // 2025-11-25 client/elicitation, "URL Elicitation Required Error".
        Some(-32042) => return Some(consent(&error.data["elicitations"][0]["url"])),
        Some(-32021) if is_call => return Some(missing_capability(&error.data)),
        // These codes describe the request.
        Some(-32700 | -32601 | -32022) => return None,
        // SDKs use these codes for a tool's arguments and for any exception in a tool.
        Some(0 | -32602 | -32603) if is_call => return None,
        _ => {}
    }
    let may_be_relayed = is_call || is_server_error || matches!(error.code, Some(0 | -32603));
    let reason = stated_reason(error, may_be_relayed, context)?;
    Some(fault(reason, describe_error(error), context))
}

/// Returns the fault if a body that is not a JSON-RPC response refuses only this caller.
pub(crate) fn in_body(status: u16, body: &[u8], context: RequestContext) -> Option<Fault> {
    if body.len() > MAX_ERROR_BODY_BYTES {
        return None;
    }
    let error = match json::parse(body) {
        Ok(mut document) => {
            let nested = ["/error", "/errors/0", "/detail"].into_iter();
            let mut nested = nested.filter_map(|path| document.pointer(path));
            if let Some(inner) = nested.find(|it| it.is_object()) {
                document = inner.clone();
            }
            // An OAuth error code is conclusive, whatever its description says.
            if let Some(code) = OAUTH_ERRORS.iter().find(|it| document["error"] == **it) {
                document = Value::from(*code);
            }
            RpcError {
                code: document["code"].as_i64(),
                message: String::new(),
                data: document,
            }
        }
        // A 402 in plain text usually comes from a host, and concerns the site's own bill.
        Err(_) if status == 402 || body.len() > MAX_MESSAGE_CHARS => return None,
        // Broken JSON or a mislabelled event stream may hold any text, such as a tool's description.
        Err(_) if body.contains(&b'{') => return None,
        Err(_) => RpcError {
            message: String::from_utf8_lossy(body).into_owned(),
            ..RpcError::default()
        },
    };
    let may_be_relayed = context.step == Step::ToolsCall || status >= 500;
    let reason = stated_reason(&error, may_be_relayed, context)?;
    let quote = response::quote(body, 120);
    Some(fault(reason, quote, context))
}

/// Returns the fault if `WWW-Authenticate` values report an error of the token (RFC 6750 §3.1).
pub(super) fn in_challenge<'a>(
    values: impl Iterator<Item = &'a str>,
    context: RequestContext,
) -> Option<Fault> {
    let bearer = challenge::bearer(values)?;
    let error = bearer.param("error")?;
    let reason = match error {
        "insufficient_scope" => Reason::AuthScope,
        "invalid_token" => context.unauthenticated(),
        _ => return None,
    };
    let detail = format!("the challenge reports {error}");
    Some(fault(reason, detail, context))
}

/// Returns the fault if a failed tool result asks the caller to authenticate, as servers for
/// ChatGPT do. The text of such a result never counts, because it may be an upstream service's.
pub(crate) fn in_tool_result(result: &Value, context: RequestContext) -> Option<Fault> {
    let challenges = &result["_meta"]["mcp/www_authenticate"];
    let value = challenges.as_str().or_else(|| challenges[0].as_str())?;
    let bare = || {
        let detail = "the tool requires authentication".to_owned();
        fault(context.unauthenticated(), detail, context)
    };
    Some(in_challenge([value].into_iter(), context).unwrap_or_else(bare))
}

/// Returns the fault for a request that the user visit `url` (client/elicitation, "URL Mode").
pub(crate) fn consent(url: &Value) -> Fault {
    let url = url.as_str().and_then(|url| Url::parse(url).ok());
    let url = url.filter(Url::has_host);
    let place = url.map(|url| format!(" at {}", without_query(&url)));
    let detail = format!(
        "the monitor's user must give consent{}",
        place.unwrap_or_default()
    );
    Fault::new(Reason::Forbidden, CheckId::CallIsError, detail)
}

/// Returns the fault for a tool that serves only clients with a capability that the probe lacks.
fn missing_capability(data: &Value) -> Fault {
    let required = &data["requiredCapabilities"];
    if required["elicitation"].get("url").is_some() {
        return consent(&Value::Null);
    }
    let names = Vec::from_iter(required.as_object().into_iter().flat_map(|it| it.keys()));
    let reason = if names == ["elicitation"] {
        Reason::McpInputRequired
    } else {
        Reason::McpCapabilityRequired
    };
    let detail = format!(
        "it requires {}",
        model::text::line(&required.to_string(), 100)
    );
    Fault::new(reason, CheckId::CallIsError, detail)
}

/// Returns the delay in seconds that an error's `data` requests.
pub(crate) fn retry_delay(data: &Value) -> Option<u64> {
    let (name, value) = data.as_object()?.iter().find_map(|(name, value)| {
        let name = name.to_ascii_lowercase().replace(['_', '-'], "");
        Some((name.strip_prefix("retryafter")?.to_owned(), value.as_f64()?))
    })?;
    let seconds = match name.as_str() {
        "" | "s" | "sec" | "secs" | "seconds" => value,
        "ms" | "millis" => value / 1000.0,
        _ => return None,
    };
    (seconds >= 0.0).then(|| (seconds.ceil() as u64).min(MAX_RETRY_AFTER))
}

fn stated_reason(
    error: &RpcError,
    may_be_relayed: bool,
    context: RequestContext,
) -> Option<Reason> {
    let named = NAMING_MEMBERS.iter().map(|name| &error.data[name]);
    let named = named.chain([&error.data]).filter_map(Value::as_str);
    // Some servers use an HTTP status as the code.
    let status = match error.code {
        Some(401) => Some("unauthorized"),
        Some(403) => Some("forbidden"),
        Some(429) => Some("too many requests"),
        _ => None,
    };
    let upstream = error.data.get("upstream").map(|_| "upstream");
    let parts = [error.message.as_str()].into_iter().chain(named);
    let parts: Vec<_> = parts.chain(status).chain(upstream).collect();
    let message: String = parts.join(". ").chars().take(MAX_MESSAGE_CHARS).collect();
    let is_call = context.step == Step::ToolsCall;
    let is_about_session = context.has_session && message.to_lowercase().contains("session");
    Some(match wording::refusal(&message, may_be_relayed)? {
        // An exception that names a limit quotes a service behind the server.
        Refusal::Limit if may_be_relayed && !is_call => return None,
        Refusal::Limit => Reason::RateLimited,
        _ if is_about_session && !is_call => return None,
        // A credential that the probe did not send can only be the server's own.
        Refusal::WrongCredential if may_be_relayed && !context.has_credential => return None,
        Refusal::WrongCredential | Refusal::Unauthenticated => context.unauthenticated(),
        Refusal::Scope => Reason::AuthScope,
        Refusal::Permission => Reason::Forbidden,
    })
}

fn fault(reason: Reason, detail: String, context: RequestContext) -> Fault {
    let check = if context.step == Step::ToolsCall {
        CheckId::CallIsError
    } else {
        CheckId::RpcNoError
    };
    Fault::new(reason, check, detail)
}
