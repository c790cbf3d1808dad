//! Managing monitors with the CLI: logging in, `parallax monitor`, `apply` and the output formats.

mod api;
mod as_code;
mod bulk;
mod commands;
mod fields;
mod formats;
mod login;
mod pause;
mod setup;
mod statuses;
mod terminal;
mod timeouts;
mod traces;
mod url_lists;
mod user_login;

use std::path::PathBuf;

use serde_json::{Value, json};
use support::mesh::Coordinator;
use support::process::binary;
use tempfile::TempDir;
use tokio::process::Command;

/// The URL of monitors that no agent probes.
const URL: &str = "https://a.example/mcp";

/// A user of the CLI, with an empty environment and a temporary home directory.
struct User {
    home: TempDir,
    /// The API key, which no output may contain.
    key: String,
}

/// The result of a command.
#[derive(Debug)]
struct Ran {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Ran {
    #[track_caller]
    fn ok(self) -> Self {
        assert_eq!(self.code, 0, "{self:#?}");
        self
    }

    #[track_caller]
    fn fails(self, code: i32, message: &str) -> Self {
        assert!(
            self.code == code && self.stderr.contains(message),
            "{self:#?}"
        );
        self
    }

    #[track_caller]
    fn json(self) -> Value {
        let json = serde_json::from_str(&self.stdout);
        assert!(self.code == 0 && json.is_ok(), "{self:#?}");
        json.unwrap()
    }
}

impl User {
    /// Creates a user who has the coordinator's key in `admin.key`.
    fn new(coordinator: &Coordinator) -> Self {
        let user = Self {
            home: tempfile::tempdir().unwrap(),
            key: coordinator.key.clone(),
        };
        user.write("admin.key", &format!("{}\n", coordinator.key));
        user
    }

    async fn logged_in(coordinator: &Coordinator) -> Self {
        let user = Self::new(coordinator);
        let login = format!("login {} --api-key-file admin.key", address(coordinator));
        user.run(&login).await.ok();
        user
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    async fn run(&self, line: &str) -> Ran {
        self.run_with(line, &[]).await
    }

    /// Runs `parallax` in the home directory. `line` is the rest of a shell command.
    async fn run_with(&self, line: &str, environment: &[(&str, &str)]) -> Ran {
        let output = Command::new("/bin/sh")
            .args(["-c", &format!("\"$PARALLAX\" {line}")])
            .current_dir(self.home.path())
            .env_clear()
            .envs([("HOME", self.home.path()), ("TMPDIR", self.home.path())])
            .env("PATH", "/usr/bin:/bin")
            .env("PARALLAX", binary("parallax"))
            .envs(environment.iter().copied())
            .stdin(std::process::Stdio::null())
            .output()
            .await
            .unwrap();
        let ran = Ran {
            code: output.status.code().unwrap(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        };
        println!("$ parallax {line}\n{}{}", ran.stdout, ran.stderr);
        for secret in [&self.key, "s3cret"] {
            assert!(!format!("{ran:?}").contains(secret), "{line}: {ran:#?}");
        }
        ran
    }
}

fn address(coordinator: &Coordinator) -> String {
    format!("http://{}", coordinator.bound.http)
}

async fn get(coordinator: &Coordinator, path: &str) -> Value {
    let path = format!("/api/v1/{path}");
    coordinator.call("GET", &path, "").await.json()
}

/// Returns the `id` of each item of a list.
fn ids(list: &Value) -> Vec<&str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item["id"].as_str().unwrap()).collect()
}

/// Creates an API key and returns its secret value.
async fn create_key(coordinator: &Coordinator, scope: &str, monitors: &Value) -> String {
    let request = json!({ "name": "ci", "scopes": [scope], "monitors": monitors }).to_string();
    let created = coordinator.call("POST", "/api/v1/keys", &request).await;
    created.json()["key"].as_str().unwrap().to_owned()
}

/// Returns the stored value of the header `x-key` of the monitor `docs`.
async fn stored_secret(coordinator: &Coordinator) -> String {
    let store = coordinator.memory();
    let id = "docs".parse().unwrap();
    let monitor = store::Store::monitor(&store, &id).await.unwrap().unwrap();
    monitor.spec.headers["x-key"].expose().to_owned()
}
