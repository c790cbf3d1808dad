//! Monitor credentials through a whole mesh. The coordinator obtains and renews tokens, agents
//! receive only access tokens, and a rejected credential is never reported as an outage.

use std::collections::BTreeSet;
use std::time::Duration;

use coordinator::{Config, Storage};
use serde_json::{Value, json};
use store::{Collection, Kind, MemoryStore, Store as _, Transaction};
use support::http_client::send;
use support::issuer::{CERTIFICATE, KEY, KEY_ID, Provider};
use support::mesh::{Agent, Coordinator};
use support::receiver::Receiver;
use support::wait;
use testbed::ca::Ca;
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::{Dialect, Options, Server};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Every secret that the testbed issues contains one of these strings.
const SECRETS: [&str; 3] = [CLIENT.1, "access-token-", "refresh-token-"];
/// The variable that is set when a test is re-executed to inspect its logs.
const TRACE_LOG_VARIABLE: &str = "PARALLAX_TEST_LOGGED";
/// Token lifetime in seconds. Each token is used for at least 10 s.
const TOKEN_LIFETIME: u64 = 14;

/// Returns a token set with fresh tokens, as `parallax auth login` would write it.
fn signed_in(oauth: &Walled) -> String {
    let (access, refresh) = oauth.sign_in();
    let expires_at = telemetry::clock::wall().as_second() + i64::try_from(TOKEN_LIFETIME).unwrap();
    json!({
        "url": oauth.url(), "resource": oauth.url(), "issuer": oauth.issuer(),
        "token_endpoint": format!("{}/token", oauth.issuer()),
        "client_id": "user-client", "token_endpoint_auth_method": "none",
        "access_token": access, "refresh_token": refresh, "expires_at": expires_at,
    })
    .to_string()
}

async fn agents(coordinator: &Coordinator) -> Vec<Agent> {
    let mut agents = Vec::new();
    for (name, region, provider) in [("a", "ap", "x"), ("b", "eu", "y"), ("c", "us", "z")] {
        let token = coordinator.token_at(name, region, provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            ..support::mesh::config()
        }));
        coordinator.until_connected(name).await;
    }
    agents
}

/// Waits up to 40 s for the status of `docs` to satisfy `condition`.
async fn until(coordinator: &Coordinator, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let read = async || coordinator.status("docs").await;
    wait::value(40, what, read, condition).await
}

/// Returns the refresh tokens that the server received, in order. Asserts that none was sent twice.
fn refreshes(oauth: &Walled) -> Vec<String> {
    let sent: Vec<String> = oauth
        .token_requests()
        .into_iter()
        .filter_map(|mut form| form.remove("refresh_token"))
        .collect();
    let once: BTreeSet<&String> = sent.iter().collect();
    assert_eq!(
        once.len(),
        sent.len(),
        "a refresh token was sent twice: {sent:?}"
    );
    sent
}

/// Asserts that the API responses and metrics contain no secret.
async fn assert_no_secrets_exposed(coordinator: &Coordinator) {
    for path in [
        "/api/v1/monitors",
        "/api/v1/monitors/docs",
        "/api/v1/monitors/docs/status",
        "/api/v1/monitors/docs/transitions",
        "/api/v1/agents",
        "/metrics",
    ] {
        let response = coordinator.call("GET", path, "").await;
        assert_eq!(response.status, 200, "{path}");
        for secret in SECRETS {
            assert!(!response.body.contains(secret), "{path}: {}", response.body);
        }
    }
}

async fn assert_ended_login_is_reported(coordinator: &Coordinator) {
    let why = coordinator.status("docs").await["why"].to_string();
    let command = "parallax auth login --monitor docs";
    assert!(
        why.contains("invalid_grant") && why.contains(command),
        "{why}"
    );

    let read = async || {
        coordinator
            .call("GET", "/api/v1/incidents/1", "")
            .await
            .json()
    };
    let incident = wait::value(40, "a warning", read, |incident| {
        incident["facts"]["docs"]["cause"] == "login_ended"
    })
    .await;
    assert_eq!(incident["reason"], "auth_token_rejected");
    assert_eq!(incident["severity"], "warning");
    assert!(incident["summary"].to_string().contains("invalid_grant"));
}

