//! The life cycle of an enrolled agent: certificate tracking, copy detection and quarantine.
//!
//! A copy of an agent's state directory contains its key and a certificate. Certificates are
//! numbered by generation, and an agent never returns to an older one than it has presented. An
//! older certificate therefore means that two copies of the state exist. The coordinator cannot
//! tell which is legitimate, so it locks out both until an operator confirms the agent. Merely
//! issuing a newer certificate proves nothing, because the response may have been lost.

use store::{DynStore, Kind, Store as _, StoreError};

use super::{Member, RosterError, TokenRow, active_member, decode, find, members, update_member};
use crate::identity::tls::AgentCertificate;

/// How many times a member may renew an expired certificate within [`RECOVERY_WINDOW_MS`].
const MAX_RECOVERIES: usize = 10;
/// One week.
const RECOVERY_WINDOW_MS: u64 = 7 * 24 * 3600 * 1000;

/// Authenticates a certificate and records its generation and root. Locks the member if the
/// generation is older than one already seen. Returns the member and its stored bytes.
pub(crate) async fn authenticate(
    store: &DynStore,
    certificate: &AgentCertificate,
    now_ms: u64,
) -> Result<(Member, Vec<u8>), RosterError> {
    let (agent, key) = &certificate.agent;
    let active = active_member(store, agent, key).await?;
    let root = certificate.root.map(hex::encode).unwrap_or_default();
    let is_same_root =
        active.0.root == root && active.0.has_previous_root == certificate.has_previous_root;
    if active.0.newest_generation_seen == certificate.generation && is_same_root {
        return Ok(active);
    }
    let record_certificate = |member: &mut Member| {
        if certificate.generation < member.newest_generation_seen {
            member.locked_at_ms.get_or_insert(now_ms);
            return;
        }
        member.newest_generation_seen = certificate.generation;
        member.root.clone_from(&root);
        member.has_previous_root = certificate.has_previous_root;
        // If the store was restored from a backup, the agent's generation is ahead of the stored
        // one.
        member.generation = member.generation.max(certificate.generation);
    };
    match update_member(store, agent, record_certificate).await {
        // A full disk must not lock agents out. The write is retried when the agent next
        // authenticates.
        Err(RosterError::Store(error))
            if certificate.generation >= active.0.newest_generation_seen =>
        {
            tracing::warn!(%agent, %error, "cannot store which certificate the agent presented");
            let (mut member, before) = active;
            record_certificate(&mut member);
            Ok((member, before))
        }
        changed => {
            changed?;
            active_member(store, agent, key).await
        }
    }
}

/// Counts the renewal of the expired certificate that the member has just presented, and enforces
/// the limit. Retries with the same certificate are not counted, because a response may be lost.
pub(crate) fn recover(member: &mut Member, now_ms: u64) -> Result<(), RosterError> {
    if member.recovered_with == Some(member.newest_generation_seen) {
        return Ok(());
    }
    let recovered = &mut member.recovered_at_ms;
    recovered.retain(|at| now_ms.saturating_sub(*at) < RECOVERY_WINDOW_MS);
    if recovered.len() >= MAX_RECOVERIES {
        return Err(RosterError::TooManyRecoveries(
            member.location.agent.clone(),
        ));
    }
    recovered.push(now_ms);
    member.recovered_with = Some(member.newest_generation_seen);
    Ok(())
}

/// Fails if the agent is revoked. Only a new token can restore a revoked agent.
async fn ensure_not_revoked(store: &DynStore, agent: &str) -> Result<(), RosterError> {
    let member = find(store, agent).await?;
    if member.is_some_and(|member| member.revoked_at_ms.is_some()) {
        return Err(RosterError::Revoked(agent.to_owned()));
    }
    Ok(())
}

/// Quarantines a member, which keeps probing but no longer counts towards verdicts. Returns whether
/// the member exists.
pub(crate) async fn quarantine(
    store: &DynStore,
    agent: &str,
    now_ms: u64,
) -> Result<bool, RosterError> {
    ensure_not_revoked(store, agent).await?;
    let quarantined = update_member(store, agent, |member| {
        member.quarantined_at_ms.get_or_insert(now_ms);
    });
    quarantined.await
}

/// Clears a member's lock, quarantine and recovery count after an operator has checked it. The next
/// certificate that it presents is accepted. Returns whether the member exists.
pub(crate) async fn confirm(store: &DynStore, agent: &str) -> Result<bool, RosterError> {
    ensure_not_revoked(store, agent).await?;
    let confirmed = update_member(store, agent, |member| {
        member.locked_at_ms = None;
        member.quarantined_at_ms = None;
        member.recovered_at_ms.clear();
        member.recovered_with = None;
        member.newest_generation_seen = 0;
    });
    confirmed.await
}

