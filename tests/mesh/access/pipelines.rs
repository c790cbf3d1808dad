//! CI pipelines exchange their platform's ID token for an API key, directly or through the CLI.

use std::net::SocketAddr;
use std::process::Output;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use coordinator::Pipelines;
use parking_lot::Mutex;
use serde_json::{Value, json};
use support::cli::Cli;
use testbed::decoy::Decoy;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::{Coordinator, MONITOR};

const AUDIENCE: &str = "https://mesh.example.com";

/// A mock CI platform that serves OIDC metadata, signing keys and ID tokens.
struct Platform {
    address: SocketAddr,
    key: Arc<EcdsaKeyPair>,
}

/// Returns an ID token with the given claims.
fn signed(key: &EcdsaKeyPair, claims: &Value) -> String {
    let header = json!({ "alg": "ES256", "typ": "JWT", "kid": "one" });
    let part = |json: &Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let message = format!("{}.{}", part(&header), part(claims));
    let signature = key.sign(&SystemRandom::new(), message.as_bytes()).unwrap();
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

fn claims(address: SocketAddr, audience: &str) -> Value {
    let now = telemetry::clock::wall().as_second();
    json!({
        "iss": format!("http://{address}"), "aud": audience, "iat": now, "exp": now + 300,
        "sub": "repo:example/docs:ref:refs/heads/main",
        "repository": "example/docs", "ref": "refs/heads/main",
    })
}

/// Returns the platform's response body for a request.
fn respond(address: SocketAddr, key: &EcdsaKeyPair, head: &str) -> Value {
    let path = head.split(' ').nth(1).unwrap_or_default();
    if path == "/.well-known/openid-configuration" {
        let issuer = format!("http://{address}");
        return json!({ "issuer": issuer, "jwks_uri": format!("{issuer}/keys") });
    }
    if path == "/keys" {
        let point = key.public_key().as_ref();
        let (x, y) = (&point[1..33], &point[33..]);
        return json!({ "keys": [{
            "kid": "one", "kty": "EC", "crv": "P-256", "use": "sig",
            "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y),
        }] });
    }
    // Issue tokens as GitHub Actions does for a job that has the permission.
    let audience = path.strip_prefix("/id-token?job=7&audience=");
    let is_authorized = head
        .to_ascii_lowercase()
        .contains("authorization: bearer of-the-job\r\n");
    match audience.filter(|_| is_authorized) {
        Some(audience) => {
            let audience = audience.replace("%3A", ":").replace("%2F", "/");
            json!({ "value": signed(key, &claims(address, &audience)) })
        }
        None => json!({}),
    }
}

impl Platform {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let key = Arc::new(key);
        let signing_key = Arc::clone(&key);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                let body =
                    respond(address, &signing_key, &String::from_utf8_lossy(&head)).to_string();
                let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close";
                let length = body.len();
                let response = format!("{head}\r\ncontent-length: {length}\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Self { address, key }
    }

    fn claims(&self) -> Value {
        claims(self.address, AUDIENCE)
    }

    /// Returns a rule that admits the pipelines of one repository.
    fn rules(&self, audience: &str) -> Pipelines {
        self.rules_with_scope(audience, "write")
    }

    fn rules_with_scope(&self, audience: &str, scope: &str) -> Pipelines {
        let rules = json!({ "docs": {
            "issuer": format!("http://{}", self.address), "audience": audience,
            "claims": { "repository": "example/docs", "ref": "refs/heads/main" },
            "monitors": ["docs"], "scopes": [scope],
        } });
        Pipelines::read(rules.as_object().unwrap().clone()).unwrap()
    }
}

#[tokio::test]
#[expect(
    clippy::too_many_lines,
    reason = "one scenario whose steps depend on each other"
)]
async fn matching_pipeline_gets_a_key_limited_to_its_monitors() {
    let platform = Platform::start().await;
    let rules = platform.rules(AUDIENCE);
    let coordinator = Coordinator::start(|config| config.pipelines = rules).await;
    let exchange = async |token: String| {
        let body = json!({ "id_token": token }).to_string();
        coordinator
            .call_as("", "POST", "/api/v1/token", &body)
            .await
    };
    let issued = exchange(signed(&platform.key, &platform.claims())).await;
    assert_eq!(issued.status, 201, "{}", issued.body);
    let issued = issued.json();
    let key = issued["key"].as_str().unwrap();
    assert_eq!(
        (&issued["pipeline"], &issued["monitors"]),
        (&json!("docs"), &json!(["docs"]))
    );
    let expires_at: jiff::Timestamp = issued["expires_at"].as_str().unwrap().parse().unwrap();
    let left = expires_at
        .duration_since(telemetry::clock::wall())
        .as_secs();
    assert!((1..=900).contains(&left), "{left}");
    for (path, status) in [("docs", 201), ("site", 403)] {
        let path = format!("/api/v1/monitors/{path}");
        let put = coordinator.call_as(key, "PUT", &path, MONITOR).await;
        assert_eq!(put.status, status, "{path}: {put:?}");
    }
    // A monitor's status reveals its twin's state, so the twin must be within the key's scope.
    let mut twin: Value = serde_json::from_str(MONITOR).unwrap();
    twin["twin"] = json!("site");
    let put = coordinator
        .call_as(key, "PUT", "/api/v1/monitors/docs", &twin.to_string())
        .await;
    assert_eq!(
        (put.status, &put.json()["errors"][0]["pointer"]),
        (422, &json!("/twin"))
    );
    let log = coordinator.audit("?actor=docs").await;
    let actions: Vec<_> = log
        .iter()
        .map(|entry| entry["action"].as_str().unwrap())
        .collect();
    assert_eq!(actions, ["exchangeToken", "putMonitor"]);
    assert_eq!(log[0]["target"], "repo:example/docs:ref:refs/heads/main");
    assert_eq!(log[0]["key"], log[1]["key"]);
    // A leaked key can be revoked before it expires.
    let path = format!("/api/v1/keys/{}", log[0]["key"].as_str().unwrap());
    assert_eq!(coordinator.call("DELETE", &path, "").await.status, 204);
    let status = coordinator
        .call_as(key, "GET", "/api/v1/monitors/docs", "")
        .await;
    assert_eq!(status.status, 401, "{status:?}");

    let with_claim = |name: &str, value: Value, status: u16| {
        let mut claims = platform.claims();
        claims[name] = value;
        (signed(&platform.key, &claims), status)
    };
    let unknown_key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
    // The coordinator must not fetch the keys of an issuer that no rule names.
    let unknown_issuer = Decoy::bind((Decoy::IP, 0)).unwrap();
    let issuer_url = format!("http://{}", unknown_issuer.address());
    let table = [
        with_claim("ref", json!("refs/heads/other"), 403),
        with_claim("repository", json!("evil/docs"), 403),
        with_claim("aud", json!("https://other"), 401),
        with_claim("exp", json!(1_000_000_000), 401),
        with_claim("iss", json!(issuer_url), 401),
        (signed(&unknown_key, &platform.claims()), 401),
        ("nonsense".to_owned(), 401),
    ];
    for (token, status) in table {
        let refused = exchange(token).await;
        assert_eq!(refused.status, status, "{refused:?}");
    }
    assert_eq!(unknown_issuer.connections(), 0);
    coordinator.stop().await;
}

