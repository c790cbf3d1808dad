//! Tests for obtaining tokens and for expiry warnings.

use std::sync::Arc;

use auth::{Client, Credential, Proof, Secret};
use dial::{DialerOptions, Origin};
use model::{Outcome, Severity};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::survey;

const DAY: i64 = 24 * 3600;

/// Starts a server that closes the first connection, as if still starting, and then returns 401.
async fn starting_server() -> TargetUrl {
    const UNAUTHORIZED: &str = "HTTP/1.1 401 Unauthorized\r\nwww-authenticate: Bearer scope=\"a\"\r\n\
        content-length: 0\r\nconnection: close\r\n\r\n";
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for answer in std::iter::once("").chain(std::iter::repeat(UNAUTHORIZED)) {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
            // Drain the request, because unread data would reset the connection.
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }
    });
    url.parse().unwrap()
}

/// Returns a job that obtains a token from `issuer`, or from the issuer that the target names.
fn authorized(target: TargetUrl, issuer: Option<url::Url>) -> Job {
    let authorizer = Authorizer::new(Credential {
        client: Client {
            id: "ci".to_owned(),
            proof: Proof::Secret(Secret::new("s3cret")),
        },
        issuer,
        token_url: None,
        scope: None,
        resource: None,
        method: None,
    });
    Job {
        authorizer: Some(Arc::new(authorizer)),
        examines_walls: true,
        ..Job::new(
            Plan::new(target, ClientInfo::parallax()),
            Origin::Operator,
            jiff::Timestamp::UNIX_EPOCH,
        )
    }
}

#[tokio::test]
async fn probe_does_not_run_without_token_after_challenge_request_fails() {
    let job = authorized(starting_server().await, None);
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let found = survey(&dialer, &job, &CancellationToken::new()).await;
    let failed = Outcome::Failed(Failure {
        step: Step::Discover,
        phase: Phase::Wait,
        reason: Reason::HttpConnClosed,
    });
    assert_eq!(found.report.outcome, failed, "{:#?}", found.report);
    assert_eq!(found.report.steps.len(), 1);
}

/// Starts a combined target and authorization server. It hangs on the first request without a
/// token, and afterwards requires the scope `a`.
async fn initially_hanging_server() -> url::Url {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let metadata = serde_json::json!({
        "issuer": url, "token_endpoint": format!("{url}/token"),
        "authorization_endpoint": format!("{url}/authorize"), "response_types_supported": ["code"],
        "grant_types_supported": ["client_credentials"],
        "token_endpoint_auth_methods_supported": ["client_secret_basic"],
    });
    let token = |name: &str| {
        serde_json::json!({ "access_token": name, "token_type": "Bearer", "expires_in": 3600 })
            .to_string()
    };
    let (metadata, plain, scoped) = (metadata.to_string(), token("plain"), token("scoped"));
    tokio::spawn(async move {
        let mut held = None;
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 16 << 10];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let (status, body) = match request.split(' ').nth(1) {
                Some("/token") if request.contains("scope=a") => ("200 OK", scoped.as_str()),
                Some("/token") => ("200 OK", plain.as_str()),
                Some("/mcp") if request.contains("Bearer scoped") => ("503 Later", ""),
                Some("/mcp") if request.contains("Bearer plain") => ("403 Forbidden", ""),
                Some("/mcp") if held.is_none() => {
                    held = Some(stream);
                    continue;
                }
                Some("/mcp") => ("401 Unauthorized", ""),
                _ => ("200 OK", metadata.as_str()),
            };
            let challenge = match status {
                "403 Forbidden" => "Bearer error=\"insufficient_scope\", scope=\"a\"",
                _ => "Bearer scope=\"a\"",
            };
            let head = format!(
                "content-type: application/json\r\nwww-authenticate: {challenge}\r\nconnection: close"
            );
            let length = body.len();
            let answer =
                format!("HTTP/1.1 {status}\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    url.parse().unwrap()
}

#[tokio::test]
async fn obtains_token_even_if_challenge_request_times_out() {
    let issuer = initially_hanging_server().await;
    let target = issuer.join("/mcp").unwrap().as_str().parse().unwrap();
    let job = authorized(target, Some(issuer));
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let found = survey(&dialer, &job, &CancellationToken::new()).await;
    let reason = found.report.outcome.reason();
    assert_eq!(reason, Some(Reason::Upstream5xx), "{:#?}", found.report);
}

/// Starts a server whose resource metadata lists its origin with a trailing slash, which its issuer
/// lacks. It responds with 503 to a request with a token.
async fn server_with_two_spellings_of_its_issuer() -> url::Url {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let resource = serde_json::json!({
        "resource": format!("{url}/mcp"), "authorization_servers": [format!("{url}/")],
    });
    let server = serde_json::json!({
        "issuer": url, "token_endpoint": format!("{url}/token"),
        "authorization_endpoint": format!("{url}/authorize"), "response_types_supported": ["code"],
    });
    let token = serde_json::json!({ "access_token": "current", "token_type": "Bearer" });
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 16 << 10];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let (status, body) = match request.split(' ').nth(1).unwrap_or_default() {
                "/mcp" if request.contains("Bearer current") => (503, String::new()),
                "/mcp" => (401, String::new()),
                "/token" => (200, token.to_string()),
                path if path.contains("protected-resource") => (200, resource.to_string()),
                _ => (200, server.to_string()),
            };
            let head = "www-authenticate: Bearer\r\nconnection: close";
            let length = body.len();
            let answer =
                format!("HTTP/1.1 {status} X\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }
    });
    url.parse().unwrap()
}

