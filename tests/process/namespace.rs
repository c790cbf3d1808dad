//! Runs a test in a network namespace that has only the loopback interface.

use std::process::Command;

/// Runs the current test again in new network and mount namespaces, where `names` resolve to
/// 127.0.0.1. Returns `true` in that run.
pub(crate) fn enter(names: &[&str]) -> bool {
    const HOSTS: &str = "TEST_HOSTS_FILE";
    if std::env::var_os(HOSTS).is_some() {
        return true;
    }

    let is_required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
    let trial = Command::new("unshare").args(["--net", "true"]).status();
    if !is_required && !trial.is_ok_and(|status| status.success()) {
        eprintln!("skipped: network namespaces need root");
        return false;
    }

    let hosts = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&hosts, format!("127.0.0.1 {}\n", names.join(" "))).unwrap();
    let thread = std::thread::current();
    let test = thread.name().unwrap();
    assert!(test.contains("::"), "{test} is not the name of a test");

    let script = format!(r#"ip link set lo up && mount --bind "${HOSTS}" /etc/hosts && exec "$@""#);
    let status = Command::new("unshare")
        .args(["--net", "--mount", "sh", "-c", &script, "sh"])
        .arg(std::env::current_exe().unwrap())
        .args(["--nocapture", "--exact", test])
        .env(HOSTS, hosts.path())
        .status();
    assert!(status.unwrap().success());
    false
}
