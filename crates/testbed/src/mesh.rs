//! Code that `up`, `down` and `demo` share to manage a mesh of real processes in one directory.

pub(crate) mod api;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod delay;
pub(crate) mod folder;
pub(crate) mod monitoring;
pub(crate) mod plan;
pub(crate) mod postgres;
pub(crate) mod process;
pub(crate) mod progress;
pub(crate) mod prometheus;
pub(crate) mod uplink;
pub(crate) mod world;

use std::time::Duration;

use tokio::time::Instant;

/// Interval between the checks of [`wait_for`].
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Polls `check` until it returns a value. Returns `None` if `timeout` passes first.
pub(crate) async fn wait_for<T>(
    timeout: Duration,
    mut check: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<Option<T>> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = check().await? {
            return Ok(Some(value));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
