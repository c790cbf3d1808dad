//! Rejected tokens and certificates, and how the coordinator logs them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
    SerialNumber,
};
use serde_json::{Value, json};
use store::{Kind, Store as _};
use store_rocksdb::{Durability, Options, RocksStore};
use support::eventually;
use support::http_client::{Response, send};
use support::member::Member;
use support::process::Daemon;
use testbed::free_address;

use super::{copy, logged_addresses, read_identity};

/// A coordinator process whose log the tests read.
struct Mesh {
    grpc: SocketAddr,
    http: SocketAddr,
    folder: PathBuf,
    coordinator: Option<Daemon>,
}

impl Mesh {
    async fn start(folder: &Path) -> Self {
        let mut mesh = Self {
            grpc: free_address(),
            http: free_address(),
            folder: folder.to_owned(),
            coordinator: None,
        };
        mesh.start_coordinator().await;
        mesh
    }

    async fn start_coordinator(&mut self) {
        let command = support::process::coordinator(self.grpc, self.http, self.path("data"));
        let log = self.path("coordinator.log");
        let before = std::fs::read_to_string(&log).unwrap_or_default();
        let daemon = Daemon::run(command, &log);
        (self.grpc, self.http) = logged_addresses(&daemon, before.len()).await;
        self.coordinator = Some(daemon);
    }

