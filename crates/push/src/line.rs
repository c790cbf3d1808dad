//! One receiver, with its queue and status.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use url::Url;

use crate::access::Access;
use crate::queue::Key;
use crate::{Batch, Limits, Protocol, Queue, Settings, Standing, View};

/// A receiver of metrics or traces, with the queue of batches that wait to be sent to it.
pub struct Line {
    name: String,
    pub(crate) protocol: Protocol,
    /// The path and query may be secret.
    pub(crate) url: Url,
    pub(crate) access: Access,
    /// The dialer whose proxy is used.
    pub(crate) outbound: Option<dial::Dialer>,
    queue: Mutex<Queue>,
    /// Notified when batches are added.
    pub(crate) batches_added: Notify,
    pub(crate) status: Standing,
}

impl std::fmt::Debug for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Line({}, {})", self.name, self.origin())
    }
}

impl Line {
    /// Opens the receiver's queue in `folder`, including batches left by an earlier process.
    /// Without a folder, the queue is in memory. This call blocks.
    ///
    /// # Errors
    /// Fails if a credential or CA file is unusable. The message names the setting and the problem.
    pub fn open(
        name: &str,
        settings: Settings,
        folder: Option<&Path>,
        limits: Limits,
    ) -> Result<Self, String> {
        let path = folder.map(|folder| folder.join(format!("{name}.redb")));
        let line = Self {
            name: name.to_owned(),
            protocol: settings.protocol,
            url: settings.url.clone(),
            access: Access::new(settings)?,
            outbound: None,
            queue: Mutex::new(Queue::open(path.as_deref(), limits)),
            batches_added: Notify::new(),
            status: Standing::default(),
        };
        // Publish the status of the queue as it was found on disk.
        line.with_queue(|_| ());
        Ok(line)
    }

    /// Sends through the proxy of `dialer`, if that has one.
    #[must_use]
    pub fn with_proxy_of(mut self, dialer: dial::Dialer) -> Self {
        self.outbound = Some(dialer);
        self
    }

    /// Returns the receiver's name in the settings.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the receiver's protocol.
    #[must_use]
    pub const fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Returns the scheme, host and port of the URL, which are safe to display.
    pub(crate) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Returns the current status.
    #[must_use]
    pub fn view(&self) -> View {
        self.status.view(&self.name, self.protocol)
    }

    /// Returns the credential and CA files that the settings refer to.
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        self.access.files()
    }

    /// Returns `true` if the latest attempt to read [`Self::files`] succeeded.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.access.is_good()
    }

    /// Reloads [`Self::files`].
    ///
    /// # Errors
    /// The message names the setting, the file and the problem. The previous values stay in use.
    pub fn read(&self) -> Result<(), String> {
        self.access.reload()
    }

    /// Queues batches. If the queue is on disk, they survive a restart once this returns.
    pub async fn add(self: &Arc<Self>, batches: Vec<Batch>, now_ms: u64) {
        self.status.collected(now_ms);
        self.spawn_blocking(move |queue| queue.add(batches, now_ms))
            .await;
        self.batches_added.notify_one();
    }

    /// Counts samples as dropped that were discarded for lack of space before they were queued.
    pub fn lose(&self, samples: u64) {
        self.status.lost(samples);
    }

    pub(crate) async fn first(self: &Arc<Self>) -> Option<(Key, Batch)> {
        self.spawn_blocking(Queue::first).await.flatten()
    }

    pub(crate) async fn remove(self: &Arc<Self>, key: Key) -> bool {
        let removed = self.spawn_blocking(move |queue| queue.remove(key)).await;
        removed.unwrap_or_default()
    }

    pub(crate) fn has(&self, key: Key) -> bool {
        self.with_queue(|queue| queue.has(key))
    }

    /// Runs `operation` on the queue, on a thread that may block.
    async fn spawn_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        operation: impl FnOnce(&mut Queue) -> T + Send + 'static,
    ) -> Option<T> {
        let line = Arc::clone(self);
        let worked = tokio::task::spawn_blocking(move || line.with_queue(operation)).await;
        worked.ok()
    }

    /// Runs `operation` on the queue and then updates the status.
    fn with_queue<T>(&self, operation: impl FnOnce(&mut Queue) -> T) -> T {
        let mut queue = self.queue.lock();
        let done = operation(&mut queue);
        let dropped = queue.take_dropped();
        self.status
            .set_queue(queue.bytes(), queue.oldest_ms(), dropped);
        self.status.set_disk_problem(queue.problem());
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_disk_failure_without_the_path() {
        let table = serde_json::json!({ "protocol": "otlp", "url": "https://example.com/" });
        let settings: Settings = serde_json::from_value(table).unwrap();
        let limits = Limits {
            bytes: 1 << 20,
            age: std::time::Duration::from_secs(60),
        };
        let folder = tempfile::tempdir().unwrap();
        let open = |folder| Line::open("x", settings.clone(), folder, limits).unwrap();
        assert_eq!(open(Some(folder.path())).view().problem, None);
        assert_eq!(open(None).view().problem, None, "no disk was configured");
        let missing = open(Some(&folder.path().join("missing")));
        let problem = missing.view().problem.unwrap();
        assert!(
            problem.starts_with("the queue is in memory only: ") && !problem.contains("missing"),
            "{problem}"
        );
    }
}
