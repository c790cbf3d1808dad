//! Runs the `parallax` command.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use tempfile::TempDir;
use tokio::process::Command;

use crate::process;

/// The variables that the CLI inherits. Others, such as `CI`, would change its behaviour.
const INHERITED: [&str; 2] = ["PATH", "SSL_CERT_FILE"];

/// The working directory and the environment of some commands.
pub struct Cli {
    folder: PathBuf,
    variables: Vec<(OsString, OsString)>,
    /// Keeps `folder` alive, unless the caller owns it.
    temporary: Option<TempDir>,
}

/// A command that has exited.
#[derive(Debug)]
pub struct Run {
    /// The exit status.
    pub status: i32,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

impl Cli {
    /// Returns a CLI without a coordinator, in a new directory.
    #[must_use]
    pub fn local() -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let mut cli = Self::in_folder(temporary.path());
        cli.temporary = Some(temporary);
        cli
    }

    /// Like [`Self::local`], in an existing directory.
    #[must_use]
    pub fn in_folder(folder: &Path) -> Self {
        let inherited = INHERITED.map(|name| Some((name.into(), std::env::var_os(name)?)));
        Self {
            folder: folder.to_owned(),
            variables: inherited.into_iter().flatten().collect(),
            temporary: None,
        }
    }

    /// Sets the address of the coordinator's API, and the key.
    #[must_use]
    pub fn api(self, address: SocketAddr, key: &str) -> Self {
        self.env("PARALLAX_API", format!("http://{address}"))
            .env("PARALLAX_API_KEY", key)
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.envs([(name, value)])
    }

    /// Sets several environment variables.
    #[must_use]
    pub fn envs(
        mut self,
        variables: impl IntoIterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>,
    ) -> Self {
        for (name, value) in variables {
            self.variables
                .push((name.as_ref().into(), value.as_ref().into()));
        }
        self
    }

    /// Writes a file into the working directory.
    #[must_use]
    pub fn file(self, name: &str, text: &str) -> Self {
        std::fs::write(self.path(name), text).unwrap();
        self
    }

    /// Returns the path of a file in the working directory.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Returns a command without input, which is killed when it is dropped.
    pub fn command(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
        let mut command = Command::from(process::command("parallax"));
        command
            .args(args)
            .current_dir(&self.folder)
            .env_clear()
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    /// Runs a command, and returns its output as it was printed.
    pub async fn output(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Output {
        self.command(args).output().await.unwrap()
    }

    /// Runs `parallax LINE`, whose arguments have no spaces.
    pub async fn run(&self, line: &str) -> Run {
        self.run_args(line.split_whitespace()).await
    }

    /// Runs a command with any arguments.
    pub async fn run_args(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Run {
        self.output(args).await.into()
    }
}

impl From<Output> for Run {
    fn from(output: Output) -> Self {
        Self {
            status: output.status.code().expect("a signal ended the command"),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

impl Run {
    /// Asserts the exit status, and shows the output if it differs.
    #[track_caller]
    #[expect(
        clippy::return_self_not_must_use,
        reason = "the assertion is its effect"
    )]
    pub fn assert_status(self, expected: i32) -> Self {
        assert_eq!(self.status, expected, "{:.4000}", self.text());
        self
    }

    /// Returns the standard output, followed by the standard error.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}
