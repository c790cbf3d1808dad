//! The stored form of an API key: its scopes, its expiry and the hash of its secret.

use std::collections::BTreeSet;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use serde::{Deserialize, Deserializer, Serialize};
use store::StoreError;

use super::invitation::Invitation;
use super::scope::Scope;
use crate::base::clock::unix_ms;
use crate::base::token_hash;

/// An API key as it is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    pub(crate) name: String,
    /// Earlier releases stored a single `scope`.
    #[serde(alias = "scope", deserialize_with = "one_or_more")]
    pub(crate) scopes: BTreeSet<Scope>,
    /// The monitors that the key is restricted to. `None` means no restriction.
    #[serde(default)]
    pub(crate) monitors: Option<BTreeSet<String>>,
    pub(crate) secret_sha256: String,
    /// The secret that was in use before the last rotation.
    #[serde(default)]
    pub(crate) previous: Option<PreviousSecret>,
    pub(crate) created_at_ms: u64,
    #[serde(default)]
    pub(crate) expires_at_ms: Option<u64>,
    /// Updated only periodically.
    #[serde(default)]
    pub(crate) last_used_at_ms: Option<u64>,
    /// Set until the invited person accepts the key. A restore deletes the keys that have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) invitation: Option<Box<Invitation>>,
}

/// A secret that was replaced by a rotation and stays valid for an overlap period.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PreviousSecret {
    pub(crate) secret_sha256: String,
    pub(crate) ends_at_ms: u64,
}

fn one_or_more<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeSet<Scope>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Scopes {
        One(Scope),
        Set(BTreeSet<Scope>),
    }
    Ok(match Scopes::deserialize(from)? {
        Scopes::One(scope) => BTreeSet::from([scope]),
        Scopes::Set(scopes) => scopes,
    })
}

/// The ID of a key, and the hash of the secret that a client presented for it. A web session holds
/// this instead of the key, so it stops working when that secret does.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeyProof {
    pub(crate) id: String,
    secret_sha256: String,
    /// Set for a session from single sign-on, which has no key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) person: Option<Box<Person>>,
}

/// A person who has logged in with single sign-on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Person {
    pub(crate) name: String,
    pub(crate) scopes: BTreeSet<Scope>,
    pub(crate) monitors: Option<BTreeSet<String>>,
    /// The version of the settings that granted these permissions.
    pub(crate) settings: String,
}

impl KeyProof {
    pub(crate) fn of_person(id: &str, person: Person) -> Self {
        Self {
            id: id.to_owned(),
            secret_sha256: String::new(),
            person: Some(Box::new(person)),
        }
    }

    pub(crate) fn new(id: &str, secret: &str) -> Self {
        Self {
            id: id.to_owned(),
            secret_sha256: token_hash::hash(secret),
            person: None,
        }
    }

    /// Parses a complete key. Returns `None` if the text does not have the form of a key.
    pub(crate) fn of_key(key: &str) -> Option<Self> {
        super::split_key(key.trim()).map(|(id, secret)| Self::new(id, secret))
    }
}

/// Why a key was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyRejection {
    /// The secret does not match.
    WrongSecret,
    /// The key has expired.
    Expired,
}

impl KeyRecord {
    /// Creates a key that is valid from now on and never expires.
    pub(crate) fn new(name: &str, scopes: impl IntoIterator<Item = Scope>, secret: &str) -> Self {
        Self {
            name: name.to_owned(),
            scopes: scopes.into_iter().collect(),
            monitors: None,
            secret_sha256: token_hash::hash(secret),
            previous: None,
            created_at_ms: unix_ms(telemetry::clock::wall()),
            expires_at_ms: None,
            last_used_at_ms: None,
            invitation: None,
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        serde_json::from_slice(bytes)
            .map_err(|_| StoreError::Io("a stored API key is corrupt".to_owned()))
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, StoreError> {
        let encoded = serde_json::to_vec(self);
        encoded.map_err(|_| StoreError::Io("cannot encode an API key".to_owned()))
    }

    /// Checks that `proof` is of a current secret and that the key has not expired at `now_ms`.
    pub(crate) fn accept(&self, proof: &KeyProof, now_ms: u64) -> Result<(), KeyRejection> {
        let matches = |hash: &str| {
            verify_slices_are_equal(proof.secret_sha256.as_bytes(), hash.as_bytes()).is_ok()
        };
        let previous = self.previous.as_ref();
        let previous = previous.filter(|previous| now_ms < previous.ends_at_ms);
        let is_previous = previous.is_some_and(|last| matches(&last.secret_sha256));
        if !(matches(&self.secret_sha256) || is_previous) {
            return Err(KeyRejection::WrongSecret);
        }
        match self.expires_at_ms {
            Some(expiry) if now_ms >= expiry => Err(KeyRejection::Expired),
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(more: &str) -> KeyRecord {
        let hash = token_hash::hash("new");
        let text =
            format!(r#"{{"name":"ci","secret_sha256":"{hash}","created_at_ms":1000,{more}}}"#);
        KeyRecord::decode(text.as_bytes()).unwrap()
    }

    #[test]
    fn previous_secret_is_valid_until_the_overlap_ends() {
        let mut row = row(r#""scopes":["read","write"],"expires_at_ms":9000"#);
        row.previous = Some(PreviousSecret {
            secret_sha256: token_hash::hash("old"),
            ends_at_ms: 5000,
        });
        assert_eq!(row.accept(&KeyProof::new("id", "old"), 4999), Ok(()));
        assert_eq!(
            row.accept(&KeyProof::new("id", "old"), 5000),
            Err(KeyRejection::WrongSecret)
        );
        assert_eq!(row.accept(&KeyProof::new("id", "new"), 8999), Ok(()));
        assert_eq!(
            row.accept(&KeyProof::new("id", "new"), 9000),
            Err(KeyRejection::Expired)
        );
        assert_eq!(
            row.accept(&KeyProof::new("id", "other"), 9000),
            Err(KeyRejection::WrongSecret)
        );
    }
}
