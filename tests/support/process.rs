//! Runs the Parallax binaries as child processes.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// Returns the path of a binary that Cargo built in the profile's directory, which is above
/// the current executable. A variable such as `PARALLAX_AGENT_BIN` overrides the path.
///
/// # Panics
/// If the binary has not been built.
#[must_use]
pub fn binary(name: &str) -> PathBuf {
    let variable = format!("{}_BIN", name.replace('-', "_").to_uppercase());
    if let Some(other) = std::env::var_os(variable) {
        return other.into();
    }
    let own = std::env::current_exe().unwrap();
    let mut paths = own.ancestors().map(|folder| folder.join(name));
    let built = paths.find(|path| path.is_file());
    built.expect("build it first: cargo build --bins")
}

/// Returns the command for one of the programs. An agent's default canaries are public hosts, so it
/// has none, unless the test passes local ones with `--canaries`.
#[must_use]
pub fn command(name: &str) -> Command {
    let mut command = Command::new(binary(name));
    isolate(&mut command);
    command
}

fn isolate(command: &mut Command) {
    command
        .env("PARALLAX_CANARIES", "")
        .env_remove("PARALLAX_LOG");
}

/// Returns the command for a coordinator with these addresses and this data directory.
pub fn coordinator(grpc: SocketAddr, http: SocketAddr, data: impl AsRef<Path>) -> Command {
    let mut command = command("parallax-coordinator");
    command
        .args(["--grpc-listen", &grpc.to_string()])
        .args(["--http-listen", &http.to_string()])
        .arg("--data-dir")
        .arg(data.as_ref());
    command
}

/// Returns the command for an agent whose DNS server is a closed port.
pub fn agent(token_file: impl AsRef<Path>, state: impl AsRef<Path>) -> Command {
    let mut command = command("parallax-agent");
    command
        .args(["--resolver", "127.0.0.1:9"])
        .arg("--token-file")
        .arg(token_file.as_ref())
        .arg("--state-dir")
        .arg(state.as_ref());
    command
}

/// Returns a process's peak resident memory in kB (`VmHWM` in `proc_pid_status(5)`).
///
/// # Panics
/// If the process has exited.
#[must_use]
pub fn peak_kb(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let number = line.unwrap().trim().trim_end_matches(" kB");
    number.parse().unwrap()
}

/// A running daemon. Dropping it kills it.
pub struct Daemon {
    child: Child,
    log: PathBuf,
}

impl Daemon {
    /// Starts a binary with [`Self::run`].
    ///
    /// # Panics
    /// If the binary cannot be started.
    #[must_use]
    pub fn start(name: &str, args: &[&str], log: &Path) -> Self {
        let mut command = command(name);
        command.args(args);
        Self::run(command, log)
    }

    /// Starts a command and appends its stderr to `log`.
    ///
    /// The environment turns an agent's canaries off, also behind a wrapper such as `sh`.
    ///
    /// # Panics
    /// If the command cannot be started.
    #[must_use]
    pub fn run(mut command: Command, log: &Path) -> Self {
        let file = File::options().create(true).append(true).open(log).unwrap();
        isolate(&mut command);
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(file)
            .spawn()
            .unwrap();
        Self {
            child,
            log: log.to_owned(),
        }
    }

    /// Waits up to 30 s until this coordinator serves requests at `http`.
    pub async fn until_serving(&self, http: SocketAddr) {
        let is_open = || std::net::TcpStream::connect(http).is_ok();
        crate::eventually("the coordinator listens", is_open).await;
        // The port opens before the start has finished, which includes writing the admin key.
        crate::http_client::send(http, "", "GET", "/health", "").await;
    }

    /// Returns the process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the peak resident memory in kB.
    ///
    /// # Panics
    /// If the process has exited.
    #[must_use]
    pub fn peak_kb(&self) -> u64 {
        peak_kb(self.pid())
    }

    /// Sends SIGKILL, so no handler runs and nothing is flushed.
    ///
    /// # Panics
    /// If the process has already exited.
    pub fn kill(&mut self) {
        let ended = self.child.try_wait().unwrap();
        assert!(
            ended.is_none(),
            "the process had already exited: {}",
            self.log()
        );
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM and waits up to 15 s for the process to exit.
    ///
    /// # Panics
    /// On timeout.
    pub async fn terminate(mut self) -> ExitStatus {
        let pid = self.child.id().to_string();
        let signalled = Command::new("kill").args(["-TERM", &pid]).status();
        assert!(signalled.unwrap().success());
        for _ in 0..1500 {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the process did not exit after SIGTERM: {}", self.log());
    }

    /// Returns the contents of the log file.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = self.log();
            let last = Vec::from_iter(log.lines().rev().take(100));
            eprintln!("{}:", self.log.display());
            last.iter().rev().for_each(|line| eprintln!("{line}"));
        }
    }
}
