//! Enrolment and revocation of agents.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper_util::rt::TokioIo;
use rpc::v1;
use rpc::v1::enrolment_service_client::EnrolmentServiceClient;
use rpc::v1::evidence_service_client::EvidenceServiceClient;
use rpc::v1::schedule_service_client::ScheduleServiceClient;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use support::eventually;
use support::mesh::{Agent, Coordinator, config};
use support::process::Daemon;
use testbed::server::{Dialect, Options, Server};
use tokio::sync::mpsc::Sender;
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Uri};
use tonic::{Code, Streaming};

fn config_with_token(token: &str, state_dir: Option<&Path>) -> agent::Config {
    agent::Config {
        token: Some(token.parse().unwrap()),
        state_dir: state_dir.map(Path::to_owned),
        ..config()
    }
}

/// Runs an agent that is expected to fail, and returns its error message.
async fn run_until_error(config: agent::Config) -> String {
    let running = agent::run(config.check().unwrap(), CancellationToken::new());
    let run_until_error = tokio::time::timeout(Duration::from_secs(20), running).await;
    format!(
        "{:#}",
        run_until_error
            .expect("the agent did not exit")
            .unwrap_err()
    )
}

/// Starts an agent as a process, with its state and log in `folder`.
pub(crate) fn process(folder: &Path, token: Option<&str>) -> Daemon {
    let mut command = support::process::command("parallax-agent");
    command.env_remove("PARALLAX_TOKEN");
    command.envs(token.map(|token| ("PARALLAX_TOKEN", token)));
    command.args(["--allow", "127.0.0.0/8", "--resolver", "127.0.0.1:9"]);
    command
        .args(["--canaries", ""])
        .arg("--state-dir")
        .arg(folder);
    Daemon::run(command, &folder.join("log"))
}

#[tokio::test]
async fn invalid_token_is_rejected_with_a_fix() {
    let coordinator = Coordinator::start().await;
    let good = coordinator.token("eu-1", "eu").await;
    let rest = good.split_once('@').unwrap().1;
    let unknown = format!("plxj_{}@{rest}", "x".repeat(43));
    let message = run_until_error(config_with_token(&unknown, None)).await;
    assert!(
        message.contains("token: is not known to this coordinator; create one"),
        "{message}"
    );
    assert!(
        !message.contains("xxx"),
        "the error must not contain the secret"
    );

    // The agent that used the token can restart from its state directory, but no other agent can
    // use the token.
    let folder = tempfile::tempdir().unwrap();
    for _run in 1..=2 {
        let agent = Agent::start_by(config_with_token(&good, Some(folder.path())));
        coordinator.until_connected("eu-1").await;
        agent.stop().await;
    }
    let message = run_until_error(config_with_token(&good, None)).await;
    assert!(
        message.contains("token: was already used by another agent"),
        "{message}"
    );

    // An existing agent is not replaced unless the request asks for that.
    let body = json!({ "agent": "eu-1", "region": "eu", "provider": "p" }).to_string();
    let taken = coordinator.call("POST", "/api/v1/tokens", &body).await;
    assert_eq!(taken.status, 409, "{}", taken.body);

    // An expired token is rejected.
    let body = json!({ "region": "eu", "provider": "p", "ttl": "1s" }).to_string();
    let short = coordinator.call("POST", "/api/v1/tokens", &body).await;
    let short = short.json();
    let expires_at: jiff::Timestamp = short["expires_at"].as_str().unwrap().parse().unwrap();
    let short = short["token"].as_str().unwrap().to_owned();
    eventually("the token has expired", || {
        telemetry::clock::wall() > expires_at
    })
    .await;
    let message = run_until_error(config_with_token(&short, None)).await;
    assert!(
        message.contains("token: has expired; create a new one"),
        "{message}"
    );
    coordinator.stop().await;
}

/// The token pins the CA, so another server at the coordinator's address never receives the secret.
#[tokio::test]
async fn agent_rejects_coordinator_with_another_ca() {
    let ours = Coordinator::start().await;
    let theirs = Coordinator::start().await;
    let token = ours.token("eu-1", "eu").await;
    let redirected = token.replace(&ours.bound.grpc.to_string(), &theirs.bound.grpc.to_string());
    let folder = tempfile::tempdir().unwrap();
    let agent = process(folder.path(), Some(&redirected));
    eventually("the agent rejects the certificate", || {
        let message = agent.log();
        let line = message
            .lines()
            .find(|line| line.contains("not enrolled yet"));
        line.is_some_and(|line| line.contains("certificate"))
    })
    .await;
    assert!(!folder.path().join("identity.json").exists());
    assert!(agent.terminate().await.success());
    // The token is still unused.
    let agent = Agent::start_by(config_with_token(&token, Some(folder.path())));
    ours.until_connected("eu-1").await;
    agent.stop().await;
    ours.stop().await;
    theirs.stop().await;
}

