//! The roster of the mesh: enrolment tokens, and the agents (members) that enrolled with them.
//! [`enrolment`] redeems tokens, and [`membership`] handles everything after that.

mod enrolment;
mod membership;

use std::collections::BTreeMap;

use api_types::numbered;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, Store as _, StoreError};

use crate::base::table::read_or_empty;
use crate::base::token_hash;
use crate::identity::ca::IssuedCertificate;

pub(crate) use enrolment::enrol;
pub(crate) use membership::{
    agents_trusting_previous_root, agents_without_root, authenticate, confirm, quarantine, recover,
};

/// How many times an update is attempted if it conflicts with concurrent updates.
const MAX_ATTEMPTS: usize = 8;

/// An agent's name, location and labels. This is the only source of its region and provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Location {
    pub(crate) agent: String,
    /// In lower case, like `provider`, so that names compare without case everywhere.
    #[serde(deserialize_with = "lower_case")]
    pub(crate) region: String,
    #[serde(deserialize_with = "lower_case")]
    pub(crate) provider: String,
    #[serde(default)]
    pub(crate) latitude: Option<f64>,
    #[serde(default)]
    pub(crate) longitude: Option<f64>,
    /// A private agent probes only the monitors that select it by region or label.
    #[serde(default)]
    pub(crate) private: bool,
    /// Labels by which monitors can select the agent.
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
}

impl Location {
    /// The label, with the value `true`, of the agent that runs inside the coordinator.
    pub(crate) const LOCAL_LABEL: &str = "local_agent";
    /// The name of that agent.
    pub(crate) const LOCAL_AGENT: &str = "local";

    /// Returns whether this is the agent that runs inside the coordinator.
    pub(crate) fn is_local(&self) -> bool {
        self.agent == Self::LOCAL_AGENT && self.labels.contains_key(Self::LOCAL_LABEL)
    }
}

/// Reads a name in lower case. Release 0.1.0 stored names as they were typed.
fn lower_case<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    String::deserialize(deserializer).map(|name| name.to_ascii_lowercase())
}

/// An enrolled agent, as it is stored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Member {
    #[serde(rename = "place")]
    pub(crate) location: Location,
    /// The hash of the agent's public key. Revocation applies to the key, not to one certificate.
    pub(crate) key_sha256: String,
    pub(crate) enrolled_at_ms: u64,
    /// The generation (sequence number) of the newest certificate issued to the agent.
    pub(crate) generation: u64,
    pub(crate) revoked_at_ms: Option<u64>,
    /// The newest generation that the agent has presented. An older one indicates a copied agent.
    #[serde(default, rename = "seen")]
    pub(crate) newest_generation_seen: u64,
    /// The SHA-256 key hash of the root that signed the certificate that the agent last presented.
    /// The agent is known to trust that root.
    #[serde(default)]
    pub(crate) root: String,
    /// Whether that certificate's chain also included the previous root.
    #[serde(default, rename = "has_former")]
    pub(crate) has_previous_root: bool,
    /// When the agent was locked out because its state directory was copied.
    #[serde(default)]
    pub(crate) locked_at_ms: Option<u64>,
    /// When an operator quarantined the agent, which excludes its results from verdicts.
    #[serde(default)]
    pub(crate) quarantined_at_ms: Option<u64>,
    /// The recent times at which the agent renewed an expired certificate.
    #[serde(default)]
    pub(crate) recovered_at_ms: Vec<u64>,
    /// The generation of the expired certificate that it renewed most recently.
    #[serde(default)]
    pub(crate) recovered_with: Option<u64>,
}

/// An enrolment token, which is stored under the hash of its secret.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct TokenRow {
    #[serde(rename = "place")]
    location: Location,
    expires_at_ms: u64,
    /// Whether the token may replace an enrolled agent of the same name.
    #[serde(default)]
    replace: bool,
    /// The hash of the key that redeemed the token.
    used_by: Option<String>,
    /// The key hash of the agent that this token replaced. An interrupted enrolment may resume only
    /// while that agent is still the enrolled one.
    #[serde(default)]
    replaces: Option<String>,
}