async fn assert_refusals_are_excused(coordinator: &Coordinator) {
    let read = async || {
        coordinator
            .call("GET", "/api/v1/monitors/docs/history", "")
            .await
            .json()
    };
    let has_rejections =
        |history: &Value| history["total"].to_string().contains("auth_token_rejected");

    let history = wait::value(90, "rejections in the history", read, has_rejections).await;
    assert_eq!(history["total"]["uptime"], 1.0, "{history}");
}

fn init_logging_if_requested() {
    if std::env::var_os(TRACE_LOG_VARIABLE).is_some() {
        telemetry::logs::init(telemetry::logs::Format::Text, "trace").unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[expect(
    clippy::too_many_lines,
    reason = "one scenario whose steps depend on each other"
)]
async fn user_tokens_are_renewed_and_rejection_is_not_an_outage() {
    init_logging_if_requested();
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(TOKEN_LIFETIME));
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator).await;
    let spec = json!({
        "url": oauth.url(), "interval": "10s", "era": "modern",
        "authorization": { "grant": "token_set" },
        // With this setting, the lack of canaries would not prevent a false outage.
        "accept_weak": true,
    });
    let put = coordinator.put("docs", &spec).await;
    assert_eq!(put.status, 201, "{}", put.body);
    let generation = put.json()["generation"].clone();

    // Before anyone has signed in, the verdict is `auth_walled` and not an outage.
    let status = coordinator.until_verdict("docs", "auth_walled").await;
    assert_eq!(status["credential"]["state"], "not_yet");

    let tokens = json!({ "tokens": signed_in(&oauth) }).to_string();
    let path = "/api/v1/monitors/docs/credential";
    let response = coordinator.call("PUT", path, &tokens).await;
    assert_eq!(response.status, 204, "{}", response.body);
    coordinator.until_verdict("docs", "up").await;
    let renewed = until(&coordinator, "the token is renewed", |status| {
        refreshes(&oauth).len() >= 3 && status["credential"]["state"] == "ok"
    })
    .await;
    assert_eq!(
        renewed["generation"], generation,
        "renewal does not reset the votes"
    );
    let wall = until(
        &coordinator,
        "the unauthenticated check has run",
        |status| !status["wall"].is_null(),
    )
    .await;
    assert_eq!(wall["wall"]["state"], "healthy", "{wall:#}");
    assert_no_secrets_exposed(&coordinator).await;

    // The authorization server now rejects every refresh token.
    oauth.sign_out();
    let refused = until(&coordinator, "the credential is refused", |status| {
        status["credential"]["state"] == "refused"
    })
    .await;
    let credential = &refused["credential"];
    assert_eq!(credential["reason"], "auth_credential_refused");
    assert!(credential["since"].is_string(), "{credential:#}");
    let refresh_count = refreshes(&oauth).len();
    let status = coordinator.until_verdict("docs", "auth_walled").await;
    assert_eq!(status["credential"]["state"], "refused");
    assert_eq!(
        refreshes(&oauth).len(),
        refresh_count,
        "a refused token is not retried"
    );
    let series = "parallax_credential_state{monitor=\"docs\",state=\"refused\"}";
    assert_eq!(coordinator.metric(series).await, Some(1.0));
    assert_no_secrets_exposed(&coordinator).await;

    assert_ended_login_is_reported(&coordinator).await;

    // Sign in again without changing the monitor.
    let tokens = json!({ "tokens": signed_in(&oauth) }).to_string();
    let response = coordinator.call("PUT", path, &tokens).await;
    assert_eq!(response.status, 204, "{}", response.body);
    // The recent failures may leave the verdict `degraded`, so check each agent's latest outcome.
    let status = until(
        &coordinator,
        "all agents are authenticated again",
        |status| {
            let regions = status["regions"].as_array().unwrap().iter();
            let mut last = regions.map(|region| &region["agents"][0]["outcome"]["kind"]);
            status["credential"]["state"] == "ok" && last.all(|kind| kind == "ok")
        },
    )
    .await;
    assert_eq!(status["generation"], generation);
    let verdicts = coordinator.transitions("docs").await;
    let outages = verdicts
        .iter()
        .filter(|(verdict, _, _)| verdict == "outage");
    assert_eq!(outages.count(), 0, "{verdicts:?}");
    assert_refusals_are_excused(&coordinator).await;
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

/// A refresh token is used up by the request, so the coordinator must be able to store its
/// replacement.
#[tokio::test]
async fn refresh_token_is_not_used_while_the_store_is_full() {
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(TOKEN_LIFETIME));
    let coordinator = Coordinator::start().await;
    let spec = json!({ "url": oauth.url(), "authorization": { "grant": "token_set" } });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let tokens = json!({ "tokens": signed_in(&oauth) }).to_string();
    let path = "/api/v1/monitors/docs/credential";
    assert_eq!(coordinator.call("PUT", path, &tokens).await.status, 204);
    coordinator.memory().set_full(true);
    let status = until(&coordinator, "the problem is reported", |status| {
        status["credential"]["reason"] == "prober_internal"
    })
    .await;
    let detail = status["credential"]["detail"].as_str().unwrap();
    assert!(
        detail.contains("will not be used until its replacement can be stored"),
        "{detail}"
    );
    assert!(refreshes(&oauth).is_empty());
    coordinator.memory().set_full(false);
    until(&coordinator, "the token is renewed", |status| {
        status["credential"]["state"] == "ok" && !refreshes(&oauth).is_empty()
    })
    .await;
    coordinator.stop().await;
}

