//! Stores channels, routes, SLOs and status pages.

use std::sync::Arc;

use resource::ResourceSet;
use tokio::sync::watch;

/// The stored resources.
#[derive(Debug, Default)]
pub(crate) struct Resources {
    current: watch::Sender<Arc<ResourceSet>>,
}

impl Resources {
    /// Returns the current resources, including their secrets.
    pub(crate) fn snapshot(&self) -> Arc<ResourceSet> {
        self.current.borrow().clone()
    }

    /// Returns a receiver that is notified after each stored change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<ResourceSet>> {
        self.current.subscribe()
    }

    /// Replaces the resources in memory, without validating or storing them.
    #[cfg(test)]
    pub(crate) fn replace(&self, set: ResourceSet) {
        self.current.send_replace(Arc::new(set));
    }
}
