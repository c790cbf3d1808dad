//! Agents, the API and status pages on one HTTPS port. The HTTP client is curl.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::Coordinator;
use support::process::{Daemon, binary};
use support::wait;
use tempfile::TempDir;
use testbed::free_address;
use testbed::receivers::{Receiver, Service};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::Code;

use crate::enrolment::{call_agent_rpcs, channel, identity, process};

const OWN: &str = "mesh.test";
const PUBLIC: &str = "status.test";
/// The coordinator's limit on open files. Visitors may use a quarter.
const DESCRIPTORS: usize = 400;
const PRIVATE_PATHS: [&str; 8] = [
    "/api/v1/monitors",
    "/api/v1/openapi.json",
    "/ui",
    "/ui/login",
    "/metrics",
    "/livez",
    "/mcp",
    "/download/install.sh",
];

fn page(domain: Option<&str>) -> Value {
    let components = json!([{ "name": "Docs", "monitors": ["docs"] }]);
    json!({ "title": "Example status", "domain": domain, "components": components })
}

fn monitor() -> Value {
    json!({ "url": format!("http://{}/mcp", free_address()), "regions": ["nowhere"] })
}

struct Site {
    coordinator: Daemon,
    address: SocketAddr,
    certificate: CertificateDer<'static>,
    folder: TempDir,
}

impl Site {
    async fn start() -> Self {
        let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
        let pair = rcgen::generate_simple_self_signed([OWN.into(), PUBLIC.into()]).unwrap();
        std::fs::write(folder.path().join("cert.pem"), pair.cert.pem()).unwrap();
        std::fs::write(
            folder.path().join("key.pem"),
            pair.signing_key.serialize_pem(),
        )
        .unwrap();
        let script = format!(
            "chmod 600 key.pem; ulimit -n {DESCRIPTORS}; exec \"$0\" --data-dir data --allow 127.0.0.0/8 \
             --http-listen {address} --endpoint {address} --grpc-listen 127.0.0.1:0 \
             --http-tls-cert cert.pem --http-tls-key key.pem --external-url https://{OWN}"
        );
        let mut command = Command::new("sh");
        command
            .current_dir(folder.path())
            .args(["-c", &script])
            .arg(binary("parallax-coordinator"));
        let site = Self {
            coordinator: Daemon::run(command, &folder.path().join("coordinator.log")),
            address,
            certificate: pair.cert.der().clone(),
            folder,
        };
        site.until_logged("listening").await;
        site.call("PUT", "monitors/docs", &monitor()).await;
        site.call("PUT", "status-pages/main", &page(Some(PUBLIC)))
            .await;
        site
    }

    async fn until_logged(&self, text: &str) {
        wait::value(
            30,
            text,
            async || self.coordinator.log(),
            |log| log.contains(text),
        )
        .await;
    }

    /// Sends a request with the admin key. Returns the status, or 0 without a response, and the body.
    async fn curl(&self, name: &str, path: &str, args: &[&str]) -> (u16, String) {
        let key = std::fs::read_to_string(self.folder.path().join("data/admin.key")).unwrap();
        let output = tokio::process::Command::new("curl")
            .current_dir(self.folder.path())
            .args([
                "-s",
                "--noproxy",
                "*",
                "--cacert",
                "cert.pem",
                "-w",
                "\n%{http_code}",
            ])
            .args(["--oauth2-bearer", key.trim()])
            .args(["--connect-to", &format!("::{}", self.address)])
            .args(args)
            .arg(format!("https://{name}{path}"))
            .output();
        let output = String::from_utf8(output.await.unwrap().stdout).unwrap();
        let (body, status) = output.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), body.to_owned())
    }

    async fn call(&self, method: &str, route: &str, body: &Value) -> Value {
        let args = ["-X", method, "--json", &body.to_string()];
        let args: &[&str] = if body.is_null() { &[] } else { &args };
        let (status, body) = self.curl(OWN, &format!("/api/v1/{route}"), args).await;
        assert!((200..300).contains(&status), "{route}: {status} {body}");
        serde_json::from_str(&body).unwrap()
    }

    async fn enrol(&self, state: &TempDir) -> Daemon {
        let token = self
            .call(
                "POST",
                "tokens",
                &json!({ "region": "eu", "provider": "p" }),
            )
            .await;
        let agent = process(state.path(), token["token"].as_str());
        self.until_connected(true).await;
        agent
    }

    async fn until_connected(&self, expected: bool) {
        let read = async || self.call("GET", "agents", &Value::Null).await;
        wait::value(60, "the agent's connection", read, |list| {
            list["agents"][0]["connected"] == expected
        })
        .await;
    }
}

