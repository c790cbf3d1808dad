//! Loads monitors and other resources from the files in `--monitors-dir`, such as a mounted
//! ConfigMap.
//!
//! The directory is polled, because change notifications differ between volumes, network file
//! systems and swapped symlinks. If any file is invalid, nothing changes and the last valid
//! monitors stay active.

mod read;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api_types::health::MonitorsDir;
use model::file::{DefinitionFile, Skipped};
use parking_lot::{Mutex, MutexGuard};
use resource::{Action, Batch, Definition, Effect, Owner, Put};
use store::DynStore;

use crate::monitors::registry::{self, Registry, SyncError, SyncSummary};
use crate::resources::warnings::Inventory;
use crate::resources::{ApplyError, ApplyOptions, Resources};
use read::Contents;

/// How often the directory is read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of lines of an error that are reported.
const MAX_LINES: usize = 20;

/// The monitors directory and the result of the latest poll.
#[derive(Debug)]
pub(crate) struct MonitorDirectory {
    path: PathBuf,
    state: Mutex<PollState>,
}

#[derive(Debug, Default)]
struct PollState {
    /// The contents that were last applied successfully.
    applied: Option<Contents>,
    /// The contents at the latest poll.
    last: Option<Contents>,
    problem: Option<String>,
    polled_at: jiff::Timestamp,
}

impl MonitorDirectory {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self {
            path,
            state: Mutex::default(),
        }
    }

    /// Returns the result of the latest poll.
    pub(crate) fn status(&self) -> MonitorsDir {
        let state = self.lock();
        let status = if state.problem.is_none() {
            "ok"
        } else {
            "error"
        };
        MonitorsDir {
            status: status.to_owned(),
            problem: state.problem.clone(),
            as_of: state.polled_at.into(),
        }
    }

    /// Returns whether the latest poll succeeded, so that the active monitors match the files.
    pub(crate) fn is_ok(&self) -> bool {
        self.lock().problem.is_none()
    }

    /// Returns the file that defines an entry of the section `plural`, or else the directory.
    pub(crate) async fn file_of(&self, plural: &str, name: &str) -> String {
        let contents = self.lock().applied.clone().unwrap_or_default();
        let (plural, name) = (plural.to_owned(), name.to_owned());
        let defines = move |(file, others): (DefinitionFile, Vec<Definition>)| {
            plural == "monitors" && file.monitors.iter().any(|(id, _)| id.as_str() == name)
                || others
                    .iter()
                    .any(|it| it.spec.kind().plural() == plural && it.name == name)
        };
        let find = move || {
            contents
                .into_iter()
                .find(|one| read::parse(&Contents::from([one.clone()])).is_ok_and(&defines))
        };
        let found = tokio::task::spawn_blocking(find).await.ok().flatten();
        found
            .map_or_else(|| self.path.clone(), |it| self.path.join(it.0))
            .display()
            .to_string()
    }

    fn lock(&self) -> MutexGuard<'_, PollState> {
        self.state.lock()
    }

    /// Records the result of a poll. An error is logged only when it differs from the previous one.
    fn record_poll(&self, result: Result<Option<(Contents, SyncSummary)>, String>) {
        let mut state = self.lock();
        state.polled_at = telemetry::clock::wall();
        let folder = self.path.display();
        let problem = match result {
            Ok(None) => None,
            Ok(Some((contents, summary))) => {
                let files = contents.len();
                let SyncSummary {
                    created,
                    changed,
                    removed,
                } = summary;
                tracing::info!(
                    %folder, files, created, changed, removed,
                    "monitors-dir: applied the monitor files"
                );
                state.applied = Some(contents);
                None
            }
            Err(problem) => Some(truncate(&problem)),
        };
        if problem == state.problem {
            return;
        }
        match &problem {
            Some(problem) => tracing::error!(
                %folder, %problem,
                "monitors-dir: failed to apply the monitor files; the previous monitors stay active"
            ),
            None => tracing::info!(%folder, "monitors-dir: the error is resolved"),
        }
        state.problem = problem;
    }
}

