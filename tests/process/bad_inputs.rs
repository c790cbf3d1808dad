//! The exit code and message for each kind of invalid input, with the binaries run as a user would
//! run them.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::json;
use support::http_client::send;
use support::process::{Daemon, binary};
use support::wait;
use testbed::free_address;

/// A coordinator process and a directory for the test's files.
struct Fixture {
    folder: tempfile::TempDir,
    grpc: String,
    http: String,
    key: String,
    _coordinator: Daemon,
}

impl Fixture {
    async fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (grpc, http) = (free_address(), free_address());
        let data = folder.path().join("data");
        let command = support::process::coordinator(grpc, http, &data);
        let coordinator = Daemon::run(command, &folder.path().join("coordinator.log"));
        coordinator.until_serving(http).await;

        let (grpc, http, key_file) = (grpc.to_string(), http.to_string(), data.join("admin.key"));
        Self {
            key: std::fs::read_to_string(key_file).unwrap().trim().to_owned(),
            folder,
            grpc,
            http,
            _coordinator: coordinator,
        }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.path(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    async fn token(&self, agent: &str, ttl: &str) -> String {
        let body = json!({ "agent": agent, "region": "eu", "provider": "p", "ttl": ttl });
        let http = self.http.parse().unwrap();
        let created = send(http, &self.key, "POST", "/api/v1/tokens", &body.to_string()).await;
        created.json()["token"].as_str().unwrap().to_owned()
    }

    /// Runs an agent with a token. If the token is accepted, the agent runs until the timeout of
    /// [`run`].
    async fn agent(&self, name: &str, token: &str) -> Output {
        let token = self.file(&format!("{name}.token"), token);
        let state = self.path(name);
        run(
            "parallax-agent",
            &["--token-file", &token, "--state-dir", &state, "--canaries="],
        )
        .await
    }
}

impl Fixture {
    /// Starts an agent in its own mount namespace, after running the shell command `prepare` there.
    /// `STATE` in that command stands for the state directory.
    async fn start(&self, agent: &str, prepare: &str) -> Daemon {
        let state = self.path(agent);
        let token = self.path(&format!("{agent}.token"));
        if !Path::new(&token).exists() {
            std::fs::write(&token, self.token(agent, "10m").await).unwrap();
            std::fs::create_dir(&state).unwrap();
        }
        let prepare = prepare.replace("STATE", &state);
        let binary = binary("parallax-agent");
        let run = format!(
            "{prepare} && exec {} --token-file {token} --state-dir {state} --canaries=",
            binary.display()
        );
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &run]);
        let log = self.folder.path().join(format!("{agent}.log"));
        Daemon::run(command, &log)
    }
}

/// Runs a binary until it exits, sending SIGTERM after 20 s.
async fn run(name: &str, args: &[&str]) -> Output {
    let mut command = tokio::process::Command::new("timeout");
    command
        .args(["--foreground", "--preserve-status", "20"])
        .arg(binary(name));
    command.args(args).env_remove("PARALLAX_LOG");
    command.env_remove("STATE_DIRECTORY");
    command.env("PARALLAX_CANARIES", "");
    command.output().await.unwrap()
}