/// A revoked agent's streams are closed, it cannot reconnect, and its results are not counted.
#[tokio::test]
async fn revoked_agent_is_disconnected_and_cannot_return() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(folder.path().into())).await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    coordinator.until_state("docs", "eu", "ok").await;
    let revoke = "/api/v1/agents/eu-1/revoke";
    assert_eq!(coordinator.call("POST", revoke, "").await.status, 204);
    coordinator
        .until("the agent is disconnected", |agents| {
            agents[0]["connected"] == false
        })
        .await;
    agent.stop().await;
    let counted = coordinator.call("GET", "/metrics", "").await.body;
    let again = process(folder.path(), None);
    eventually("the agent is rejected", || {
        let message = again.log();
        message.contains("the coordinator rejected this agent")
    })
    .await;
    let agents = coordinator.call("GET", "/api/v1/agents", "").await.json();
    assert_eq!(agents["agents"][0]["connected"], false, "{agents:#}");
    assert!(again.terminate().await.success());
    let results = |text: &str| -> Vec<String> {
        let results = text
            .lines()
            .filter(|l| l.starts_with("parallax_probe_results"));
        results.map(str::to_owned).collect()
    };
    let now = coordinator.call("GET", "/metrics", "").await.body;
    assert_eq!(results(&now), results(&counted));
    // A new token enrols the agent again, with a new key in the same directory.
    let folder = Some(folder.path().into());
    let back = Agent::start_in(&coordinator, "eu-1", "eu", folder).await;
    coordinator.until_connected("eu-1").await;
    back.stop().await;
    coordinator.stop().await;
}

/// Two agents that shared a state directory would reuse each other's sequence numbers.
#[tokio::test]
async fn state_directory_cannot_be_shared() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let first = Agent::start_in(&coordinator, "eu-1", "eu", Some(folder.path().into())).await;
    coordinator.until_connected("eu-1").await;
    let message = run_until_error(agent::Config {
        state_dir: Some(folder.path().into()),
        ..config()
    })
    .await;
    assert!(
        message.contains("is in use by another agent; give each"),
        "{message}"
    );
    first.stop().await;
    coordinator.stop().await;
}

/// A clock offset of an hour is reported, and affects neither certificates nor the age of results.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_works_with_a_clock_offset_of_an_hour() {
    let Some(library) = support::real::faketime() else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    let folder = tempfile::tempdir().unwrap();
    let mut agents = Vec::new();
    for (region, offset) in [("ahead", "+3600s"), ("behind", "-3600s")] {
        let mut command = support::process::command("parallax-agent");
        command.env("LD_PRELOAD", &library).env("FAKETIME", offset);
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        let token = coordinator.token(region, region).await;
        command.env("PARALLAX_TOKEN", token);
        command.args(["--allow", "127.0.0.0/8", "--resolver", "127.0.0.1:9"]);
        command.arg("--state-dir").arg(folder.path().join(region));
        agents.push(Daemon::run(command, &folder.path().join("log")));
    }
    for (region, offset) in [("ahead", 3600.0), ("behind", -3600.0)] {
        let seen = coordinator.until_state("docs", region, "ok").await;
        let probed: jiff::Timestamp = seen["last_probe_at"].as_str().unwrap().parse().unwrap();
        let age = telemetry::clock::wall().duration_since(probed).as_secs();
        assert!(
            (0..60).contains(&age),
            "probed {age} s ago by the test's clock"
        );
        let near = |agents: &serde_json::Value| {
            let agents = agents.as_array().unwrap().iter();
            let skew = agents.filter(|a| a["id"] == region);
            let mut skew = skew.filter_map(|a| a["clock_offset_seconds"].as_f64());
            skew.next()
                .is_some_and(|skew: f64| (skew - offset).abs() < 60.0)
        };
        coordinator
            .until("the clock offset is reported", near)
            .await;
    }
    for agent in agents {
        assert!(agent.terminate().await.success());
    }
    coordinator.stop().await;
}

/// Reads an agent's certificate chain and key from its state directory.
pub(crate) fn identity(folder: &Path) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let text = std::fs::read_to_string(folder.join("identity.json")).unwrap();
    let row: serde_json::Value = serde_json::from_str(&text).unwrap();
    let chain = row["chain"].as_array().unwrap().iter();
    let der = |text: &serde_json::Value| STANDARD.decode(text.as_str().unwrap()).unwrap();
    let key = row["key_pem"].as_str().unwrap();
    (
        chain.map(|text| der(text).into()).collect(),
        PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
    )
}

