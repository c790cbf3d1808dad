//! Caches recent `/probe` results. While a target is rate-limited, requests get the cached result,
//! so two Prometheus servers that scrape the same targets need no more budget than one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::ProbeResult;

/// How long a result is cached, unless the target requested a longer pause. Equals the window of
/// the request budget.
pub(super) const TTL: Duration = schedule::budget::MINUTE;
/// Maximum number of cached results. Clients can request any number of different targets.
const MAX_ENTRIES: usize = 1024;

/// Results and their expiry times, by module and target.
#[derive(Default)]
pub(super) struct ResultCache {
    results: BTreeMap<Arc<str>, (Instant, Arc<ProbeResult>)>,
    by_expiry: BTreeSet<(Instant, Arc<str>)>,
}

impl ResultCache {
    /// Caches a result. If the cache is full, evicts the entry that expires first.
    pub(super) fn insert(
        &mut self,
        endpoint: String,
        result: &Arc<ProbeResult>,
        until: Instant,
        now: Instant,
    ) {
        let (endpoint, entry) = (Arc::from(endpoint), (until, Arc::clone(result)));
        if let Some((before, _)) = self.results.insert(Arc::clone(&endpoint), entry) {
            self.by_expiry.remove(&(before, Arc::clone(&endpoint)));
        }
        self.by_expiry.insert((until, endpoint));
        while let Some((until, endpoint)) = self.by_expiry.first()
            && (*until <= now || self.results.len() > MAX_ENTRIES)
        {
            self.results.remove(endpoint);
            self.by_expiry.pop_first();
        }
    }

    /// Returns the cached result unless it has expired.
    pub(super) fn get(&self, endpoint: &str, now: Instant) -> Option<Arc<ProbeResult>> {
        let (until, result) = self.results.get(endpoint)?;
        (*until > now).then(|| Arc::clone(result))
    }
}

#[cfg(test)]
mod tests {
    use model::Outcome;

    use super::*;
    use crate::other_monitors::tests::report;

    #[test]
    fn results_expire_and_the_cache_is_bounded() {
        let (t, s) = (tokio::time::Instant::now().into_std(), Duration::from_secs);
        let result = Arc::new(ProbeResult {
            report: report(Outcome::Ok, None),
            limit: s(30),
            took_us: 1,
        });
        let mut cache = ResultCache::default();
        cache.insert("a".to_owned(), &result, t + s(60), t);
        assert!(cache.get("a", t + s(59)).is_some());
        assert!(cache.get("a", t + s(60)).is_none());
        assert!(cache.get("b", t).is_none());
        for n in 0..MAX_ENTRIES {
            let until = t + s(100 + n as u64);
            cache.insert(n.to_string(), &result, until, t);
        }
        assert_eq!(cache.results.len(), MAX_ENTRIES);
        assert!(
            cache.get("a", t).is_none(),
            "the entry that expires first is evicted"
        );
        cache.insert("b".to_owned(), &result, t + s(9000), t + s(8000));
        assert_eq!(cache.results.len(), 1);
    }
}
