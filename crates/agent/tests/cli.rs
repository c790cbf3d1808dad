//! Runs the agent executable as an operator would: invalid settings, an unreachable coordinator and
//! signals.

#![allow(
    clippy::unwrap_used,
    reason = "a test that cannot be set up has failed"
)]

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

/// Returns a well-formed token for the given coordinator address.
fn token(coordinator: &str) -> String {
    format!(
        "plxj_{}@{coordinator}#sha256:{}",
        "s".repeat(43),
        "0".repeat(64)
    )
}

fn agent_without_disk(coordinator: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_parallax-agent"));
    command
        .env("PARALLAX_TOKEN", token(coordinator))
        // The default canaries are public hosts, which tests must not contact.
        .env("PARALLAX_CANARIES", "")
        .env_remove("PARALLAX_LOG")
        .env_remove("STATE_DIRECTORY");
    command
}

fn agent(coordinator: &str) -> Command {
    let mut command = agent_without_disk(coordinator);
    command.arg("--in-memory");
    command
}

#[test]
fn invalid_settings_exit_with_a_status_and_a_hint() {
    let table: [(&[&str], i32, &str); 12] = [
        (
            &["--extra-roots", "/no/such/file"],
            78,
            "extra_roots: /no/such/file",
        ),
        (
            &["--max-probes", "0"],
            78,
            "max-probes: 0 is out of range; use 1 to 4096",
        ),
        (&["--allow", "10.0.0.0/99"], 78, "use the form 10.1.0.0/16"),
        (
            &["--resolver", "nonsense"],
            78,
            "resolver: `nonsense` is not a valid address",
        ),
        (
            &["--coordinator", "nonsense"],
            78,
            "coordinator: `nonsense` is not a valid address",
        ),
        (
            &["--token-file", "/no/such/token"],
            78,
            "token-file: /no/such/token: No such file",
        ),
        (
            &["--spool-bytes", "5"],
            78,
            "spool-bytes: 5 is out of range",
        ),
        (
            &["--spool-age", "7"],
            78,
            "spool-age: `7` is not a valid duration",
        ),
        (
            &["--spool-age", "91d"],
            78,
            "spool-age: 2184 h is out of range; use 1h to 90d",
        ),
        (
            &["--state-dir", "x"],
            78,
            "in-memory: cannot be combined with state-dir",
        ),
        (
            &["--canaries", "nonsense"],
            78,
            "canaries: `nonsense` is not a valid address; use host:port, such as \
             one.one.one.one:443",
        ),
        (&["--no-such-flag"], 2, "--no-such-flag"),
    ];
    for (args, status, message) in table {
        let output = agent("127.0.0.1:7443").args(args).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{args:?}: {stderr}");
        assert!(stderr.contains(message), "{args:?}: {stderr}");
    }
}

#[test]
fn missing_state_dir_or_token_is_reported() {
    let output = agent_without_disk("127.0.0.1:7443").output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(78), "{stderr}");
    assert!(
        stderr.contains("state-dir: is not set; set it to a directory"),
        "{stderr}"
    );
    let truncated = agent("x:1").env("PARALLAX_TOKEN", "plxj_s3cret").output();
    let truncated = String::from_utf8(truncated.unwrap().stderr).unwrap();
    assert!(
        truncated.contains("token: the @ is missing; copy the whole token"),
        "{truncated}"
    );
    assert!(!truncated.contains("s3cret"), "{truncated}");
    let unenrolled = agent("x:1").env_remove("PARALLAX_TOKEN").output().unwrap();
    let stderr = String::from_utf8_lossy(&unenrolled.stderr);
    assert_eq!(unenrolled.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains("token-file: this agent is not enrolled yet"),
        "{stderr}"
    );
}

#[test]
fn exporter_only_requires_a_listener_and_rejects_mesh_settings() {
    let serving = "--http-listen=127.0.0.1:0";
    let table: [(&[&str], &str); 3] = [
        (
            &["--exporter-only"],
            "exporter-only: http-listen is not set; set it to the address",
        ),
        (
            &["--exporter-only", serving, "--coordinator=a:1"],
            "exporter-only: cannot be combined with coordinator, which applies only to a mesh",
        ),
        (
            &["--in-memory", serving, "--http-max-requests-per-minute=0"],
            "http-max-requests-per-minute: 0 is out of range; use 1 to 1000000",
        ),
    ];
    for (args, message) in table {
        let output = agent_without_disk("x:1").args(args).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(78), "{args:?}: {stderr}");
        assert!(stderr.contains(message), "{args:?}: {stderr}");
    }
}

