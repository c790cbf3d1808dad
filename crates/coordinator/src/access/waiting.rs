//! Limits the requests that wait for an event, so that one key cannot take the room of all others.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// Up to this number of waiting requests, any key may add one.
pub(crate) const MAX_WAITING: usize = 1000;
/// How many further requests may wait, if their keys are within their share.
const RESERVE: usize = 500;
/// A key with this many waiting requests cannot use the reserve.
pub(crate) const KEY_SHARE: usize = 100;

/// The requests that wait for one kind of event.
#[derive(Debug, Default)]
pub(crate) struct WaitingRequests(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    total: usize,
    by_key: BTreeMap<String, usize>,
}

/// Counts one waiting request until it is dropped.
#[derive(Debug)]
pub(crate) struct WaitPermit<'a> {
    requests: &'a WaitingRequests,
    key: &'a str,
}

impl WaitingRequests {
    /// Returns a permit for a request of the key with this ID, or `None` if the request may not wait.
    pub(crate) fn admit<'a>(&'a self, key: &'a str) -> Option<WaitPermit<'a>> {
        let mut counts = self.0.lock();
        let of_key = counts.by_key.get(key).copied().unwrap_or_default();
        let reserve = if of_key < KEY_SHARE { RESERVE } else { 0 };
        if counts.total >= MAX_WAITING + reserve {
            return None;
        }

        counts.total += 1;
        counts.by_key.insert(key.to_owned(), of_key + 1);
        Some(WaitPermit {
            requests: self,
            key,
        })
    }
}

impl Drop for WaitPermit<'_> {
    fn drop(&mut self) {
        let mut counts = self.requests.0.lock();
        counts.total -= 1;
        if let Some(of_key) = counts.by_key.get_mut(self.key) {
            *of_key -= 1;
            if *of_key == 0 {
                counts.by_key.remove(self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_goes_to_keys_within_their_share() {
        let requests = WaitingRequests::default();
        let fill = |key| Vec::from_iter(std::iter::from_fn(|| requests.admit(key)));

        let permits = ["a", "b", "c", "d", "e", "f", "g"].map(fill);
        let counts = permits.each_ref().map(Vec::len);
        assert_eq!(counts, [1000, 100, 100, 100, 100, 100, 0]);

        drop(permits);
        assert!(requests.0.lock().by_key.is_empty());
        assert_eq!(fill("g").len(), 1000);
    }
}
