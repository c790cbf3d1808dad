//! Tracks the tool lists of targets, which the protocol calls surfaces. The agent reports a list's
//! fingerprint when it changes, and uploads the list itself on request.
//!
//! Each list is compared with the previous one by a keyed hash. Only a list that differs is
//! converted to canonical form, which is far more expensive.

mod cache;
mod sessions;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use contract::{Surface, ToolListError};
use mcp::{ListWait, Listing};
use rpc::{limits, v1};
use tokio::sync::Semaphore;

use cache::Cache;
use sessions::Sessions;

/// Limits how many large lists are converted at once. Each conversion occupies a thread with its own
/// heap, and an agent that has just started converts the list of every monitor.
static CONVERSIONS: Semaphore = Semaphore::const_new(2);
/// Lists up to about this size are converted in the probe's task. On a busy machine, waiting for
/// another thread takes longer than converting them, and results would queue outside the spool.
const SMALL_LIST_BYTES: usize = 16 * 1024;

/// How a probe's tool list compares with the previous one.
#[derive(Debug)]
pub(crate) enum ListChange {
    /// The list is identical to the previous probe's.
    Unchanged,
    /// The list differs. Holds its raw hash and its canonical form.
    Changed(u64, Result<CanonicalList, ToolListError>),
}

/// A tool list in canonical form.
#[derive(Debug)]
pub(crate) struct CanonicalList {
    fingerprint: Vec<u8>,
    tools: u32,
    compressed: Vec<u8>,
}

/// Compares the tool list of one probe with the previous one.
#[derive(Debug)]
pub(crate) struct ListComparer {
    hasher: RandomState,
    last: Option<u64>,
}

impl ListComparer {
    /// Compares `listing` with the previous list. Returns `None` if the probe has no list.
    pub(crate) async fn compare(self, listing: Option<Listing>) -> Option<ListChange> {
        let listing = listing?;
        let raw_hash = match &listing {
            Listing::TooLarge => self.hasher.hash_one(()),
            Listing::Whole {
                tools,
                instructions,
            } => self.hasher.hash_one((tools, instructions)),
        };
        if self.last == Some(raw_hash) {
            return Some(ListChange::Unchanged);
        }
        if approximate_bytes(&listing) <= SMALL_LIST_BYTES {
            return Some(ListChange::Changed(raw_hash, canonicalize(&listing)));
        }
        let _permit = CONVERSIONS.acquire().await;
        // A large list takes a while, so keep it off the threads that start probes.
        let canonical = tokio::task::spawn_blocking(move || canonicalize(&listing)).await;
        match canonical {
            Ok(canonical) => Some(ListChange::Changed(raw_hash, canonical)),
            Err(error) => {
                tracing::error!(%error, "tool list processing task failed");
                None
            }
        }
    }
}

/// Returns the length of a list's text, plus a little for each JSON value.
fn approximate_bytes(listing: &Listing) -> usize {
    let Listing::Whole {
        tools,
        instructions,
    } = listing
    else {
        return 0;
    };
    let weights = tools.iter().map(model::json::weight);
    let tools: usize = weights.map(|(cost, bytes)| cost as usize + bytes).sum();
    tools + instructions.as_ref().map_or(0, String::len)
}

fn canonicalize(listing: &Listing) -> Result<CanonicalList, ToolListError> {
    let Listing::Whole {
        tools,
        instructions,
    } = listing
    else {
        return Err(ToolListError::TooLarge);
    };
    let surface = Surface::new(tools, instructions.as_deref())?;
    Ok(CanonicalList {
        // A surface's fingerprint is always a valid digest.
        fingerprint: contract::digest_of(surface.fingerprint()).unwrap_or_default(),
        tools: u32::try_from(surface.tools().len()).unwrap_or(u32::MAX),
        compressed: surface.pack(),
    })
}

/// The tool list state of one monitor.
#[derive(Debug, Default)]
struct MonitorState {
    /// The keyed hash of the most recent raw list.
    raw_hash: Option<u64>,
    sessions: Sessions,
    seen: LastList,
    /// When the list was last reported on the current stream.
    reported_at: Option<Instant>,
    /// The fingerprint of a list that the coordinator requested but that is not cached.
    requested: Option<Box<[u8]>>,
}

/// The fields of the last [`v1::SurfaceSeen`] that describe the list itself.
#[derive(Debug, Default)]
struct LastList {
    fingerprint: Box<[u8]>,
    unfit: Box<str>,
    credential: Box<str>,
    generation: u64,
    tools: u32,
    is_sendable: bool,
}

impl LastList {
    fn of(seen: &v1::SurfaceSeen) -> Self {
        Self {
            fingerprint: seen.fingerprint[..].into(),
            unfit: seen.unfit[..].into(),
            credential: seen.credential[..].into(),
            generation: seen.generation,
            tools: seen.tools,
            is_sendable: seen.is_sendable,
        }
    }

    /// Returns `true` if `seen` describes the same list, ignoring the time and server details.
    fn is_same(&self, seen: &v1::SurfaceSeen) -> bool {
        *self.fingerprint == *seen.fingerprint
            && *self.unfit == *seen.unfit
            && self.generation == seen.generation
            && *self.credential == *seen.credential
    }
}

/// The tool list state of all monitors on this agent.
#[derive(Debug, Default)]
pub(crate) struct ToolLists {
    hasher: RandomState,
    monitors: BTreeMap<String, Box<MonitorState>>,
    cache: Cache,
}