/// Keeps the registry in step with the files in the monitors directory.
#[derive(Debug)]
pub(crate) struct DirectorySync {
    pub(crate) store: DynStore,
    pub(crate) directory: Arc<MonitorDirectory>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) resources: Arc<Resources>,
}

impl DirectorySync {
    /// Polls the directory until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.sync().await;
        }
    }

    /// Reads the directory once and applies any changes. Errors are recorded in the directory's
    /// status and do not stop the coordinator.
    pub(crate) async fn sync(&self) {
        let result = self.apply_changes().await;
        self.directory.record_poll(result);
    }

    /// Applies the files if they changed. Returns their contents and a summary of the changes, or
    /// `None` if nothing was applied.
    async fn apply_changes(&self) -> Result<Option<(Contents, SyncSummary)>, String> {
        let path = self.directory.path.clone();
        let contents = tokio::task::spawn_blocking(move || read::contents(&path)).await;
        let contents = contents.map_err(|error| error.to_string())??;
        let last = self.directory.lock().last.replace(contents.clone());
        if self.directory.lock().applied.as_ref() == Some(&contents) {
            return Ok(None);
        }
        if contents.is_empty() {
            let managed = registry::file_managed(&self.store).await;
            let has_resources = !self
                .resources
                .snapshot()
                .owned_by(Owner::Directory)
                .is_empty();
            if has_resources || managed.is_ok_and(|managed| !managed.is_empty()) {
                // An empty directory is indistinguishable from a volume that is not mounted.
                let hint = "to remove all monitors, leave one file that contains `monitors: []`";
                return Err(format!(
                    "the directory no longer has any monitor files; {hint}"
                ));
            }
        }
        let (file, definitions) = read::parse(&contents)?;
        self.reject_broken_entries(&file).await?;
        let planned = self.apply_resources(&file, &definitions, true).await?;
        let removes_resources = planned
            .iter()
            .any(|effect| effect.action == Action::Deleted);
        if last.is_some_and(|last| last != contents)
            && (removes_resources || self.removes_monitors(&file).await)
        {
            // The files may be in the middle of being copied one by one, and deleting a monitor
            // also deletes the state attached to it. Keep the current status until the next poll
            // confirms the removal.
            let problem = self.directory.lock().problem.clone();
            return problem.map_or(Ok(None), Err);
        }
        match self.registry.sync_files(&file.monitors).await {
            Ok(mut summary) => {
                // If the resources fail, the next poll must apply the files even if they are reverted.
                self.directory.lock().applied = None;
                for effect in self.apply_resources(&file, &definitions, false).await? {
                    count_and_log(&effect, &mut summary);
                }
                log_warnings(&file);
                let monitors = Inventory::of(&file.monitors);
                if let Some(warning) = monitors.uncovered(&self.resources.snapshot()) {
                    let problem = warning.detail;
                    tracing::warn!(%problem, "monitors-dir: the routes need attention");
                }
                Ok(Some((contents, summary)))
            }
            Err(error) => {
                if let SyncError::Store(_) = error {
                    // The files may be partly applied, so apply them in full at the next poll.
                    self.directory.lock().applied = None;
                }
                Err(error.to_string())
            }
        }
    }

    /// Makes the directory's resources match `definitions`, or only checks that they can.
    async fn apply_resources(
        &self,
        file: &DefinitionFile,
        definitions: &[Definition],
        dry_run: bool,
    ) -> Result<Vec<Effect>, String> {
        let put = |one: &Definition| Put {
            name: one.name.clone(),
            spec: one.spec.clone(),
            if_generation: None,
        };
        let batch = Batch {
            puts: definitions.iter().map(put).collect(),
            owner: Owner::Directory,
            prunes: true,
            ..Batch::default()
        };
        let options = ApplyOptions {
            dry_run,
            assumed_monitors: file.monitors.iter().map(|(id, _)| id).collect(),
            may_change: &|_| true,
        };
        let result = self.resources.apply(&self.store, batch, &options).await;
        let effects = result.map(|(_, effects)| effects);
        effects.map_err(|error| describe(&error, definitions))
    }

    /// Fails if the entry of an active monitor can no longer be imported from a client's file.
    /// Skipping the entry would delete the monitor.
    async fn reject_broken_entries(&self, file: &DefinitionFile) -> Result<(), String> {
        if !file.skipped.iter().any(Skipped::is_problem) {
            return Ok(());
        }
        let managed = registry::file_managed(&self.store).await;
        let managed = managed.map_err(|error| error.to_string())?;
        let is_active = |skipped: &&Skipped| {
            let id = skipped.monitor_id().filter(|_| skipped.is_problem());
            let is_defined = |id| file.monitors.iter().any(|(other, _)| *other == id);
            id.is_some_and(|id| managed.contains(id.as_str()) && !is_defined(id))
        };
        match file.skipped.iter().find(is_active) {
            Some(Skipped { name, why }) => Err(format!("monitor {name}: {why}")),
            None => Ok(()),
        }
    }

    /// Returns whether applying `file` would remove a file-managed monitor.
    async fn removes_monitors(&self, file: &DefinitionFile) -> bool {
        let named: BTreeSet<&str> = file.monitors.iter().map(|(id, _)| id.as_str()).collect();
        let managed = registry::file_managed(&self.store).await;
        managed.is_ok_and(|managed| managed.iter().any(|id| !named.contains(id.as_str())))
    }
}

