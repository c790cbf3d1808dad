//! Maps non-2xx statuses and JSON-RPC errors to failure reasons.
//!
//! A status does not always show whether a response refuses one client or fails all of them.
//! [`diagnose`] looks for better evidence first.

pub(crate) mod refusal;
mod sign_in;
mod signatures;
mod wording;

use http::StatusCode;
use model::{
    CheckId, QUOTA_MARK, Reason, Step, asks_for_browser, is_aimed_at_caller, response, states_quota,
};
use regex::bytes::{Regex, RegexBuilder};
use url::Url;

use crate::challenge::{self, Challenge};
use crate::exchange::Head;
use crate::jsonrpc::RpcError;
use crate::reply::{Fault, Reply};
use signatures::visible_text;

pub(crate) use sign_in::{has_password_field, sign_in_page};
pub(crate) use signatures::{is_site_outage, is_waf_challenge};

/// The state of the probe that affects how an error is interpreted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestContext {
    pub(crate) step: Step,
    pub(crate) has_credential: bool,
    pub(crate) has_session: bool,
}

impl RequestContext {
    /// Returns the reason for a request that the server treats as unauthenticated.
    const fn unauthenticated(self) -> Reason {
        if self.has_credential {
            Reason::AuthTokenRejected
        } else {
            Reason::AuthRequired
        }
    }
}

/// Returns the fault if the response to a request for `url` names a cause that its status does not
/// show: a known page of a host or firewall, a sign-in page, or a refusal in the body.
pub(crate) fn diagnose(
    reply: &Reply,
    body: &[u8],
    url: &Url,
    context: RequestContext,
) -> Option<Fault> {
    let (head, error) = (&reply.head, reply.rpc_error());
    if head.is_success() && error.is_none() {
        return None;
    }
    if let Some(fault) = signatures::find(reply, body, context) {
        return Some(fault);
    }
    if let Some(page) = sign_in_page(url, head) {
        return Some(sign_in_fault(&format!("{},", head.status), &page, context));
    }
    let status = head.status.as_u16();
    // 401 needs no explanation. From 502 on, the error is that of an upstream server.
    if status == 429 {
        return own_quota(reply, body);
    } else if matches!(status, 300..=399 | 401 | 501..) {
        return None;
    }
    let challenges = head.headers.get_all("www-authenticate").iter();
    let challenges = challenges.filter_map(|value| value.to_str().ok());
    let stated = match error {
        Some(error) => refusal::in_error(error, status >= 500, context),
        None if reply.is_html => None,
        None => refusal::in_body(status, body, context),
    };
    let mut fault = match status {
        // A 403 is a refusal anyway, but agents must back off from a rate limit.
        403 => match stated.filter(|fault| fault.reason == Reason::RateLimited) {
            None => return own_block(reply, body, url),
            limit @ Some(_) => limit,
        },
        _ => stated.or_else(|| refusal::in_challenge(challenges, context)),
    }?;
    if !head.is_success() {
        fault.detail = format!("{}, {}", head.status, fault.detail);
        fault.check = Some(CheckId::HttpStatus);
    }
    Some(fault)
}

/// Returns the fault for a 403 that is aimed at this client.
fn own_block(reply: &Reply, body: &[u8], url: &Url) -> Option<Fault> {
    // A page can repeat the URL, whose words mean nothing.
    let page = String::from_utf8_lossy(body);
    let text = visible_text(&page)
        .replace(url.path(), " ")
        .replace(url.host_str()?, " ");
    let is_spent = |(name, value): (&http::HeaderName, &http::HeaderValue)| {
        name == "retry-after" || name.as_str().ends_with("limit-remaining") && value == "0"
    };
    let reason = if forbidden(reply) != Reason::Forbidden {
        return None;
    } else if is_aimed_at_caller(&text) || is_only_script(&page, &text) {
        Reason::WafChallenge
    } else {
        reply
            .head
            .headers
            .iter()
            .any(is_spent)
            .then_some(Reason::RateLimited)?
    };
    Some(Fault::new(
        reason,
        CheckId::HttpStatus,
        describe(reply, reply.rpc_error()),
    ))
}

