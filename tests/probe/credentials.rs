//! Credentials on the command line: client tokens, user tokens and client certificates. Each error
//! has an exit code and a message, and no secret is printed.

use std::io::Write as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};
use support::cli::Cli;
use tempfile::TempDir;
use testbed::ca::Ca;
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Runs `parallax` and asserts that its output contains no secret.
async fn parallax(args: &[&str]) -> (Option<i32>, String, String) {
    let run = Cli::local().env("CI_SECRET", CLIENT.1).run_args(args).await;
    for secret in [CLIENT.1, "access-token-", "refresh-token-"] {
        assert!(!run.text().contains(secret), "{run:?}");
    }
    (Some(run.status), run.stdout, run.stderr)
}

async fn probe(walled: &Walled, args: &[&str]) -> (Option<i32>, String, String) {
    let url = walled.url();
    let all = [&["probe", &url, "--resolver", "127.0.0.1:9"], args].concat();
    parallax(&all).await
}

fn file(folder: &TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    let mut file = std::fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)
        .unwrap();
    file.write_all(text.as_bytes()).unwrap();
    path.to_str().unwrap().to_owned()
}

/// `--connect-to` also applies to the request that fetches the challenge.
#[tokio::test]
async fn challenge_request_uses_connect_to() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let port = walled.url().parse::<model::TargetUrl>().unwrap().port();
    let rule = format!("mcp.invalid:80:127.0.0.1:{port}");
    let (code, out, err) = parallax(&[
        "probe",
        "http://mcp.invalid/mcp",
        "--connect-to",
        &rule,
        "--resolver",
        "127.0.0.1:9",
        "--client-id",
        CLIENT.0,
        "--client-secret-env",
        "CI_SECRET",
        "--output",
        "json",
    ])
    .await;
    let report: Value = serde_json::from_str(&out).unwrap();
    let first = &report["auth"]["exchanges"][0];
    assert_eq!(first["step"], "challenge", "{out}{err}");
    assert_eq!(first["http_status"], 401);
    // The metadata describes another URL (RFC 9728 §3.3), so no token is requested.
    assert_eq!(report["outcome"]["reason"], "auth_malformed");
    assert_eq!(code, Some(4));
}

#[tokio::test]
async fn client_secret_comes_from_file_or_variable() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let secret = file(&folder, "secret", &format!("{}\n", CLIENT.1));
    let id = ["--client-id", CLIENT.0];
    for proof in [
        ["--client-secret-file", &secret],
        ["--client-secret-env", "CI_SECRET"],
    ] {
        let (code, out, err) = probe(&walled, &[&id[..], &proof].concat()).await;
        assert_eq!(code, Some(0), "{out}{err}");
        assert!(
            out.contains(&format!("got a token from {}", walled.issuer())),
            "{out}"
        );
    }
    let json = ["--client-secret-env", "CI_SECRET", "--output", "json"];
    let (_, out, _) = probe(&walled, &[&id[..], &json].concat()).await;
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(report["auth"]["state"], "authorized");
    assert_eq!(
        report["auth"]["client_authentication"],
        "client_secret_basic"
    );
}

#[tokio::test]
async fn rejected_client_exits_with_4_and_names_the_step() {
    let folder = tempfile::tempdir().unwrap();
    let secret = file(&folder, "secret", CLIENT.1);
    for (flaw, expected) in [
        (Flaw::InvalidClient, "the token endpoint"),
        (
            Flaw::InvalidClient,
            "rejected the request with invalid_client",
        ),
        (
            Flaw::InvalidScope,
            "rejected the request with invalid_scope",
        ),
        (Flaw::NoServerMetadata, "no authorization server was found"),
        (Flaw::HttpEndpoints, "does not use https"),
    ] {
        let walled = Walled::start(Dialect::Modern, flaw).await.unwrap();
        let args = ["--client-id", CLIENT.0, "--client-secret-file", &secret];
        let (code, out, err) = probe(&walled, &args).await;
        assert_eq!(code, Some(4), "{flaw:?}: {out}{err}");
        let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(expected), "{flaw:?}: {out}");
    }
}

#[tokio::test]
async fn authentication_is_checked_without_a_credential() {
    for (flaw, expected) in [
        (
            Flaw::None,
            "requires authentication, correctly advertised: tokens from",
        ),
        (Flaw::NoS256, "clients cannot discover where to get a token"),
    ] {
        let walled = Walled::start(Dialect::Dual, flaw).await.unwrap();
        let (code, out, _) = probe(&walled, &[]).await;
        assert_eq!(code, Some(4), "{out}");
        assert!(out.contains(expected), "{out}");
    }
}