/// Formats an error with the name of the file that defines each rejected resource.
fn describe(error: &ApplyError, definitions: &[Definition]) -> String {
    let ApplyError::Rejected(rejections) = error else {
        return error.to_string();
    };
    let lines = rejections.iter().map(|rejection| {
        let mut all = definitions.iter();
        match all.find(|one| one.name == rejection.name && one.spec.kind() == rejection.kind) {
            Some(one) => format!("{}: {rejection}", one.file),
            None => rejection.to_string(),
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn count_and_log(effect: &Effect, summary: &mut SyncSummary) {
    match effect.action {
        Action::Created => summary.created += 1,
        Action::Changed => summary.changed += 1,
        Action::Deleted => summary.removed += 1,
        Action::Unchanged => {}
    }
    if let Some(warning) = effect.warnings.first() {
        let (kind, name) = (effect.resource.spec.kind(), &effect.resource.name);
        let problem = &warning.detail;
        tracing::warn!(%kind, %name, %problem, "monitors-dir: an entry needs attention");
    }
}

/// Logs the entries that could not be imported and the values that are probably mistakes.
fn log_warnings(file: &DefinitionFile) {
    let skipped = file.skipped.iter();
    let skipped = skipped.map(|skipped| (skipped.name.as_str(), skipped.why.clone()));
    let warnings = file.monitors.iter().flat_map(|(id, spec)| {
        let warnings = spec.warnings().into_iter();
        warnings.map(move |warning| (id.as_str(), warning.detail))
    });
    for (monitor, problem) in skipped.chain(warnings).take(model::file::MAX_PROBLEMS) {
        tracing::warn!(%monitor, %problem, "monitors-dir: an entry needs attention");
    }
}

/// Truncates an error to [`MAX_LINES`] lines.
fn truncate(problem: &str) -> String {
    let count = problem.lines().count();
    if count <= MAX_LINES {
        return problem.to_owned();
    }
    let lines: Vec<&str> = problem.lines().take(MAX_LINES).collect();
    let omitted = count - MAX_LINES;
    let noun = if omitted == 1 { "line" } else { "lines" };
    format!("{}\nand {omitted} more {noun}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_truncated_error_until_it_is_resolved() {
        let folder = MonitorDirectory::new("/none".into());
        assert!(folder.is_ok());
        folder.record_poll(Err("line\n".repeat(50)));
        let status = folder.status();
        assert_eq!(status.status, "error");
        let problem = status.problem.unwrap();
        assert_eq!(problem.lines().count(), MAX_LINES + 1);
        assert!(problem.ends_with("and 30 more lines"));
        folder.record_poll(Ok(None));
        assert!(folder.is_ok());
    }
}