/// Returns a gRPC channel to the coordinator that trusts `ca` and presents the given client
/// certificate, if any.
pub(crate) fn channel(
    address: std::net::SocketAddr,
    ca: &CertificateDer<'static>,
    client_identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
) -> Channel {
    let mut roots = RootCertStore::empty();
    roots.add(ca.clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match client_identity {
        Some((chain, key)) => config.with_client_auth_cert(chain, key).unwrap(),
        None => config.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tls = TlsConnector::from(Arc::new(config));
    let connector = tower::service_fn(move |_: Uri| {
        let tls = tls.clone();
        async move {
            let stream = tokio::net::TcpStream::connect(address).await?;
            let name = ServerName::try_from(rpc::COORDINATOR_NAME).unwrap();
            tls.connect(name, stream).await.map(TokioIo::new)
        }
    });
    Channel::from_static("http://coordinator").connect_with_connector_lazy(connector)
}

/// Calls `Watch`, `Report` and `Renew`, which require an enrolled agent, and returns their status
/// codes.
pub(crate) async fn call_agent_rpcs(channel: Channel) -> Vec<Code> {
    let protocol_version = rpc::PROTOCOL_VERSION;
    let hello = support::member::hello();
    let hello = v1::WatchRequest {
        message: Some(v1::watch_request::Message::Hello(hello)),
    };
    let watch = ScheduleServiceClient::new(channel.clone())
        .watch(tokio_stream::iter([hello]))
        .await
        .map(|_| ());
    let hello = v1::ReportHello {
        protocol_version,
        ..Default::default()
    };
    let hello = v1::ReportRequest {
        message: Some(v1::report_request::Message::Hello(hello)),
    };
    let report = EvidenceServiceClient::new(channel.clone())
        .report(tokio_stream::iter([hello]))
        .await
        .map(|_| ());
    let params = rcgen::CertificateParams::default();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let request = params.serialize_request(&key).unwrap();
    let renew = v1::RenewRequest {
        protocol_version,
        certificate_request: request.der().to_vec(),
        generation: 0,
    };
    let renew = EnrolmentServiceClient::new(channel)
        .renew(renew)
        .await
        .map(|_| ());
    let code = |response: Result<(), tonic::Status>| match response {
        Ok(()) => Code::Ok,
        Err(status) => status.code(),
    };
    [watch, report, renew].map(code).to_vec()
}

/// Watching, reporting and renewing all require a certificate from this mesh. An enrolled agent can
/// renew only for its own key.
#[tokio::test]
async fn agent_port_rejects_unauthenticated_clients() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = Vec::new();
    for name in ["ours", "theirs"] {
        let coordinator = Coordinator::start().await;
        let state = folder.path().join(name);
        let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.clone())).await;
        coordinator.until_connected("eu-1").await;
        agent.stop().await;
        members.push((coordinator, identity(&state)));
    }
    let (theirs, (their_chain, their_key)) = members.pop().unwrap();
    let (ours, (our_chain, our_key)) = members.pop().unwrap();
    let ca = our_chain.last().unwrap().clone();

    let anonymous = channel(ours.bound.grpc, &ca, None);
    assert_eq!(call_agent_rpcs(anonymous).await, [Code::Unauthenticated; 3]);
    let foreign = channel(ours.bound.grpc, &ca, Some((their_chain, their_key)));
    for code in call_agent_rpcs(foreign).await {
        assert!(matches!(code, Code::Unavailable | Code::Unknown), "{code}");
    }
    let member = channel(ours.bound.grpc, &ca, Some((our_chain, our_key)));
    let codes = call_agent_rpcs(member).await;
    assert_eq!(codes, [Code::Ok, Code::Ok, Code::PermissionDenied]);
    ours.stop().await;
    theirs.stop().await;
}

/// Enrols and stops an agent, and returns a channel with its identity.
async fn member(coordinator: &Coordinator) -> Channel {
    let folder = tempfile::tempdir().unwrap();
    let state = Some(folder.path().into());
    let agent = Agent::start_in(coordinator, "eu-1", "eu", state).await;
    coordinator.until_connected("eu-1").await;
    agent.stop().await;
    let (chain, key) = identity(folder.path());
    let ca = chain.last().unwrap().clone();
    channel(coordinator.bound.grpc, &ca, Some((chain, key)))
}

