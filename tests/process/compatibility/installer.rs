//! Runs `install.sh` before its coordinator has started, on a simulated systemd host.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use testbed::free_address;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

/// Returns a command that works below `root`. Its download fails, so it installs nothing.
fn installer(root: &Path, endpoint: SocketAddr) -> Command {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/install.sh");
    let mut script = std::fs::read_to_string(path).unwrap();
    for prefix in [
        "=/etc/",
        "=/var/",
        "=/usr/",
        " /usr/lib/",
        " /lib/",
        " /run/",
    ] {
        let moved = prefix.replacen('/', &format!("{}/", root.display()), 1);
        script = script.replace(prefix, &moved);
    }
    std::fs::create_dir_all(root.join("run/systemd/system")).unwrap();
    std::fs::write(
        root.join("token"),
        format!("plxj_secret@{endpoint}#sha256:00"),
    )
    .unwrap();

    let host = "id() { echo 0; }; systemctl() { echo systemd 252; }";
    let mut command = Command::new("sh");
    command
        .args([
            "-c",
            &format!("{host}\n{script}"),
            "install.sh",
            "--token-file",
            "token",
        ])
        .args(["--url", &format!("http://{}", free_address())])
        .env("no_proxy", "*")
        .env_remove("https_proxy")
        .env_remove("HTTPS_PROXY")
        .current_dir(root)
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

#[tokio::test]
async fn the_script_explains_at_once_and_waits_for_the_coordinator() {
    let (root, endpoint) = (tempfile::tempdir().unwrap(), free_address());
    let mut child = installer(root.path(), endpoint).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut text = String::new();
    stderr.read_line(&mut text).await.unwrap();
    assert!(text.contains("Open TCP port"), "{text}");

    let listener = TcpListener::bind(endpoint).await.unwrap();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    stderr.read_to_string(&mut text).await.unwrap();
    assert!(text.contains("cannot download"), "{text}");
}

#[tokio::test]
async fn the_wait_has_a_limit() {
    let root = tempfile::tempdir().unwrap();
    for (seconds, does_retry) in [("0", false), ("4", true)] {
        let mut command = installer(root.path(), free_address());
        let output = command
            .env("PARALLAX_CONNECT_WAIT", seconds)
            .output()
            .await
            .unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && text.contains("Nothing was changed"),
            "{text}"
        );
        assert_eq!(text.contains("Retrying"), does_retry, "{text}");
    }
}
