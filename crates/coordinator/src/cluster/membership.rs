//! Keeps a replica's leases alive, and publishes its view of the cluster.

use std::sync::Arc;
use std::time::Duration;

use store::StoreError;
use store_postgres::{ClusterView, Incarnation, PostgresStore, Renewal};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::view::{Contact, LEASE_TIME, Replica, View};

/// How long a replica trusts its leases after it sent a successful renewal. This is shorter than
/// [`LEASE_TIME`], so it stops before another replica can take over.
const TRUST_TIME: Duration = Duration::from_secs(LEASE_TIME.as_secs() - 2);
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Added to the time that another replica has left, so that the next view shows it as expired.
const EXPIRY_MARGIN: Duration = Duration::from_millis(20);

/// Why a replica no longer holds its leases.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaseLost {
    /// Another replica found the leases expired and took them.
    #[error("another replica has taken over this replica's leases")]
    Evicted,
    /// No renewal succeeded in time.
    #[error("the leases could not be renewed for {} s", TRUST_TIME.as_secs())]
    Expired,
    /// One renewal failed. This is not final.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// One incarnation of a replica. It ends when the replica leaves or loses its leases.
#[derive(Debug)]
pub(crate) struct Membership {
    store: PostgresStore,
    incarnation: Incarnation,
    view: watch::Sender<Arc<View>>,
    trusted_until: parking_lot::Mutex<Instant>,
    /// Held during a renewal, so that views are published in order.
    renewing: Mutex<()>,
}

impl Membership {
    /// Joins the cluster without any lease, and publishes the first view.
    pub(crate) async fn join(
        store: PostgresStore,
        id: &str,
        contact: &Contact,
        view: watch::Sender<Arc<View>>,
    ) -> Result<Self, LeaseLost> {
        let info = serde_json::to_vec(contact).map_err(StoreError::permanent)?;
        let membership = Self {
            incarnation: store.join(id, info).await?,
            store,
            view,
            trusted_until: Instant::now().into(),
            renewing: Mutex::default(),
        };
        membership.renew().await?;
        Ok(membership)
    }

    /// Renews the leases until they are lost. The caller must then stop using them at once.
    pub(crate) async fn keep_alive(&self) -> LeaseLost {
        let mut changes = self.store.cluster_changes();
        let renewals = async {
            let mut was_renewed = true;
            loop {
                changes.mark_unchanged();
                let result = self.renew().await;
                let was_renewed = std::mem::replace(&mut was_renewed, result.is_ok());
                let delay = match result {
                    Ok(delay) => delay,
                    Err(LeaseLost::Store(error)) => {
                        if was_renewed {
                            tracing::warn!(%error, "cannot renew this replica's leases; retrying");
                        }
                        RETRY_DELAY
                    }
                    Err(lost @ (LeaseLost::Evicted | LeaseLost::Expired)) => return lost,
                };
                tokio::select! {
                    () = sleep(delay) => {}
                    Ok(()) = changes.changed() => {}
                }
            }
        };
        tokio::select! {
            biased;
            () = self.expired() => LeaseLost::Expired,
            lost = renewals => lost,
        }
    }

    async fn expired(&self) {
        loop {
            let until = *self.trusted_until.lock();
            if until <= Instant::now() {
                return;
            }
            sleep_until(until).await;
        }
    }

    /// Renews the leases and publishes a current view. Returns the time until the next renewal,
    /// which is early if another replica is about to expire.
    pub(crate) async fn renew(&self) -> Result<Duration, LeaseLost> {
        let _renewing = self.renewing.lock().await;
        let sent = Instant::now();
        let Renewal::Renewed(stored) = self.store.renew(self.incarnation, LEASE_TIME).await? else {
            return Err(LeaseLost::Evicted);
        };
        *self.trusted_until.lock() = sent + TRUST_TIME;
        let latest = view_of(&stored);
        self.view.send_if_modified(|view| {
            let has_changed = **view != latest;
            *view = Arc::new(latest);
            has_changed
        });
        let left = stored.replicas.iter().map(|replica| replica.time_left);
        let expiries = left.filter(|left| !left.is_zero());
        Ok(expiries.fold(RENEW_INTERVAL, |next, left| next.min(left + EXPIRY_MARGIN)))
    }

    /// Takes those of `leases` that have no live owner. Returns the ones that this replica now
    /// holds, with their fencing tokens.
    pub(crate) async fn claim(&self, leases: &[u16]) -> Result<Vec<(u16, u64)>, StoreError> {
        self.store.claim(self.incarnation, leases).await
    }

    /// Frees leases for other replicas.
    pub(crate) async fn release(&self, leases: &[u16]) -> Result<(), StoreError> {
        self.store.release(self.incarnation, leases).await
    }

    /// Announces that this replica is shutting down, so that its leases move to the others.
    pub(crate) async fn drain(&self) -> Result<(), StoreError> {
        self.store.set_draining(self.incarnation, true).await
    }

    /// Frees all leases and leaves the cluster.
    pub(crate) async fn leave(&self) -> Result<(), StoreError> {
        self.store.leave(self.incarnation).await
    }
}

fn view_of(stored: &ClusterView) -> View {
    let replicas = stored.replicas.iter().map(|replica| Replica {
        id: replica.id.clone(),
        incarnation: replica.incarnation.0,
        contact: serde_json::from_slice(&replica.info).unwrap_or_default(),
        is_draining: replica.is_draining,
        is_expired: replica.time_left.is_zero(),
    });
    let index_of = |owner| {
        stored
            .replicas
            .iter()
            .position(|one| one.incarnation == owner)
    };
    let owners = stored
        .leases
        .iter()
        .map(|lease| lease.owner.and_then(index_of));
    View {
        replicas: replicas.collect(),
        owners: owners.collect(),
        stale_since_ms: None,
    }
}