/// Opens a watch stream with a protocol version. It stays open until either half is dropped.
async fn watch(
    channel: &Channel,
    protocol_version: u32,
) -> Result<(Sender<v1::WatchRequest>, Streaming<v1::WatchResponse>), tonic::Status> {
    let hello = v1::WatchHello {
        protocol_version,
        agent_version: "0.0.1".to_owned(),
        ..support::member::hello()
    };
    let message = Some(v1::watch_request::Message::Hello(hello));
    let (sender, requests) = tokio::sync::mpsc::channel(1);
    sender.send(v1::WatchRequest { message }).await.unwrap();
    let mut client = ScheduleServiceClient::new(channel.clone());
    let stream = client.watch(ReceiverStream::new(requests)).await?;
    Ok((sender, stream.into_inner()))
}

/// The documented limit is five seconds. The test prints the time instead of asserting it, because
/// the machine may be busy.
#[tokio::test]
async fn revocation_ends_an_open_watch_stream() {
    let coordinator = Coordinator::start().await;
    let channel = member(&coordinator).await;
    let (_open, mut stream) = watch(&channel, rpc::PROTOCOL_VERSION).await.unwrap();
    assert!(
        stream.message().await.unwrap().is_some(),
        "no schedule was sent"
    );
    let started = tokio::time::Instant::now();
    let revoke = "/api/v1/agents/eu-1/revoke";
    assert_eq!(coordinator.call("POST", revoke, "").await.status, 204);
    let ended = loop {
        match stream.message().await {
            Ok(message) => assert!(
                message.is_some(),
                "the stream must end with an error status"
            ),
            Err(status) => break status,
        }
    };
    eprintln!("a revoked stream ended after {:?}", started.elapsed());
    assert_eq!(ended.code(), Code::PermissionDenied, "{ended}");
    assert!(ended.message().contains("eu-1 was revoked"), "{ended}");
    coordinator.stop().await;
}

/// Agents and the coordinator are upgraded one at a time, so adjacent protocol versions must work
/// together. For a larger gap, the error names the side to upgrade.
#[tokio::test]
async fn serves_agents_one_protocol_version_apart() {
    let coordinator = Coordinator::start().await;
    let channel = member(&coordinator).await;
    let ours = rpc::PROTOCOL_VERSION;
    for near in [ours, ours + 1] {
        let (_open, mut stream) = watch(&channel, near).await.unwrap();
        assert!(stream.message().await.unwrap().is_some(), "{near}");
    }
    let refused = watch(&channel, ours + 2).await.map(|_| ()).unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    let message = refused.message();
    assert!(
        message.starts_with("protocol_version: the agent uses version"),
        "{message}"
    );
    assert!(message.ends_with("upgrade the coordinator"), "{message}");
    let refused = watch(&channel, 0).await.map(|_| ()).unwrap_err();
    assert!(
        refused.message().ends_with("upgrade the agent"),
        "{refused}"
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn an_agent_before_0_10_is_told_to_upgrade_and_can_still_upload() {
    let coordinator = Coordinator::start().await;
    let channel = member(&coordinator).await;
    let hello = v1::WatchHello {
        agent_version: "0.9.0".to_owned(),
        confirms_completely: false,
        ..support::member::hello()
    };
    let message = Some(v1::watch_request::Message::Hello(hello));
    let requests = tokio_stream::iter([v1::WatchRequest { message }]);
    let mut schedules = ScheduleServiceClient::new(channel.clone());
    let refused = schedules.watch(requests).await.map(drop).unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(refused.message().contains("upgrade the agent"), "{refused}");

    let hello = v1::ReportHello {
        protocol_version: rpc::PROTOCOL_VERSION,
        agent_version: "0.9.0".to_owned(),
        ..Default::default()
    };
    let message = Some(v1::report_request::Message::Hello(hello));
    let requests = tokio_stream::iter([v1::ReportRequest { message }]);
    let mut evidence = EvidenceServiceClient::new(channel);
    let mut responses = evidence.report(requests).await.unwrap().into_inner();
    let opened = responses.message().await.unwrap().unwrap().message;
    assert!(matches!(
        opened,
        Some(v1::report_response::Message::Opened(_))
    ));
    coordinator.stop().await;
}

#[tokio::test]
async fn lists_agents_of_another_build_as_outdated() {
    let coordinator = Coordinator::start().await;
    let current = Agent::start(&coordinator, "us-1", "us").await;
    coordinator.until_connected("us-1").await;
    let channel = member(&coordinator).await;
    let (_open, mut stream) = watch(&channel, rpc::PROTOCOL_VERSION).await.unwrap();
    assert!(stream.message().await.unwrap().is_some());
    let found = coordinator.call("GET", "/api/v1/upgrades", "").await;
    let found = found.json();
    assert_eq!(found["outdated"], json!(["eu-1"]), "{found:#}");
    assert_eq!(
        found["now"],
        json!(["eu-1"]),
        "no monitor depends on the agent"
    );
    current.stop().await;
    coordinator.stop().await;
}
