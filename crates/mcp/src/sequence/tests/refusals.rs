//! Responses that refuse only this client, and responses that resemble them but are outages.

use super::*;

pub(super) fn with_credential(mut plan: Plan) -> Plan {
    plan.has_credential = true;
    plan
}

pub(super) fn raw(status: u16, headers: &[(&'static str, &str)], body: &str) -> Action {
    let headers = headers.iter().map(|(name, value)| (*name, (*value).into()));
    Action::Raw(status, headers.collect(), body.into(), true)
}

fn error(request: &Request, code: i64, message: &str, data: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id_of(request),
        "error": { "code": code, "message": message, "data": data } })
}

/// Probes a server that responds to every request with this JSON-RPC error.
fn rejecting_all(status: u16, code: i64, message: &str) -> Run {
    run(with_credential(plan()), |request| {
        Action::Json(status, error(request, code, message, &Value::Null))
    })
}

/// Probes a server on which only tool calls get this response.
fn calling(server: fn(&Request) -> Action, response: impl Fn(&Request) -> Value) -> Run {
    run(with_credential(call_plan()), |request| {
        match name_of(request).as_str() {
            "tools/call" => Action::Json(200, response(request)),
            _ => server(request),
        }
    })
}

fn call_error(code: i64, message: &str) -> Run {
    calling(legacy, |request| {
        error(request, code, message, &Value::Null)
    })
}

pub(super) fn detail(run: &Run) -> &str {
    let mut steps = run.findings.steps.iter();
    let failed = steps.find(|step| step.reason == Some(run.failure().1));
    failed.unwrap().detail.as_deref().unwrap()
}

#[test]
fn redirect_to_a_sign_in_page_is_a_refusal() {
    let locations = [
        "https://team.cloudflareaccess.example/cdn-cgi/access/login/mcp",
        "https://accounts.example/o/oauth2/v2/auth?client_id=1&response_type=code",
        "https://idp.example/x?SAMLRequest=abc",
        "https://vercel.example/sso-api?url=https%3A%2F%2Fh.example%2Fmcp",
        "https://portal.example/?rd=https%3A%2F%2Fh.example%2Fmcp",
        "https://login.example/",
        "/.auth/login/aad?post_login_redirect_uri=/mcp",
        "/oauth2/start?rd=%2Fmcp",
        "/users/sign_in",
        "/session/new",
        "/Account/LogOn",
        "/wp-login.php",
        "/anmelden?next=/mcp",
        "/#/login",
    ];
    for location in locations {
        for status in [301, 302, 303, 307, 308] {
            let server = |_: &Request| raw(status, &[("location", location)], "");
            let stale = run(with_credential(plan()), server);
            let expected = (Step::Discover, Reason::AuthTokenRejected);
            assert_eq!(stale.failure(), expected, "{status} {location}");
            assert!(detail(&stale).contains("sign-in page"));
            assert!(!detail(&stale).contains('?'), "a query may hold a secret");
            assert!(stale.requests.iter().all(|it| it.url.path() == "/mcp"));
            let anonymous = run(plan(), server);
            assert_eq!(anonymous.failure().1, Reason::AuthRequired);
            assert_eq!(anonymous.violated(), ["http.status"]);
        }
    }
}

#[test]
fn redirect_to_a_new_address_is_an_outage() {
    let locations = [
        "https://new.example/mcp",
        "https://auth.example/mcp",
        "https://www.example/",
        "/v2/mcp",
        "/auth/mcp",
        "/login-service/mcp",
        "/authors",
        "/designing",
        "/maintenance?next=/mcp",
        "/cgi-sys/suspendedpage.cgi",
        "/moved?from=/mcp",
    ];
    for location in locations {
        let server = |_: &Request| raw(302, &[("location", location)], "");
        let run = run(with_credential(plan()), server);
        assert_eq!(run.failure().1, Reason::HttpRedirect, "{location}");
    }
    // A word that the endpoint's own URL has does not indicate a sign-in page.
    let mut plan = plan();
    plan.url = "https://sso.example/auth/rpc".parse().unwrap();
    let moved = run(plan, |_| raw(301, &[("location", "/auth/v2")], ""));
    assert_eq!(moved.failure().1, Reason::HttpRedirect);
}

#[test]
fn followed_redirect_that_ends_at_a_password_form_is_a_refusal() {
    let table = [
        ("<form><input type=\"password\">", Reason::AuthTokenRejected),
        ("<h1>Back soon</h1>", Reason::NotMcp),
    ];
    for (page, reason) in table {
        let run = run(with_credential(plan()), |request| {
            match request.url.path() {
                "/mcp" => raw(307, &[("location", "/members")], ""),
                _ => Action::Text(200, "text/html", page),
            }
        });
        assert_eq!(run.failure().1, reason);
    }
}