/// Returns whether a page, whose visible `text` is given, shows nothing until a script has run.
fn is_only_script(page: &str, text: &str) -> bool {
    text.is_empty() && page.contains("<script")
}

/// Returns whether a firewall's response is a test that only a browser can pass, and not a block.
pub(crate) fn is_browser_challenge(head: &Head, body: &[u8]) -> bool {
    let page = String::from_utf8_lossy(body);
    let text = visible_text(&page);
    is_waf_challenge(head) || asks_for_browser(&text) || is_only_script(&page, &text)
}

/// Returns whether a response is a 429 that shows this client's quota in another way than by a delay.
pub(crate) fn is_own_limit(head: &Head, body: &[u8]) -> bool {
    if head.status != StatusCode::TOO_MANY_REQUESTS {
        return false;
    }

    let is_quota = |name: &http::HeaderName| {
        let name = name.as_str().replace('-', "");
        ["ratelimit", "quota", "retryafter"]
            .iter()
            .any(|it| name.contains(it))
    };
    let has_quota = head.headers.keys().any(is_quota)
        || states_quota(&visible_text(&String::from_utf8_lossy(body)));
    let has_delay = crate::retry_after(head, None).is_some_and(|seconds| seconds > 0);
    has_quota && !has_delay
}

/// Returns the fault for such a 429.
fn own_quota(reply: &Reply, body: &[u8]) -> Option<Fault> {
    is_own_limit(&reply.head, body).then(|| {
        let status = reply.head.status.to_string();
        let detail = describe(reply, reply.rpc_error());
        let detail = detail.replacen(&status, &format!("{status} {QUOTA_MARK}"), 1);
        Fault::new(Reason::RateLimited, CheckId::HttpStatus, detail)
    })
}

/// Returns the fault for a redirect to the sign-in page `page`. The detail starts with `subject`.
pub(crate) fn sign_in_fault(subject: &str, page: &Url, context: RequestContext) -> Fault {
    let fix = if context.has_credential {
        "renew the credential"
    } else {
        "provide a credential"
    };
    let page = without_query(page);
    let detail = format!("{subject} redirects to the sign-in page {page}; {fix}");
    Fault::new(context.unauthenticated(), CheckId::HttpStatus, detail)
}

/// Formats a URL for a detail text. The query is omitted because it may contain a secret.
fn without_query(url: &Url) -> String {
    let text = format!("{}{}", url.origin().ascii_serialization(), url.path());
    model::text::line(&text, 110)
}

/// Compiles one of this crate's own regular expressions, which are all ASCII.
fn pattern(text: &str) -> Regex {
    let regex = RegexBuilder::new(text).unicode(false).build();
    regex.expect("tests compile every built-in pattern")
}

/// Classifies a reply whose status is not 2xx.
pub(crate) fn from_status(reply: &Reply, context: RequestContext) -> Fault {
    let status = reply.head.status;
    if let Some(fault) = &reply.diagnosis {
        return fault.clone();
    }
    let error = reply.rpc_error();
    let (reason, check) = match status.as_u16() {
        300..=399 => (Reason::HttpRedirect, CheckId::HttpRedirect),
        401 => unauthorized(reply, context),
        403 => (forbidden(reply), CheckId::HttpStatus),
        429 => (Reason::RateLimited, CheckId::HttpStatus),
        // A 503 is a failure even with `Retry-After`, which then states how long the server expects
        // to be unavailable (RFC 9110 §10.2.3).
        // Cloudflare uses 520-527 and 530 when it cannot reach the origin or gets no response.
        502..=504 | 520..=527 | 530 => (Reason::Upstream5xx, CheckId::HttpStatus),
        // A status beyond 599 is treated as a 5xx (RFC 9110 §15).
        500.. => (Reason::Server5xx, CheckId::HttpStatus),
        404 if context.has_session => (Reason::McpSessionLost, CheckId::SessStable),
        _ => match error {
            Some(error) => (from_rpc_error(error, context), CheckId::HttpStatus),
            None => (from_bare_status(status, context), CheckId::HttpStatus),
        },
    };
    Fault::new(reason, check, describe(reply, error))
}

