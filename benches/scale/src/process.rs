//! Starts the programs under test, and reads their CPU time and memory from `/proc`.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::time::{Instant, sleep};

/// The unit of the CPU times in `/proc`. Linux fixes `USER_HZ` at 100.
const TICK: Duration = Duration::from_millis(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time limit for a program that has no data to load.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A child process, which is killed when this value is dropped.
pub(crate) struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` and appends its output to `log`.
    pub(crate) fn spawn(command: &mut Command, log: &Path) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null());
        let child = command.stdout(file.try_clone()?).stderr(file).spawn();
        let program = command.get_program().display();
        Ok(Self {
            child: child.with_context(|| format!("cannot start {program}"))?,
            log: log.to_owned(),
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns an error with the end of the log if the process has exited.
    pub(crate) fn check(&mut self) -> anyhow::Result<()> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(());
        };
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let tail = lines[lines.len().saturating_sub(10)..].join("\n");
        bail!(
            "{}: the process ended ({status}):\n{tail}",
            self.log.display()
        );
    }

    /// Waits until the process accepts connections at `address`.
    pub(crate) async fn wait_for_port(&mut self, address: SocketAddr) -> anyhow::Result<()> {
        let is_open = wait_until(START_TIMEOUT, async || {
            self.check()?;
            Ok(tokio::net::TcpStream::connect(address).await.is_ok())
        });
        anyhow::ensure!(is_open.await?, "nothing listens on {address}");
        Ok(())
    }

    pub(crate) fn kill(&mut self) {
        // Both calls fail only if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the user and system time of all threads of a process and of its ended children.
pub(crate) fn cpu_time(pid: u32) -> anyhow::Result<Duration> {
    Ok(stat(pid)?.1)
}

/// Returns [`cpu_time`] of a process plus that of its running children.
pub(crate) fn cpu_time_with_children(pid: u32) -> anyhow::Result<Duration> {
    let entries = std::fs::read_dir("/proc")?;
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let stats = pids.filter_map(|pid| stat(pid).ok());
    let children = stats.filter_map(|(parent, time)| (parent == pid).then_some(time));
    Ok(children.sum::<Duration>() + cpu_time(pid)?)
}

/// Returns the parent and the CPU time of a process. See `proc_pid_stat(5)`.
fn stat(pid: u32) -> anyhow::Result<(u32, Duration)> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, after_name) = text.rsplit_once(") ").context("invalid stat file")?;
    let fields: Vec<&str> = after_name.split(' ').collect();
    let times = fields.get(11..15).context("short stat file")?.iter();
    let ticks = times.map(|ticks| ticks.parse::<u32>());
    Ok((fields[1].parse()?, TICK * ticks.sum::<Result<u32, _>>()?))
}

/// Returns the resident memory of a process in bytes.
pub(crate) fn resident_bytes(pid: u32) -> anyhow::Result<u64> {
    status_bytes(pid, "VmRSS:")
}

/// The resident set, and the part of it that the kernel cannot read again from a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Memory {
    resident: u64,
    anonymous: u64,
}

impl Memory {
    pub(crate) fn of(pid: u32) -> anyhow::Result<Self> {
        Ok(Self {
            resident: resident_bytes(pid)?,
            anonymous: status_bytes(pid, "RssAnon:")?,
        })
    }
}

impl std::fmt::Display for Memory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [resident, anonymous] = [self.resident, self.anonymous].map(crate::table::megabytes);
        write!(f, "{resident} ({anonymous} anonymous)")
    }
}

fn status_bytes(pid: u32, field: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let line = line.with_context(|| format!("process {pid} has ended"))?;
    Ok(line.trim_end_matches("kB").trim().parse::<u64>()? * 1024)
}

/// Returns `N` different loopback addresses on which nothing listens.
pub(crate) fn free_addresses<const N: usize>() -> [SocketAddr; N] {
    std::array::from_fn(|_| ports::free_address())
}

/// Polls `condition` until it holds. Returns `false` if it does not hold within `limit`.
pub(crate) async fn wait_until(
    limit: Duration,
    mut condition: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<bool> {
    let deadline = Instant::now() + limit;
    let polling = async {
        while !condition().await? {
            sleep(POLL_INTERVAL).await;
        }
        Ok(true)
    };
    let result = tokio::time::timeout_at(deadline, polling).await;
    result.unwrap_or(Ok(false))
}
