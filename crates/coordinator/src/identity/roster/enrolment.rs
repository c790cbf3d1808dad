//! Redeems enrolment tokens.

use store::{DynStore, Kind, Store as _};

use super::{Member, RosterError, TokenRow, decode, encode, update_member};
use crate::base::table::read_or_empty;
use crate::base::token_hash;
use crate::identity::ca::IssuedCertificate;

/// Redeems a token for a key and enrols the agent. The same key may repeat the request until the
/// token expires, because the first response may have been lost. A repeat changes nothing.
pub(crate) async fn enrol(
    store: &DynStore,
    secret: &str,
    issued: &IssuedCertificate,
    now_ms: u64,
) -> Result<Member, RosterError> {
    let id = token_hash::hash(secret);
    match redeem(store, &id, &hex::encode(issued.key_sha256), now_ms).await? {
        Redemption::AlreadyMember(member) => Ok(member),
        Redemption::NewMember(member, previous) => {
            store_member(store, &id, member, previous, now_ms).await
        }
    }
}

/// The result of redeeming a token.
#[derive(Debug)]
enum Redemption {
    /// The agent is already enrolled with this key.
    AlreadyMember(Member),
    /// The member to store, and the stored bytes of the member that it replaces.
    NewMember(Member, Option<Vec<u8>>),
}

async fn redeem(
    store: &DynStore,
    id: &str,
    key: &str,
    now_ms: u64,
) -> Result<Redemption, RosterError> {
    let stored = read_or_empty(store, Kind::Token.into(), id).await?;
    let stored = stored.ok_or(RosterError::UnknownToken)?;
    let mut token: TokenRow = decode(&stored)?;
    if token.expires_at_ms <= now_ms {
        return Err(RosterError::TokenExpired);
    }
    let agent = token.location.agent.clone();
    let previous = read_or_empty(store, Kind::Agent.into(), &agent).await?;
    let member: Option<Member> = previous.as_deref().map(decode).transpose()?;
    if let Some(member) = &member
        && member.key_sha256 == key
    {
        // A revoked or locked key is rejected with any token.
        return match (member.revoked_at_ms, member.locked_at_ms) {
            (Some(_), _) => Err(RosterError::Revoked(agent)),
            (None, Some(_)) => Err(RosterError::Locked(agent)),
            (None, None) => Ok(Redemption::AlreadyMember(member.clone())),
        };
    }
    if token.used_by.as_ref().is_some_and(|used_by| used_by != key) {
        return Err(RosterError::TokenUsed);
    }
    let current_key = member.filter(|member| member.revoked_at_ms.is_none());
    let current_key = current_key.map(|member| member.key_sha256);
    // A used token cannot take the name back from an agent that has enrolled since.
    let may_proceed = token.used_by.is_none() || token.replaces == current_key;
    if current_key.is_some() && !(token.replace && may_proceed) {
        return Err(RosterError::AlreadyEnrolled(agent));
    }
    if token.used_by.is_none() {
        token.used_by = Some(key.to_owned());
        token.replaces = current_key;
        let used = Some(encode(&token)?);
        if !store.replace(Kind::Token, id, Some(&stored), used).await? {
            return Err(RosterError::Contended);
        }
    }
    let member = Member {
        location: token.location,
        key_sha256: key.to_owned(),
        enrolled_at_ms: now_ms,
        generation: 0,
        revoked_at_ms: None,
        newest_generation_seen: 0,
        root: String::new(),
        has_previous_root: false,
        locked_at_ms: None,
        quarantined_at_ms: None,
        recovered_at_ms: Vec::new(),
        recovered_with: None,
    };
    Ok(Redemption::NewMember(member, previous))
}

async fn store_member(
    store: &DynStore,
    token: &str,
    member: Member,
    previous: Option<Vec<u8>>,
    now_ms: u64,
) -> Result<Member, RosterError> {
    let agent = member.location.agent.clone();
    let new = Some(encode(&member)?);
    let enrolled = store.replace(Kind::Agent, &agent, previous.as_deref(), new);
    if !enrolled.await? {
        return Err(RosterError::Contended);
    }
    // A concurrent revocation deletes the tokens first, and may have missed the new member.
    if read_or_empty(store, Kind::Token.into(), token)
        .await?
        .is_none()
    {
        let revoked = update_member(store, &agent, |stored| {
            if stored.key_sha256 == member.key_sha256 {
                stored.revoked_at_ms.get_or_insert(now_ms);
            }
        });
        revoked.await?;
        return Err(RosterError::Revoked(agent));
    }
    Ok(member)
}

#[cfg(test)]
mod tests {
    use super::super::tests::location;
    use super::super::{active_member, create_token, revoke};
    use super::*;
    use store::MemoryStore;

    /// The coordinator was killed or the agent disconnected between the two writes.
    #[tokio::test]
    async fn resumes_an_interrupted_enrolment() {
        let store = DynStore::new(MemoryStore::new(0));
        let mut token = create_token(&store, location(), 1000, false).await.unwrap();
        for key in [1, 2] {
            let id = token_hash::hash(&token);
            let redemption = redeem(&store, &id, &hex::encode([key; 32]), 10).await;
            assert!(
                matches!(redemption, Ok(Redemption::NewMember(..))),
                "{redemption:?}"
            );
            let redemption = redeem(&store, &id, &hex::encode([key; 32]), 11).await;
            let Ok(Redemption::NewMember(new, previous)) = redemption else {
                panic!("{redemption:?}");
            };
            store_member(&store, &id, new, previous, 11).await.unwrap();
            // The next iteration replaces this agent.
            token = create_token(&store, location(), 1000, true).await.unwrap();
        }
        assert!(active_member(&store, "eu-1", &[2; 32]).await.is_ok());
    }

    /// A revocation during enrolment takes effect, whichever write comes first.
    #[tokio::test]
    async fn revocation_during_enrolment_takes_effect() {
        let store = DynStore::new(MemoryStore::new(0));
        let token = create_token(&store, location(), 1000, false).await.unwrap();
        let id = token_hash::hash(&token);
        let redemption = redeem(&store, &id, &hex::encode([1; 32]), 10)
            .await
            .unwrap();
        let Redemption::NewMember(new, previous) = redemption else {
            panic!("{redemption:?}");
        };
        assert!(revoke(&store, "eu-1", 11).await.unwrap());
        let result = store_member(&store, &id, new, previous, 10).await;
        let revoked = RosterError::Revoked("eu-1".into());
        assert_eq!(result, Err(revoked.clone()));
        let stored = active_member(&store, "eu-1", &[1; 32]).await;
        assert_eq!(stored.unwrap_err(), revoked);
    }
}
