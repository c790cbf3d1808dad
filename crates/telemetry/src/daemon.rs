//! Startup and shutdown code that every daemon's `main` shares.

use std::path::PathBuf;
use std::process::ExitCode;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio_util::sync::CancellationToken;

use crate::{logs, service, signal};

/// Exit code for invalid configuration (`EX_CONFIG` in sysexits.h).
const EX_CONFIG: u8 = 78;

/// Starts logging, raises the open file limit and disables core dumps, which would contain secrets.
///
/// # Errors
/// If logging cannot be started, prints the problem and returns the exit code.
pub fn begin(name: &str, format: logs::Format) -> Result<(), ExitCode> {
    // The MCP library logs several lines for each request, and warns about the errors of clients.
    logs::init(format, "info,rmcp=error").map_err(|problem| refuse(name, &problem))?;
    if let Err(error) = disable_core_dumps() {
        tracing::warn!(%error, "cannot disable core dumps; a crash may write secrets to a core \
                                file");
    }
    if let Err(error) = raise_open_file_limit() {
        tracing::warn!(%error, "cannot raise the open file limit; many connections could exhaust \
                                the file descriptors");
    }
    Ok(())
}

/// The open file limit that a daemon requests. Matches its systemd unit.
const OPEN_FILE_LIMIT: u64 = 65_536;

/// Raises the soft limit on open files. Shells keep it at 1024 for programs that use `select(2)`,
/// so a flood of connections could leave no descriptors for the store.
fn raise_open_file_limit() -> std::io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let target = limit.maximum.map_or(OPEN_FILE_LIMIT, |hard_limit| {
        hard_limit.min(OPEN_FILE_LIMIT)
    });
    if limit.current.is_none_or(|current| current >= target) {
        return Ok(());
    }
    let raised = Rlimit {
        current: Some(target),
        ..limit
    };
    Ok(setrlimit(Resource::Nofile, raised)?)
}

/// Disables core dumps, and stops other processes of the same user from reading this one's memory.
fn disable_core_dumps() -> std::io::Result<()> {
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    setrlimit(Resource::Core, none)?;
    crate::os::protect_memory()
}

/// Prints a configuration error that prevents startup, and returns the exit code for it.
#[expect(clippy::print_stderr, reason = "logs may not have started")]
pub fn refuse(name: &str, problem: &str) -> ExitCode {
    eprintln!("{name}: {problem}");
    ExitCode::from(EX_CONFIG)
}

/// Returns the state directory that systemd created for the daemon (`StateDirectory=` in
/// systemd.exec(5)).
#[must_use]
pub fn state_directory() -> Option<PathBuf> {
    let folders = std::env::var_os("STATE_DIRECTORY")?;
    let first = std::env::split_paths(&folders).next()?;
    (!first.as_os_str().is_empty()).then_some(first)
}

/// Runs `daemon` on a Tokio runtime, with a token that SIGINT or SIGTERM cancels. Returns exit code
/// 0 after a clean shutdown and 1 after an error.
pub fn run<E: std::fmt::Display>(
    daemon: impl AsyncFnOnce(CancellationToken) -> Result<(), E>,
) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let result = runtime
        .map_err(|error| format!("cannot start the async runtime: {error}"))
        .and_then(|runtime| {
            runtime.block_on(async {
                let shutdown = signal::shutdown().map_err(|error| error.to_string())?;
                // Always handle SIGHUP, so that it does not kill a daemon that has nothing to
                // reload.
                signal::Hangup::listen().map_err(|error| error.to_string())?;
                // The alternate format includes the whole chain of causes.
                daemon(shutdown).await.map_err(|error| format!("{error:#}"))
            })
        });
    service::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}
