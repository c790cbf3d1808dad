//! Lets connections above a limit per source wait briefly, instead of closing them at once.
//!
//! Many clients at one address connect at the same moment after a restart. They exceed such a limit only
//! until the first of them have been handled.

use std::time::Duration;

use tokio::sync::Semaphore;

/// Maximum number of waiting connections, from all sources.
const CAPACITY: usize = 1024;
const TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct BurstQueue(Semaphore);

impl Default for BurstQueue {
    fn default() -> Self {
        Self(Semaphore::new(CAPACITY))
    }
}

impl BurstQueue {
    /// Repeats `try_acquire` until it returns a permit. Returns `None` after [`TIMEOUT`], or at once
    /// if the queue is full.
    pub(crate) async fn wait<T>(&self, mut try_acquire: impl FnMut() -> Option<T>) -> Option<T> {
        let _queued = self.0.try_acquire().ok()?;
        let acquired = async {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                if let Some(permit) = try_acquire() {
                    return permit;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, acquired).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waits_for_a_permit_only_briefly_and_only_if_there_is_room() {
        let queue = BurstQueue::default();
        let free_after = |millis| {
            let free_at = Instant::now() + Duration::from_millis(millis);
            move || (Instant::now() >= free_at).then_some(())
        };
        assert!(queue.wait(free_after(1900)).await.is_some());
        assert!(queue.wait(free_after(2100)).await.is_none());

        let crowd = (0..=CAPACITY).map(|_| queue.wait(free_after(1000)));
        let permits = futures_util::future::join_all(crowd).await;
        assert_eq!(permits.iter().flatten().count(), CAPACITY);
    }
}
