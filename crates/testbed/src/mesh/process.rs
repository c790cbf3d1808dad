//! Manages background processes through pid files, and guards against pid reuse.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

use super::folder::Folder;

/// A log larger than this is truncated when its process starts.
const MAX_LOG_BYTES: u64 = 16 << 20;
/// Number of log lines shown when a process fails.
const TAIL_LINES: usize = 12;
const TAIL_BYTES: u64 = 16 << 10;

/// The contents of a pid file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Process {
    pid: u32,
    /// Start time in clock ticks since boot. Together with `boot` and `pid`, it identifies the
    /// process.
    started: u64,
    boot: String,
    /// Program and arguments.
    pub(crate) command: Vec<String>,
    /// Length of the log file when the process started.
    log_from: u64,
    /// Identifies the executable's build. `/proc/PID/exe` cannot be used, because the daemons make
    /// themselves non-dumpable.
    #[serde(default)]
    build: String,
}

/// The fields of `/proc/PID/stat` that are needed here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stat {
    is_dead: bool,
    started: u64,
}

impl Process {
    /// Starts `command` in a new process group, appends its output to the log `name`, and writes
    /// its pid file.
    pub(crate) fn start(folder: &Folder, name: &str, command: &[String]) -> anyhow::Result<Self> {
        let (program, arguments) = command.split_first().context("the command is empty")?;
        let log = folder.path(&format!("logs/{name}.log"));
        let open = || {
            let log = OpenOptions::new().create(true).append(true).open(&log)?;
            if log.metadata()?.len() > MAX_LOG_BYTES {
                log.set_len(0)?;
            }
            Ok::<File, io::Error>(log)
        };
        let log = open().with_context(|| format!("opening {}", log.display()))?;
        let log_from = log.metadata()?.len();
        let mut child = Command::new(program);
        child
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Keep Ctrl-C in this terminal from reaching the process.
            .process_group(0);
        // The user's own Parallax settings must not affect this mesh.
        for (variable, _) in std::env::vars_os() {
            let text = variable.to_string_lossy();
            if text.starts_with("PARALLAX_") && text != telemetry::logs::FILTER_VARIABLE {
                child.env_remove(&variable);
            }
        }
        let child = child
            .spawn()
            .with_context(|| format!("starting {program}"))?;
        let pid = child.id();
        let process = Self {
            pid,
            // A process that has already exited gets 0, so `is_alive` returns `false`.
            started: stat(pid).map_or(0, |stat| stat.started),
            boot: boot()?,
            command: command.to_vec(),
            log_from,
            build: build(program),
        };
        let text = serde_json::to_string_pretty(&process)?;
        folder.write_private(&pid_file(name), &text)?;
        Ok(process)
    }

    /// Returns the process `name` if it is running.
    pub(crate) fn find(folder: &Folder, name: &str) -> Option<Self> {
        Self::read_pid_file(folder, name).filter(Self::is_alive)
    }

    /// Reads the pid file of `name`. The process may have exited.
    pub(crate) fn read_pid_file(folder: &Folder, name: &str) -> Option<Self> {
        let text = fs::read_to_string(folder.path(&pid_file(name))).ok()?;
        serde_json::from_str(&text).ok()
    }

    /// Removes the pid file of `name`.
    pub(crate) fn remove_pid_file(folder: &Folder, name: &str) -> anyhow::Result<()> {
        let path = folder.path(&pid_file(name));
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("removing {}", path.display()))
            }
            _ => Ok(()),
        }
    }

    pub(crate) const fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns `true` if the process is running and its pid has not been reused.
    pub(crate) fn is_alive(&self) -> bool {
        let is_same_process = |stat: Stat| !stat.is_dead && stat.started == self.started;
        stat(self.pid).is_some_and(is_same_process) && boot().is_ok_and(|boot| boot == self.boot)
    }

    /// Returns `true` if the executable has been rebuilt since the process started.
    pub(crate) fn is_outdated(&self) -> bool {
        let program = self.command.first();
        program.is_some_and(|program| build(program) != self.build)
    }

    /// Sends a signal. Does nothing if the process has already exited.
    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        let pid = pid.with_context(|| format!("{} is not a valid pid", self.pid))?;
        let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else {
            return Ok(());
        };
        // A pidfd always refers to the same process, so the pid cannot be reused after this check.
        if !self.is_alive() {
            return Ok(());
        }
        match pidfd_send_signal(&handle, signal) {
            Err(error) if error != rustix::io::Errno::SRCH => {
                Err(error).with_context(|| format!("signalling {}", self.pid))
            }
            _ => Ok(()),
        }
    }

    /// Returns the value of a flag in the process's command.
    pub(crate) fn flag(&self, flag: &str) -> Option<&str> {
        let at = self.command.iter().position(|argument| argument == flag)?;
        self.command.get(at + 1).map(String::as_str)
    }

    /// Returns the path of the log and the last lines that this process wrote.
    pub(crate) fn log_tail(&self, folder: &Folder, name: &str) -> String {
        let inner = format!("logs/{name}.log");
        let text = tail(&folder.path(&inner), self.log_from).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let last = lines.len().saturating_sub(TAIL_LINES);
        let mut message = format!("see {}", folder.display(&inner));
        for line in &lines[last..] {
            message.push_str("\n  ");
            message.push_str(line);
        }
        message
    }
}