#[test]
fn json_rpc_error_about_the_credential_is_a_refusal() {
    let table = [
        (-32001, "Unauthorized: the key is wrong or was not sent"),
        (-32000, "Bad Request: invalid Acme API key"),
        (-32600, "Authentication required"),
        (-32603, "Invalid or expired token"),
        (-32602, "Missing Authorization header"),
        (-32000, "The access token has been revoked"),
        (-32000, "INVALID_API_KEY"),
        (401, "No"),
    ];
    for (code, message) in table {
        for status in [200, 400, 404] {
            let run = rejecting_all(status, code, message);
            let expected = (Step::Discover, Reason::AuthTokenRejected);
            assert_eq!(run.failure(), expected, "{status} {message}");
            assert!(detail(&run).contains(message));
        }
    }
    let reason = |status, message| rejecting_all(status, -32000, message).failure().1;
    assert_eq!(reason(500, "Unauthorized"), Reason::AuthTokenRejected);
    assert_eq!(reason(502, "Unauthorized"), Reason::Upstream5xx);
    assert_eq!(reason(200, "Access denied"), Reason::Forbidden);
    assert_eq!(reason(200, "insufficient_scope"), Reason::AuthScope);
}

/// The Python SDK reports an uncaught exception with the code 0, and the TypeScript SDK with -32603.
#[test]
fn exceptions_that_quote_another_service_stay_outages() {
    let table = [
        (200, 0, "GitHub API error: Bad credentials"),
        (
            200,
            0,
            "Client error '401 Unauthorized' for url 'https://api.example/'",
        ),
        (200, -32603, "API rate limit exceeded for user ID 1"),
        (500, -32000, "Supabase error: Invalid API key"),
    ];
    for (status, code, message) in table {
        let reason = rejecting_all(status, code, message).failure().1;
        assert_ne!(reason.class(), model::Class::Refused, "{message}");
    }
}

/// The error codes are those of RFC 6749 §5.2 and RFC 6750 §3.1.
#[test]
fn other_bodies_and_challenges_name_refusals_too() {
    let bodies = [
        r#"{"error":"invalid_token","error_description":"Signature mismatch"}"#,
        r#"{"error":"invalid_grant","error_description":"Cannot parse it"}"#,
        r#"{"error":{"code":400,"message":"API key not valid."}}"#,
        r#"{"errors":[{"message":"Not authenticated"}]}"#,
        r#"{"detail":"Invalid credentials"}"#,
        "Unauthorized",
    ];
    for body in bodies {
        for status in [200, 400, 500] {
            let server = |_: &Request| Action::Text(status, "application/json", body);
            let run = run(with_credential(plan()), server);
            let reason = run.failure().1;
            assert_eq!(reason, Reason::AuthTokenRejected, "{status} {body}");
        }
    }
    let challenge = [("www-authenticate", "Bearer error=\"invalid_token\"")];
    let run = run(with_credential(plan()), |_| raw(400, &challenge, ""));
    assert_eq!(run.failure().1, Reason::AuthTokenRejected);
}

#[test]
fn errors_that_say_nothing_about_the_caller_stay_outages() {
    let table = [
        (-32001, "Request timed out"),
        (-32000, "Bad Request"),
        (-32603, "Internal error"),
        (-32000, "Unexpected token < in JSON at position 0"),
        (-32602, "Missing key 'capabilities'"),
        (-32602, "Invalid progress token"),
        (-32000, "password authentication failed for user \"app\""),
        (-32000, "EACCES: permission denied, open '/data/notes'"),
        (-32000, "Access denied for user 'app'@'10.0.0.1'"),
        (-32000, "Authentication failed: the service is unavailable"),
        (-32000, "Missing API key: WEATHER_API_KEY is not set"),
        (-32000, "Disk quota exceeded"),
        (-32603, "Failed to connect to GitHub: 401 Unauthorized"),
    ];
    for (code, message) in table {
        for status in [200, 400, 500] {
            let reason = rejecting_all(status, code, message).failure().1;
            assert_ne!(reason.class(), model::Class::Refused, "{status} {message}");
        }
    }
}

