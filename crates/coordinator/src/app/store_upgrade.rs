//! Lets only a successful start raise the embedded store's format.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context as _;
use store_rocksdb::{CHECKPOINT_DAYS, OpenError, Upgrade, expire_checkpoint};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::history::rollups::Rollups;

/// How long the tasks of a failed start may take to release the store.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(100);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// Runs a coordinator on the store in `folder`. Undoes its upgrade of the store if it ends without
/// cancelling `started`. `run` receives the store's format if that is an older one.
pub(super) async fn guard<F: Future<Output = anyhow::Result<()>>>(
    folder: &Path,
    started: &CancellationToken,
    run: impl FnOnce(Option<u64>) -> F,
) -> anyhow::Result<()> {
    let upgrade = Upgrade::begin(folder).context("data-dir")?;
    if let Some(upgrade) = &upgrade {
        let checkpoint = upgrade.checkpoint();
        tracing::info!(checkpoint = %checkpoint.display(), "data-dir: copied the store before upgrading it");
    }

    let upkeep = async {
        started.cancelled().await;
        if let Some(Upgrade { from, to, .. }) = &upgrade {
            tracing::warn!(
                "data-dir: raised the store from format {from} to format {to}, which older releases \
                 refuse; to go back within {CHECKPOINT_DAYS} days, stop the coordinator and run \
                 `parallax-coordinator downgrade`"
            );
        }
        std::future::pending::<Infallible>().await
    };
    let result = tokio::select! {
        result = run(upgrade.as_ref().map(|upgrade| upgrade.from)) => result,
        never = upkeep => match never {},
    };

    if let Some(upgrade) = &upgrade
        && !started.is_cancelled()
    {
        undo(upgrade).await;
    }
    result
}

async fn undo(upgrade: &Upgrade) {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    let mut result = upgrade.undo();
    while matches!(result, Err(OpenError::InUse(_))) && Instant::now() < deadline {
        sleep(RELEASE_POLL_INTERVAL).await;
        result = upgrade.undo();
    }

    let format = upgrade.from;
    match result {
        Ok(()) => tracing::info!("data-dir: the start failed, so the store keeps format {format}"),
        Err(error) => tracing::error!(
            %error,
            "data-dir: cannot return the store to format {format}; run `parallax-coordinator \
             downgrade` before you start the older release"
        ),
    }
}

/// Deletes the checkpoint when it has expired. Runs until it is aborted.
pub(super) async fn expire(folder: PathBuf, rollups: Arc<Rollups>) {
    loop {
        let folder = folder.clone();
        let now = UNIX_EPOCH + Duration::from_millis(rollups.reference_ms());
        let task = tokio::task::spawn_blocking(move || expire_checkpoint(&folder, now));
        match task.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(true) => tracing::info!("data-dir: deleted the copy from before the upgrade"),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%error, "data-dir: cannot delete the copy from before the upgrade")
            }
        }
        sleep(EXPIRY_INTERVAL).await;
    }
}
