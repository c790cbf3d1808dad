//! What the main function of every daemon does the same way.

use std::path::PathBuf;
use std::process::ExitCode;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio_util::sync::CancellationToken;

use crate::{logs, service, signal};

/// Bad configuration (sysexits.h `EX_CONFIG`).
const EX_CONFIG: u8 = 78;

/// Starts logging, or refuses to start. From here on the process leaves no copy of its memory, which has
/// secrets in it.
///
/// # Errors
/// The exit status, once the problem has been said.
pub fn begin(name: &str, format: logs::Format) -> Result<(), ExitCode> {
    logs::init(format, "info").map_err(|problem| refuse(name, &problem))?;
    if let Err(error) = keep_memory_private() {
        tracing::warn!(%error, "a crash may leave secrets in a core file");
    }
    if let Err(error) = open_more_files() {
        tracing::warn!(%error, "many connections at once may leave no files for anything else");
    }
    Ok(())
}

/// Files that a daemon may have open, connections among them: what its systemd unit says too.
const FILES: u64 = 65_536;

/// Shells allow 1024 where the host allows more, for programs that use `select(2)`: a flood of connections
/// would leave none for the store.
fn open_more_files() -> std::io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(FILES, |most| most.min(FILES));
    if limit.current.is_none_or(|current| current >= wanted) {
        return Ok(());
    }
    let raised = Rlimit {
        current: Some(wanted),
        ..limit
    };
    Ok(setrlimit(Resource::Nofile, raised)?)
}

/// No core file, and no other process of the same user reads the memory (`prctl(2)`, `PR_SET_DUMPABLE`).
fn keep_memory_private() -> std::io::Result<()> {
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    setrlimit(Resource::Core, none)?;
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    Ok(())
}

/// Says why the daemon does not start: a setting that cannot be used.
#[expect(clippy::print_stderr, reason = "logs may not have started")]
pub fn refuse(name: &str, problem: &str) -> ExitCode {
    eprintln!("{name}: {problem}");
    ExitCode::from(EX_CONFIG)
}

/// The folder that systemd made for the daemon (systemd.exec(5), `StateDirectory=`).
#[must_use]
pub fn state_directory() -> Option<PathBuf> {
    let folders = std::env::var_os("STATE_DIRECTORY")?;
    let first = std::env::split_paths(&folders).next()?;
    (!first.as_os_str().is_empty()).then_some(first)
}

/// Runs the daemon until it ends or a signal ends it: 0 for an orderly end, 1 for a failure.
pub fn run<E: std::fmt::Display>(
    daemon: impl AsyncFnOnce(CancellationToken) -> Result<(), E>,
) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let ran = runtime
        .map_err(|error| error.to_string())
        .and_then(|runtime| {
            runtime.block_on(async {
                let shutdown = signal::shutdown().map_err(|error| error.to_string())?;
                // Who has files to read anew listens too; the others must not die of being asked.
                signal::Hangup::listen().map_err(|error| error.to_string())?;
                // The alternate form tells the whole chain of causes.
                daemon(shutdown).await.map_err(|error| format!("{error:#}"))
            })
        });
    service::flush();
    match ran {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}