/// Returns a token file like the one that `parallax auth login` writes.
fn token_set(walled: &Walled, url: &str, expires_at: i64) -> String {
    let (access, refresh) = walled.sign_in();
    json!({
        "url": url, "resource": walled.url(), "issuer": walled.issuer(),
        "token_endpoint": format!("{}/token", walled.issuer()),
        "client_id": "user-client", "token_endpoint_auth_method": "none",
        "access_token": access, "refresh_token": refresh, "expires_at": expires_at,
    })
    .to_string()
}

#[tokio::test]
async fn expired_user_tokens_are_refreshed() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let now = telemetry::clock::wall().as_second();
    let good = file(
        &folder,
        "good",
        &token_set(&walled, &walled.url(), now + 600),
    );
    let (code, out, err) = probe(&walled, &["--token-set", &good]).await;
    assert_eq!(code, Some(0), "{out}{err}");
    assert!(walled.token_requests().is_empty());
    let old = file(&folder, "old", &token_set(&walled, &walled.url(), now - 1));
    let used = std::fs::read_to_string(&old).unwrap();
    // The second run uses the tokens that the first run stored.
    for _ in 0..2 {
        let (code, out, err) = probe(&walled, &["--token-set", &old]).await;
        assert_eq!(code, Some(0), "{out}{err}");
        assert_eq!(walled.token_requests().len(), 1);
        assert_eq!(walled.token_requests()[0]["grant_type"], "refresh_token");
    }
    assert_ne!(std::fs::read_to_string(&old).unwrap(), used);
    let mode = std::fs::metadata(&old).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    // A used refresh token is a credential error, and the message explains how to fix it.
    std::fs::write(&old, used).unwrap();
    let (code, _, err) = probe(&walled, &["--token-set", &old]).await;
    assert_eq!(code, Some(4), "{err}");
    assert!(
        err.contains("rejected the request with invalid_grant"),
        "{err}"
    );
    assert!(
        err.contains("log in again with parallax auth login"),
        "{err}"
    );
}

/// A refresh token is valid only once, and servers treat its reuse as theft.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commands_use_the_refresh_token_once() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let now = telemetry::clock::wall().as_second();
    let old = file(&folder, "old", &token_set(&walled, &walled.url(), now - 1));
    let url = walled.url();
    let mut commands = tokio::task::JoinSet::new();
    for _ in 0..8 {
        let (url, old) = (url.clone(), old.clone());
        commands.spawn(async move {
            let args = [
                "probe",
                &url,
                "--resolver",
                "127.0.0.1:9",
                "--token-set",
                &old,
            ];
            parallax(&args).await
        });
    }
    while let Some(ended) = commands.join_next().await {
        let (code, out, err) = ended.unwrap();
        assert_eq!(code, Some(0), "{out}{err}");
    }
    assert_eq!(walled.token_requests().len(), 1);
}

#[expect(clippy::too_many_lines, reason = "one table")]
#[tokio::test]
async fn invalid_credentials_are_reported_without_being_printed() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let secret = file(&folder, "secret", CLIENT.1);
    let empty = file(&folder, "empty", "\n");
    let foreign = file(
        &folder,
        "foreign",
        &token_set(&walled, "https://other.example.com/mcp", 0),
    );
    let missing = folder.path().join("missing");
    let missing = missing.to_str().unwrap();
    let id = ["--client-id", "c"];
    let table: [(&[&str], i32, &str); 11] = [
        (&["--client-secret-file", missing], 7, "No such file"),
        (&["--client-secret-file", &empty], 7, "the file is empty"),
        (
            &["--client-secret-env", "NOT_SET"],
            7,
            "NOT_SET: the variable is not set",
        ),
        (
            &["--private-key-file", &secret],
            7,
            "no PEM private key found",
        ),
        (&[], 2, "--client-secret-file"),
        (
            &[
                "--client-secret-file",
                &secret,
                "--issuer",
                "http://as.example.com",
            ],
            2,
            "secrets are only sent over HTTPS",
        ),
        (
            &["--client-secret-file", &secret, "--token-url", "x"],
            2,
            "invalid URL; use a value such as",
        ),
        (
            &[
                "--client-secret-file",
                &secret,
                "-H",
                "Authorization: Bearer x",
            ],
            2,
            "remove one of them",
        ),
        (&["--token-set", &foreign], 2, "cannot be used with"),
        (
            &["--client-secret-file", &secret, "--bearer-file", &secret],
            2,
            "cannot be used with",
        ),
        (
            &["--client-secret-file", &secret, "--client-cert", &secret],
            2,
            "--client-key",
        ),
    ];
    for (args, code, expected) in table {
        let (exit, out, err) = probe(&walled, &[&id[..], args].concat()).await;
        assert_eq!(exit, Some(code), "{args:?}: {out}{err}");
        assert!(err.contains(expected), "{args:?}: {err}");
    }
    let (exit, _, err) = probe(&walled, &["--token-set", &foreign]).await;
    assert_eq!(exit, Some(2), "{err}");
    assert!(err.contains("never sent to another server"), "{err}");
    let (exit, _, err) = probe(&walled, &["--token-set", &secret]).await;
    assert_eq!(exit, Some(7), "{err}");
    assert!(walled.token_requests().is_empty());
}

