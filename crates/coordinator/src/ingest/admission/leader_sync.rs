//! Lets a replica wait until it has every assignment that the leader has made so far.

use tokio::sync::watch;

/// Numbered requests for a round trip on the link to the leader. The link delivers messages in
/// order, so the reply follows all earlier assignments.
#[derive(Debug, Default)]
pub(crate) struct LeaderSync {
    requested: watch::Sender<u64>,
    completed: watch::Sender<u64>,
}

impl LeaderSync {
    /// Requests a round trip, and returns its number.
    pub(crate) fn request(&self) -> u64 {
        self.requested.send_modify(|number| *number += 1);
        *self.requested.borrow()
    }

    /// Waits until a request is incomplete, and returns the latest one.
    pub(crate) async fn next_request(&self) -> u64 {
        let completed = *self.completed.borrow();
        let mut requested = self.requested.subscribe();
        let latest = requested.wait_for(|number| *number > completed).await;
        latest.map_or(completed, |number| *number)
    }

    /// Completes all requests up to `number`.
    pub(crate) fn complete(&self, number: u64) {
        self.completed
            .send_modify(|completed| *completed = number.max(*completed));
    }

    /// Waits until request `number` is complete.
    pub(crate) async fn wait_for(&self, number: u64) {
        let mut completed = self.completed.subscribe();
        // This cannot fail, because `self` holds the sender.
        let _ = completed.wait_for(|completed| *completed >= number).await;
    }
}
