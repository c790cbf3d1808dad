//! Measures how long the canaries' names take to resolve now.
//!
//! The self-test's lookups can be a minute old, so they miss a resolver that has just become slow.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dial::Dialer;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Mutex;

use crate::canary::{self, LOOKUP_TIMEOUT, Lookup};
use crate::clock::now;

/// Probes share a measurement for this long after its end.
const MAX_AGE: Duration = Duration::from_secs(2);

/// Clones share their measurement.
#[derive(Clone)]
pub(crate) struct ResolverTimer(Arc<Shared>);

struct Shared {
    dialer: Dialer,
    canaries: Vec<String>,
    /// The end and the result of the latest measurement. It is locked while one runs.
    latest: Mutex<Option<(Instant, Option<Duration>)>>,
}

impl ResolverTimer {
    pub(crate) fn new(dialer: Dialer, canaries: &[String]) -> Self {
        Self(Arc::new(Shared {
            dialer,
            canaries: canaries.to_vec(),
            latest: Mutex::default(),
        }))
    }

    /// Returns the median time of the lookups of the canaries in `mask`, within [`LOOKUP_TIMEOUT`].
    /// Returns `None` if no canary has a name, or if every lookup gets an error.
    pub(crate) async fn measure(&self, mask: u64) -> Option<Duration> {
        let mut latest = self.0.latest.lock().await;
        if let Some((ended, time)) = *latest
            && now() <= ended + MAX_AGE
        {
            return time;
        }

        let canaries = self.0.canaries.iter().enumerate();
        let lookups = canaries
            .filter(|(bit, _)| mask >> bit & 1 == 1)
            .map(|(_, name)| canary::look_up(self.0.dialer.clone(), name.clone()));
        let time = median(lookups.collect()).await;
        *latest = Some((now(), time));
        time
    }
}

/// Does not wait for the slower half, so that one blocked name does not delay a probe's result.
async fn median(mut pending: FuturesUnordered<impl Future<Output = Lookup>>) -> Option<Duration> {
    let mut times = Vec::new();
    while times.len() < pending.len() {
        match pending.next().await? {
            Lookup::Resolved(_, took) => times.push(took),
            Lookup::TimedOut => times.push(LOOKUP_TIMEOUT),
            Lookup::Skipped | Lookup::Failed(_) => {}
        }
    }

    times.sort_unstable();
    let middle = (times.len() + pending.len()).checked_sub(1)? / 2;
    times.get(middle).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the median and the wait, in milliseconds. A lookup of 0 ms gets an error.
    async fn measured(times_ms: &[u64]) -> (Option<u128>, u128) {
        let began = now();
        let lookups = times_ms.iter().map(|&ms| async move {
            let took = Duration::from_millis(ms);
            tokio::time::sleep(took).await;
            match ms {
                0 => Lookup::Failed(String::new()),
                5000 => Lookup::TimedOut,
                _ => Lookup::Resolved(Vec::new(), took),
            }
        });
        let time = median(lookups.collect()).await;
        (
            time.map(|time| time.as_millis()),
            (now() - began).as_millis(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn median_counts_timeouts_and_does_not_wait_for_the_slower_half() {
        assert_eq!(measured(&[10, 20, 5000]).await, (Some(20), 20));
        assert_eq!(measured(&[10, 5000, 5000]).await, (Some(5000), 5000));
        assert_eq!(measured(&[0, 0, 900]).await, (Some(900), 900));
        assert_eq!(measured(&[0, 0]).await.0, None);
        assert_eq!(measured(&[]).await.0, None);
    }
}
