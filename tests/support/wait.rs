//! Polls until something has happened. Each function panics after its number of seconds.

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::sleep;

/// A poll of the API takes several milliseconds of CPU time, and many tests wait at once. The pauses
/// therefore grow with the wait.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_millis(700);

/// Waits until `condition` holds for what `read` returns, and returns that.
///
/// # Panics
/// On timeout, with the last value. Only the pauses count, so a busy machine gets more time.
pub async fn value<T: Debug>(
    seconds: u64,
    what: &str,
    mut read: impl AsyncFnMut() -> T,
    condition: impl Fn(&T) -> bool,
) -> T {
    let mut waited = Duration::ZERO;
    loop {
        let last = read().await;
        if condition(&last) {
            return last;
        }
        assert!(
            waited.as_secs() < seconds,
            "timed out waiting for {what}: {last:#?}"
        );

        let pause = (waited / 8).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        sleep(pause).await;
        waited += pause;
    }
}

/// Waits until `condition` holds.
pub async fn until(seconds: u64, what: &str, condition: impl AsyncFnMut() -> bool) {
    value(seconds, what, condition, |holds| *holds).await;
}

/// Waits until `find` returns a value, and returns it.
///
/// # Panics
/// On timeout.
pub async fn found<T>(seconds: u64, what: &str, mut find: impl AsyncFnMut() -> Option<T>) -> T {
    let mut found = None;
    let is_found = async || {
        found = find().await;
        found.is_some()
    };
    until(seconds, what, is_found).await;
    found.unwrap()
}
