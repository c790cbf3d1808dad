//! The mesh's root certificates: normally one, and two during a rotation.
//!
//! A rotation has these stages:
//!
//! - After `begin`, both roots are trusted. The next root signs agent certificates, and the current
//!   root still signs the coordinator's.
//! - Each agent that renews receives both roots and a certificate signed by the next root.
//! - After `finish`, the next root becomes the current one. The coordinator stops trusting the old
//!   root at once, and each agent does so at its next renewal.
//!
//! No agent needs manual changes, because an agent that presents a certificate from the next root
//! has stored both roots. Enrolment tokens pin the root that signs the coordinator's certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use api_types::authority::RotationStep;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, Store as _};
use tokio::sync::watch;

use super::{CaError, CertificateAuthority, IssuedCertificate, Root};

/// The ID of the store entry. Both roots share one entry, so each rotation step is atomic.
const ENTRY_ID: &str = "current";

/// The stored form of the roots.
#[derive(Serialize, Deserialize)]
struct StoredRoots {
    #[serde(flatten)]
    current: Root,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<Root>,
}

/// A snapshot of the roots.
#[derive(Debug)]
pub(crate) struct Roots {
    current: CertificateAuthority,
    next: Option<CertificateAuthority>,
}

impl Roots {
    /// Returns the root that signs the coordinator's certificate and that tokens pin.
    pub(crate) const fn current(&self) -> &CertificateAuthority {
        &self.current
    }

    /// Returns the root that will replace the current one, if a rotation is in progress.
    pub(crate) const fn next(&self) -> Option<&CertificateAuthority> {
        self.next.as_ref()
    }

    /// Returns the root that signs agent certificates.
    pub(crate) fn for_agents(&self) -> &CertificateAuthority {
        self.next.as_ref().unwrap_or(&self.current)
    }

    /// Issues an agent certificate with the number `generation`, valid from `now` for `lifetime`.
    /// The chain includes every root that the agent will trust, with the signing root first. A
    /// later handshake therefore shows whether the agent trusts two roots.
    pub(crate) fn issue(
        &self,
        agent: &str,
        generation: u64,
        request: &[u8],
        now: SystemTime,
        lifetime: Duration,
    ) -> Result<IssuedCertificate, CaError> {
        let mut issued = self
            .for_agents()
            .issue_agent(agent, generation, request, now, lifetime)?;
        if self.next.is_some() {
            issued.chain.push(self.current.certificate().clone());
        }
        Ok(issued)
    }

    /// Returns the root certificates that agents and the coordinator trust.
    pub(crate) fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        let all = [Some(&self.current), self.next.as_ref()];
        all.into_iter()
            .flatten()
            .map(CertificateAuthority::certificate)
    }

    fn from_stored(row: &StoredRoots) -> Result<Self, CaError> {
        Ok(Self {
            current: CertificateAuthority::from_root(&row.current)?,
            next: row
                .next
                .as_ref()
                .map(CertificateAuthority::from_root)
                .transpose()?,
        })
    }
}

/// Holds the active roots and rotates them.
#[derive(Debug)]
pub(crate) struct CaManager(watch::Sender<Arc<Roots>>);

impl CaManager {
    /// Loads the roots from the store, and generates one if there is none.
    pub(crate) async fn open(store: &DynStore, now: SystemTime) -> Result<Self, CaError> {
        let mut stored = store.entry(Kind::Authority, ENTRY_ID).await?;
        if stored.is_none() {
            let row = StoredRoots {
                current: Root::generate(now)?,
                next: None,
            };
            // If another coordinator on the same store writes first, its root is used.
            store
                .replace(Kind::Authority, ENTRY_ID, None, Some(encode(&row)?))
                .await?;
            stored = store.entry(Kind::Authority, ENTRY_ID).await?;
        }
        let roots = Roots::from_stored(&decode(&stored.unwrap_or_default())?)?;
        Ok(Self(watch::Sender::new(Arc::new(roots))))
    }

    /// Activates the stored roots if another replica has rotated them.
    pub(crate) async fn reload(&self, store: &DynStore) -> Result<(), CaError> {
        let before = self.roots();
        let stored = store.entry(Kind::Authority, ENTRY_ID).await?;
        let roots = Roots::from_stored(&decode(&stored.unwrap_or_default())?)?;
        self.0.send_if_modified(|active| {
            // A rotation in this process during the read is newer than what was read.
            let is_new =
                Arc::ptr_eq(active, &before) && !active.certificates().eq(roots.certificates());
            if is_new {
                *active = Arc::new(roots);
            }
            is_new
        });
        Ok(())
    }

    /// Returns the active roots.
    pub(crate) fn roots(&self) -> Arc<Roots> {
        Arc::clone(&self.0.borrow())
    }

    /// Returns a receiver that is notified when the roots change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Roots>> {
        self.0.subscribe()
    }

    /// Performs a rotation step. Fails with [`CaError::Contended`] if the step was already taken.
    pub(crate) async fn rotate(
        &self,
        store: &DynStore,
        step: RotationStep,
        now: SystemTime,
    ) -> Result<(), CaError> {
        let stored = store
            .entry(Kind::Authority, ENTRY_ID)
            .await?
            .unwrap_or_default();
        let StoredRoots { current, next } = decode(&stored)?;
        let row = match (step, next) {
            (RotationStep::Begin, None) => StoredRoots {
                current,
                next: Some(Root::generate(now)?),
            },
            (RotationStep::Finish, Some(current)) => StoredRoots {
                current,
                next: None,
            },
            (RotationStep::Begin, Some(_)) | (RotationStep::Finish, None) => {
                return Err(CaError::Contended);
            }
        };
        let roots = Roots::from_stored(&row)?;
        let row = Some(encode(&row)?);
        if !store
            .replace(Kind::Authority, ENTRY_ID, Some(&stored), row)
            .await?
        {
            return Err(CaError::Contended);
        }
        self.0.send_replace(Arc::new(roots));
        Ok(())
    }
}

fn encode(row: &StoredRoots) -> Result<Vec<u8>, CaError> {
    serde_json::to_vec(row).map_err(|error| CaError::Corrupt(error.to_string()))
}

fn decode(bytes: &[u8]) -> Result<StoredRoots, CaError> {
    serde_json::from_slice(bytes).map_err(|error| CaError::Corrupt(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::MemoryStore;

    /// Checks which roots are trusted and which root signs in each stage.
    #[tokio::test]
    async fn roots_overlap_and_survive_a_restart() {
        let now = telemetry::clock::wall_as_system_time();
        let store = DynStore::new(MemoryStore::new(0));
        let ca = CaManager::open(&store, now).await.unwrap();
        let old = ca.roots().current().pin();
        assert!(ca.roots().next().is_none());

        let twice = async |step| {
            ca.rotate(&store, step, now).await.unwrap();
            let again = ca.rotate(&store, step, now).await;
            assert!(matches!(again, Err(CaError::Contended)), "{again:?}");
        };
        twice(RotationStep::Begin).await;
        let both = CaManager::open(&store, now).await.unwrap().roots();
        assert_eq!(both.certificates().count(), 2);
        assert_eq!(both.current().pin(), old, "existing tokens stay valid");
        let new = both.for_agents().pin();
        assert_ne!(new, old);

        twice(RotationStep::Finish).await;
        let one = CaManager::open(&store, now).await.unwrap().roots();
        assert_eq!(one.certificates().count(), 1);
        assert_eq!((one.current().pin(), one.for_agents().pin()), (new, new));
        assert_eq!(ca.roots().current().pin(), new);
    }
}
