//! Kinds of login fault that users of public servers have reported, and sound servers that resemble them.

use model::{Outcome, Report};
use serde_json::{Value, json};

use super::probes::{FIRST_REQUESTS, Prober};
use super::site::{RESOURCE, SERVER, Site, pair};

const APP: &str = "<html><div id=root></div></html>";
pub(super) const FAILED: &str = "authorize failed";

pub(super) async fn expect(prober: &Prober, site: &Site, start: &str, words: &str) -> Report {
    let report = prober.run(json!({ "url": site.url() }), false).await;
    let summary = &report.summary;
    assert!(
        summary.starts_with(start) && summary.contains(words),
        "expected {start}, {words}: {summary}"
    );
    report
}

pub(super) async fn with_registration() -> (Prober, Site, Site) {
    let (site, issuer) = pair().await;
    issuer.advertise(
        "registration_endpoint",
        format!("{}/clients", issuer.origin),
    );
    issuer.set("/clients", 405, "");
    (Prober::new(), site, issuer)
}

#[tokio::test]
async fn each_endpoint_is_judged_by_its_usual_response() {
    for path in ["/login", "/tokens", "/clients"] {
        for (status, text) in [
            (404, ""),
            (500, ""),
            (200, APP),
            (200, "<a href=/account>Sign in</a><form role=search>"),
            (401, "Bearer"),
            (307, "/"),
        ] {
            let (prober, site, issuer) = with_registration().await;
            issuer.set("/", 200, APP);
            expect(&prober, &site, "healthy", "").await;
            assert_eq!(
                issuer.requests(),
                [&FIRST_REQUESTS[..], &["/clients", "POST /clients"]].concat()
            );
            issuer.set(path, status, text);
            expect(&prober, &site, FAILED, &issuer.origin).await;
        }
    }
}

#[tokio::test]
async fn a_login_page_may_change_if_it_still_shows_a_login() {
    let (prober, site, issuer) = with_registration().await;
    issuer.set("/signin", 200, APP);
    for (status, text) in [
        (200, APP),
        (400, ""),
        (200, "<form><input type=password>"),
        (307, "/signin"),
        (307, "/?error=x"),
    ] {
        issuer.set("/login", status, text);
        expect(&prober, &site, "healthy", "").await;
    }
}

#[tokio::test]
async fn endpoints_that_never_worked_are_reported() {
    let (prober, site, issuer) = with_registration().await;
    for path in ["/login", "/tokens", "/clients"] {
        issuer.set(path, 404, "");
    }
    let words = format!("404 from {}/tokens", issuer.origin);
    expect(&prober, &site, FAILED, &words).await;
    issuer.set("POST /clients", 400, "");
    expect(&prober, &site, "degraded", &words).await;
    issuer.set("POST /tokens", 400, "");
    let report = expect(&prober, &site, "healthy", "").await;
    assert!(report.auth.unwrap().detail.unwrap().contains("/login"));
}

#[tokio::test]
async fn removed_registration_fails_unless_it_is_accepted_or_replaced() {
    let (prober, site, issuer) = with_registration().await;
    expect(&prober, &site, "healthy", "").await;
    issuer.advertise("registration_endpoint", Value::Null);
    expect(&prober, &site, FAILED, "registration_endpoint").await;
    let accepting = json!({ "url": site.url(), "severities": { "auth.as": "note" } });
    assert_eq!(prober.run(accepting, false).await.outcome, Outcome::Ok);
    issuer.advertise("client_id_metadata_document_supported", true);
    expect(&prober, &site, "healthy", "").await;
}