/// The answers are those of `FastMCP` 3.4.18.
#[tokio::test]
async fn only_an_upstream_failure_is_retried_and_a_restart_keeps_its_start() {
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let mut descriptions =
        ["Upstream refresh failed: All connection attempts failed"; 2].into_iter();
    let proxy = Receiver::with_responder(move |_| {
        let description = descriptions
            .next()
            .unwrap_or("Refresh token mapping not found");
        let body = json!({ "error": "invalid_grant", "error_description": description });
        (401, "", body.to_string().into_bytes())
    })
    .await;
    let mut tokens: Value = serde_json::from_str(&signed_in(&oauth)).unwrap();
    tokens["token_endpoint"] = format!("http://{}/token", proxy.address).into();
    tokens["expires_at"] = 1.into();
    let authorization = json!({ "grant": "token_set", "tokens": tokens.to_string() });
    let spec = json!({ "url": oauth.url(), "authorization": authorization });

    let coordinator = Coordinator::start().await;
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let has_failed = |status: &Value| status["credential"]["since"].is_string();
    let first = until(&coordinator, "a failure", has_failed).await["credential"].clone();
    assert_eq!(first["state"], "expired", "{first:#}");

    let coordinator = coordinator.stop().await.start().await;
    let second = until(&coordinator, "a retry", |status| {
        has_failed(status) && proxy.requests().len() == 2
    })
    .await;
    assert_eq!(second["credential"], first);

    let coordinator = coordinator.stop().await.start().await;
    until(&coordinator, "a refusal", |status| {
        status["credential"]["state"] == "refused"
    })
    .await;
    assert_eq!(proxy.requests().len(), 3);
    coordinator.stop().await;
}

/// A refresh request may wait for a minute, which must not delay other monitors.
#[tokio::test]
async fn hanging_authorization_server_does_not_block_other_renewals() {
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(TOKEN_LIFETIME));
    let hanging = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}/token", hanging.local_addr().unwrap());
    let coordinator = Coordinator::start().await;
    let put = async |name: &str, tokens: String| {
        let authorization = json!({ "grant": "token_set", "tokens": tokens });
        let spec = json!({ "url": oauth.url(), "authorization": authorization });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    };
    let mut connections = Vec::new();
    for n in 0..12 {
        let mut tokens: Value = serde_json::from_str(&signed_in(&oauth)).unwrap();
        tokens["token_endpoint"] = endpoint.clone().into();
        put(&format!("hangs-{n}"), tokens.to_string()).await;
    }
    while connections.len() < 8 {
        connections.push(hanging.accept().await.unwrap());
    }
    put("docs", signed_in(&oauth)).await;
    until(&coordinator, "the token is renewed", |_| {
        !refreshes(&oauth).is_empty()
    })
    .await;
    // Close the hanging connections, because shutdown would wait for those requests.
    drop((connections, hanging));
    coordinator.stop().await;
}

