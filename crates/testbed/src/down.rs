//! The `down` command stops a mesh. It finds processes by their pid files, never by name.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;

use crate::mesh::cluster::REPLICAS;
use crate::mesh::folder::Folder;
use crate::mesh::monitoring::{ALERTMANAGER, PROMETHEUS};
use crate::mesh::plan::{COORDINATOR, WORLD};
use crate::mesh::postgres::POSTGRES;
use crate::mesh::process::Process;
use crate::mesh::progress::{done, line};
use crate::mesh::wait_for;
use crate::world::layout::{Fleet, LOCAL};

/// Time allowed for a graceful shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(12);
/// Time allowed for a process to exit after `SIGKILL`.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the mesh in the directory `path`. Deletes its data only if `purge` is set.
///
/// # Errors
/// Fails if the directory contains no mesh or a process cannot be stopped.
pub async fn run(path: &Path, purge: bool) -> anyhow::Result<()> {
    let folder = Folder::open(path)?;
    let stopped = stop_all(&folder, &LOCAL).await?;
    if stopped == 0 {
        done("down", "nothing was running");
    } else {
        let noun = if stopped == 1 { "process" } else { "processes" };
        done("down", &format!("stopped {stopped} {noun}"));
    }
    if !purge {
        line(&format!(
            "   Data, keys and logs remain in {}",
            path.display()
        ));
    } else if folder.purge()? {
        done("purge", &format!("deleted {}", path.display()));
    } else {
        let text = format!(
            "deleted the mesh's files; {} remains because it has other files",
            path.display()
        );
        done("purge", &text);
    }
    Ok(())
}

/// Stops all processes of a mesh and returns how many were running. Prometheus and Alertmanager
/// stop first, so that no alert fires. The agents stop before the coordinator, so that they can
/// upload their results.
pub(crate) async fn stop_all(folder: &Folder, fleet: &Fleet) -> anyhow::Result<usize> {
    let agents: Vec<&str> = fleet.agents.iter().map(|agent| agent.name).collect();
    let mut stopped = 0;
    let monitoring = [PROMETHEUS, ALERTMANAGER];
    for names in [
        &monitoring,
        agents.as_slice(),
        &[COORDINATOR],
        &REPLICAS,
        &[POSTGRES, WORLD],
    ] {
        stopped += stop(folder, names).await?;
    }
    Ok(stopped)
}

/// Stops the named processes and returns how many were running.
pub(crate) async fn stop(folder: &Folder, names: &[&str]) -> anyhow::Result<usize> {
    let found = names
        .iter()
        .map(|name| (*name, Process::find(folder, name)));
    let running: Vec<(&str, Process)> = found
        .filter_map(|(name, process)| process.map(|process| (name, process)))
        .collect();
    for (name, process) in &running {
        // After `SIGTERM`, PostgreSQL would wait for its clients, such as a user's `psql`.
        process.signal(if *name == POSTGRES {
            Signal::INT
        } else {
            Signal::TERM
        })?;
    }
    if !wait_for_exit(&running, SHUTDOWN_TIMEOUT).await? {
        for (name, process) in &running {
            if process.is_alive() {
                let log = folder.display(&format!("logs/{name}.log"));
                line(&format!(
                    " · {name} did not shut down in time and will be killed; see {log}"
                ));
                process.signal(Signal::KILL)?;
            }
        }
        anyhow::ensure!(
            wait_for_exit(&running, KILL_TIMEOUT).await?,
            "could not stop {}",
            names.join(", ")
        );
    }
    for name in names {
        Process::remove_pid_file(folder, name)?;
    }
    Ok(running.len())
}

async fn wait_for_exit(running: &[(&str, Process)], timeout: Duration) -> anyhow::Result<bool> {
    let exited = wait_for(timeout, async || {
        let have_exited = !running.iter().any(|(_, process)| process.is_alive());
        Ok(have_exited.then_some(()))
    });
    Ok(exited.await?.is_some())
}
