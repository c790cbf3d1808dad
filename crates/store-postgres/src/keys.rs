//! The master keys that a replica holds, and the record of which ones the database uses.

use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use store::StoreError;
use vault::{Key, Keyring};

use crate::sql::{Columns as _, Statement, sql};
use crate::{OpenError, PostgresStore};

/// The value of `schema_info.key_id`. A release that cannot rotate keys takes the value of a
/// rotation for an unknown key, and does not start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyState<'a> {
    /// The ID of the key that encrypts new values.
    pub(crate) current: &'a str,
    /// During a rotation, the ID of the key that still encrypts some values.
    pub(crate) previous: Option<&'a str>,
}

impl<'a> KeyState<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let both = text.split_once(" replacing ");
        Self {
            current: both.map_or(text, |(current, _)| current),
            previous: both.map(|(_, previous)| previous),
        }
    }
}

impl fmt::Display for KeyState<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.previous {
            Some(previous) => write!(f, "{} replacing {previous}", self.current),
            None => f.write_str(self.current),
        }
    }
}

/// One master key, or two that can both decrypt. The database decides which of them encrypts.
pub(crate) struct Keys {
    first: Keyring,
    next: Option<Keyring>,
    uses_next: AtomicBool,
}

impl Keys {
    pub(crate) fn open(first: &Path, next: Option<&Path>) -> Result<Self, OpenError> {
        let ring = |current: &Path, other: Option<&Path>| -> Result<Keyring, OpenError> {
            let ring = Keyring::new(Key::open_given(current)?);
            Ok(match other {
                Some(other) => ring.replacing(Key::open_given(other)?),
                None => ring,
            })
        };
        Ok(Self {
            first: ring(first, next)?,
            next: next.map(|next| ring(next, Some(first))).transpose()?,
            uses_next: AtomicBool::new(false),
        })
    }

    /// Returns the keyring that encrypts with the database's key.
    pub(crate) fn ring(&self) -> &Keyring {
        let uses_next = self.uses_next.load(Ordering::Relaxed);
        (self.next.as_ref().filter(|_| uses_next)).unwrap_or(&self.first)
    }

    /// Returns the IDs of the first key, and of the next one if there is one.
    pub(crate) fn ids(&self) -> Vec<String> {
        let rings = std::iter::once(&self.first).chain(&self.next);
        rings.map(|ring| ring.id().to_string()).collect()
    }

    /// Selects the key for encryption from the value of `schema_info.key_id`. Fails if the database
    /// needs a key that is missing.
    pub(crate) fn follow(&self, stored: &str) -> Result<(), OpenError> {
        self.uses_next
            .store(self.index_for(stored)? > 0, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the position in [`Self::ids`] of the key that [`Self::follow`] would select.
    fn index_for(&self, stored: &str) -> Result<usize, OpenError> {
        let (state, ids) = (KeyState::parse(stored), self.ids());
        let index = |id: &str| ids.iter().position(|it| it == id);
        let has_previous = state.previous.is_none_or(|id| index(id).is_some());
        let Some(current) = index(state.current).filter(|_| has_previous) else {
            let given = ids.join(" and ");
            return Err(match state.previous {
                Some(_) => OpenError::UnfinishedRotation {
                    given,
                    needed: stored.to_owned(),
                },
                None => OpenError::OtherKey {
                    given,
                    needed: stored.to_owned(),
                },
            });
        };
        Ok(current)
    }

    /// Returns the statements that record the keys of a replica that has just joined, for
    /// [`replicas_without`]. The records are counters, whose value is the replica's incarnation.
    pub(crate) fn record<'a>(&self, replica: &'a str) -> Vec<Statement<'a>> {
        let expired = sql(
            "DELETE FROM parallax.counters WHERE name IN (
                 SELECT name FROM parallax.counters
                 WHERE name LIKE 'key %' AND value NOT IN (SELECT incarnation FROM parallax.replicas)
                 FOR UPDATE SKIP LOCKED)",
        );
        let insert = sql(
            "INSERT INTO parallax.counters SELECT DISTINCT 'key ' || held || ' of ' || incarnation, incarnation
             FROM parallax.replicas, unnest($2) AS held WHERE id = $1 ON CONFLICT DO NOTHING",
        );
        vec![expired, insert.bind(replica).bind_all(self.ids())]
    }
}

/// Decrypts a stored value. A corrupt one reads as empty, so that its reader treats it like any other
/// value that it cannot decode, and can still replace or delete it.
pub(crate) async fn decrypt(
    store: &PostgresStore,
    context: &[u8],
    sealed: &[u8],
) -> Result<Vec<u8>, StoreError> {
    let keys = &store.shared.keys;
    if let Ok(plain) = keys.ring().open(context, sealed) {
        return Ok(plain);
    }
    // A replica that missed a rotation must not take every value for corrupt.
    let rows = Box::pin(store.read(sql("SELECT key_id FROM parallax.schema_info"))).await?;
    keys.index_for(rows.column(0)?)
        .map_err(StoreError::permanent)?;
    Ok(Vec::new())
}

/// Returns a statement that selects the IDs of the live replicas that do not hold a key.
pub(crate) fn replicas_without(key: &str) -> Statement<'_> {
    let select = sql(
        "SELECT id FROM parallax.replicas WHERE expires_us > parallax.now_us() AND NOT EXISTS (
             SELECT FROM parallax.counters WHERE name = 'key ' || $1 || ' of ' || incarnation
         ) ORDER BY id",
    );
    select.bind(key)
}