struct MutualTls {
    server: Server,
    folder: TempDir,
}

async fn mutual(is_optional: bool) -> MutualTls {
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.mutual(is_optional).unwrap());
    let folder = tempfile::tempdir().unwrap();
    let (cert, key) = ca.client().unwrap();
    let _ = file(&folder, "ca.pem", ca.pem());
    let _ = file(&folder, "client.pem", &cert);
    let _ = file(&folder, "client.key", &key);
    MutualTls {
        server: Server::start(options).await.unwrap(),
        folder,
    }
}

impl MutualTls {
    async fn report(&self, with_certificate: bool) -> (Option<i32>, Value) {
        self.report_of(&self.server.url(), with_certificate).await
    }

    async fn report_of(&self, url: &str, with_certificate: bool) -> (Option<i32>, Value) {
        let path = |name: &str| self.folder.path().join(name).to_str().unwrap().to_owned();
        let ca = path("ca.pem");
        let (cert, key) = (path("client.pem"), path("client.key"));
        let mut args = vec!["probe", url, "--ca-file", &ca, "--output", "json"];
        args.extend(["--resolver", "127.0.0.1:9"]);
        if with_certificate {
            args.extend(["--client-cert", &cert, "--client-key", &key]);
        }
        let (code, out, err) = parallax(&args).await;
        let report = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{out}{err}"));
        (code, report)
    }
}

#[tokio::test]
async fn client_certificate_is_sent_when_requested() {
    let strict = mutual(false).await;
    let (code, report) = strict.report(true).await;
    assert_eq!(code, Some(0), "{report:#}");
    assert_eq!(report["connection"]["tls"]["client_certificate"], "sent");
    assert!(report["credential"]["expires_at"].is_string());
    let (code, report) = strict.report(false).await;
    assert_eq!(code, Some(4), "{report:#}");
    assert_eq!(report["outcome"]["reason"], "auth_client_certificate");
    assert_eq!(report["connection"]["tls"]["client_certificate"], "missing");
    let (code, report) = mutual(true).await.report(false).await;
    assert_eq!(code, Some(0), "{report:#}");
    assert_eq!(report["connection"]["tls"]["client_certificate"], "missing");
}

/// The certificate is optional, so a closed connection is an outage and not an authentication
/// failure.
#[tokio::test]
async fn closed_connection_with_optional_client_certificate_is_a_failure() {
    let (site, ca) = (mutual(true).await, Ca::new().unwrap());
    std::fs::write(site.folder.path().join("ca.pem"), ca.pem()).unwrap();
    let config = ca.mutual(true).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/mcp", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = acceptor.accept(stream).await.unwrap();
            let _ = stream.read(&mut [0; 4096]).await.unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    let (code, report) = site.report_of(&url, false).await;
    serving.abort();
    // The client sees a close or a reset, depending on whether data was still in flight.
    let expected = match report["outcome"]["reason"].as_str() {
        Some("http_conn_closed") => 1,
        Some("tcp_reset") => 5,
        _ => panic!("{report:#}"),
    };
    assert_eq!(code, Some(expected), "{report:#}");
    assert_eq!(report["connection"]["tls"]["client_certificate"], "missing");
}

#[tokio::test]
async fn unrequested_certificate_is_not_sent_and_invalid_one_is_a_local_error() {
    let ca = Ca::new().unwrap();
    let mut site = mutual(true).await;
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.loopback(testbed::ca::Flaw::None).unwrap());
    site.server = Server::start(options).await.unwrap();
    std::fs::write(site.folder.path().join("ca.pem"), ca.pem()).unwrap();
    let (code, report) = site.report(true).await;
    assert_eq!(code, Some(0), "{report:#}");
    assert_eq!(
        report["connection"]["tls"]["client_certificate"],
        "not_asked"
    );
    let (_, other_key) = ca.client().unwrap();
    let other = file(&site.folder, "other.key", &other_key);
    let none = file(&site.folder, "none", "x");
    let cert = site.folder.path().join("client.pem");
    let cert = cert.to_str().unwrap();
    for (cert, key, expected) in [
        (cert, other.as_str(), "other.key"),
        (cert, none.as_str(), "no PEM private key found"),
        (none.as_str(), other.as_str(), "no PEM certificate found"),
        ("nowhere", other.as_str(), "nowhere"),
    ] {
        let args = [
            "probe",
            "https://127.0.0.1:9/",
            "--client-cert",
            cert,
            "--client-key",
            key,
        ];
        let (code, _, err) = parallax(&args).await;
        assert_eq!(code, Some(7), "{err}");
        assert!(err.contains(expected), "{err}");
    }
    assert!(Path::new(cert).exists());
}
