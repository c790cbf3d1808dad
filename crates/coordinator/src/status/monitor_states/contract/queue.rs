//! The work that waits for the contracts task. It has its own lock, which may be taken under that of
//! the monitor states.

use std::collections::BTreeSet;
use std::ops::Bound;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::uploads::{ReceivedToolList, Uploads};

#[derive(Debug, Default)]
struct Waiting {
    changed: BTreeSet<String>,
    /// The monitor that was processed last. Processing continues after it in name order.
    last: String,
    /// The monitors whose tool lists or requirements may have changed.
    reviews: BTreeSet<String>,
}

/// The changed contracts, the due reviews and the uploaded tool lists.
#[derive(Debug, Default)]
pub(crate) struct ContractQueue {
    waiting: Mutex<Waiting>,
    pub(super) uploads: Mutex<Uploads>,
    signal: Notify,
}

impl ContractQueue {
    /// Queues a monitor's contract for processing, without waking the task.
    pub(crate) fn mark(&self, monitor: &str) {
        self.waiting.lock().changed.insert(monitor.to_owned());
    }

    /// Returns the next monitor to process. Monitors take turns, however often one of them changes.
    pub(crate) fn poll_changed(&self) -> Option<String> {
        let Waiting { changed, last, .. } = &mut *self.waiting.lock();
        let mut next = changed.range::<String, _>((Bound::Excluded(&*last), Bound::Unbounded));
        let next = next.next().or_else(|| changed.first()).cloned()?;
        changed.remove(&next);
        last.clone_from(&next);
        Some(next)
    }

    /// Queues a monitor for a review of its tool lists.
    pub(crate) fn request_review(&self, monitor: &str) {
        self.waiting.lock().reviews.insert(monitor.to_owned());
        self.notify();
    }

    pub(crate) fn poll_review(&self) -> Option<String> {
        self.waiting.lock().reviews.pop_first()
    }

    /// Returns the next tool list that has been uploaded completely.
    pub(crate) fn poll_tool_list(&self) -> Option<ReceivedToolList> {
        self.uploads.lock().pop_complete()
    }

    /// Discards the work for a monitor. The contracts task ignores its completed uploads.
    pub(in crate::status::monitor_states) fn remove(&self, monitor: &str) {
        self.waiting.lock().changed.remove(monitor);
        self.uploads.lock().remove(monitor);
    }

    /// Wakes the contracts task.
    pub(crate) fn notify(&self) {
        self.signal.notify_one();
    }

    /// Waits until there may be work.
    pub(crate) async fn notified(&self) {
        self.signal.notified().await;
    }
}
