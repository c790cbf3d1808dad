//! Limits concurrent TLS handshakes, in total and per source address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

/// Maximum number of concurrent handshakes. At the limit, a new handshake evicts the oldest.
/// Legitimate handshakes finish quickly, so a client cannot block others by leaving many
/// unfinished.
const MAX_HANDSHAKES: usize = 1024;
/// Maximum number of connections from one source that have not completed a handshake, including
/// those that have not started one.
const MAX_PER_SOURCE: usize = 32;

/// The pending handshakes of one listener.
#[derive(Debug, Default)]
pub(super) struct Handshakes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    sources: BTreeMap<IpAddr, usize>,
    /// A token that aborts each started handshake, oldest first.
    in_progress: BTreeMap<u64, CancellationToken>,
    next: u64,
}

/// Counts a connection's handshake towards the limits until dropped.
#[derive(Debug)]
pub(super) struct HandshakePermit<'a> {
    handshakes: &'a Handshakes,
    source: IpAddr,
    number: Option<u64>,
}

impl Handshakes {
    /// Returns a permit for a connection from `source`, or `None` if that source is at its limit.
    pub(super) fn try_acquire(&self, source: IpAddr) -> Option<HandshakePermit<'_>> {
        self.acquire_within(source, MAX_PER_SOURCE)
    }

    /// Like [`Self::try_acquire`], with another limit.
    pub(super) fn acquire_within(
        &self,
        source: IpAddr,
        limit: usize,
    ) -> Option<HandshakePermit<'_>> {
        let mut state = self.lock();
        let count = state.sources.entry(source).or_default();
        if *count >= limit {
            return None;
        }
        *count += 1;
        Some(HandshakePermit {
            handshakes: self,
            source,
            number: None,
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl HandshakePermit<'_> {
    /// Marks the handshake as started. The returned token is cancelled if the handshake is evicted.
    pub(super) fn begin(&mut self) -> CancellationToken {
        let mut state = self.handshakes.lock();
        if state.in_progress.len() >= MAX_HANDSHAKES
            && let Some((_, oldest)) = state.in_progress.pop_first()
        {
            oldest.cancel();
        }
        let (number, eviction) = (state.next, CancellationToken::new());
        state.next += 1;
        state.in_progress.insert(number, eviction.clone());
        self.number = Some(number);
        eviction
    }
}

impl Drop for HandshakePermit<'_> {
    fn drop(&mut self) {
        let mut state = self.handshakes.lock();
        if let Some(number) = self.number {
            state.in_progress.remove(&number);
        }
        if let Some(count) = state.sources.get_mut(&self.source) {
            *count -= 1;
            if *count == 0 {
                state.sources.remove(&self.source);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn limits_handshakes_per_source() {
        let handshakes = Handshakes::default();
        let [one, other] = [1, 2].map(|last| Ipv4Addr::new(192, 0, 2, last).into());
        let mut permits: Vec<HandshakePermit<'_>> = (0..MAX_PER_SOURCE)
            .filter_map(|_| handshakes.try_acquire(one))
            .collect();
        assert_eq!(permits.len(), MAX_PER_SOURCE);
        assert!(handshakes.try_acquire(one).is_none());
        assert!(handshakes.try_acquire(other).is_some());
        permits.pop();
        assert!(handshakes.try_acquire(one).is_some());
        permits.clear();
        assert!(handshakes.lock().sources.is_empty(), "no entry is leaked");
    }

    #[test]
    fn evicts_the_oldest_unfinished_handshake() {
        let handshakes = Handshakes::default();
        let source = |n: usize| Ipv4Addr::from(u32::try_from(n / MAX_PER_SOURCE).unwrap()).into();
        let silent = handshakes.try_acquire(Ipv4Addr::LOCALHOST.into());
        let mut permits: Vec<HandshakePermit<'_>> = (0..MAX_HANDSHAKES)
            .filter_map(|n| handshakes.try_acquire(source(n)))
            .collect();
        let evictions: Vec<CancellationToken> =
            permits.iter_mut().map(HandshakePermit::begin).collect();
        assert!(!evictions.iter().any(CancellationToken::is_cancelled));
        let mut next = handshakes.try_acquire(source(MAX_HANDSHAKES)).unwrap();
        let next = next.begin();
        assert!(evictions[0].is_cancelled() && !next.is_cancelled());
        assert!(!evictions[1..].iter().any(CancellationToken::is_cancelled));
        drop((permits, silent));
        assert_eq!(handshakes.lock().in_progress.len(), 1);
    }
}
