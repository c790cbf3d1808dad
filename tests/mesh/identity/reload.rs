//! SIGHUP and changed files in running daemons.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rcgen::{CertifiedKey, KeyPair};
use support::process::Daemon;
use support::wait;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

fn send_sighup(daemon: &Daemon) {
    let pid = daemon.pid().to_string();
    let signalled = Command::new("kill").args(["-HUP", &pid]).status();
    assert!(signalled.unwrap().success());
}

/// Opens a TLS connection that succeeds only if the server presents the given certificate.
async fn connect(
    to: SocketAddr,
    certificate: &CertifiedKey<KeyPair>,
) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate.cert.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(to).await?;
    let name = "localhost".try_into().unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(name, stream).await
}

/// Returns `true` if a request on this existing connection succeeds.
async fn responds(stream: &mut TlsStream<TcpStream>) -> bool {
    let request = b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    head.starts_with(b"HTTP/1.1 200")
}

/// Switches a volume to a new version as Kubernetes does: the files are symlinks through `..data`,
/// which is replaced atomically.
fn swap(volume: &Path, version: &str, chain: &str, key: &str) {
    let folder = volume.join(version);
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("tls.crt"), chain).unwrap();
    std::fs::write(folder.join("tls.key"), key).unwrap();
    let (new, data) = (volume.join("..data_tmp"), volume.join("..data"));
    std::os::unix::fs::symlink(version, &new).unwrap();
    std::fs::rename(new, data).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_certificate_reloads_without_closing_connections() {
    let certificate = || rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let (old, new) = (certificate(), certificate());
    let folder = tempfile::tempdir().unwrap();
    let volume = folder.path().join("tls");
    std::fs::create_dir(&volume).unwrap();
    let files = ["tls.crt", "tls.key"].map(|name| {
        std::os::unix::fs::symlink(format!("..data/{name}"), volume.join(name)).unwrap();
        volume.join(name).display().to_string()
    });
    let install = |version: &str, certificate: &CertifiedKey<KeyPair>| {
        let key = certificate.signing_key.serialize_pem();
        swap(&volume, version, &certificate.cert.pem(), &key);
    };
    install("..1", &old);
    let key = folder.path().join("admin.key").display().to_string();
    let args = [
        "--in-memory",
        "--grpc-listen=127.0.0.1:0",
        "--http-listen=127.0.0.1:0",
        &format!("--admin-key-file={key}"),
        &format!("--http-tls-cert={}", files[0]),
        &format!("--http-tls-key={}", files[1]),
    ];
    let log = folder.path().join("log");
    let daemon = Daemon::start("parallax-coordinator", &args, &log);
    let (_, to) = super::logged_addresses(&daemon, 0).await;
    let mut open = connect(to, &old).await.unwrap();
    assert!(responds(&mut open).await);

    install("..2", &new);
    wait::until(60, "the new certificate is served", async || {
        // Keep the connection busy, because it is closed after ten idle seconds.
        assert!(responds(&mut open).await, "the connection stays open");
        connect(to, &new).await.is_ok()
    })
    .await;
    assert!(connect(to, &old).await.is_err());
    assert!(responds(&mut open).await, "the connection stays open");

    swap(&volume, "..3", "no certificate", "no key");
    send_sighup(&daemon);
    wait::until(60, "the invalid certificate is logged", async || {
        assert!(responds(&mut open).await);
        let problem = format!(
            "stays active: http-tls-cert: {}: the file contains no PEM",
            files[0]
        );
        daemon.log().contains(&problem)
    })
    .await;
    assert!(
        connect(to, &new).await.is_ok(),
        "the last valid certificate stays active"
    );
    assert!(responds(&mut open).await);
    drop(open);
    assert_eq!(daemon.terminate().await.code(), Some(0));
}

/// If both signals are pending, SIGHUP is delivered first because it has the lower number
/// (signal(7)).
#[tokio::test]
async fn daemons_survive_sighup() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let coordinator = [
        "--in-memory",
        "--grpc-listen=127.0.0.1:0",
        "--http-listen=127.0.0.1:0",
        &format!("--admin-key-file={}", path("admin.key")),
    ];
    let token = format!(
        "plxj_{}@127.0.0.1:9#sha256:{}",
        "s".repeat(43),
        "0".repeat(64)
    );
    std::fs::write(path("token"), token).unwrap();
    let agent = [
        "--in-memory",
        "--resolver=127.0.0.1:9",
        &format!("--token-file={}", path("token")),
    ];
    let table = [
        ("parallax-coordinator", &coordinator[..], "listening"),
        ("parallax-agent", &agent[..], "not enrolled yet"),
    ];
    for (name, args, startup_message) in table {
        let daemon = Daemon::start(name, args, &folder.path().join(name));
        wait::until(60, "the daemon is running", async || {
            daemon.log().contains(startup_message)
        })
        .await;
        send_sighup(&daemon);
        // A second shutdown signal exits at once, so a clean exit shows that SIGHUP did not count
        // as one.
        assert_eq!(daemon.terminate().await.code(), Some(0), "{name}");
    }
}
