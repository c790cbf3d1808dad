//! Sends each request of a session on a new connection. Clients use several connections, and each
//! can reach another worker of the server.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::{Link, Sender};

/// Limits how long the task that opens a connection can outlive a probe that was dropped.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

impl Link {
    /// Opens the next request's connection while a worker handles the current one. Among idle
    /// workers, the same one often accepts every connection.
    pub(crate) fn open_next(self: &Arc<Self>, current: &Sender) {
        let mut state = self.state();
        let may_have_session = state.has_session || state.opened == 1;
        if !self.spreads_session || !may_have_session || !matches!(current, Sender::H1(..)) {
            return;
        }
        let (link, (opened, next)) = (Arc::clone(self), oneshot::channel());
        state.next = Some(next);
        state.drivers.spawn(async move {
            // The current request is written first.
            tokio::task::yield_now().await;
            if let Ok(Ok(sender)) = tokio::time::timeout(OPEN_TIMEOUT, link.open(&|_| ())).await {
                let _ = opened.send(sender);
            }
        });
    }

    /// Replaces the idle connections with the one from [`Self::open_next`], if there is one.
    pub(super) async fn switch_connection(&self) {
        let next = {
            let mut state = self.state();
            // A server with one thread accepts no connection while another is open.
            if self.spreads_stateless || state.has_session || state.next.is_some() {
                state.idle.retain(|it| matches!(it, Sender::H3(_)));
            }
            state.next.take()
        };
        if let Some(next) = next
            && let Ok(sender) = next.await
        {
            self.checkin(sender);
        }
    }

    /// Returns whether a connection whose response has ended may take another request.
    pub(crate) fn reuses_connections(&self) -> bool {
        !self.spreads_session || !self.state().has_session
    }
}