/// Classifies a JSON-RPC error.
pub(crate) fn from_rpc_error(error: &RpcError, context: RequestContext) -> Reason {
    let about_session = error.message.to_ascii_lowercase().contains("session");
    match error.code {
        Some(-32020) => Reason::McpHeaderMismatch,
        Some(-32021) => Reason::McpCapabilityRequired,
        Some(-32022) => Reason::McpVersionUnsupported,
        _ if about_session && context.has_session => Reason::McpSessionLost,
        _ if context.step == Step::Initialize => Reason::McpInitRejected,
        _ if context.step == Step::Initialized => Reason::McpNotifRejected,
        _ if about_session => Reason::McpSessionRequired,
        _ => Reason::McpRpcError,
    }
}

/// Classifies a JSON-RPC error in a 2xx response. A tool's error may mention a session of its own,
/// such as a browser session, so it is never treated as an MCP session failure.
pub(crate) fn from_rpc_response(error: &RpcError, context: RequestContext) -> Reason {
    let reason = from_rpc_error(error, context);
    let is_session = matches!(reason, Reason::McpSessionLost | Reason::McpSessionRequired);
    if is_session && context.step == Step::ToolsCall {
        return Reason::McpRpcError;
    }
    reason
}

/// Formats a JSON-RPC error's code and message for a detail text.
pub(crate) fn describe_error(error: &RpcError) -> String {
    let code = error
        .code
        .map_or_else(|| "without a code".to_owned(), |code| code.to_string());
    let cause = response::cause_in(&error.data);
    let cause = cause.filter(|it| !error.message.contains(it));
    let text = cause.map_or_else(
        || error.message.clone(),
        |it| format!("{}: {it}", error.message),
    );
    let described = format!("JSON-RPC error {code}: {}", model::mask::line(&text, 120));
    match upgrade_advice(&error.data["supported"]) {
        Some(advice) => format!("{advice} ({described})"),
        None => described,
    }
}

/// Returns advice if a server offers only revisions that are newer than this release knows.
pub(crate) fn upgrade_advice(offered: &serde_json::Value) -> Option<String> {
    let oldest = offered
        .as_array()?
        .iter()
        .filter_map(serde_json::Value::as_str)
        .min()?;
    let is_date = oldest.len() == 10
        && oldest
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'-');
    (is_date && oldest > model::Revision::NEWEST_MODERN.as_str())
        .then(|| format!("upgrade Parallax: the server needs the newer MCP revision {oldest}"))
}

fn describe(reply: &Reply, error: Option<&RpcError>) -> String {
    let status = reply.head.status;
    if let Some(location) = reply.head.header("location") {
        return format!(
            "{status}, redirects to {}",
            model::mask::line(location, 160)
        );
    }
    if status == StatusCode::FORBIDDEN
        && let Some(challenge) = insufficient_scope_challenge(reply)
        && let Some(scope) = challenge.param("scope")
    {
        let scope = model::text::line(scope, 160);
        // `tests/fixtures/conformance_client.mjs` parses the scope from this text.
        return format!("{status}, wants the scope \"{scope}\"");
    }
    if let Some(error) = error {
        return format!("{status}, {}", describe_error(error));
    }
    if status == StatusCode::UNAUTHORIZED {
        let challenge = reply.head.header("www-authenticate");
        return challenge.map_or_else(
            || format!("{status} without WWW-Authenticate"),
            |value| format!("{status}, {}", model::mask::line(value, 160)),
        );
    }
    let media = reply
        .head
        .media_type()
        .map(|m| format!(", {}", model::text::line(&m, 40)));
    let excerpt = match reply.excerpt.as_str() {
        "" => String::new(),
        text => format!(": {}", model::text::line(text, 120)),
    };
    format!("{status}{}{excerpt}", media.unwrap_or_default())
}

fn unauthorized(reply: &Reply, context: RequestContext) -> (Reason, CheckId) {
    let values = reply.head.headers.get_all("www-authenticate");
    let bearer = challenge::bearer(values.iter().filter_map(|value| value.to_str().ok()));
    let reason = match bearer {
        _ if context.has_credential => Reason::AuthTokenRejected,
        Some(_) => Reason::AuthRequired,
        None => Reason::AuthMalformed,
    };
    (reason, CheckId::HttpStatus)
}

