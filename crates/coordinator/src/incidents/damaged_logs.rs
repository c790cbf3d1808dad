//! Warns about damage to the embedded store's write-ahead log, until a person resolves the warning.

use alerting::DamagedLog;
use incident::{Engine, Ms};
#[cfg(feature = "rocksdb")]
use store_rocksdb::DamagedLog as Report;

/// The damage that was unresolved when the coordinator started, and still is.
#[derive(Debug, Default)]
pub(crate) struct DamagedLogs {
    #[cfg(feature = "rocksdb")]
    reports: parking_lot::Mutex<Vec<Report>>,
}

#[cfg(feature = "rocksdb")]
impl DamagedLogs {
    /// Reads the reports in the data directory, if there is one.
    pub(crate) fn load(data_dir: Option<&std::path::Path>) -> std::io::Result<Self> {
        let reports = data_dir.map(Report::unresolved).transpose()?;
        Ok(Self {
            reports: reports.unwrap_or_default().into(),
        })
    }

    /// Deletes the reports whose warning a person has resolved, and returns the others.
    /// `engine` must have no uncommitted resolution.
    pub(super) fn refresh(&self, engine: &Engine) -> Vec<DamagedLog> {
        let mut unresolved = Vec::new();
        self.reports.lock().retain(|report| {
            let log = DamagedLog {
                name: report.name.clone(),
                folder: report.folder.display().to_string(),
                intact_until: report.intact_until_ms,
            };
            if !log.is_resolved(engine) {
                unresolved.push(log);
                return true;
            }

            if let Err(error) = report.resolve() {
                tracing::warn!(
                    %error,
                    "data-dir: cannot record that a warning is resolved; delete {} to keep it closed",
                    log.folder
                );
            }
            false
        });
        unresolved
    }
}

#[cfg(not(feature = "rocksdb"))]
impl DamagedLogs {
    pub(crate) fn load(_: Option<&std::path::Path>) -> std::io::Result<Self> {
        Ok(Self::default())
    }

    pub(super) fn refresh(&self, _: &Engine) -> Vec<DamagedLog> {
        Vec::new()
    }
}

impl DamagedLogs {
    /// Ends the problem of incident `id` if that is a damaged log. Returns `true` in that case.
    pub(super) fn accept(&self, engine: &mut Engine, id: u64, now: Ms) -> bool {
        let logs = self.refresh(engine);
        logs.iter().any(|log| log.accept(engine, id, now))
    }
}
