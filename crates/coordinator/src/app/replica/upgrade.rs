//! Migrates stored data when a rolling upgrade has ended.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::cluster::view::View;
use crate::state::AppState;

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Returns whether no replica of 0.10.0 remains.
pub(super) fn is_complete(view: &View) -> bool {
    let mut live = view.live().peekable();
    live.peek().is_some() && live.all(|replica| replica.contact.has_default_timeouts)
}

/// Migrates once the upgrade is complete, and then waits until it is aborted.
pub(super) async fn migrate(state: Arc<AppState>, mut view: watch::Receiver<Arc<View>>) {
    while view.wait_for(|view| is_complete(view)).await.is_ok()
        && let Err(error) = state.monitors.registry.migrate().await
    {
        tracing::warn!(%error, "cannot migrate the monitors; retrying");
        tokio::time::sleep(RETRY_DELAY).await;
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::view::Replica;

    const OLD: &str = r#"{"address":"10.0.0.1:7444","endpoint":null,"reads_window_parts":true}"#;
    const NEW: &str = r#"{"address":"10.0.0.2:7444","endpoint":null,"has_default_timeouts":true}"#;

    fn view(replicas: &[(&str, bool)]) -> View {
        let replica = |&(contact, is_expired): &(&str, bool)| Replica {
            id: contact.to_owned(),
            incarnation: 1,
            contact: serde_json::from_str(contact).unwrap(),
            is_draining: false,
            is_expired,
        };
        View {
            replicas: replicas.iter().map(replica).collect(),
            ..View::default()
        }
    }

    #[test]
    fn an_upgrade_is_complete_when_the_last_old_replica_is_gone() {
        assert!(!is_complete(&view(&[])));
        assert!(!is_complete(&view(&[(NEW, false), (OLD, false)])));
        assert!(is_complete(&view(&[(NEW, false), (OLD, true)])));
    }
}