#[tokio::test]
async fn reports_failing_client_with_a_configured_issuer_and_with_a_cached_token() {
    let origin = server_with_two_spellings_of_its_issuer().await;
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    for issuer in [None, Some(origin.clone())] {
        let target = origin.join("/mcp").unwrap().as_str().parse().unwrap();
        let job = authorized(target, issuer);
        for is_cached in [false, true] {
            let found = survey(&dialer, &job, &CancellationToken::new()).await;
            let report = found.report;
            assert_eq!(report.auth.is_none(), is_cached, "{report:#?}");
            let check = report.checks.iter().find(|it| it.id == CheckId::AuthAs);
            let check = check.unwrap();
            assert_eq!(check.severity, Severity::Degrade, "{report:#?}");
            assert!(check.breaks(model::Client::Python), "{check:?}");
            assert!(!check.breaks(model::Client::TypeScript), "{check:?}");
        }
    }
}

/// Each row gives the remaining and total lifetime, in seconds, of a certificate and a token.
#[test]
fn warns_about_the_credential_that_expires_first() {
    let (note, degrade) = (Severity::Note, Severity::Degrade);
    let (year, hour) = (Some(365 * DAY), Some(3600));
    let table = [
        ((30 * DAY, year), (30 * DAY, year), None),
        (
            (10 * DAY, year),
            (30 * DAY, year),
            Some((note, "the client certificate expires in 240 h")),
        ),
        (
            (10 * DAY, year),
            (2 * DAY, None),
            Some((degrade, "the token expires in 48 h")),
        ),
        // A one-hour credential is assumed to be renewed by its issuer.
        ((1800, hour), (30 * DAY, year), None),
        (
            (10 * DAY, year),
            (1800, hour),
            Some((note, "the client certificate expires in 240 h")),
        ),
        (
            (-7200, hour),
            (30 * DAY, year),
            Some((degrade, "the client certificate expired 2 h ago")),
        ),
    ];
    let now = 1000 * DAY;
    let wall = jiff::Timestamp::from_second(now).unwrap();
    for (certificate, token, expected) in table {
        let expiry = |label, (remaining, lifetime)| Expiry {
            label,
            at: now + remaining,
            lifetime,
        };
        let expiries = vec![
            expiry("the token", token),
            expiry("the client certificate", certificate),
        ];
        let mut findings = Findings::default();
        let first = check_expiry(expiries, wall, &mut findings).unwrap();
        let at: jiff::Timestamp = first.expires_at.parse().unwrap();
        assert_eq!(at.as_second() - now, certificate.0.min(token.0));
        let (check, _) = findings.examined(&[].into()).remove(0);
        let found = check
            .detail
            .as_deref()
            .map(|detail| (check.severity, detail));
        assert_eq!(found, expected);
    }
}