/// Why a token or an agent was rejected. Agents truncate these messages to 300 characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RosterError {
    /// The token never existed or has been deleted.
    #[error("token: is not known to this coordinator; create one with `parallax agents add`")]
    UnknownToken,
    /// The token has expired.
    #[error("token: has expired; create a new one with `parallax agents add`")]
    TokenExpired,
    /// The token was redeemed with a different key.
    #[error(
        "token: was already used by another agent; create a new one with `parallax agents add`"
    )]
    TokenUsed,
    /// The roster has no agent of this name.
    #[error("agent: {0} is not enrolled with this coordinator; enrol it with a new token")]
    NotEnrolled(String),
    /// The agent's key was revoked.
    #[error("agent: {0} was revoked; to restore it, enrol it with a new token")]
    Revoked(String),
    /// The certificate is for a key that has since been replaced.
    #[error("agent: {0} has been enrolled again with a different key")]
    KeyMismatch(String),
    /// Two machines appear to have the agent's state.
    #[error(
        "agent: {0} is locked: it presented an outdated certificate, so its state directory was copied or restored; ensure only one machine has it, then run `parallax agents confirm {0}`"
    )]
    Locked(String),
    /// The agent has renewed an expired certificate too many times.
    #[error(
        "agent: {0} has renewed an expired certificate too often; check that its state directory is preserved, then run `parallax agents confirm {0}`"
    )]
    TooManyRecoveries(String),
    /// Another agent is enrolled under this name.
    #[error("token: agent {0} is already enrolled; revoke it, or create a token with --replace")]
    AlreadyEnrolled(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The update conflicted with concurrent updates of the same entry.
    #[error("storage: too many concurrent changes; try again")]
    Contended,
}

fn encode<T: Serialize>(row: &T) -> Result<Vec<u8>, StoreError> {
    serde_json::to_vec(row).map_err(|_| StoreError::Io("cannot encode a roster entry".to_owned()))
}

fn decode<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> Result<T, StoreError> {
    serde_json::from_slice(bytes)
        .map_err(|_| StoreError::Io("a roster entry is corrupt".to_owned()))
}

/// Returns a name such as `eu-central-hetzner-2` that no agent or token has.
pub(crate) async fn free_name(
    store: &DynStore,
    region: &str,
    provider: &str,
) -> Result<String, StoreError> {
    let tokens = store.entries(Kind::Token).await?.into_iter();
    let tokens = tokens.filter_map(|(_, row)| Some(decode::<TokenRow>(&row).ok()?.location.agent));
    let mut taken = std::collections::BTreeSet::from_iter(tokens);
    taken.extend(
        members(store)
            .await?
            .into_iter()
            .map(|it| it.location.agent),
    );
    // A name has at most 64 characters.
    let base = format!("{region:.28}-{provider:.28}").to_ascii_lowercase();
    let free = numbered(&base).find(|it| !taken.contains(it));
    Ok(free.unwrap_or_default())
}

/// Creates an enrolment token and returns its secret.
pub(crate) async fn create_token(
    store: &DynStore,
    location: Location,
    expires_at_ms: u64,
    replace: bool,
) -> Result<String, StoreError> {
    let secret = token_hash::new_secret().map_err(|error| StoreError::Io(error.to_string()))?;
    let row = TokenRow {
        location,
        expires_at_ms,
        replace,
        used_by: None,
        replaces: None,
    };
    let id = token_hash::hash(&secret);
    store
        .replace(Kind::Token, &id, None, Some(encode(&row)?))
        .await?;
    Ok(secret)
}

/// Formats the token that an agent enrols with. `pin` is the key hash of the mesh's CA.
pub(crate) fn format_token(secret: &str, endpoint: &str, pin: &[u8; 32]) -> String {
    format!("plxj_{secret}@{endpoint}#sha256:{}", hex::encode(pin))
}

/// Returns the agent that an unexpired token would enrol, without redeeming the token.
pub(crate) async fn token_location(
    store: &DynStore,
    secret: &str,
    now_ms: u64,
) -> Result<Location, RosterError> {
    let id = token_hash::hash(secret);
    let stored = read_or_empty(store, Kind::Token.into(), &id).await?;
    let token: TokenRow = decode(&stored.ok_or(RosterError::UnknownToken)?)?;
    if token.expires_at_ms <= now_ms {
        return Err(RosterError::TokenExpired);
    }
    Ok(token.location)
}

/// Returns the member with this name and key, and its stored bytes. Fails if it is revoked or
/// locked.
pub(crate) async fn active_member(
    store: &DynStore,
    agent: &str,
    key_sha256: &[u8; 32],
) -> Result<(Member, Vec<u8>), RosterError> {
    let stored = read_or_empty(store, Kind::Agent.into(), agent).await?;
    let stored = stored.ok_or_else(|| RosterError::NotEnrolled(agent.to_owned()))?;
    let member: Member = decode(&stored)?;
    if member.key_sha256 != hex::encode(key_sha256) {
        return Err(RosterError::KeyMismatch(agent.to_owned()));
    }
    if member.revoked_at_ms.is_some() {
        return Err(RosterError::Revoked(agent.to_owned()));
    }
    if member.locked_at_ms.is_some() {
        return Err(RosterError::Locked(agent.to_owned()));
    }
    Ok((member, stored))
}