/// The self-test can be disabled by flag, variable or file. `check-config` only prints the
/// settings, so the default canaries are not contacted.
#[test]
fn canaries_are_on_by_default_and_can_be_turned_off() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("agent.toml");
    std::fs::write(&file, "canaries = []\n").unwrap();
    let file = format!("--config={}", file.display());
    let canaries_line = |args: &[&str], variable: Option<&str>| {
        let mut command = agent_without_disk("127.0.0.1:7443");
        let value = variable.map(|value| ("PARALLAX_CANARIES", value));
        command.env_remove("PARALLAX_CANARIES").envs(value);
        command.arg("check-config").args(args).arg("--in-memory");
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let line = text
            .lines()
            .find(|line| line.starts_with("canaries"))
            .unwrap();
        line.split_whitespace()
            .skip(1)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let all = "one.one.one.one:443, dns.google:443, dns.quad9.net:443, www.fastly.com:443, \
               www.akamai.com:443";
    assert_eq!(canaries_line(&[], None), format!("{all} default"));
    assert_eq!(
        canaries_line(&["--canaries", "a:1,b:2"], None),
        "a:1, b:2 command line"
    );
    assert_eq!(canaries_line(&["--canaries="], None), "(none) command line");
    assert_eq!(canaries_line(&[], Some("")), "(none) environment");
    assert_eq!(canaries_line(&[&file], None), "(none) file");
    assert_eq!(canaries_line(&[&file], Some("c:3")), "c:3 environment");
}

/// Compose files often contain lines like `PARALLAX_MAX_PROBES: ${MAX_PROBES:-}`.
#[test]
fn empty_environment_variable_counts_as_unset() {
    let mut command = agent_without_disk("127.0.0.1:7443");
    for name in ["MAX_PROBES", "NO_PEERS", "SPOOL_AGE", "HTTP_LISTEN"] {
        command.env(format!("PARALLAX_{name}"), "");
    }
    let output = command.args(["check-config", "--in-memory"]).output();
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    for name in ["max-probes", "no-peers", "spool-age", "http-listen"] {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap();
        assert!(line.ends_with(" default"), "{line}");
    }
}

/// The agent logs the reason, keeps retrying and still shuts down cleanly.
#[test]
fn agent_waits_for_an_unreachable_coordinator() {
    let closed = ports::free_address();
    // Empty environment variables count as unset.
    let mut child = agent(&closed.to_string())
        .env("PARALLAX_ALLOW", "")
        .env("PARALLAX_RESOLVER", "")
        .env("PARALLAX_STATE_DIR", "")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("not enrolled yet") {
        line.clear();
        assert_ne!(stderr.read_line(&mut line).unwrap(), 0, "the agent exited");
    }
    assert!(
        line.contains("not enrolled yet") && line.contains("tcp_refused"),
        "{line}"
    );
    let kill = Command::new("kill")
        .args(["-TERM", &child.id().to_string()])
        .status();
    assert!(kill.unwrap().success());
    let status = child.wait().unwrap();
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).unwrap();
    assert_eq!(status.code(), Some(0), "{rest}");
}

/// Runs `check-config` with a settings file. Returns its exit code, stdout and stderr.
fn check(toml: &str, args: &[&str]) -> (Option<i32>, String, String) {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("agent.toml");
    std::fs::write(&config, toml).unwrap();
    let mut command = agent_without_disk("127.0.0.1:7443");
    let command = command.args(["check-config", "--in-memory", "--config"]);
    let command = command.arg(&config).args(args).env("DOCS", "s3cret");
    let output = command.output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    (output.status.code(), stdout, stderr)
}

#[test]
fn check_config_shows_http_settings_without_secrets() {
    let mut token = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut token, b"0123456789abcdef\n").unwrap();
    let token = token.path();
    let docs = "[modules.docs]\ntargets = [\"https://x\"]\nheaders.a = { env = \"DOCS\" }\n";
    let good = format!(
        "http-listen = \"0.0.0.0:9116\"\ninsecure-bind = true\nprobe-token-file = {token:?}\n{docs}"
    );
    let (status, stdout, stderr) = check(&good, &[]);
    assert_eq!(status, Some(0), "{stderr}");
    for line in ["http-listen      0.0.0.0:9116 ", "modules          docs "] {
        assert!(stdout.lines().any(|l| l.starts_with(line)), "{stdout}");
    }
    assert!(
        !stdout.contains("s3cret") && !stdout.contains("0123"),
        "{stdout}"
    );
}

#[test]
fn check_config_rejects_invalid_http_settings() {
    let table: [(&str, &[&str], &str); 7] = [
        (
            "",
            &["--http-listen", "0.0.0.0:1"],
            "http-listen: 0.0.0.0:1 is not a loopback address",
        ),
        (
            "",
            &["--http-listen", "9116"],
            "http-listen: `9116` is not a valid address; use IP:port",
        ),
        (
            "http-listen = \"127.0.0.1:0\"\nhttp-tls-cert = \"x\"",
            &[],
            "http-tls-key: is not set",
        ),
        (
            "http-listen = \"127.0.0.1:0\"",
            &["--probe-token-file", "/no/such"],
            "probe-token-file: /no/such: No such file",
        ),
        (
            "[modules.m]\nera = \"old\"",
            &[],
            "modules.m.era: `old` is not",
        ),
        (
            "[modules.m]\nevery = 3",
            &[],
            "modules.m.every: unknown field; the valid fields",
        ),
        (
            "modules = 3",
            &[],
            "modules: must contain tables, such as [modules.NAME]",
        ),
    ];
    for (toml, args, message) in table {
        let (status, _, stderr) = check(toml, args);
        assert_eq!(status, Some(78), "{toml}");
        assert!(stderr.contains(message), "{toml}: {stderr}");
    }
}
