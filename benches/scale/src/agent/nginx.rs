//! The target of the agent benchmarks: nginx with fixed MCP responses.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use http::Method;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::client::Client;
use crate::fixture;
use crate::process::{Process, free_addresses};

/// Number of ports for each scheme. One origin would exceed the agent's highest request cap.
const PORTS: usize = 4;

/// Serves `/one`, whose probe takes one request, and `/two`, which also has a tool list.
pub(super) struct Nginx {
    _process: Process,
    http: [SocketAddr; PORTS],
    https: [SocketAddr; PORTS],
    /// The PEM file of the CA that issued the server's P-256 certificate.
    pub(super) ca_file: PathBuf,
}

impl Nginx {
    pub(super) async fn start(dir: &Path) -> anyhow::Result<Self> {
        write_certificates(dir)?;
        let [a, b, c, d, https @ ..] = free_addresses::<{ 2 * PORTS }>();
        let http = [a, b, c, d];
        let file = dir.join("nginx.conf");
        std::fs::write(&file, configuration(&http, &https))?;
        // Debian's directory for nginx is not in the search path of ordinary users.
        let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin";
        let mut command = Command::new("nginx");
        command.env("PATH", path).args(["-e", "stderr"]);
        command.arg("-p").arg(dir).arg("-c").arg(file);
        let mut process = Process::spawn(&mut command, &dir.join("nginx.log"))?;
        process.wait_for_port(http[0]).await?;
        Ok(Self {
            _process: process,
            http,
            https,
            ca_file: dir.join("ca.pem"),
        })
    }

    pub(super) const fn addresses(&self, is_tls: bool) -> &[SocketAddr] {
        if is_tls { &self.https } else { &self.http }
    }

    /// Returns the number of requests that nginx has served.
    pub(super) async fn requests(&self) -> anyhow::Result<u64> {
        let mut client = Client::new(self.http[0], None);
        let page = client.text(Method::GET, "/status", None).await?;
        let totals = page.lines().nth(2).unwrap_or_default();
        let requests = totals.split_whitespace().nth(2);
        Ok(requests.context("invalid nginx status page")?.parse()?)
    }
}

fn write_certificates(dir: &Path) -> anyhow::Result<()> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let name = &mut params.distinguished_name;
    name.push(DnType::CommonName, "scale-bench CA");
    let ca = CertifiedIssuer::self_signed(
        params,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
    )?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let leaf = CertificateParams::new(["127.0.0.1".to_owned()])?.signed_by(&key, &ca)?;
    std::fs::write(dir.join("ca.pem"), ca.pem())?;
    std::fs::write(dir.join("server.pem"), leaf.pem())?;
    std::fs::write(dir.join("server.key"), key.serialize_pem())?;
    Ok(())
}

/// Returns the configuration. Session resumption is off, so every handshake is a full one.
///
/// A response repeats the ID in the request's body. `mirror` makes nginx read that body, and
/// `empty_gif` then rejects the `POST`, which leads to the `return`.
fn configuration(http: &[SocketAddr], https: &[SocketAddr]) -> String {
    let plain = http.iter().map(|address| format!("listen {address};"));
    let tls = https.iter().map(|address| format!("listen {address} ssl;"));
    let listen: String = plain.chain(tls).collect();
    let [one, two] = [false, true].map(fixture::discover_response);
    let tools = fixture::tools_response();
    format!(
        "daemon off; master_process off; pid nginx.pid;
        events {{ worker_connections 1000; }}
        http {{
            access_log off; default_type application/json;
            client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp;
            uwsgi_temp_path temp; scgi_temp_path temp;
            ssl_certificate server.pem; ssl_certificate_key server.key;
            ssl_protocols TLSv1.3; ssl_session_cache off; ssl_session_tickets off;
            map $request_body $rpc_id {{ '~\"id\":([0-9]+)' $1; default null; }}
            server {{
                {listen}
                location /status {{ stub_status; }}
                location = /discard {{ internal; return 204; }}
                location /one {{ mirror /discard; empty_gif; error_page 405 = @one; }}
                location /two {{ mirror /discard; empty_gif; error_page 405 = @two; }}
                location @one {{ return 200 '{one}'; }}
                location @two {{
                    if ($http_mcp_method = tools/list) {{ return 200 '{tools}'; }}
                    return 200 '{two}';
                }}
            }}
        }}"
    )
}