impl ToolLists {
    /// Returns the comparer for a monitor's next probe.
    pub(crate) fn comparer(&self, monitor: &str) -> ListComparer {
        let state = self.monitors.get(monitor);
        ListComparer {
            hasher: self.hasher.clone(),
            last: state.and_then(|state| state.raw_hash),
        }
    }

    /// Counts a probe, and returns how long it waits for the server to replace its tool list.
    pub(crate) fn next_list_wait(&mut self, monitor: &str) -> ListWait {
        let state = self.monitors.get_mut(monitor);
        state.map_or(ListWait::until(None), |state| state.sessions.next_wait())
    }

    /// Returns how long a probe of a healthy server may spend waiting for its tool list.
    pub(crate) fn usual_wait(&self, monitor: &str) -> Duration {
        let state = self.monitors.get(monitor);
        state.map_or(Duration::ZERO, |state| state.sessions.usual_wait())
    }

    /// Records the hashes of the lists that one probe read. Returns `false` if the last list must not be
    /// reported, because the session was probably too slow to replace it.
    pub(crate) fn handle_session(&mut self, monitor: &str, lists: &[u64]) -> bool {
        let Some((last, earlier)) = lists.split_last() else {
            return true;
        };
        let state = self.monitors.entry(monitor.to_owned()).or_default();
        state.sessions.handle_lists(earlier, *last)
    }

    /// Records the result of a comparison and returns the records to upload. `seen` identifies the
    /// monitor, the time and the server.
    pub(crate) fn handle_compared(
        &mut self,
        mut seen: v1::SurfaceSeen,
        change: ListChange,
        now: Instant,
    ) -> Vec<v1::Record> {
        let monitor = seen.monitor_id.clone();
        let state = self.monitors.entry(monitor.clone()).or_default();
        let mut compressed = None;
        match change {
            ListChange::Unchanged => {
                let before = &state.seen;
                seen.fingerprint = before.fingerprint.to_vec();
                seen.unfit = before.unfit.to_string();
                (seen.tools, seen.is_sendable) = (before.tools, before.is_sendable);
            }
            ListChange::Changed(raw_hash, Ok(canonical)) => {
                state.raw_hash = Some(raw_hash);
                seen.fingerprint = canonical.fingerprint;
                seen.tools = canonical.tools;
                seen.is_sendable = canonical.compressed.len() <= limits::MAX_SURFACE_BYTES;
                compressed = seen.is_sendable.then_some(canonical.compressed);
            }
            ListChange::Changed(raw_hash, Err(unfit)) => {
                state.raw_hash = Some(raw_hash);
                unfit.as_str().clone_into(&mut seen.unfit);
            }
        }
        let is_due = state
            .reported_at
            .is_none_or(|at| now.saturating_duration_since(at) >= limits::SURFACE_AGAIN);
        let mut records = Vec::new();
        if is_due || !state.seen.is_same(&seen) {
            state.reported_at = Some(now);
            records.push(record(v1::record::Kind::SurfaceSeen(seen.clone())));
        }
        if let Some(compressed) = compressed {
            let is_match = |requested: &mut Box<[u8]>| **requested == *seen.fingerprint;
            if state.requested.take_if(is_match).is_some() {
                records.extend(parts(&monitor, &seen.fingerprint, &compressed));
            }
            self.cache.insert(&seen.fingerprint, compressed);
        }
        state.seen = LastList::of(&seen);
        records
    }

    /// Returns the records that upload a requested list, if it is cached. If it is not cached but
    /// is still current, the next probe rebuilds and uploads it.
    pub(crate) fn handle_request(&mut self, request: v1::SurfaceRequest) -> Vec<v1::Record> {
        let v1::SurfaceRequest {
            monitor_id,
            fingerprint,
        } = request;
        let Some(state) = self.monitors.get_mut(&monitor_id) else {
            return Vec::new();
        };
        if let Some(compressed) = self.cache.get(&fingerprint) {
            return parts(&monitor_id, &fingerprint, compressed).collect();
        }
        if *state.seen.fingerprint == *fingerprint {
            (state.raw_hash, state.requested) = (None, Some(fingerprint.into()));
        }
        Vec::new()
    }

    /// Makes every monitor report its list again, because a new stream may lead to a coordinator
    /// that does not know it.
    pub(crate) fn handle_opened(&mut self) {
        for state in self.monitors.values_mut() {
            state.reported_at = None;
        }
    }

    /// Discards the state of a removed monitor.
    pub(crate) fn remove(&mut self, monitor: &str) {
        self.monitors.remove(monitor);
    }
}

fn parts(monitor: &str, fingerprint: &[u8], compressed: &[u8]) -> impl Iterator<Item = v1::Record> {
    let pieces = compressed.chunks(limits::SURFACE_PART_BYTES);
    let parts = u32::try_from(pieces.len()).unwrap_or(u32::MAX);
    (0..).zip(pieces).map(move |(part, data)| {
        record(v1::record::Kind::SurfacePart(v1::SurfacePart {
            monitor_id: monitor.to_owned(),
            fingerprint: fingerprint.to_owned(),
            part,
            parts,
            data: data.to_owned(),
        }))
    })
}

fn record(kind: v1::record::Kind) -> v1::Record {
    v1::Record {
        kind: Some(kind),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests;