/// Returns the member with this name, even if it is revoked or locked.
pub(crate) async fn find(store: &DynStore, agent: &str) -> Result<Option<Member>, StoreError> {
    let stored = read_or_empty(store, Kind::Agent.into(), agent).await?;
    stored.as_deref().map(decode).transpose()
}

/// Returns all members whose rows are readable, sorted by name.
pub(crate) async fn members(store: &DynStore) -> Result<Vec<Member>, StoreError> {
    let entries = store.entries(Kind::Agent).await?;
    Ok(entries
        .iter()
        .filter_map(|(_, bytes)| decode(bytes).ok())
        .collect())
}

/// Returns whether a member's stored row can be decoded.
pub(crate) fn is_readable(bytes: &[u8]) -> bool {
    decode::<Member>(bytes).is_ok()
}

/// Increments a member's generation after a renewal. The new certificate must be for the member's
/// existing key.
pub(crate) async fn record_renewal(
    store: &DynStore,
    mut member: Member,
    stored: Vec<u8>,
    issued: &IssuedCertificate,
) -> Result<Member, RosterError> {
    let agent = member.location.agent.clone();
    if member.key_sha256 != hex::encode(issued.key_sha256) {
        return Err(RosterError::KeyMismatch(agent));
    }
    member.generation = member.generation.saturating_add(1);
    let new = Some(encode(&member)?);
    if store
        .replace(Kind::Agent, &agent, Some(&stored), new)
        .await?
    {
        return Ok(member);
    }
    Err(RosterError::Contended)
}

/// Revokes an agent and deletes all of its enrolment tokens. Returns whether the agent or any token
/// existed.
pub(crate) async fn revoke(
    store: &DynStore,
    agent: &str,
    now_ms: u64,
) -> Result<bool, RosterError> {
    let mut found = false;
    for (id, stored) in store.entries(Kind::Token).await? {
        if decode::<TokenRow>(&stored).is_ok_and(|token| token.location.agent == agent) {
            found |= store.replace(Kind::Token, &id, Some(&stored), None).await?;
        }
    }
    // An unreadable row cannot be marked, and an agent without a row is rejected too.
    found |= delete_if_unreadable(store, agent).await?;
    let revoked = update_member(store, agent, |member| {
        member.revoked_at_ms.get_or_insert(now_ms);
    });
    Ok(revoked.await? || found)
}

/// Deletes a member's row if it cannot be decoded. Returns whether it did.
pub(crate) async fn delete_if_unreadable(
    store: &DynStore,
    agent: &str,
) -> Result<bool, StoreError> {
    match read_or_empty(store, Kind::Agent.into(), agent).await? {
        Some(stored) if !is_readable(&stored) => {
            store.replace(Kind::Agent, agent, Some(&stored), None).await
        }
        Some(_) | None => Ok(false),
    }
}

/// Applies `change` to a stored member, retrying on conflicts. Returns whether the member exists.
async fn update_member(
    store: &DynStore,
    agent: &str,
    change: impl Fn(&mut Member) + Send,
) -> Result<bool, RosterError> {
    for _ in 0..MAX_ATTEMPTS {
        let Some(stored) = read_or_empty(store, Kind::Agent.into(), agent).await? else {
            return Ok(false);
        };
        let mut member: Member = decode(&stored)?;
        change(&mut member);
        let new = Some(encode(&member)?);
        if store
            .replace(Kind::Agent, agent, Some(&stored), new)
            .await?
        {
            return Ok(true);
        }
    }
    Err(RosterError::Contended)
}

