//! `monitor add --login` and `auth login`, against the official SDK's authorization server.

use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator};
use support::process::binary;
use support::real::{RealServer, user_login_server};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{sleep, timeout};

use super::{User, create_key, get, stored_secret};

const TIMEOUT: Duration = Duration::from_secs(60);
const ADD: &str = "$PARALLAX monitor add $URL --name board --login --no-wait";
const LOG_IN: &str = "$PARALLAX auth login $URL --out tokens.json";

struct Lab {
    server: RealServer,
    coordinator: Coordinator,
    user: User,
}

impl Lab {
    async fn start(token_seconds: u32) -> Option<Self> {
        let server = user_login_server(token_seconds)?;
        let coordinator = Coordinator::start().await;
        let user = User::logged_in(&coordinator).await;
        Some(Self {
            server,
            coordinator,
            user,
        })
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.server.address())
    }

    async fn count(&self, name: &str) -> u64 {
        let counts = Response::fetch(client().get(self.url("control"))).await;
        counts.json()[name].as_u64().unwrap()
    }

    async fn until_another(&self, name: &str) {
        let before = self.count(name).await;
        let increase = async {
            while self.count(name).await == before {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(TIMEOUT, increase).await.expect(name);
    }

    fn shell(&self, line: &str) -> Session {
        let mut child = Command::new("/bin/sh")
            .args(["-c", &format!("exec 2>&1; {line}; echo status=$?")])
            .current_dir(self.user.home.path())
            .env_clear()
            .env("HOME", self.user.home.path())
            .env("PATH", "/usr/bin:/bin")
            .env("PARALLAX", binary("parallax"))
            .env("URL", self.url("mcp"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Session { child, lines }
    }

    /// Runs `line` in an interactive shell on a terminal.
    fn terminal(&self, line: &str) -> Session {
        self.user.write(
            "typed",
            &format!("bash --norc +o history -ic '{line}; exit'"),
        );
        self.shell("script -eqc 'sh typed' /dev/null")
    }
}

/// A running shell command, whose stdin stays open.
struct Session {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Session {
    /// Returns the next line that contains `text`. No line may contain a token.
    async fn see(&mut self, text: &str) -> String {
        loop {
            let line = timeout(TIMEOUT, self.lines.next_line()).await.expect(text);
            let line = line.unwrap().expect(text);
            println!("{line}");
            assert!(!line.contains("secret-"));
            if line.contains(text) {
                return line;
            }
        }
    }

    async fn send(&mut self, text: &str) {
        let stdin = self.child.stdin.as_mut().unwrap();
        stdin.write_all(text.as_bytes()).await.unwrap();
    }

    /// Returns the final URL after the person chose `allow` or `deny`.
    async fn consent(&mut self, choice: &str) -> String {
        let page = visit(&self.see("/authorize?").await).await;
        let (_, rest) = page
            .split_once(&format!(r#"id="{choice}" href=""#))
            .expect(&page);
        rest.split('"').next().unwrap().to_owned()
    }
}

async fn visit(url: &str) -> String {
    Response::fetch(client().get(url)).await.body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_of_a_new_monitor_survives_rotations_and_an_edit() {
    let Some(lab) = Lab::start(10).await else {
        return;
    };
    let agent = Agent::start(&lab.coordinator, "eu", "eu").await;
    let edit = "monitor edit board --call list_cards";

    let mut session = lab.shell(&format!("{ADD} --interval 10s"));
    visit(&session.consent("allow").await).await;
    for text in ["created    board", edit, "status=0"] {
        session.see(text).await;
    }

    lab.until_another("refreshes").await;
    lab.user.run(edit).await.ok();
    tokio::join!(lab.until_another("refreshes"), lab.until_another("calls"));
    assert_eq!(lab.count("badRefreshes").await, 0);
    let uptime = async || {
        let history = lab
            .coordinator
            .call("GET", "/api/v1/monitors/board/history", "")
            .await;
        history.json()["total"]["uptime"].clone()
    };
    let uptime = support::wait::value(120, "a history", uptime, Value::is_number).await;
    assert_eq!(uptime, 1.0);

    lab.shell(ADD)
        .see("`parallax auth login --monitor board`")
        .await;
    agent.stop().await;
}

#[tokio::test]
async fn the_coordinator_finishes_only_its_own_login_and_only_once() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    let spec = json!({ "url": lab.url("mcp"), "authorization": { "grant": "token_set" } });
    lab.coordinator.put("docs", &spec).await;
    let post = async |route: &str, body: Value| {
        let path = format!("/api/v1/monitors/docs/{route}");
        lab.coordinator
            .call("POST", &path, &body.to_string())
            .await
            .status
    };
    assert_eq!(
        post(
            "logins",
            json!({ "callback": "https://a.example/callback" })
        )
        .await,
        422
    );
    assert_eq!(
        post(
            "logins",
            json!({ "callback": "http://127.0.0.1:9/callback" })
        )
        .await,
        200
    );
    assert_eq!(
        post("login-callbacks", json!({ "query": "code=a&state=other" })).await,
        409
    );

    let mut session = lab.shell("$PARALLAX auth login --monitor docs");
    let last = session.consent("allow").await;
    visit(&last).await;
    session.see("status=0").await;
    let query = last.split_once('?').unwrap().1;
    assert_eq!(
        post("login-callbacks", json!({ "query": query })).await,
        409
    );
    assert_eq!(lab.count("logins").await, 1);
}

#[tokio::test]
async fn wrong_paste_gets_another_try_and_later_input_stays_unread() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    let mut session = lab.shell(&format!(
        "{ADD} --call list_cards --show-result -o json > added && head -1"
    ));
    let last = session.consent("allow").await;
    session.see("paste that page's URL").await;

    for wrong in [
        "hello",
        last.split_once("&code").unwrap().0,
        &last.replace("state=", "state=x"),
    ] {
        session.send(&format!("{wrong}\n")).await;
        session.see("not the last URL of this login").await;
    }
    session.send(&format!(" {last}#_\r\nlater input\n")).await;
    session.see("later input").await;

    let added: Value = serde_json::from_str(&lab.user.read("added")).unwrap();
    assert!(added["call_results"].to_string().contains("Found 2 cards"));
    assert!(!added.to_string().contains("secret-"));
    assert_eq!(added["status"]["credential"]["state"], "ok");
    assert_eq!(lab.count("refreshes").await, 0);
}

#[tokio::test]
async fn mistakes_are_found_before_the_login_and_a_failed_login_saves_nothing() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    lab.user.write(
        "read.key",
        &create_key(&lab.coordinator, "read", &json!(["board"])).await,
    );
    let add = format!("monitor add {} --name board", lab.url("mcp"));
    let login = format!("{add} --login --login-timeout 1s");

    for (options, message) in [
        ("--bearer-file admin.key", "cannot be used with"),
        ("-H authorization:s3cret", "an Authorization header"),
        ("--set authorization.scope=a", "--set authorization"),
        ("--client-secret-file admin.key", "--client-id"),
        ("--interval never", "interval"),
        ("--show-result", "--call"),
        ("--api-key-file read.key", "scope"),
    ] {
        let ran = lab.user.run(&format!("{login} {options}")).await;
        assert!(
            ran.code != 0 && ran.stdout.is_empty() && ran.stderr.contains(message),
            "{ran:?}"
        );
    }
    lab.user
        .run(&format!("{add} --consent"))
        .await
        .fails(2, "--login");

    let late = lab
        .user
        .run(&format!(
            "{login} --client-id given --scope cards --consent"
        ))
        .await;
    let url = late.fails(6, "increase --login-timeout").stdout;
    assert!(
        ["client_id=given", "&scope=cards&", "&prompt=consent"]
            .iter()
            .all(|part| url.contains(part))
    );

    let mut session = lab.shell(ADD);
    let refusal = session.consent("deny").await;
    session.send(&refusal).await;
    session.see("access_denied").await;
    session.see("status=4").await;
    assert_eq!(
        get(&lab.coordinator, "monitors").await["monitors"],
        json!([])
    );
}

#[tokio::test]
async fn callback_completes_a_login_whose_stdin_is_closed_or_belongs_to_a_script() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    for line in [
        format!("true | {LOG_IN}"),
        format!("{LOG_IN} <&-"),
        format!("echo next | ({LOG_IN} && grep next)"),
    ] {
        let mut session = lab.shell(&line);
        let last = session.consent("allow").await;
        // Give a faulty command the time to read.
        sleep(Duration::from_millis(300)).await;
        visit(&last).await;
        session.see("status=0").await;
    }
}

#[tokio::test]
async fn terminal_is_read_only_in_the_foreground_and_only_during_the_login() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    let mut foreground = lab.terminal(LOG_IN);
    let last = foreground.consent("allow").await;
    foreground.send(&format!("{last}\n")).await;
    foreground.see("status=0").await;

    let mut background = lab.terminal(&format!("{LOG_IN} & wait $! && read line"));
    let last = background.consent("allow").await;
    background.send("for the shell\n").await;
    // Give a faulty command the time to read.
    sleep(Duration::from_millis(300)).await;
    visit(&last).await;
    background.see("status=0").await;

    let mut asking = lab.terminal(&format!("{ADD} --call missing"));
    visit(&asking.consent("allow").await).await;
    asking.see("next:").await;
    asking.send("y\n").await;
    asking.see("status=0").await;
}

#[tokio::test]
async fn advice_leads_from_another_credential_to_a_login() {
    let Some(lab) = Lab::start(3600).await else {
        return;
    };
    let url = lab.url("mcp");
    assert!(
        lab.user
            .run(&format!("probe {url}"))
            .await
            .stdout
            .contains("--login")
    );
    let spec =
        json!({ "url": url, "headers": { "authorization": "Bearer old", "x-key": "s3cret" } });
    lab.coordinator.put("docs", &spec).await;

    let login = format!("auth login {url} --monitor docs");
    let advice = lab
        .user
        .run(&login)
        .await
        .fails(2, "does not use user tokens")
        .stderr;
    let advised = advice.split('`').nth(1).unwrap();
    for line in [advised.trim_start_matches("parallax "), &login] {
        let mut session = lab.shell(&format!("$PARALLAX {line}"));
        visit(&session.consent("allow").await).await;
        session.see("status=0").await;
        assert_eq!(
            lab.coordinator.status("docs").await["credential"]["state"],
            "ok"
        );
    }
    assert_eq!(stored_secret(&lab.coordinator).await, "s3cret");
}