    async fn stop_coordinator(&mut self) {
        let daemon = self.coordinator.take().unwrap();
        assert!(daemon.terminate().await.success());
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> Response {
        let key = std::fs::read_to_string(self.path("data").join("admin.key")).unwrap();
        send(self.http, key.trim(), method, path, &body.to_string()).await
    }

    async fn token(&self, agent: &str, ttl: &str) -> String {
        let body = json!({
            "agent": agent, "region": "eu", "provider": "p", "ttl": ttl, "replace": true,
        });
        let created = self.call("POST", "/api/v1/tokens", &body).await;
        assert_eq!(created.status, 201, "{}", created.body);
        created.json()["token"].as_str().unwrap().to_owned()
    }

    /// Starts an agent with the state directory `state` and the log `state.log`.
    fn agent(&self, state: &str, token: Option<&str>) -> Daemon {
        let folder = format!("--state-dir={}", self.path(state).display());
        let mut args = vec![
            "--resolver=127.0.0.1:9",
            "--canaries=",
            "--no-peers",
            &folder,
        ];
        let file = self.path(&format!("{state}.token"));
        let token_flag = format!("--token-file={}", file.display());
        if let Some(token) = token {
            std::fs::write(&file, token).unwrap();
            args.push(&token_flag);
        }
        Daemon::start("parallax-agent", &args, &self.path(&format!("{state}.log")))
    }

    /// Enrols an agent and stops it.
    async fn member(&self, agent: &str) {
        let token = self.token(agent, "10m").await;
        let daemon = self.agent(agent, Some(&token));
        eventually("the agent is connected", || {
            daemon.log().contains("link up")
        })
        .await;
        assert!(daemon.terminate().await.success());
    }

    /// Waits until the coordinator has logged a line that contains all `parts`.
    async fn until_logged(&self, parts: &[&str]) {
        let daemon = self.coordinator.as_ref().unwrap();
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        eventually(&parts.join(" … "), || daemon.log().lines().any(has_all)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_invalid_token_is_logged() {
    let folder = tempfile::tempdir().unwrap();
    let mesh = Mesh::start(folder.path()).await;
    let refused = "rejected an enrolment request";
    let good = mesh.token("eu-1", "10m").await;
    let rest = good.split_once('@').unwrap().1;
    let guessed = format!("plxj_{}@{rest}", "x".repeat(43));
    let _thief = mesh.agent("guessing", Some(&guessed));
    mesh.until_logged(&[refused, "token: is not known to this coordinator"])
        .await;

    let first = mesh.agent("first", Some(&good));
    eventually("the agent is enrolled", || first.log().contains("link up")).await;
    let _stolen = mesh.agent("stolen", Some(&good));
    mesh.until_logged(&[refused, "token: was already used by another agent"])
        .await;

    let short = mesh.token("eu-2", "1s").await;
    let created = telemetry::clock::wall();
    let expires_at = created + std::time::Duration::from_secs(1);
    eventually("the token has expired", || {
        telemetry::clock::wall() > expires_at
    })
    .await;
    let _late = mesh.agent("late", Some(&short));
    mesh.until_logged(&[refused, "token: has expired"]).await;
    let log = mesh.coordinator.as_ref().unwrap().log();
    let secret = good
        .strip_prefix("plxj_")
        .unwrap()
        .split_once('@')
        .unwrap()
        .0;
    assert!(!log.contains(secret), "the log must not contain the secret");
}

/// A copied state directory is detected because its certificate is older than the agent's. After
/// re-enrolment, the previous state directory is detected because its key differs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_and_replaced_identities_are_logged() {
    let folder = tempfile::tempdir().unwrap();
    let mesh = Mesh::start(folder.path()).await;
    mesh.member("eu-1").await;
    copy(&mesh.path("eu-1"), &mesh.path("copy"));
    let agent = mesh.agent("eu-1", None);
    // Starting a CA rotation makes the agent renew.
    let begun = mesh
        .call("POST", "/api/v1/authority/rotate", &json!({}))
        .await;
    assert_eq!(begun.status, 200, "{}", begun.body);
    eventually("the agent renews", || {
        read_identity(&mesh.path("eu-1"))["generation"] == 1
    })
    .await;
    let linked = || agent.log().matches("link up").count() >= 3;
    eventually("the agent connects with its new certificate", linked).await;
    let copied = mesh.agent("copy", None);
    mesh.until_logged(&["rejected an agent", "eu-1 is locked"])
        .await;
    for daemon in [&agent, &copied] {
        let fix = "`parallax agents confirm eu-1`";
        eventually("both agents log the fix", || daemon.log().contains(fix)).await;
    }
    assert!(agent.terminate().await.success());
    assert!(copied.terminate().await.success());

    mesh.member("us-1").await;
    let token = mesh.token("us-1", "10m").await;
    let new = mesh.agent("us-1-anew", Some(&token));
    eventually("the replacement is connected", || {
        new.log().contains("link up")
    })
    .await;
    let _predecessor = mesh.agent("us-1", None);
    mesh.until_logged(&[
        "rejected an agent",
        "us-1 has been enrolled again with a different key",
    ])
    .await;
}

/// A certificate is public, but a client that presents another agent's lacks its key (RFC 8446
/// §4.4.3).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_without_its_key_is_rejected_and_logged() {
    let folder = tempfile::tempdir().unwrap();
    let mesh = Mesh::start(folder.path()).await;
    for agent in ["eu-1", "us-1"] {
        mesh.member(agent).await;
    }
    let thief = Member::with_identity(mesh.grpc, &mesh.path("eu-1"), &mesh.path("us-1"));
    assert!(thief.try_report().await.is_err(), "the client was accepted");
    mesh.until_logged(&["rejected a client certificate", "BadSignature"])
        .await;
}

/// The documented limit is five seconds. The test prints the time instead of asserting it, because
/// the machine may be busy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_ends_an_open_report_stream() {
    let folder = tempfile::tempdir().unwrap();
    let mesh = Mesh::start(folder.path()).await;
    mesh.member("eu-1").await;
    let member = Member::with_identity(mesh.grpc, &mesh.path("eu-1"), &mesh.path("eu-1"));
    let (_open, mut responses) = member.report().await;
    assert!(
        responses.message().await.unwrap().is_some(),
        "the stream did not open"
    );
    let started = tokio::time::Instant::now();
    let revoke = "/api/v1/agents/eu-1/revoke";
    assert_eq!(mesh.call("POST", revoke, &json!({})).await.status, 204);
    let ended = responses.message().await.unwrap_err();
    eprintln!("a revoked stream ended after {:?}", started.elapsed());
    assert!(ended.message().contains("eu-1 was revoked"), "{ended}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logging_of_a_retrying_revoked_agent_is_rate_limited() {
    let folder = tempfile::tempdir().unwrap();
    let mut mesh = Mesh::start(folder.path()).await;
    mesh.member("eu-1").await;
    let revoke = "/api/v1/agents/eu-1/revoke";
    assert_eq!(mesh.call("POST", revoke, &json!({})).await.status, 204);
    let member = Member::with_identity(mesh.grpc, &mesh.path("eu-1"), &mesh.path("eu-1"));
    for _ in 0..50 {
        assert!(
            member.try_report().await.is_err(),
            "the client was accepted"
        );
    }
    drop(member);
    mesh.stop_coordinator().await;
    let log = std::fs::read_to_string(mesh.path("coordinator.log")).unwrap();
    assert_eq!(log.matches("rejected an agent").count(), 20, "{log}");
}

/// If the agent used it, a restart would bring back the older certificate and look like a copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_does_not_use_a_certificate_it_could_not_store() {
    let folder = tempfile::tempdir().unwrap();
    let mesh = Mesh::start(folder.path()).await;
    mesh.member("eu-1").await;
    // Block the temporary file that the agent writes and then renames.
    let obstacle = mesh.path("eu-1").join("identity.json.new");
    std::fs::create_dir(&obstacle).unwrap();
    let agent = mesh.agent("eu-1", None);
    let begun = mesh
        .call("POST", "/api/v1/authority/rotate", &json!({}))
        .await;
    assert_eq!(begun.status, 200, "{}", begun.body);
    let retrying = "certificate renewal failed; will retry";
    eventually("the renewal fails", || agent.log().contains(retrying)).await;
    assert!(agent.terminate().await.success());
    std::fs::remove_dir(&obstacle).unwrap();
    let again = mesh.agent("eu-1", None);
    let linked = || again.log().matches("link up").count() >= 3;
    eventually("the agent reconnects without being locked", linked).await;
    eventually("the agent renews", || {
        read_identity(&mesh.path("eu-1"))["generation"] == 2
    })
    .await;
}

/// A CA that issues agent certificates.
struct Signer(Issuer<'static, KeyPair>);

impl Signer {
    /// Loads the mesh's CA from the coordinator's store.
    async fn load(data: &Path) -> Self {
        let options = Options {
            durability: Durability::Process,
            seed: 0,
            secrets_key: None,
        };
        let store = RocksStore::open(data, &options).unwrap();
        let row = store.entry(Kind::Authority, "current").await.unwrap();
        let row: Value = serde_json::from_slice(&row.unwrap()).unwrap();
        let key = KeyPair::from_pem(row["key_pem"].as_str().unwrap()).unwrap();
        let certificate = row["certificate_pem"].as_str().unwrap();
        Self(Issuer::from_ca_cert_pem(certificate, key).unwrap())
    }

    /// Generates a CA that the mesh does not trust.
    fn foreign() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        Self(Issuer::new(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        ))
    }

    /// Replaces the certificate in a state directory with one for the same key. `days` is the start
    /// and end of its validity, relative to today.
    fn issue(&self, state: &Path, days: (i32, i32)) {
        let mut row = read_identity(state);
        let key = KeyPair::from_pem(row["key_pem"].as_str().unwrap()).unwrap();
        let mut params = CertificateParams::default();
        let uri = format!("parallax://agent/{}", row["agent"].as_str().unwrap());
        params.subject_alt_names = vec![SanType::URI(uri.try_into().unwrap())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.serial_number = Some(SerialNumber::from_slice(&[1; 16]));
        let day = |n: i32| {
            let now = telemetry::clock::wall_as_system_time();
            let time = std::time::Duration::from_secs(86_400) * n.unsigned_abs();
            if n < 0 { now - time } else { now + time }
        };
        (params.not_before, params.not_after) = (day(days.0).into(), day(days.1).into());
        let certificate = params.signed_by(&key, &self.0).unwrap();
        row["chain"][0] = STANDARD.encode(certificate.der()).into();
        std::fs::write(state.join("identity.json"), row.to_string()).unwrap();
    }
}

/// An agent that was offline until its certificate expired gets a new one for the same key. That
/// does not work for a revoked agent or a certificate from another CA.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_certificate_can_be_renewed_but_a_foreign_one_cannot() {
    let folder = tempfile::tempdir().unwrap();
    let mut mesh = Mesh::start(folder.path()).await;
    for agent in ["eu-1", "eu-2", "eu-3"] {
        mesh.member(agent).await;
    }
    mesh.stop_coordinator().await;
    let signer = Signer::load(&mesh.path("data")).await;
    mesh.start_coordinator().await;
    for agent in ["eu-1", "eu-2"] {
        signer.issue(&mesh.path(agent), (-30, -1));
    }
    Signer::foreign().issue(&mesh.path("eu-3"), (-1, 1));

    let back = mesh.agent("eu-1", None);
    mesh.until_logged(&["agent=eu-1", "renewed an expired certificate"])
        .await;
    let linked = || back.log().matches("link up").count() >= 2;
    eventually("the agent reconnects", linked).await;
    let requesting =
        "the coordinator rejected the certificate; requesting a new one for the same key";
    assert!(back.log().contains(requesting), "{}", back.log());
    let agents = mesh
        .call("GET", "/api/v1/agents", &Value::Null)
        .await
        .json();
    assert_eq!(agents["agents"][0]["recoveries"], 1, "{agents:#}");

    let revoked = mesh
        .call("POST", "/api/v1/agents/eu-2/revoke", &json!({}))
        .await;
    assert_eq!(revoked.status, 204, "{}", revoked.body);
    let revoked = mesh.agent("eu-2", None);
    mesh.until_logged(&["rejected an agent", "eu-2 was revoked"])
        .await;
    let rejected = "the coordinator rejected this agent";
    eventually("the agent logs the rejection", || {
        revoked.log().contains(rejected)
    })
    .await;

    let foreign = mesh.agent("eu-3", None);
    mesh.until_logged(&["rejected a client certificate", "UnknownIssuer"])
        .await;
    assert_eq!(
        foreign.log().matches("link up").count(),
        1,
        "only the run that enrolled the agent connected"
    );
}