/// A refresh token can be used only once, even if several monitors have it.
#[tokio::test]
async fn refresh_token_is_never_reused_by_another_monitor_or_spec() {
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(TOKEN_LIFETIME));
    let coordinator = Coordinator::start().await;
    let tokens = signed_in(&oauth);
    let mut spec = json!({
        "url": oauth.url(), "authorization": { "grant": "token_set", "tokens": tokens },
    });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    until(&coordinator, "the token is renewed", |_| {
        !refreshes(&oauth).is_empty()
    })
    .await;
    assert_eq!(coordinator.put("twin", &spec).await.status, 201);
    let read = async || coordinator.status("twin").await["credential"].clone();
    let twin = wait::value(40, "a refusal", read, |twin| twin["state"] == "refused").await;
    let detail = twin["detail"].as_str().unwrap_or_default();
    assert!(
        detail.contains("monitor docs has already used this single-use refresh token"),
        "{twin:#}"
    );
    // The first monitor's credential still works.
    until(&coordinator, "the token is renewed again", |status| {
        status["credential"]["state"] == "ok" && refreshes(&oauth).len() >= 2
    })
    .await;
    let given = json!({ "tokens": tokens }).to_string();
    let path = "/api/v1/monitors/docs/credential";
    let response = coordinator.call("PUT", path, &given).await;
    assert_eq!(response.status, 422, "{}", response.body);
    // Changing the network path reverts to the tokens in the spec, which were used up earlier.
    spec["connect_to"] = json!(["other.example:1:127.0.0.1:1"]);
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    until(&coordinator, "the credential is refused", |status| {
        status["credential"]["state"] == "refused"
    })
    .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_credentials_grant_gets_one_token_for_all_agents() {
    init_logging_if_requested();
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator).await;
    let spec = json!({
        "url": oauth.url(), "interval": "10s", "era": "modern",
        "authorization": {
            "grant": "client_credentials", "client_id": CLIENT.0, "client_secret": CLIENT.1,
            "issuer": oauth.issuer(),
        },
        "credential_expires_at": "2100-01-01T00:00:00Z",
    });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let status = coordinator.until_verdict("docs", "up").await;
    let credential = &status["credential"];
    assert_eq!(credential["state"], "ok", "{credential:#}");
    assert_eq!(credential["expires_by"], "declared");
    let requests = oauth.token_requests();
    assert_eq!(requests.len(), 1, "one token for all agents: {requests:?}");
    assert_eq!(requests[0]["grant_type"], "client_credentials");
    assert_eq!(requests[0]["resource"], oauth.url());
    // The scope comes from the challenge, and not from the full list in the metadata.
    assert_eq!(requests[0]["scope"], "mcp:read");
    let series = "parallax_credential_expiry_timestamp_seconds{monitor=\"docs\"}";
    assert_eq!(coordinator.metric(series).await, Some(4_102_444_800.0));
    until(
        &coordinator,
        "the unauthenticated check has run",
        |status| !status["wall"].is_null(),
    )
    .await;
    assert_no_secrets_exposed(&coordinator).await;

    // After a change to an invalid secret, the existing token is used until it expires.
    let path = "/api/v1/monitors/docs/credential";
    let wrong = json!({ "client_secret": "not-the-secret" }).to_string();
    assert_eq!(coordinator.call("PUT", path, &wrong).await.status, 204);
    let refused = until(&coordinator, "the credential is refused", |status| {
        status["credential"]["state"] == "refused"
    })
    .await;
    assert_eq!(refused["verdict"], "up");
    let right = json!({ "client_secret": CLIENT.1 }).to_string();
    assert_eq!(coordinator.call("PUT", path, &right).await.status, 204);
    until(&coordinator, "the credential works again", |status| {
        status["credential"]["state"] == "ok"
    })
    .await;
    for (body, message) in [
        (json!({}), "set exactly one of"),
        (
            json!({ "tokens": "x" }),
            "is only allowed with the token_set grant",
        ),
        (json!({ "private_key": "x" }), "no PEM private key"),
        (
            json!({ "client_secret": "(hidden)" }),
            "is the redaction marker",
        ),
    ] {
        let response = coordinator.call("PUT", path, &body.to_string()).await;
        assert_eq!(response.status, 422, "{body}");
        assert!(response.body.contains(message), "{}", response.body);
    }
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