#[tokio::test]
async fn an_internal_address_behind_a_fallback_names_the_failing_clients() {
    let (site, inner) = (pair().await.0, Site::issuer("127.0.0.2").await);
    site.publish(SERVER, &site.origin, &site);
    site.set(
        "/mcp",
        401,
        &format!(r#"Bearer resource_metadata="{}""#, inner.origin),
    );
    let report = expect(&Prober::new(), &site, "degraded", &inner.origin).await;
    assert_eq!(
        report.clients_line(),
        "TypeScript 2.x and Python SDKs fail (auth.prm); only the login was checked"
    );
    assert!(inner.requests().is_empty());
}

#[tokio::test]
async fn a_401_without_oauth_is_up_unless_the_server_had_oauth() {
    let (prober, site, _issuer) = with_registration().await;
    expect(&prober, &site, "healthy", "").await;
    site.set("/mcp", 401, "Bearer");
    for (status, text) in [(404, ""), (401, "Bearer"), (200, APP)] {
        site.set(RESOURCE, status, text);
        expect(&prober, &site, FAILED, "").await;
        let report = expect(&Prober::new(), &site, "healthy", "").await;
        assert!(report.clients_line().contains("not judged"));
    }
    let prober = Prober::new();
    for status in [404, 502] {
        site.set(RESOURCE, status, "");
        expect(&prober, &site, "healthy", "").await;
    }
}

#[tokio::test]
async fn a_server_may_protect_only_its_calls() {
    let (prober, site, issuer) = with_registration().await;
    let answer = |method, member: &str, value| {
        site.set(
            method,
            200,
            &format!(r#"{{"jsonrpc":"2.0","id":$ID,"{member}":{value}}}"#),
        )
    };
    let info = json!({ "name": "docs", "version": "1" });
    answer(
        "initialize",
        "result",
        json!({ "protocolVersion": "2025-11-25", "capabilities": { "tools": {} }, "serverInfo": info }),
    );
    answer("ping", "result", json!({}));
    answer(
        "tools/list",
        "result",
        json!({ "tools": [{ "name": "find", "inputSchema": { "type": "object" } }] }),
    );
    site.set("notifications/initialized", 202, "");
    site.set("/mcp", 405, "");
    site.set("tools/call", 401, "Bearer");
    let expect_both = async |expected: [&str; 2]| {
        for (headers, words) in [json!({}), json!({ "Authorization": "Bearer 5f0c9a71" })]
            .iter()
            .zip(expected)
        {
            let spec = json!({ "url": site.url(), "era": "legacy", "headers": headers });
            let summary = prober.run(spec, false).await.summary;
            assert!(summary.contains(words), "{summary}");
        }
    };
    expect_both(["healthy"; 2]).await;
    issuer.set(SERVER, 503, "");
    expect_both([FAILED, "new users cannot log in"]).await;
    answer(
        "tools/call",
        "error",
        json!({ "code": -32602, "message": "unknown tool" }),
    );
    expect_both(["no longer protected"; 2]).await;
}

#[tokio::test]
async fn a_passing_page_does_not_replace_a_usual_error() {
    let (prober, site, issuer) = with_registration().await;
    for status in [500, 200, 500] {
        issuer.set("/login", status, APP);
        expect(&prober, &site, "healthy", "").await;
    }
}

#[tokio::test]
async fn a_rate_limit_at_the_token_endpoint_is_harmless_but_no_recovery() {
    let (prober, site, issuer) = with_registration().await;
    for (status, is_ok) in [
        (405, true),
        (429, true),
        (500, false),
        (429, false),
        (405, true),
        (429, true),
    ] {
        issuer.set("/tokens", status, "");
        assert_eq!(
            expect(&prober, &site, "", "").await.outcome == Outcome::Ok,
            is_ok,
            "{status}"
        );
    }
}

#[tokio::test]
async fn a_server_error_counts_once_its_trial_has_worked() {
    for trial in ["/login?", "POST /tokens", "POST /clients"] {
        let (mut prober, site, issuer) = with_registration().await;
        issuer.set(trial, 500, "");
        expect(&prober, &site, "healthy", "").await;

        for (status, start) in [(400, "healthy"), (500, FAILED), (400, "healthy")] {
            issuer.set(trial, status, "");
            prober.record_release();
            expect(&prober, &site, start, "").await;
        }
    }
}

#[tokio::test]
async fn a_rate_limit_does_not_end_the_server_error_of_a_trial() {
    let (mut prober, site, issuer) = with_registration().await;
    for (status, start) in [(400, "healthy"), (500, FAILED), (429, FAILED)] {
        issuer.set("POST /tokens", status, "");
        prober.record_release();
        expect(&prober, &site, start, "").await;
    }
}
