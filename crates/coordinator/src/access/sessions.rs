//! The sessions and single-use login links of the web UI.
//!
//! Both are random tokens that stand for an API key or a person. Each request verifies the key or the
//! rules again. Only the hashes of tokens are retained.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use store::{DynStore, SESSIONS, Store as _, StoreError, Transaction};

use super::keys::KeyProof;
use crate::base::token_hash::{self, NoRandomness};

/// How long an unused login link is valid.
const LINK_LIFETIME_MS: u64 = 10 * 60 * 1000;
/// Maximum number of sessions, and of unused links.
const MAX_GRANTS: usize = 1000;

/// How long a session is valid.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lifetime {
    Short,
    /// The person has chosen to stay logged in.
    Long,
}

impl Lifetime {
    pub(crate) const fn as_ms(self) -> u64 {
        match self {
            Self::Short => 12 * 3600 * 1000,
            Self::Long => 30 * 24 * 3600 * 1000,
        }
    }
}

/// The key that a token stands for.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Grant {
    key: KeyProof,
    expires_at_ms: u64,
}

/// Grants, by the hash of their token.
#[derive(Debug, Default)]
struct Grants(BTreeMap<String, Grant>);

impl Grants {
    /// Adds a grant, and returns the hashes of those that expired or were evicted. At the limit,
    /// the key with the most grants loses the one that expires first, so that one key
    /// cannot log the others out.
    fn insert(&mut self, hash: String, grant: Grant, now_ms: u64) -> Vec<String> {
        let expired = self.0.extract_if(.., |_, it| it.expires_at_ms <= now_ms);
        let mut removed: Vec<String> = expired.map(|(hash, _)| hash).collect();
        if self.0.len() >= MAX_GRANTS {
            let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
            for grant in self.0.values() {
                *counts.entry(&grant.key.id).or_default() += 1;
            }
            let evicted = self.0.iter().max_by_key(|(_, grant)| {
                let age = std::cmp::Reverse(grant.expires_at_ms);
                (counts.get(grant.key.id.as_str()), age)
            });
            if let Some(hash) = evicted.map(|(hash, _)| hash.clone()) {
                self.0.remove(&hash);
                removed.push(hash);
            }
        }
        self.0.insert(hash, grant);
        removed
    }
}

/// The current sessions and unused links. Sessions survive a restart, and links do not.
#[derive(Debug)]
pub(crate) struct Sessions {
    store: DynStore,
    sessions: Mutex<Grants>,
    links: Mutex<Grants>,
    /// The hashes of ended sessions that are still in the store.
    ended: Mutex<BTreeSet<String>>,
}

impl Sessions {
    /// Loads the stored sessions.
    pub(crate) async fn load(store: DynStore, now_ms: u64) -> Result<Self, StoreError> {
        let (mut sessions, mut ended) = (Grants::default(), BTreeSet::new());
        for (hash, row) in store.entries_page(SESSIONS, "", None, usize::MAX).await? {
            match serde_json::from_slice(&row) {
                Ok(grant) => ended.extend(sessions.insert(hash, grant, now_ms)),
                Err(_) => ended.extend([hash]),
            }
        }
        Ok(Self {
            store,
            sessions: Mutex::new(sessions),
            links: Mutex::default(),
            ended: Mutex::new(ended),
        })
    }

    /// Creates a login link. Returns its token and its expiry time.
    pub(crate) fn create_link(
        &self,
        key: KeyProof,
        now_ms: u64,
    ) -> Result<(String, u64), NoRandomness> {
        let token = token_hash::new_secret()?;
        let expires_at_ms = now_ms.saturating_add(LINK_LIFETIME_MS);
        let (hash, grant) = (token_hash::hash(&token), Grant { key, expires_at_ms });
        self.links.lock().insert(hash, grant, now_ms);
        Ok((token, expires_at_ms))
    }

    /// Uses up a login link. Returns its key, or `None` if the link is unknown, used or expired.
    pub(crate) fn redeem_link(&self, token: &str, now_ms: u64) -> Option<KeyProof> {
        let grant = self.links.lock().0.remove(&token_hash::hash(token))?;
        (now_ms < grant.expires_at_ms).then_some(grant.key)
    }

    /// Starts a session and returns its token.
    ///
    /// If the store rejects the write, the session lasts only until the coordinator exits, so that
    /// operators can still log in when the disk is full.
    pub(crate) async fn start(
        &self,
        key: KeyProof,
        lifetime: Lifetime,
        now_ms: u64,
    ) -> Result<String, NoRandomness> {
        let token = token_hash::new_secret()?;
        let expires_at_ms = now_ms.saturating_add(lifetime.as_ms());
        let (hash, grant) = (token_hash::hash(&token), Grant { key, expires_at_ms });
        // Serialization fails only for a map with non-string keys.
        let row = serde_json::to_vec(&grant).unwrap_or_default();
        let write = Transaction::new().put(SESSIONS, hash.clone(), row);
        if let Err(error) = self.store.commit(write).await {
            tracing::warn!(%error, "a web session could not be stored; it ends at the next restart");
        }
        let removed = self.sessions.lock().insert(hash, grant, now_ms);
        self.delete(removed).await;
        Ok(token)
    }