/// Returns the agents that would be locked out if only `root` were trusted: members that have not
/// presented a certificate signed by it, and agents with an unused token, which pins the old root.
pub(crate) async fn agents_without_root(
    store: &DynStore,
    root: &[u8; 32],
    now_ms: u64,
) -> Result<Vec<String>, StoreError> {
    let root = hex::encode(root);
    let members = members(store).await?.into_iter();
    let members = members.filter(|member| member.revoked_at_ms.is_none() && member.root != root);
    let mut lacking: Vec<String> = members.map(|member| member.location.agent).collect();
    for (_, stored) in store.entries(Kind::Token).await? {
        if let Ok(token) = decode::<TokenRow>(&stored)
            && token.used_by.is_none()
            && token.expires_at_ms > now_ms
        {
            lacking.push(token.location.agent);
        }
    }
    lacking.sort_unstable();
    lacking.dedup();
    Ok(lacking)
}

/// Returns the members that still trust the previous root, according to their last certificate
/// chain.
pub(crate) async fn agents_trusting_previous_root(
    store: &DynStore,
) -> Result<Vec<String>, StoreError> {
    let members = members(store).await?.into_iter();
    let trusting =
        members.filter(|member| member.revoked_at_ms.is_none() && member.has_previous_root);
    Ok(trusting.map(|member| member.location.agent).collect())
}

#[cfg(test)]
mod tests {
    use super::super::tests::location;
    use super::super::{create_token, enrol, record_renewal, revoke};
    use super::*;
    use crate::identity::ca::IssuedCertificate;
    use crate::identity::tls::Streams;
    use store::MemoryStore;

    const KEY: [u8; 32] = [1; 32];
    const LOCKED_AT: u64 = 77;

    fn issued() -> IssuedCertificate {
        IssuedCertificate {
            chain: Vec::new(),
            key_sha256: KEY,
        }
    }

    fn presented(generation: u64) -> AgentCertificate {
        AgentCertificate {
            agent: ("eu-1".into(), KEY),
            generation,
            root: Some([7; 32]),
            has_previous_root: false,
            expires_at: jiff::Timestamp::MAX,
            address: None,
            streams: Streams::default(),
        }
    }

    async fn enrolled() -> DynStore {
        enrolled_in(MemoryStore::new(0)).await
    }

    async fn enrolled_in(memory: MemoryStore) -> DynStore {
        let store = DynStore::new(memory);
        let token = create_token(&store, location(), 1000, false).await.unwrap();
        enrol(&store, &token, &issued(), 10).await.unwrap();
        store
    }

    async fn renew(store: &DynStore, with: u64) -> Result<u64, RosterError> {
        let active = authenticate(store, &presented(with), LOCKED_AT).await?;
        Ok(record_renewal(store, active.0, active.1, &issued())
            .await?
            .generation)
    }

    #[tokio::test]
    async fn lost_response_does_not_lock_the_agent_but_a_copy_does() {
        let store = enrolled().await;
        assert_eq!(renew(&store, 0).await, Ok(1));
        // The response is lost twice, so the agent still has its first certificate.
        assert_eq!(renew(&store, 0).await, Ok(2));
        assert_eq!(renew(&store, 0).await, Ok(3));
        // Once it has presented generation 3, an older certificate must come from a copy.
        assert!(authenticate(&store, &presented(3), LOCKED_AT).await.is_ok());
        let locked = Err(RosterError::Locked("eu-1".into()));
        assert_eq!(renew(&store, 2).await, locked);
        assert_eq!(renew(&store, 3).await, locked, "both copies are locked out");
        let member = &members(&store).await.unwrap()[0];
        assert_eq!(member.locked_at_ms, Some(LOCKED_AT));

        assert!(confirm(&store, "eu-1").await.unwrap());
        assert_eq!(renew(&store, 2).await, Ok(4), "the confirmed copy works");
        assert!(authenticate(&store, &presented(4), LOCKED_AT).await.is_ok());
        assert_eq!(
            renew(&store, 3).await,
            locked,
            "the other copy locks it again"
        );
        assert!(!confirm(&store, "us-1").await.unwrap());
    }

