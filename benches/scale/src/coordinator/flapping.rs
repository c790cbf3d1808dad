//! A long history of outages, and monitors that keep adding to it.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use tokio::time::sleep;

use super::load::CATCH_UP_TIMEOUT;
use super::{Mesh, aged};
use crate::generator::Generator;
use crate::process::wait_until;
use crate::workload::Outage;

/// The coordinator is idle if it uses less than a fifth of a core for this long.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// Adds the history, and waits until the coordinator has finished reading it. Probing must be paused.
pub(super) async fn prepare(mesh: &mut Mesh, bin: &Path, dir: &Path) -> anyhow::Result<()> {
    aged::add_past(mesh, bin, dir, &["--outages"]).await?;
    let is_idle = wait_until(3 * CATCH_UP_TIMEOUT, async || {
        let before = mesh.deployment.cpu_time()?;
        sleep(IDLE_TIME).await;
        Ok(mesh.deployment.cpu_time()?.saturating_sub(before) < IDLE_TIME / 5)
    });
    ensure!(is_idle.await?, "the coordinator is busy without results");
    Ok(())
}

/// Makes 1% of the monitors fail for one interval, and then succeed for two, forever.
pub(super) async fn flap(generator: &Generator, interval: Duration) -> ! {
    loop {
        generator.set_outage(Some(Outage::Small));
        sleep(interval).await;
        generator.set_outage(None);
        sleep(2 * interval).await;
    }
}