/// Runs two of the tests above at trace level and searches their logs for secrets.
#[tokio::test]
async fn logs_contain_no_secrets() {
    let logged = |test| async move {
        let output = tokio::process::Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                &format!("monitor_credentials::{test}"),
                "--nocapture",
            ])
            .env(TRACE_LOG_VARIABLE, "1")
            .env("PARALLAX_LOG", "trace")
            .output()
            .await
            .unwrap();
        let logged = [output.stdout, output.stderr].concat();
        let logged = String::from_utf8_lossy(&logged).into_owned();
        assert!(output.status.success(), "{logged}");
        assert!(logged.contains("TRACE"), "trace logging is enabled");
        for secret in SECRETS {
            // Search for both the text and the `Debug` form of its bytes.
            let bytes = format!("{:?}", secret.as_bytes());
            for shown in [secret, bytes.trim_matches(['[', ']'])] {
                let line = logged.lines().find(|line| line.contains(shown));
                assert_eq!(line, None);
            }
        }
    };
    tokio::join!(
        logged("client_credentials_grant_gets_one_token_for_all_agents"),
        logged("user_tokens_are_renewed_and_rejection_is_not_an_outage"),
    );
}

/// A coordinator on its own runtime. Shutting the runtime down abandons all tasks, as killing the
/// process would. Only the store survives.
struct KillableCoordinator {
    runtime: tokio::runtime::Runtime,
    http: std::net::SocketAddr,
    key: String,
}

impl KillableCoordinator {
    async fn start(store: &MemoryStore, key_file: &std::path::Path) -> Self {
        let free = testbed::free_address;
        let mut config = Config::new(free(), free(), Storage::Memory(store.clone()));
        config.admin_key_file = Some(key_file.to_owned());
        config.allow = vec!["127.0.0.0/8".parse().unwrap()];
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (bound, listening) = oneshot::channel();
        let stop = CancellationToken::new();
        runtime.spawn(async move {
            coordinator::run(config.check().unwrap(), stop, bound)
                .await
                .unwrap();
        });
        let http = listening.await.unwrap().http;
        let key = std::fs::read_to_string(key_file).unwrap();
        Self {
            runtime,
            http,
            key: key.trim().to_owned(),
        }
    }