    #[tokio::test]
    async fn restored_store_continues_from_the_presented_generation() {
        let store = enrolled().await;
        assert_eq!(renew(&store, 40).await, Ok(41));
    }

    /// A newer certificate is accepted even though it cannot be recorded. An older one is not.
    #[tokio::test]
    async fn full_disk_admits_members_and_rejects_copies() {
        let memory = MemoryStore::new(0);
        let store = enrolled_in(memory.clone()).await;
        authenticate(&store, &presented(3), LOCKED_AT)
            .await
            .unwrap();
        memory.set_full(true);
        let (member, _) = authenticate(&store, &presented(4), LOCKED_AT)
            .await
            .unwrap();
        assert_eq!((member.newest_generation_seen, member.generation), (4, 4));
        let copy = authenticate(&store, &presented(2), LOCKED_AT).await;
        assert!(matches!(copy, Err(RosterError::Store(_))), "{copy:?}");
    }

    /// A new token does not unlock a locked key.
    #[tokio::test]
    async fn locked_key_cannot_enrol_again() {
        let store = enrolled().await;
        authenticate(&store, &presented(3), LOCKED_AT)
            .await
            .unwrap();
        assert!(
            authenticate(&store, &presented(2), LOCKED_AT)
                .await
                .is_err()
        );
        let location = members(&store).await.unwrap().remove(0).location;
        let token = create_token(&store, location, 1000, true).await.unwrap();
        let locked = enrol(&store, &token, &issued(), 20).await;
        assert_eq!(locked, Err(RosterError::Locked("eu-1".into())));
        // The token was not used up, so a different key can still redeem it.
        let other = IssuedCertificate {
            key_sha256: [2; 32],
            ..issued()
        };
        assert!(enrol(&store, &token, &other, 30).await.is_ok());
    }

    #[tokio::test]
    async fn limits_renewals_of_expired_certificates() {
        let store = enrolled().await;
        let (mut member, _) = authenticate(&store, &presented(0), 0).await.unwrap();
        for generation in 0..10 {
            member.newest_generation_seen = generation;
            // Two responses are lost, so the agent retries.
            for _ in 0..3 {
                assert_eq!(recover(&mut member, generation), Ok(()));
            }
        }
        assert_eq!(member.recovered_at_ms.len(), 10);
        member.newest_generation_seen = 10;
        let refused = Err(RosterError::TooManyRecoveries("eu-1".into()));
        assert_eq!(recover(&mut member, RECOVERY_WINDOW_MS - 1), refused);
        assert_eq!(
            recover(&mut member, RECOVERY_WINDOW_MS),
            Ok(()),
            "the first has aged out"
        );
    }

    #[tokio::test]
    async fn lists_agents_that_lack_a_root() {
        let store = enrolled().await;
        let lacking = async |root: u8| agents_without_root(&store, &[root; 32], 500).await.unwrap();
        assert_eq!(lacking(7).await, ["eu-1"], "never seen");
        authenticate(&store, &presented(0), 0).await.unwrap();
        assert!(lacking(7).await.is_empty());
        assert_eq!(lacking(8).await, ["eu-1"]);
        let (mut member, _) = authenticate(&store, &presented(0), 0).await.unwrap();
        member.location.agent = "us-1".into();
        create_token(&store, member.location, 501, false)
            .await
            .unwrap();
        assert_eq!(lacking(7).await, ["us-1"], "its token pins the old root");
        revoke(&store, "eu-1", 5).await.unwrap();
        let revoked = Err(RosterError::Revoked("eu-1".into()));
        assert_eq!(confirm(&store, "eu-1").await, revoked);
        assert_eq!(quarantine(&store, "eu-1", 6).await, revoked);
        assert_eq!(lacking(8).await, ["us-1"]);
    }

    #[tokio::test]
    async fn lists_agents_that_trust_the_previous_root_until_they_renew() {
        let store = enrolled().await;
        let present = async |generation, has_previous_root| {
            let certificate = AgentCertificate {
                has_previous_root,
                ..presented(generation)
            };
            authenticate(&store, &certificate, 0).await.unwrap();
            agents_trusting_previous_root(&store).await.unwrap()
        };
        assert_eq!(present(1, true).await, ["eu-1"]);
        // When the disk is full, a renewal reuses the generation.
        assert!(present(1, false).await.is_empty());
        assert_eq!(present(2, true).await, ["eu-1"]);
        revoke(&store, "eu-1", 5).await.unwrap();
        assert!(
            agents_trusting_previous_root(&store)
                .await
                .unwrap()
                .is_empty()
        );
    }
}