#[test]
fn tool_call_is_refused_only_if_the_error_is_about_the_caller() {
    let refusals = [
        ("Unauthorized: the key is wrong", Reason::AuthTokenRejected),
        ("Your API key has expired", Reason::AuthTokenRejected),
        (
            "Rate limit exceeded: 60 calls a minute",
            Reason::RateLimited,
        ),
        ("Too Many Requests. Retry in 5 s", Reason::RateLimited),
        ("You have used up your daily quota", Reason::RateLimited),
        ("Tool call limit reached", Reason::RateLimited),
    ];
    for (message, reason) in refusals {
        let failure = call_error(-32000, message).failure();
        assert_eq!(failure, (Step::ToolsCall, reason), "{message}");
    }
    let outages = [
        (-32603, "Invalid API key"),
        (-32602, "Missing required argument: token"),
        (-32000, "Upstream error: 401 Unauthorized"),
        (-32000, "weather lookup failed: invalid API key"),
        (-32000, "Invalid API key for OpenWeather"),
        (-32000, "Unauthorized: Stripe rejected the key"),
        (-32000, "Rate limit exceeded at the backend"),
        (-32000, "GitHub API rate limit exceeded"),
        (-32000, "Maximum result size limit exceeded"),
    ];
    for (code, message) in outages {
        let reason = call_error(code, message).failure().1;
        assert_eq!(reason, Reason::McpRpcError, "{message}");
    }
    let result = json!({ "isError": true,
        "content": [{ "type": "text", "text": "401 Unauthorized: invalid API key" }] });
    let failed = calling(legacy, |request| ok(request, result.clone()));
    assert_eq!(failed.failure().1, Reason::ToolError);
}

#[test]
fn key_that_the_probe_did_not_send_is_the_tools_own() {
    let reason = |message| {
        let run = run(call_plan(), |request| match name_of(request).as_str() {
            "tools/call" => Action::Json(200, error(request, -32000, message, &Value::Null)),
            _ => legacy(request),
        });
        run.failure().1
    };
    assert_eq!(reason("Invalid API key"), Reason::McpRpcError);
    assert_eq!(reason("Authentication required"), Reason::AuthRequired);
}

#[test]
fn tool_result_with_a_challenge_is_a_refusal() {
    let result = json!({ "isError": true, "content": [],
        "_meta": { "mcp/www_authenticate": ["Bearer error=\"insufficient_scope\""] } });
    let run = calling(legacy, |request| ok(request, result.clone()));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::AuthScope));
}

#[test]
fn rate_limit_in_the_body_reports_its_delay() {
    let table = [
        (json!({ "retryAfter": 45 }), Some(45)),
        (json!({ "retry_after_ms": 1500 }), Some(2)),
        (json!({ "retryAfter": -1 }), None),
    ];
    for (data, delay) in table {
        let run = calling(legacy, |it| error(it, -32000, "Rate limited", &data));
        assert_eq!(run.failure().1, Reason::RateLimited);
        assert_eq!(run.findings.retry_after, delay);
    }
    // Azure API Management responds like this when a subscription has used its quota.
    let body = r#"{"statusCode":403,"message":"Out of call volume quota."}"#;
    let run = run(plan(), |_| raw(403, &[("retry-after", "9")], body));
    assert_eq!(run.failure(), (Step::Initialize, Reason::RateLimited));
    assert_eq!(run.findings.retry_after, Some(9));
    assert_eq!(run.sent(), ["initialize"]);
}

/// The messages are those of 2025-11-25 client/elicitation and 2026-07-28 basic/patterns/mrtr.
#[test]
fn request_for_consent_is_a_refusal() {
    let ask = json!({ "mode": "url", "message": "Connect", "url": "https://h.example/c?state=s" });
    let elicitations = json!({ "elicitations": [ask] });
    let input = json!({ "resultType": "input_required",
        "inputRequests": { "k": { "method": "elicitation/create", "params": ask } } });
    let capability = json!({ "requiredCapabilities": { "elicitation": { "url": {} } } });
    let runs = [
        calling(legacy, |it| err(it, -32042, elicitations.clone())),
        calling(modern, |it| ok(it, input.clone())),
        calling(modern, |it| err(it, -32021, capability.clone())),
    ];
    for run in runs {
        assert_eq!(run.failure(), (Step::ToolsCall, Reason::Forbidden));
        assert!(detail(&run).contains("user must give consent"));
        assert!(!detail(&run).contains("state="));
    }
}

#[test]
fn refusal_of_a_method_that_clients_do_not_need_is_tolerated() {
    for method in ["server/discover", "ping"] {
        for status in [200, 400] {
            let run = run(with_credential(plan()), |request| {
                if name_of(request) != method {
                    return legacy(request);
                }
                Action::Json(status, error(request, -32001, "Unauthorized", &Value::Null))
            });
            assert_eq!(run.outcome, Outcome::Ok, "{method} {status}");
        }
    }
}