#[tokio::test]
async fn pipeline_key_with_the_deploy_scope_marks_and_gates_only_its_monitors() {
    let platform = Platform::start().await;
    let rules = platform.rules_with_scope(AUDIENCE, "deploy");
    let coordinator = Coordinator::start(|config| config.pipelines = rules).await;
    let token = json!({ "id_token": signed(&platform.key, &platform.claims()) }).to_string();
    let issued = coordinator.call_as("", "POST", "/api/v1/token", &token);
    let issued = issued.await.json();
    let key = issued["key"].as_str().unwrap();
    for (name, status) in [("docs", 201), ("site", 403)] {
        let path = format!("/api/v1/monitors/{name}");
        let put = coordinator.call_as(key, "PUT", &path, MONITOR).await;
        assert_eq!(put.status, 403, "{put:?}");
        assert_eq!(coordinator.call("PUT", &path, MONITOR).await.status, 201);
        let deploy = json!({ "monitors": [name], "version": "1" }).to_string();
        let gate = json!({ "monitor": name }).to_string();
        for (path, body) in [("/api/v1/deploys", deploy), ("/api/v1/gates", gate)] {
            let response = coordinator.call_as(key, "POST", path, &body).await;
            assert_eq!(response.status, status, "{path} {name}: {response:?}");
        }
    }
    let gate = coordinator.call_as(key, "GET", "/api/v1/gates/1", "").await;
    assert_eq!(gate.json()["actor"], "docs");
    coordinator.stop().await;
}