#[tokio::test]
async fn a_public_name_serves_only_status_pages() {
    let site = Site::start().await;
    let (status, body) = site.curl(PUBLIC, "/", &[]).await;
    assert!(
        status == 200 && body.contains("Example status"),
        "{status} {body}"
    );
    let shown = site
        .call("GET", "status-pages/main/status", &Value::Null)
        .await;
    assert_eq!(shown["url"], "https://status.test/");

    for (name, host, version, expected) in [
        (PUBLIC, PUBLIC, "--http2", 404),
        (PUBLIC, OWN, "--http1.1", 404),
        (PUBLIC, "localhost", "--http1.1", 404),
        (PUBLIC, OWN, "--http2", 421),
        (OWN, "Status.Test.:443", "--http1.1", 404),
        (OWN, PUBLIC, "--http2", 404),
    ] {
        for path in PRIVATE_PATHS {
            let (status, body) = site
                .curl(name, path, &[version, "-H", &format!("Host: {host}")])
                .await;
            assert_eq!(status, expected, "{name} {host} {version} {path}: {body}");
            assert!(!body.contains('{'), "the API answered {path}: {body}");
        }
    }

    // A page without a domain stays a preview, and no page takes the coordinator's own name.
    site.call("PUT", "status-pages/draft", &page(None)).await;
    assert_eq!(site.curl(PUBLIC, "/status/draft", &[]).await.0, 404);
    site.call("PUT", "status-pages/draft", &page(Some(OWN)))
        .await;
    assert_eq!(site.curl(OWN, "/ui/login", &[]).await.0, 200);
}

#[tokio::test]
async fn the_host_header_selects_status_pages_behind_a_proxy() {
    // With a port for pages, the API's port serves none.
    for (public_listen, expected) in [(None, 404), (Some(free_address()), 200)] {
        let coordinator =
            Coordinator::start_configured(move |config| config.public_listen = public_listen).await;
        coordinator.put("docs", &monitor()).await;
        let body = page(Some(PUBLIC)).to_string();
        coordinator
            .call("PUT", "/api/v1/status-pages/main", &body)
            .await;
        let get = async |path: &str| {
            let url = format!("http://{}{path}", coordinator.bound.http);
            Response::fetch(client().get(url).header("host", PUBLIC)).await
        };
        assert_eq!(get("/ui/login").await.status, expected);
        assert_eq!(
            get("/").await.body.contains("Example status"),
            public_listen.is_none()
        );
        coordinator.stop().await;
    }
}

#[tokio::test]
async fn the_agents_name_offers_only_enrolment_without_a_certificate() {
    let (site, state) = (Site::start().await, tempfile::tempdir().unwrap());
    let _agent = site.enrol(&state).await;
    let (chain, _) = identity(state.path());
    let anonymous = channel(site.address, chain.last().unwrap(), None);
    assert_eq!(call_agent_rpcs(anonymous).await, [Code::Unauthenticated; 3]);
    let (_, body) = site
        .curl(rpc::COORDINATOR_NAME, "/api/v1/monitors", &["--insecure"])
        .await;
    assert_eq!(body, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crowd_at_the_limit_stops_neither_agents_nor_alerts() {
    let (site, state) = (Site::start().await, tempfile::tempdir().unwrap());
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    site.call("PUT", "channels/pager", &receiver.channel())
        .await;
    assert!(site.enrol(&state).await.terminate().await.success());
    site.until_connected(false).await;

    let crowd = tokio::spawn(crowd(site.address, site.certificate.clone()));
    site.until_logged("too many are open").await;
    let _agent = process(state.path(), None);
    site.until_connected(true).await;
    site.call("POST", "incidents", &json!({ "title": "Search is down" }))
        .await;
    wait::until(30, "the alert", async || !receiver.requests().is_empty()).await;
    let status = async || site.curl(PUBLIC, "/", &[]).await.0;
    wait::value(30, "a refused visitor", status, |status| *status == 0).await;
    crowd.abort();
    wait::value(30, "the page", status, |status| *status == 200).await;
}

/// Opens more connections to the page than the coordinator has descriptors, and keeps them busy.
async fn crowd(address: SocketAddr, certificate: CertificateDer<'static>) {
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap();
    let tls = TlsConnector::from(Arc::new(
        config.with_root_certificates(roots).with_no_client_auth(),
    ));
    let mut visitors = tokio::task::JoinSet::new();
    for _ in 0..DESCRIPTORS {
        let stream = TcpStream::connect(address).await.unwrap();
        let mut stream = tls
            .connect(PUBLIC.try_into().unwrap(), stream)
            .await
            .unwrap();
        visitors.spawn(async move {
            let request = format!("HEAD / HTTP/1.1\r\nHost: {PUBLIC}\r\n\r\n");
            while stream.write_all(request.as_bytes()).await.is_ok() {
                tokio::time::sleep(std::time::Duration::from_secs(2)).await;
            }
        });
    }
    visitors.join_all().await;
}
