//! Lets a consumer follow the summaries without reading the ones that did not change.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Summaries, Summary};

/// The monitors that changed since one consumer last read them. A monitor is listed at most once,
/// so a slow consumer does not make the set grow without limit.
#[derive(Debug, Default)]
pub(super) struct DirtySet {
    names: Mutex<BTreeSet<Arc<str>>>,
    signal: Notify,
}

impl DirtySet {
    pub(super) fn insert(&self, name: &Arc<str>) {
        self.names.lock().insert(Arc::clone(name));
        self.signal.notify_one();
    }
}

/// One consumer's subscription. Dropping it unsubscribes.
#[derive(Debug)]
pub(crate) struct Changes {
    summaries: Arc<Summaries>,
    dirty: Arc<DirtySet>,
}

impl Summaries {
    /// Subscribes to the summaries. Every existing row counts as changed.
    pub(crate) fn subscribe(self: &Arc<Self>) -> Changes {
        let dirty = Arc::<DirtySet>::default();
        self.table.lock().subscribers.push(Arc::downgrade(&dirty));
        self.rows().for_each(|row| dirty.insert(&row.monitor.name));
        Changes {
            summaries: Arc::clone(self),
            dirty,
        }
    }
}

impl Changes {
    /// Returns the current summaries of up to `limit` changed monitors, and skips deleted and stale
    /// ones. Fewer than `limit` means that no change is left.
    pub(crate) fn drain(&self, limit: usize) -> Vec<(Arc<str>, Summary)> {
        let names = std::iter::from_fn(|| self.dirty.names.lock().pop_first());
        let current = names.filter_map(|name| {
            let row = self.summaries.get(&name).filter(|row| !row.is_stale)?;
            Some((name, row.summary))
        });
        current.take(limit).collect()
    }

    /// Waits until [`Self::drain`] may return a summary.
    pub(crate) async fn changed(&self) {
        while self.dirty.names.lock().is_empty() {
            self.dirty.signal.notified().await;
        }
    }
}
