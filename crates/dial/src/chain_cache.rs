//! Remembers the chains that were verified, because a monitored server sends the same one for months.
//!
//! A hit replaces only the verification of the chain. The handshake's signature is always verified,
//! which proves that the server holds the key.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use aws_lc_rs::digest::{Context, SHA256};
use parking_lot::Mutex;

use crate::verify::Verification;

/// The longest time for which a result is used, in seconds.
const MAX_AGE: i64 = 30 * 60;
/// The approximate size of all entries. A usual chain takes about 1.5 KB.
const MAX_BYTES: usize = 16 << 20;
/// The approximate size of an entry without its certificates.
const ENTRY_BYTES: usize = 384;

/// The SHA-256 of a list of byte strings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Digest([u8; 32]);

impl Digest {
    pub(crate) const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) const EMPTY: Self = Self([0; 32]);

    /// Returns the digest of this one and `parts`. Each has a length prefix, so that no other list
    /// has the same.
    pub(crate) fn with<'a>(self, parts: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let (mut context, mut digest) = (Context::new(&SHA256), Self::EMPTY);
        context.update(&self.0);
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        digest.0.copy_from_slice(context.finish().as_ref());
        digest
    }
}

#[derive(Debug)]
struct Entry {
    verification: Arc<Verification>,
    /// When it may be used, in seconds since the Unix epoch. A clock that is set back misses too.
    period: Range<i64>,
}

impl Entry {
    fn bytes(&self) -> usize {
        let certificates = self.verification.chain.iter().map(|it| {
            let texts = it.names.iter().chain([&it.subject, &it.issuer, &it.sha256]);
            let texts = texts.map(|text| size_of::<String>() + text.capacity());
            size_of_val(it) + texts.sum::<usize>()
        });
        ENTRY_BYTES + certificates.sum::<usize>()
    }
}

#[derive(Debug, Default)]
struct Entries {
    by_key: BTreeMap<Digest, Entry>,
    bytes: usize,
}

impl Entries {
    fn remove(&mut self, key: Digest) {
        self.bytes -= self.by_key.remove(&key).map_or(0, |it| it.bytes());
    }

    /// Probes are cyclic, so a full cache that evicted the least recently used entry would never hit.
    fn random_key(&self) -> Option<Digest> {
        let start = Digest(std::array::from_fn(|_| fastrand::u8(..)));
        let mut keys = self.by_key.range(start..).chain(&self.by_key);
        keys.next().map(|(key, _)| *key)
    }
}

/// A bounded cache of successful verifications. The key must cover every input except the time.
#[derive(Debug)]
pub(crate) struct ChainCache {
    entries: Mutex<Entries>,
    max_bytes: usize,
}

impl Default for ChainCache {
    fn default() -> Self {
        Self {
            entries: Mutex::default(),
            max_bytes: MAX_BYTES,
        }
    }
}

impl ChainCache {
    pub(crate) fn get(&self, key: Digest, now: i64) -> Option<Arc<Verification>> {
        let entries = self.entries.lock();
        let entry = entries.by_key.get(&key)?;
        let is_current = entry.period.contains(&now);
        is_current.then(|| Arc::clone(&entry.verification))
    }

    /// Adds a verification that was made at the start of `period`, and may differ at its end.
    pub(crate) fn insert(&self, key: Digest, verification: Arc<Verification>, period: Range<i64>) {
        let entry = Entry {
            verification,
            period: period.start..period.end.min(period.start.saturating_add(MAX_AGE)),
        };
        let mut entries = self.entries.lock();
        entries.remove(key);
        entries.bytes += entry.bytes();
        entries.by_key.insert(key, entry);
        while entries.bytes > self.max_bytes
            && let Some(key) = entries.random_key()
        {
            entries.remove(key);
        }
    }
}

#[cfg(test)]
mod tests;