/// Deletes tokens that expired at least a day ago, and unreadable ones.
pub(crate) async fn delete_expired_tokens(store: &DynStore, now_ms: u64) -> Result<(), StoreError> {
    for (id, stored) in store.entries(Kind::Token).await? {
        let token = decode::<TokenRow>(&stored).ok();
        // The delay gives a late agent the error "expired" instead of "unknown".
        if token.is_none_or(|token| token.expires_at_ms + 86_400_000 <= now_ms) {
            store.replace(Kind::Token, &id, Some(&stored), None).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::MemoryStore;

    /// Returns the location of the test agent.
    pub(super) fn location() -> Location {
        Location {
            agent: "eu-1".into(),
            region: "eu".into(),
            provider: "one".into(),
            latitude: None,
            longitude: None,
            private: false,
            labels: BTreeMap::new(),
        }
    }

    fn issued(key: u8) -> IssuedCertificate {
        IssuedCertificate {
            chain: Vec::new(),
            key_sha256: [key; 32],
        }
    }

    async fn token(store: &DynStore, replace: bool) -> String {
        create_token(store, location(), 1000, replace)
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn token_enrols_only_one_key_and_only_before_it_expires() {
        let store = DynStore::new(MemoryStore::new(0));
        let secret = token(&store, false).await;
        let unknown = enrol(&store, "guess", &issued(1), 5).await;
        assert_eq!(unknown, Err(RosterError::UnknownToken));
        assert_eq!(
            token_location(&store, &secret, 999).await.unwrap(),
            location()
        );
        let late = enrol(&store, &secret, &issued(1), 1000).await;
        assert_eq!(late, Err(RosterError::TokenExpired));
        let first = enrol(&store, &secret, &issued(1), 10).await.unwrap();
        let again = enrol(&store, &secret, &issued(1), 20).await.unwrap();
        assert_eq!(first, again, "a retry returns the same member");
        let thief = enrol(&store, &secret, &issued(2), 30).await;
        assert_eq!(thief, Err(RosterError::TokenUsed));
        assert!(active_member(&store, "eu-1", &[1; 32]).await.is_ok());
        delete_expired_tokens(&store, 86_400_999).await.unwrap();
        assert_eq!(
            token_location(&store, &secret, 2000).await,
            Err(RosterError::TokenExpired)
        );
        delete_expired_tokens(&store, 86_401_000).await.unwrap();
        assert_eq!(
            token_location(&store, &secret, 2000).await,
            Err(RosterError::UnknownToken)
        );
    }

    #[test]
    fn stored_regions_and_providers_are_read_in_lower_case() {
        let stored = br#"{"place":{"agent":"EU-1","region":"EU","provider":"Hetzner"},
            "key_sha256":"00","enrolled_at_ms":1,"generation":0,"revoked_at_ms":null}"#;
        let Location {
            agent,
            region,
            provider,
            ..
        } = decode::<Member>(stored).unwrap().location;
        assert_eq!([agent, region, provider], ["EU-1", "eu", "hetzner"]);
    }

    #[tokio::test]
    async fn only_a_replacement_token_enrols_an_existing_name() {
        let store = DynStore::new(MemoryStore::new(0));
        let (one, two) = (token(&store, false).await, token(&store, false).await);
        enrol(&store, &one, &issued(1), 10).await.unwrap();
        let taken = enrol(&store, &two, &issued(2), 10).await;
        assert_eq!(taken, Err(RosterError::AlreadyEnrolled("eu-1".into())));
        let three = token(&store, true).await;
        enrol(&store, &three, &issued(3), 10).await.unwrap();
        // The replaced agent cannot regain the name with its old token.
        let back = enrol(&store, &one, &issued(1), 20).await;
        assert_eq!(back, Err(RosterError::AlreadyEnrolled("eu-1".into())));
        assert!(active_member(&store, "eu-1", &[3; 32]).await.is_ok());
    }

    #[tokio::test]
    async fn member_is_identified_by_its_key_until_it_is_revoked() {
        let store = DynStore::new(MemoryStore::new(0));
        let (secret, spare) = (token(&store, false).await, token(&store, true).await);
        enrol(&store, &secret, &issued(1), 10).await.unwrap();
        let other = active_member(&store, "eu-1", &[2; 32]).await;
        assert_eq!(other.unwrap_err(), RosterError::KeyMismatch("eu-1".into()));
        let stored = active_member(&store, "eu-1", &[1; 32]).await.unwrap();
        let newer = record_renewal(&store, stored.0.clone(), stored.1.clone(), &issued(1))
            .await
            .unwrap();
        assert_eq!(newer.generation, 1);
        let key = record_renewal(&store, stored.0, stored.1, &issued(2)).await;
        assert_eq!(key, Err(RosterError::KeyMismatch("eu-1".into())));

        assert!(revoke(&store, "eu-1", 50).await.unwrap());
        let revoked = RosterError::Revoked("eu-1".into());
        assert_eq!(
            active_member(&store, "eu-1", &[1; 32]).await.unwrap_err(),
            revoked
        );
        for old in [secret, spare] {
            let back = enrol(&store, &old, &issued(1), 60).await;
            assert_eq!(
                back,
                Err(RosterError::UnknownToken),
                "its tokens are deleted"
            );
        }
        let new = token(&store, false).await;
        let back = enrol(&store, &new, &issued(1), 60).await;
        assert_eq!(back, Err(revoked), "its key stays revoked");
        assert!(enrol(&store, &new, &issued(4), 60).await.is_ok());
        assert!(!revoke(&store, "us-1", 50).await.unwrap());
        assert_eq!(members(&store).await.unwrap().len(), 1);
    }
}