/// Runs `parallax status` with only the given environment variables.
async fn status(coordinator: &Coordinator, environment: &[(&str, String)]) -> Output {
    let api = format!("http://{}", coordinator.http);
    let cli = Cli::local().envs(environment.iter().cloned());
    cli.output(["status", "docs", "--api", &api]).await
}

#[tokio::test]
async fn cli_exchanges_its_pipeline_token_automatically() {
    let platform = Platform::start().await;
    // The token's audience is the API's address, so choose the address before starting the API.
    let http = testbed::free_address();
    let audience = format!("http://{http}");
    let rules = platform.rules(&audience);
    let coordinator = Coordinator::start(|config| {
        config.http_listen = http;
        config.pipelines = rules;
    });
    let coordinator = coordinator.await;
    coordinator
        .call("PUT", "/api/v1/monitors/docs", MONITOR)
        .await;
    let nothing = status(&coordinator, &[]).await;
    assert_eq!(nothing.status.code(), Some(4), "{nothing:?}");
    let github = [
        (
            "ACTIONS_ID_TOKEN_REQUEST_URL",
            format!("http://{}/id-token?job=7", platform.address),
        ),
        ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job".to_owned()),
    ];
    let gitlab = signed(&platform.key, &claims(platform.address, &audience));
    let gitlab = [("PARALLAX_ID_TOKEN", gitlab)];
    for environment in [&github[..], &gitlab[..]] {
        let output = status(&coordinator, environment).await;
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let stdout = String::from_utf8(output.stdout).unwrap();
        assert!(stdout.contains("docs"), "{stdout}");
    }
    // The name is not loopback, and is never looked up in DNS (RFC 6761 §6.4).
    let mut plain = github;
    plain[0].1 = "http://id.token.invalid/".to_owned();
    let refused = status(&coordinator, &plain).await;
    assert_eq!(refused.status.code(), Some(7), "{refused:?}");
    let stderr = String::from_utf8(refused.stderr).unwrap();
    assert!(stderr.contains("would be sent unencrypted"), "{stderr}");
    coordinator.stop().await;
}

/// Starts a mock API that rejects the first key that it issues. Returns its address and the keys
/// that it receives, with "token" for each exchange.
async fn start_forgetful_api() -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let received_keys = Arc::<Mutex<Vec<String>>>::default();
    let log = Arc::clone(&received_keys);
    tokio::spawn(async move {
        let mut issued = 0;
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = vec![0; 16 << 10];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let key = request.split("Bearer ").nth(1);
            let key = key.and_then(|rest| rest.split("\r\n").next());
            log.lock().push(key.unwrap_or("token").to_owned());
            issued += u32::from(key.is_none());
            let (status, body) = match key {
                None => (
                    "201 Created",
                    json!({
                        "key": format!("key-{issued}"), "expires_at": "2030-01-01T00:00:00Z",
                        "pipeline": "docs", "scopes": ["read"], "monitors": ["docs"],
                    }),
                ),
                Some("key-1") => ("401 Unauthorized", json!({ "detail": "unknown" })),
                Some(_) => ("200 OK", json!({})),
            };
            // The mock serves one request per connection and must announce that (RFC 9112 §9.6).
            let head = "content-type: application/json\r\nconnection: close";
            let (body, status) = (body.to_string(), format!("HTTP/1.1 {status}"));
            let length = body.len();
            let response = format!("{status}\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (address, received_keys)
}

/// Pipeline keys are not stored, so a restarted coordinator no longer knows them.
#[tokio::test]
async fn cli_exchanges_its_token_again_when_the_key_is_rejected() {
    let (api, received_keys) = start_forgetful_api().await;
    let cli = Cli::local().env("PARALLAX_ID_TOKEN", "of-the-job");
    let output = cli.run(&format!("status docs --api http://{api}")).await;
    let received_keys = received_keys.lock();
    assert_eq!(
        received_keys[..4],
        ["token", "key-1", "token", "key-2"],
        "{output:?}"
    );
}
