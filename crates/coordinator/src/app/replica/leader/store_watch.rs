//! Watches the database on behalf of the leader.

use std::sync::Arc;

use alerting::StoreHealth;

use crate::app::replica::Process;
use crate::app::store_alarm::{CHECK_INTERVAL, StoreWatch};

/// Alerts if the database fails while this replica leads, until any replica can use it again.
pub(in crate::app::replica) async fn watch_store(process: Arc<Process>) -> anyhow::Result<()> {
    let (mut watch, mut was_last_leader) = (StoreWatch::new(&process.config)?, false);
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let leader = process.leader.borrow().clone();
        if let Some(leader) = leader {
            was_last_leader = true;
            watch.follow(&leader.state);
            if leader
                .freeze
                .run_until_cancelled(watch.check(&leader.state))
                .await
                .is_some()
            {
                continue;
            }
        }
        let own = process.status.health();
        was_last_leader &= !own.has_lease || own.is_leader;
        let health = if was_last_leader && !process.status.is_isolated() {
            StoreHealth::Stalled
        } else {
            StoreHealth::Writable
        };
        watch.report(health, &[]);
    }
}