fn check(what: &str, output: &Output, status: i32, message: &str) {
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert_eq!(output.status.code(), Some(status), "{what}: {out}{err}");
    assert!(err.contains(message), "{what}: {err}");
    assert!(!err.contains("panicked"), "{what}: {err}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::too_many_lines, reason = "one table")]
async fn errors_name_the_problem_and_the_fix() {
    let fixture = Fixture::open().await;
    let free = || free_address().to_string();
    let data = fixture.path("data");
    let unknown = fixture.file("unknown.toml", "cordinator = [\"mesh.example.com:7443\"]\n");
    let good = fixture.token("eu-1", "10m").await;
    let (secret, pin) = good.split_once("#sha256:").unwrap();
    let other_pin: String = pin.chars().rev().collect();
    let used = fixture.token("eu-2", "10m").await;
    let first = fixture.agent("first", &used).await;
    check("a valid token", &first, 0, "enrolled");
    let short = fixture.token("eu-3", "1s").await;
    let expires = tokio::time::Instant::now() + Duration::from_millis(1100);
    tokio::time::sleep_until(expires).await;

    let cases: Vec<(&str, &str, Vec<&str>, i32, &str)> = vec![
        (
            "an unsupported scheme",
            "parallax",
            vec!["probe", "ftp://x/mcp"],
            2,
            "scheme `ftp`",
        ),
        (
            "a label without a value",
            "parallax",
            vec![
                "token",
                "create",
                "--region",
                "r",
                "--provider",
                "p",
                "--label",
                "net",
            ],
            2,
            "expected NAME=VALUE",
        ),
        (
            "an invalid URL",
            "parallax",
            vec!["probe", "nonsense"],
            2,
            "nonsense",
        ),
        (
            "an agent's unknown setting",
            "parallax-agent",
            vec!["--config", &unknown, "--in-memory"],
            78,
            "unknown setting `cordinator`; did you mean `coordinator`?",
        ),
        (
            "a coordinator's unknown setting",
            "parallax-coordinator",
            vec!["--config", &unknown, "--in-memory"],
            78,
            "unknown setting `cordinator`; the valid settings are",
        ),
        (
            "a canary without a port",
            "parallax-agent",
            vec!["--in-memory", "--canaries", "localhost"],
            78,
            "canaries: `localhost` is not a valid address",
        ),
    ];
    for (what, name, args, status, message) in cases {
        check(what, &run(name, &args).await, status, message);
    }
    let (grpc, http) = (free(), free());
    let listen = ["--grpc-listen", &grpc, "--http-listen", &fixture.http];
    let taken = [
        &listen[..],
        &["--in-memory", "--admin-key-file", "/dev/null/x"],
    ]
    .concat();
    let taken = run("parallax-coordinator", &taken).await;
    check("a port in use", &taken, 1, "is the port in use?");
    let twice = [
        "--grpc-listen",
        &grpc,
        "--http-listen",
        &http,
        "--data-dir",
        &data,
    ];
    let twice = run("parallax-coordinator", &twice).await;
    check("two coordinators on one store", &twice, 1, "data-dir: ");
    let stderr = String::from_utf8_lossy(&twice.stderr).into_owned();
    assert!(
        stderr.contains("in use") || stderr.contains("another"),
        "{stderr}"
    );

    let table = [
        ("a malformed token", "nonsense".to_owned(), 78, "token"),
        (
            "an unknown token",
            other_secret(&good),
            1,
            "token: is not known to this coordinator; create one",
        ),
        (
            "a used token",
            used,
            1,
            "token: was already used by another agent",
        ),
        (
            "an expired token",
            short,
            1,
            "token: has expired; create a new one",
        ),
    ];
    for (what, token, status, message) in table {
        check(
            what,
            &fixture.agent(&what.replace(' ', "-"), &token).await,
            status,
            message,
        );
    }
    // The server at the coordinator's address has another CA. The agent sends it nothing and
    // retries.
    let wrong = format!("{secret}#sha256:{other_pin}");
    let wrong = fixture.agent("wrong-authority", &wrong).await;
    check("another CA", &wrong, 0, "TLS");
    assert!(!Path::new(&fixture.path("wrong-authority/identity.json")).exists());
    let absent = good.replace(&fixture.grpc, &free());
    let absent = fixture.agent("absent", &absent).await;
    check("an unreachable coordinator", &absent, 0, "tcp_refused");

    let api = format!("http://{}", free());
    let args = ["agents", "--api", &api];
    check(
        "an unreachable API",
        &run("parallax", &args).await,
        5,
        "check that the coordinator is running",
    );
}

/// Returns the token with a different secret of the same format.
fn other_secret(token: &str) -> String {
    let (head, rest) = token.split_once('@').unwrap();
    let secret: String = head.trim_start_matches("plxj_").chars().rev().collect();
    format!("plxj_{secret}@{rest}")
}

/// Sends many kinds of request bodies that are not valid monitors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_monitors_are_rejected_with_the_field_name() {
    let fixture = Fixture::open().await;
    let deep = format!("{}1{}", "[".repeat(20_000), "]".repeat(20_000));
    let large = format!("{{\"url\":\"https://x/{}\"}}", "a".repeat(70_000));
    let monitor = |field: &str| format!("{{\"url\":\"https://x/mcp\",{field}}}");
    let table = [
        (String::new(), 400, ""),
        ("{".to_owned(), 400, ""),
        ("[]".to_owned(), 422, ""),
        ("null".to_owned(), 422, ""),
        ("{}".to_owned(), 422, "url"),
        (deep.clone(), 422, ""),
        (monitor(&format!("\"labels\":{{\"a\":{deep}}}")), 422, ""),
        (
            monitor(&format!(
                "\"calls\":[{{\"name\":\"a\",\"arguments\":{{\"a\":{deep}}}}}]"
            )),
            400,
            "",
        ),
        (large, 413, ""),
        (r#"{"url":7}"#.to_owned(), 422, "url"),
        (r#"{"url":"ftp://x"}"#.to_owned(), 422, "scheme"),
        (monitor(r#""intervall":"60s""#), 422, "intervall"),
        (monitor(r#""interval":"5s""#), 422, "/interval"),
        (monitor(r#""interval":60"#), 422, "interval"),
        (monitor(r#""max_agents":-1"#), 422, "max_agents"),
        (monitor(r#""headers":{"a b":"x"}"#), 422, "/headers/a b"),
        (monitor(r#""headers":{"x":"a\nb"}"#), 422, "/headers/x"),
        (monitor(r#""calls":[{"name":""}]"#), 422, "/calls/0/name"),
        (
            monitor(r#""calls":[{"name":"a","cleanup":true},{"name":"a"}]"#),
            422,
            "/calls/1",
        ),
        (monitor(r#""regions":["no spaces"]"#), 422, "/regions/0"),
        (monitor(r#""agent_labels":{"":"x"}"#), 422, "/agent_labels/"),
        (monitor(r#""severities":{"none":"note"}"#), 422, "none"),
    ];
    let http = fixture.http.parse().unwrap();
    for (body, status, message) in table {
        let response = send(http, &fixture.key, "PUT", "/api/v1/monitors/docs", &body).await;
        let shown = body.chars().take(60).collect::<String>();
        assert_eq!(response.status, status, "{shown}: {}", response.body);
        let problem = response.json();
        for field in ["type", "title", "status", "detail"] {
            assert!(!problem[field].is_null(), "{shown}: {}", response.body);
        }
        assert!(
            response.body.contains(message),
            "{shown}: {}",
            response.body
        );
    }
    let listed = send(http, &fixture.key, "GET", "/api/v1/monitors", "").await;
    assert_eq!(
        listed.json()["monitors"],
        json!([]),
        "no monitor was created"
    );
}

/// An agent's disk fills up while it runs, or is read-only at start. The agent continues to probe
/// and reports that its spool is in memory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_keeps_running_on_a_full_or_read_only_disk() {
    let may_mount = Command::new("unshare").args(["--mount", "true"]).status();
    if !may_mount.is_ok_and(|status| status.success()) {
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(
            !required,
            "file systems cannot be mounted here: run as root"
        );
        return;
    }
    let fixture = Fixture::open().await;
    let http = fixture.http.parse().unwrap();
    let spec = json!({ "url": "https://127.0.0.1:9/mcp", "interval": "10s" }).to_string();
    let put = send(http, &fixture.key, "PUT", "/api/v1/monitors/docs", &spec).await;
    assert_eq!(put.status, 201);

    let full = fixture
        .start("eu-full", "mount -t tmpfs -o size=8m,mode=0700 none STATE")
        .await;
    until(&fixture, "eu-full", |a| {
        a["connected"] == true && a["spool_in_memory"] == false
    })
    .await;
    let fill = format!(
        "dd if=/dev/zero of={}/fill bs=64k 2>/dev/null; true",
        fixture.path("eu-full")
    );
    let pid = full.pid().to_string();
    let filled = Command::new("nsenter")
        .args(["--mount", "--target", &pid, "sh", "-c", &fill])
        .status();
    assert!(filled.unwrap().success());
    until(&fixture, "eu-full", |a| {
        a["spool_in_memory"] == true && a["connected"] == true
    })
    .await;
    assert!(
        full.log().contains("state-dir: the disk failed"),
        "{}",
        full.log()
    );
    assert!(full.terminate().await.success());

    let before = fixture.start("eu-readonly", "true").await;
    until(&fixture, "eu-readonly", |a| {
        a["connected"] == true && a["spool_in_memory"] == false
    })
    .await;
    assert!(before.terminate().await.success());
    let closed = "mount --bind STATE STATE && mount -o remount,bind,ro STATE";
    let readonly = fixture.start("eu-readonly", closed).await;
    until(&fixture, "eu-readonly", |a| {
        a["spool_in_memory"] == true && a["connected"] == true
    })
    .await;
    assert!(readonly.terminate().await.success());
}

async fn until(fixture: &Fixture, agent: &str, condition: impl Fn(&serde_json::Value) -> bool) {
    let http = fixture.http.parse().unwrap();
    let read = async || {
        send(http, &fixture.key, "GET", "/api/v1/agents", "")
            .await
            .json()
    };
    wait::value(90, agent, read, |list| {
        let mut agents = list["agents"].as_array().unwrap().iter();
        agents.any(|listed| listed["id"] == agent && condition(listed))
    })
    .await;
}