    /// Returns the key of a session, or `None` if the session is unknown or has ended.
    pub(crate) fn find(&self, token: &str, now_ms: u64) -> Option<KeyProof> {
        let sessions = self.sessions.lock();
        let grant = sessions.0.get(&token_hash::hash(token))?;
        (now_ms < grant.expires_at_ms).then(|| grant.key.clone())
    }

    /// Ends a session, if it exists.
    pub(crate) async fn end(&self, token: &str) {
        let hash = token_hash::hash(token);
        let existed = self.sessions.lock().0.remove(&hash).is_some();
        if existed {
            self.delete(vec![hash]).await;
        }
    }

    /// Retries the deletions that the store rejected earlier.
    pub(crate) async fn retry_deletions(&self) {
        self.delete(Vec::new()).await;
    }

    /// Returns the number of ended sessions that are still in the store.
    pub(crate) fn undeleted(&self) -> usize {
        self.ended.lock().len()
    }

    /// Deletes ended sessions from the store. The next call retries a rejected deletion.
    async fn delete(&self, hashes: Vec<String>) {
        let pending = {
            let mut ended = self.ended.lock();
            ended.extend(hashes.into_iter().take(MAX_GRANTS));
            // A session that is dropped from this set still expires, and is deleted after a restart.
            while ended.len() > 2 * MAX_GRANTS {
                ended.pop_first();
            }
            ended.clone()
        };
        if pending.is_empty() {
            return;
        }
        let delete = |write: Transaction, hash: &String| write.delete(SESSIONS, hash.clone());
        let write = pending.iter().fold(Transaction::new(), delete);
        match self.store.commit(write).await {
            Ok(_) => self.ended.lock().retain(|hash| !pending.contains(hash)),
            Err(error) => {
                tracing::warn!(%error, "ended web sessions could not be deleted from the store; retrying");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use store::MemoryStore;

    use super::*;

    fn key(id: &str) -> KeyProof {
        KeyProof::new(id, "secret")
    }

    async fn load(store: &MemoryStore) -> Sessions {
        let store = DynStore::new(store.clone());
        Sessions::load(store, 0).await.unwrap()
    }

    #[tokio::test]
    async fn link_works_once_within_ten_minutes() {
        let sessions = load(&MemoryStore::new(1)).await;
        let (token, expiry) = sessions.create_link(key("a"), 0).unwrap();
        assert_eq!(expiry, 600_000);
        assert!(sessions.find(&token, 0).is_none());
        assert_eq!(sessions.redeem_link(&token, 599_999).unwrap().id, "a");
        assert!(sessions.redeem_link(&token, 599_999).is_none());
        let (token, _) = sessions.create_link(key("a"), 0).unwrap();
        assert!(sessions.redeem_link(&token, 600_000).is_none());
    }

    #[tokio::test]
    async fn session_lasts_twelve_hours_and_is_stored_as_a_hash() {
        let store = MemoryStore::new(1);
        let token = load(&store)
            .await
            .start(key("a"), Lifetime::Short, 0)
            .await
            .unwrap();
        let rows = store.entries_page(SESSIONS, "", None, 10).await.unwrap();
        assert_eq!(rows[0].0, token_hash::hash(&token));
        assert!(!String::from_utf8_lossy(&rows[0].1).contains(&token));

        let sessions = load(&store).await;
        assert!(sessions.find(&token, 43_199_999).is_some());
        assert!(sessions.find(&token, 43_200_000).is_none());
        sessions
            .start(key("a"), Lifetime::Short, 43_200_000)
            .await
            .unwrap();
        assert!(load(&store).await.find(&token, 0).is_none());
    }

    #[test]
    fn evicts_the_oldest_grant_of_the_key_with_the_most() {
        let mut grants = Grants::default();
        let mut insert = |n: usize, id: &str| {
            let grant = Grant {
                key: key(id),
                expires_at_ms: 1 + n as u64,
            };
            grants.insert(n.to_string(), grant, 0)
        };
        insert(0, "person");
        for n in 1..MAX_GRANTS {
            assert!(insert(n, "script").is_empty());
        }
        assert_eq!(insert(MAX_GRANTS, "script"), ["1"]);
        assert_eq!(grants.0.len(), MAX_GRANTS);
    }

    #[tokio::test]
    async fn long_session_lasts_thirty_days() {
        let store = MemoryStore::new(1);
        let token = load(&store).await.start(key("a"), Lifetime::Long, 0).await;
        let (token, sessions) = (token.unwrap(), load(&store).await);
        assert!(sessions.find(&token, 2_591_999_999).is_some());
        assert!(sessions.find(&token, 2_592_000_000).is_none());
    }
}