fn pid_file(name: &str) -> String {
    format!("pids/{name}")
}

fn tail(path: &std::path::Path, from: u64) -> io::Result<String> {
    let mut file = File::open(path)?;
    let from = from.max(file.metadata()?.len().saturating_sub(TAIL_BYTES));
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn boot() -> io::Result<String> {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    Ok(id.trim().to_owned())
}

fn stat(pid: u32) -> Option<Stat> {
    parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Identifies an executable by inode and modification time. Returns an empty string if it is
/// missing.
fn build(program: &str) -> String {
    let file = fs::metadata(program);
    file.map_or_else(
        |_| String::new(),
        |file| format!("{} {}.{}", file.ino(), file.mtime(), file.mtime_nsec()),
    )
}

/// Parses fields 3 and 22 of `/proc/PID/stat` (`proc_pid_stat(5)`). Field 2, the name, may contain
/// spaces and parentheses.
fn parse_stat(text: &str) -> Option<Stat> {
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?;
    let started = fields.nth(18)?.parse().ok()?;
    // A zombie has exited but has not been reaped yet.
    let is_dead = matches!(state, "Z" | "X" | "x");
    Some(Stat { is_dead, started })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_stat() {
        let rest = "S 1 7 7 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 4711 31 2";
        let zombie = rest.replacen('S', "Z", 1);
        let alive = Some(Stat {
            is_dead: false,
            started: 4711,
        });
        let dead = alive.map(|stat| Stat {
            is_dead: true,
            ..stat
        });
        let table = [
            (format!("12 (parallax-agent) {rest}"), alive),
            (format!("12 (a b) S (c) {rest}"), alive),
            (format!("12 (x) {zombie}"), dead),
            ("12 (x) S 1 2".to_owned(), None),
            ("12 x".to_owned(), None),
            (String::new(), None),
        ];
        for (text, expected) in table {
            assert_eq!(parse_stat(&text), expected, "{text}");
        }
    }

    #[test]
    fn reused_pid_is_never_signalled() {
        let outer = tempfile::tempdir().unwrap();
        let folder = Folder::make(&outer.path().join("mesh")).unwrap();
        let command = ["/bin/sleep", "60"].map(str::to_owned);
        let process = Process::start(&folder, "sleeper", &command).unwrap();
        assert_eq!(Process::find(&folder, "sleeper"), Some(process.clone()));
        assert_eq!(process.flag("/bin/sleep"), Some("60"));
        assert!(!process.is_outdated());

        // A different start time, a different boot and a different pid.
        let changes: [fn(&mut Process); 3] = [
            |other| other.started += 1,
            |other| other.boot = "another".to_owned(),
            |other| other.pid = 1,
        ];
        for change in changes {
            let mut other = process.clone();
            change(&mut other);
            assert!(!other.is_alive(), "{other:?}");
            other.signal(Signal::KILL).unwrap();
            let text = serde_json::to_string(&other).unwrap();
            folder.write_private("pids/other", &text).unwrap();
            assert_eq!(Process::find(&folder, "other"), None);
        }
        assert!(process.is_alive());
        process.signal(Signal::KILL).unwrap();
        while process.is_alive() {
            std::thread::yield_now();
        }
        process.signal(Signal::TERM).unwrap();
        Process::remove_pid_file(&folder, "sleeper").unwrap();
        Process::remove_pid_file(&folder, "sleeper").unwrap();
        folder.write_private("pids/broken", "{}").unwrap();
        assert_eq!(Process::find(&folder, "broken"), None);
    }

    #[test]
    fn log_tail_shows_the_last_lines() {
        let outer = tempfile::tempdir().unwrap();
        let folder = Folder::make(&outer.path().join("mesh")).unwrap();
        let script = "for n in $(seq 40); do echo line $n; done; echo 'the end' >&2";
        let command = ["/bin/sh", "-c", script].map(str::to_owned);
        let process = Process::start(&folder, "talker", &command).unwrap();
        while process.is_alive() {
            std::thread::yield_now();
        }
        let message = process.log_tail(&folder, "talker");
        assert!(message.contains("logs/talker.log"), "{message}");
        assert!(message.ends_with("line 40\n  the end"), "{message}");
        assert!(!message.contains("line 20\n"), "{message}");
    }
}
