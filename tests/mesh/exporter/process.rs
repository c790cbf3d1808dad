//! A standalone exporter process: reloading its files, and running out of file descriptors.

use super::*;
use std::path::Path;
use std::process::Command;

use support::process::{Daemon, binary};
use support::wait;

/// Starts an exporter on a free loopback port, limited to `max_files` open files.
async fn start(folder: &Path, args: &[&str], max_files: u32) -> (Daemon, SocketAddr) {
    let mut command = Command::new("sh");
    let limited = format!("ulimit -n {max_files}; exec \"$0\" \"$@\"");
    command
        .args(["-c", &limited])
        .arg(binary("parallax-agent"))
        .args(["--exporter-only", "--http-listen=127.0.0.1:0"])
        .args(["--allow=127.0.0.0/8", "--resolver=127.0.0.1:9"])
        .args(args)
        .env_remove("PARALLAX_TOKEN")
        .env_remove("STATE_DIRECTORY");
    let daemon = Daemon::run(command, &folder.join("log"));
    let mut to = None;
    wait::until(60, "the exporter is listening", async || {
        let log = daemon.log();
        let line = log.lines().find(|line| line.contains("serving /probe"));
        to = line.and_then(|line| line.split_once("address=")?.1.parse().ok());
        to.is_some()
    })
    .await;
    (daemon, to.unwrap())
}

fn send_sighup(daemon: &Daemon) {
    let pid = daemon.pid().to_string();
    let signalled = Command::new("kill").args(["-HUP", &pid]).status();
    assert!(signalled.unwrap().success());
}

const RELOAD_SUCCEEDED: &str = "parallax_agent_exporter_config_last_reload_successful";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standalone_exporter_needs_no_mesh() {
    let server = server(Dialect::Modern).await;
    let folder = tempfile::tempdir().unwrap();
    let (daemon, to) = start(folder.path(), &[], 1024).await;
    let response = get(to, &probe_path(&server.url()), &[]).await;
    response.assert_values(&[("probe_success", 1.0)]);
    let own = get(to, "/metrics", &[]).await;
    let finished = "parallax_agent_probes_finished_total{cause=\"request\",outcome=\"ok\"}";
    own.assert_values(&[(finished, 1.0), (RELOAD_SUCCEEDED, 1.0)]);
    // A standalone exporter has no mesh metrics.
    assert_eq!(own.value("parallax_agent_connected"), None);
    assert_eq!(own.value("parallax_agent_spool_records"), None);
    assert_eq!(daemon.terminate().await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reloads_modules_and_credentials_and_ignores_invalid_ones() {
    let server = server(Dialect::Modern).await;
    let folder = tempfile::tempdir().unwrap();
    let (config, token) = (
        folder.path().join("agent.toml"),
        folder.path().join("token"),
    );
    let path = |module: &str| format!("{}&module={module}", probe_path(&server.url()));
    let write = |name: &str, era: &str| {
        let text = format!(
            "[modules.{name}]\ntargets = [\"http://{}\"]\nera = \"{era}\"\n\
             headers.authorization = {{ file = \"{}\", prefix = \"Bearer \" }}\n",
            server.address(),
            token.display()
        );
        std::fs::write(&config, text).unwrap();
    };
    std::fs::write(&token, "first-token\n").unwrap();
    write("docs", "auto");
    let args = format!("--config={}", config.display());
    let (daemon, to) = start(folder.path(), &[&args], 1024).await;
    assert_eq!(get(to, &path("docs"), &[]).await.status, 200);
    assert_eq!(get(to, &path("late"), &[]).await.status, 400);
    // A changed file is reloaded without a signal.
    write("late", "auto");
    wait::until(60, "the new module is loaded", async || {
        get(to, &path("late"), &[]).await.status == 200
    })
    .await;
    assert_eq!(get(to, &path("docs"), &[]).await.status, 400);
    // An invalid file is logged and changes nothing.
    write("worse", "none");
    send_sighup(&daemon);
    wait::until(60, "the reload fails", async || {
        get(to, "/metrics", &[]).await.value(RELOAD_SUCCEEDED) == Some(0.0)
    })
    .await;
    assert_eq!(get(to, &path("late"), &[]).await.status, 200);
    let problem = "the previous configuration stays active: modules.worse.era";
    wait::until(60, problem, async || daemon.log().contains(problem)).await;
    // The same applies to a missing credential file. The exporter recovers once the file is back.
    std::fs::remove_file(&token).unwrap();
    write("mended", "auto");
    wait::until(60, "the missing credential is logged", async || {
        daemon
            .log()
            .contains("modules.mended.headers.authorization")
    })
    .await;
    std::fs::write(&token, "second-token\n").unwrap();
    wait::until(60, "the reload succeeds", async || {
        get(to, &path("mended"), &[]).await.status == 200
    })
    .await;
    let own = get(to, "/metrics", &[]).await;
    own.assert_values(&[(RELOAD_SUCCEEDED, 1.0)]);
    let log = daemon.log();
    assert!(!log.contains("first-token") && !log.contains("second-token"));
    assert_eq!(daemon.terminate().await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reloads_certificate_and_ignores_an_invalid_one() {
    let certificate = || rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let (old, new) = (certificate(), certificate());
    let folder = tempfile::tempdir().unwrap();
    let (chain, key) = (folder.path().join("cert"), folder.path().join("key"));
    let write = |certificate: &rcgen::CertifiedKey<rcgen::KeyPair>| {
        std::fs::write(&chain, certificate.cert.pem()).unwrap();
        std::fs::write(&key, certificate.signing_key.serialize_pem()).unwrap();
    };
    write(&old);
    let args = [
        format!("--http-tls-cert={}", chain.display()),
        format!("--http-tls-key={}", key.display()),
    ];
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let (daemon, to) = start(folder.path(), &args, 1024).await;
    let serves = async |certificate: &rcgen::CertifiedKey<rcgen::KeyPair>| {
        let plain = TcpStream::connect(to).await.unwrap();
        let name = "localhost".try_into().unwrap();
        tls_connector(certificate)
            .connect(name, plain)
            .await
            .is_ok()
    };
    assert!(serves(&old).await && !serves(&new).await);
    write(&new);
    send_sighup(&daemon);
    wait::until(60, "the new certificate is served", async || {
        serves(&new).await
    })
    .await;
    assert!(!serves(&old).await);
    std::fs::write(&chain, "no certificate").unwrap();
    send_sighup(&daemon);
    wait::until(60, "the invalid certificate is logged", async || {
        let problem = format!(
            "http-tls-cert: {}: the file contains no PEM",
            chain.display()
        );
        daemon.log().contains(&problem)
    })
    .await;
    assert!(serves(&new).await);
    assert_eq!(daemon.terminate().await.code(), Some(0));
}

/// A client that exhausts the file descriptors only delays other clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_out_of_file_descriptors_is_logged_once_and_recovers() {
    let folder = tempfile::tempdir().unwrap();
    let (daemon, to) = start(folder.path(), &[], 48).await;
    let mut connections = Vec::new();
    for _ in 0..64 {
        connections.push(TcpStream::connect(to).await.unwrap());
    }
    let failing = "cannot accept connections";
    wait::until(60, "accepting fails", async || {
        daemon.log().contains(failing)
    })
    .await;
    drop(connections);
    assert_eq!(get(to, "/livez", &[]).await.status, 200);
    let log = daemon.log();
    assert_eq!(log.matches(failing).count(), 1, "{log}");
    assert!(log.contains("accepting connections again"), "{log}");
    assert_eq!(daemon.terminate().await.code(), Some(0));
}