/// Returns the Bearer challenge if it reports `insufficient_scope` (RFC 6750 §3.1).
fn insufficient_scope_challenge(reply: &Reply) -> Option<Challenge> {
    let values = reply.head.headers.get_all("www-authenticate");
    let bearer = challenge::bearer(values.iter().filter_map(|value| value.to_str().ok()));
    bearer.filter(|bearer| bearer.param("error") == Some("insufficient_scope"))
}

fn forbidden(reply: &Reply) -> Reason {
    if insufficient_scope_challenge(reply).is_some() {
        Reason::AuthScope
    } else {
        Reason::Forbidden
    }
}

/// Returns `true` if the content type or the start of the body is that of an HTML page.
pub(crate) fn looks_like_html(head: &Head, body: &[u8]) -> bool {
    let start = body.trim_ascii_start();
    let start = &start[..start.len().min(64)];
    let text = String::from_utf8_lossy(start).to_ascii_lowercase();
    head.has_media_type("text/html")
        || text.starts_with("<!doctype html")
        || text.starts_with("<html")
}

fn from_bare_status(status: StatusCode, context: RequestContext) -> Reason {
    match status.as_u16() {
        404 | 405 | 410 => Reason::NotFound,
        _ if context.step == Step::Initialized => Reason::McpNotifRejected,
        _ => Reason::Client4xx,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jsonrpc::Response;

    fn reply(
        status: u16,
        headers: &[(&'static str, &str)],
        code: Option<i64>,
        text: &str,
    ) -> Reply {
        let mut map = http::HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        Reply {
            head: Head {
                status: StatusCode::from_u16(status).unwrap(),
                headers: map,
            },
            response: code.map(|code| Response {
                id: None,
                outcome: Err(RpcError {
                    code: Some(code),
                    message: text.to_owned(),
                    data: serde_json::Value::Null,
                }),
                deviation: None,
                rejections: Vec::new(),
            }),
            excerpt: text.to_owned(),
            is_html: text.starts_with("<html"),
            diagnosis: None,
        }
    }

    /// The user needs to know which scope to request, so it takes precedence over the body.
    #[test]
    fn detail_names_the_required_scope() {
        let header = "Bearer scope=\"a b\", error=\"insufficient_scope\"";
        let reply = reply(403, &[("www-authenticate", header)], Some(-32001), "no");
        let context = RequestContext {
            step: Step::ToolsCall,
            has_credential: true,
            has_session: false,
        };
        let fault = from_status(&reply, context);
        assert_eq!(fault.detail, "403 Forbidden, wants the scope \"a b\"");
    }

    /// A tool's error message refers to the tool's own sessions.
    #[test]
    fn tool_error_mentioning_a_session_is_not_session_loss() {
        let error = RpcError {
            code: Some(-32603),
            message: "No active browser session".to_owned(),
            data: serde_json::Value::Null,
        };
        let reason = |step| {
            let context = RequestContext {
                step,
                has_credential: false,
                has_session: true,
            };
            from_rpc_response(&error, context)
        };
        assert_eq!(reason(Step::ToolsCall), Reason::McpRpcError);
        assert_eq!(reason(Step::ToolsList), Reason::McpSessionLost);
    }

    #[test]
    #[expect(clippy::too_many_lines, reason = "one table")]
    fn maps_each_error_response_to_its_reason() {
        let bearer = (
            "www-authenticate",
            "Bearer resource_metadata=\"https://h/x\"",
        );
        let scope = (
            "www-authenticate",
            "Bearer error=\"insufficient_scope\", scope=\"a\"",
        );
        let anonymous = RequestContext {
            step: Step::ToolsList,
            has_credential: false,
            has_session: false,
        };
        let session = RequestContext {
            has_session: true,
            ..anonymous
        };
        let with_credential = RequestContext {
            has_credential: true,
            ..anonymous
        };
        let init = RequestContext {
            step: Step::Initialize,
            ..anonymous
        };
        let table = [
            (
                reply(307, &[("location", "/mcp")], None, ""),
                anonymous,
                Reason::HttpRedirect,
            ),
            (
                reply(401, &[bearer], None, ""),
                anonymous,
                Reason::AuthRequired,
            ),
            (reply(401, &[], None, ""), anonymous, Reason::AuthMalformed),
            (
                reply(401, &[("www-authenticate", "Basic")], None, ""),
                anonymous,
                Reason::AuthMalformed,
            ),
            (
                reply(401, &[bearer], None, ""),
                with_credential,
                Reason::AuthTokenRejected,
            ),
            (
                reply(403, &[scope], None, ""),
                with_credential,
                Reason::AuthScope,
            ),
            (
                reply(403, &[("cf-mitigated", "challenge")], None, ""),
                anonymous,
                Reason::WafChallenge,
            ),
            (
                reply(403, &[], None, "<html>Your IP is denied"),
                anonymous,
                Reason::WafChallenge,
            ),
            (
                reply(403, &[], None, "Invalid Origin"),
                anonymous,
                Reason::Client4xx,
            ),
            (
                reply(403, &[], None, "Access denied"),
                anonymous,
                Reason::Forbidden,
            ),
            (
                reply(429, &[], Some(-32004), "slow"),
                anonymous,
                Reason::RateLimited,
            ),
            (
                reply(503, &[("retry-after", "9")], None, ""),
                anonymous,
                Reason::Upstream5xx,
            ),
            (
                reply(503, &[("retry-after", "5")], None, "<html>Guru Meditation"),
                anonymous,
                Reason::Upstream5xx,
            ),
            (
                reply(503, &[("retry-after", "0")], None, "gone"),
                anonymous,
                Reason::Upstream5xx,
            ),
            (reply(503, &[], None, ""), anonymous, Reason::Upstream5xx),
            (
                reply(502, &[], None, "<html>"),
                anonymous,
                Reason::Upstream5xx,
            ),
            (
                reply(522, &[], None, "<html>"),
                anonymous,
                Reason::Upstream5xx,
            ),
            (
                reply(500, &[], Some(-32603), "Internal"),
                anonymous,
                Reason::Server5xx,
            ),
            (
                reply(999, &[], None, "Denied"),
                anonymous,
                Reason::Server5xx,
            ),
            (reply(404, &[], None, "<html>"), anonymous, Reason::NotFound),
            (reply(405, &[], None, ""), anonymous, Reason::NotFound),
            (
                reply(404, &[], Some(-32601), "Method not found"),
                anonymous,
                Reason::McpRpcError,
            ),
            (
                reply(404, &[], Some(-32600), "Session not found"),
                session,
                Reason::McpSessionLost,
            ),
            (reply(404, &[], None, ""), session, Reason::McpSessionLost),
            (
                reply(400, &[], Some(-32000), "No valid session ID"),
                session,
                Reason::McpSessionLost,
            ),
            (
                reply(400, &[], Some(-32600), "Missing session ID"),
                anonymous,
                Reason::McpSessionRequired,
            ),
            (
                reply(400, &[], Some(-32020), "Header mismatch"),
                anonymous,
                Reason::McpHeaderMismatch,
            ),
            (
                reply(400, &[], Some(-32021), ""),
                anonymous,
                Reason::McpCapabilityRequired,
            ),
            (
                reply(400, &[], Some(-32022), ""),
                anonymous,
                Reason::McpVersionUnsupported,
            ),
            (
                reply(400, &[], Some(-32602), "bad"),
                init,
                Reason::McpInitRejected,
            ),
            (
                reply(
                    400,
                    &[],
                    None,
                    "<html>400 No required SSL certificate was sent",
                ),
                anonymous,
                Reason::AuthClientCertificate,
            ),
            (
                reply(400, &[], None, "<html>400 The SSL certificate error"),
                init,
                Reason::AuthClientCertificate,
            ),
            (
                reply(406, &[], None, "Not Acceptable"),
                anonymous,
                Reason::Client4xx,
            ),
        ];
        let url = "https://h/mcp".parse().unwrap();
        for (mut reply, context, reason) in table {
            reply.diagnosis = diagnose(&reply, reply.excerpt.as_bytes(), &url, context);
            let fault = from_status(&reply, context);
            assert_eq!(fault.reason, reason, "{}", fault.detail);
        }
    }
}