    fn kill(self) {
        self.runtime.shutdown_background();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn coordinator_killed_between_renewals_loses_no_token() {
    const KILLS: usize = 4;
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(TOKEN_LIFETIME));
    let store = MemoryStore::new(1);
    let folder = tempfile::tempdir().unwrap();
    let key_file = folder.path().join("admin.key");
    let mut coordinator = KillableCoordinator::start(&store, &key_file).await;
    let spec = json!({
        "url": oauth.url(),
        "authorization": { "grant": "token_set", "tokens": signed_in(&oauth) },
    });
    let path = "/api/v1/monitors/docs";
    let (http, key) = (coordinator.http, coordinator.key.clone());
    let put = send(http, &key, "PUT", path, &spec.to_string()).await;
    assert_eq!(put.status, 201, "{}", put.body);
    for kills in 1..=KILLS {
        // Wait for another renewal and for its refresh token to be stored.
        let mut is_between = false;
        for _ in 0..400 {
            let entry = store.entry(Kind::Credential, "docs").await.unwrap();
            let stored = String::from_utf8(entry.unwrap_or_default()).unwrap();
            let last = format!("{:?}", oauth.refresh_token().unwrap());
            is_between = refreshes(&oauth).len() >= kills && stored.contains(&last);
            if is_between {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert!(is_between, "no renewal in run {kills}");
        coordinator.kill();
        coordinator = KillableCoordinator::start(&store, &key_file).await;
    }
    let path = "/api/v1/monitors/docs/status";
    let status = send(coordinator.http, &coordinator.key, "GET", path, "").await;
    let credential = status.json()["credential"].clone();
    assert!(credential["reason"].is_null(), "{credential:#}");
    assert!(refreshes(&oauth).len() >= KILLS);
    coordinator.kill();
}

/// A server behind mutual TLS that misses a certificate is not down.
#[tokio::test(flavor = "multi_thread")]
async fn agents_show_the_client_certificate_of_a_monitor() {
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.mutual(false).unwrap());
    let server = Server::start(options).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator).await;
    let mut spec = json!({
        "url": server.url(), "interval": "10s", "era": "modern", "ca": ca.pem(), "accept_weak": true,
    });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let status = coordinator.until_verdict("docs", "auth_walled").await;
    let why = status["why"].as_str().unwrap();
    assert!(why.contains("client certificate missing"), "{why}");

    let ((cert, key), (_, other)) = (ca.client().unwrap(), ca.client().unwrap());
    spec["client_cert"] = cert.into();
    spec["client_key"] = other.into();
    let refused = coordinator.put("docs", &spec).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    assert!(refused.body.contains("/client_key"), "{}", refused.body);
    spec["client_key"] = key.clone().into();
    assert_eq!(coordinator.put("docs", &spec).await.status, 200);
    let status = coordinator.until_verdict("docs", "up").await;
    assert_eq!(status["credential"]["expires_by"], "client_certificate");
    let shown = coordinator
        .call("GET", "/api/v1/monitors/docs", "")
        .await
        .body;
    let line = key.lines().nth(1).unwrap();
    assert!(
        shown.contains("(hidden)") && !shown.contains(line),
        "{shown}"
    );
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn assertions_fit_hosted_providers() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    for provider in [Provider::Auth0, Provider::Okta, Provider::Entra] {
        let issuer = provider.start().await;
        let origin = format!("http://{}/", issuer.address);
        let endpoint = format!("{origin}token");
        let mut authorization = match provider {
            Provider::Auth0 => json!({}),
            Provider::Okta => json!({ "key_id": KEY_ID, "assertion_audience": endpoint }),
            Provider::Entra => {
                json!({ "key_certificate": CERTIFICATE, "assertion_audience": endpoint })
            }
        };
        for (name, value) in [
            ("grant", "client_credentials"),
            ("client_id", "c"),
            ("private_key", KEY),
            ("issuer", &origin),
            ("token_url", &endpoint),
        ] {
            authorization[name] = value.into();
        }
        let mut spec = json!({ "url": server.url(), "authorization": authorization });
        let put = coordinator.put("docs", &spec).await;
        assert!(put.status < 300, "{}", put.body);
        support::eventually("a token is requested", || !issuer.requests().is_empty()).await;
        assert_eq!(issuer.requests()[0].status, 200, "{provider:?}");

        spec["authorization"]["key_certificate"] = "text".into();
        let put = coordinator.put("docs", &spec).await;
        assert!(
            put.body.contains("/authorization/key_certificate"),
            "{}",
            put.body
        );
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_other_server_stands_in_for_a_named_issuer() {
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let coordinator = Coordinator::start().await;
    let authorization = json!({
        "grant": "client_credentials", "client_id": CLIENT.0, "client_secret": CLIENT.1,
        "issuer": format!("{}/realms/typo", oauth.issuer()),
    });
    let spec = json!({ "url": oauth.url(), "authorization": authorization });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    until(&coordinator, "discovery has failed", |status| {
        status["credential"].to_string().contains("returned 404")
    })
    .await;
    let paths = oauth.paths();
    assert!(paths.iter().all(|path| path.contains("typo")), "{paths:?}");
    coordinator.stop().await;
}

/// Release 0.10.0 stores the issuer in a row of its own, and no pin in the credential's entry.
#[tokio::test(flavor = "multi_thread")]
async fn issuer_stored_by_an_older_release_is_the_pin() {
    const ISSUERS: Collection = Collection::named("token-issuers");
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let coordinator = Coordinator::start().await;
    let client =
        json!({ "grant": "client_credentials", "client_id": CLIENT.0, "client_secret": CLIENT.1 });
    coordinator
        .put(
            "docs",
            &json!({ "url": oauth.url(), "authorization": client }),
        )
        .await;
    until(&coordinator, "a token", |status| {
        status["credential"]["state"] == "ok"
    })
    .await;
    let store = coordinator.memory();
    let stopped = coordinator.stop().await;

    let row = store.read_entry(ISSUERS, "docs").await.unwrap().unwrap();
    assert_eq!(
        serde_json::from_slice::<String>(&row).unwrap(),
        oauth.issuer()
    );
    let bytes = store
        .entry(Kind::Credential, "docs")
        .await
        .unwrap()
        .unwrap();
    let mut entry: Value = serde_json::from_slice(&bytes).unwrap();
    entry.as_object_mut().unwrap().remove("pin").unwrap();
    entry["access"]["got_at"] = json!(1);
    entry["access"]["ends_at"] = json!(2);
    let former = format!("{}/former", oauth.issuer());
    let older = Transaction::new()
        .put(Kind::Credential, "docs", entry.to_string().into_bytes())
        .put(ISSUERS, "docs", json!(former).to_string().into_bytes());
    store.commit(older).await.map(drop).unwrap();

    let coordinator = stopped.start().await;
    let has_warning = |status: &Value| status["credential"]["detail"].to_string().contains(&former);
    until(&coordinator, "a warning", has_warning).await;
    assert_eq!(oauth.token_requests().len(), 1);
}
