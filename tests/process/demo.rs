//! Runs the equivalent of `make up`, `make demo` and `make down` with real processes, and checks
//! every verdict and notification.

use std::path::Path;
use std::process::Output;

use tokio::process::Command;

/// Runs a testbed command on a mesh directory.
async fn run(command: &str, folder: &Path, more: &[&str]) -> Output {
    let mut testbed = Command::from(support::process::command("parallax-testbed"));
    testbed.arg(command).arg("--folder").arg(folder).args(more);
    testbed.output().await.unwrap()
}

fn printed(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    format!("{out}{err}")
}

#[tokio::test]
async fn demo_reaches_the_right_verdict_for_every_fault() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().join("mesh");
    // Use other ports than the defaults, because a developer's mesh may be running on those.
    let ports = [
        ["--http", "127.0.0.1:17080"],
        ["--grpc", "127.0.0.1:17443"],
        ["--control", "127.0.0.1:17090"],
        ["--port", "18443"],
        ["--dns-port", "15300"],
        ["--prometheus", "127.0.0.1:17091"],
        ["--alertmanager", "127.0.0.1:17092"],
    ];
    let up = run("up", &folder, &ports.concat()).await;
    let demo = match up.status.success() {
        true => Some(run("demo", &folder, &["--link-silence"]).await),
        false => None,
    };
    // Clean up before asserting anything.
    let down = run("down", &folder, &["--purge"]).await;
    assert!(up.status.success(), "{}", printed(&up));
    for link in [
        "http://127.0.0.1:17080/ui/login?",
        "http://127.0.0.1:17081/status/main",
    ] {
        assert!(printed(&up).contains(link), "{}", printed(&up));
    }
    let demo = demo.unwrap();
    assert!(demo.status.success(), "{}", printed(&demo));
    for step in [
        "region", "provider", "egress", "agent", "key", "server", "deploy",
    ] {
        assert!(
            printed(&demo).contains(&format!("✔ {step}")),
            "{}",
            printed(&demo)
        );
    }
    // The steps `egress` and `agent` change no verdict.
    let notified = printed(&demo).matches("     notified  ").count();
    assert_eq!(notified, 5, "{}", printed(&demo));
    assert!(down.status.success(), "{}", printed(&down));
    assert!(!folder.exists());
}
