//! The `demo` command injects seven faults into a running mesh. For six of them it checks the
//! verdict and the notification, that no other monitor changes, and that the mesh recovers. The
//! seventh is a bad release, which a deploy gate must roll back.
//!
//! [`step`] defines the faults and expectations, `runner` executes them, and `rules` checks the
//! resulting transitions.

pub(crate) mod alerts;
mod deploy;
mod latencies;
mod messages;
mod rules;
pub(crate) mod runner;
pub mod step;
pub(crate) mod table;

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context as _;
use tokio_util::sync::CancellationToken;

use crate::mesh::api::Api;
use crate::mesh::cluster::REPLICAS;
use crate::mesh::folder::Folder;
use crate::mesh::monitoring::{ALERTMANAGER, PROMETHEUS};
use crate::mesh::plan::{Addresses, COORDINATOR, WORLD};
use crate::mesh::process::Process;
use crate::mesh::progress::line;
use crate::mesh::prometheus::Prometheus;
use crate::mesh::world::World;
use crate::world::layout::LOCAL;
use runner::Runner;
use table::Row;

pub use step::StepName;

/// Options of the `demo` command.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory that was passed to `up`.
    pub folder: PathBuf,
    /// Address of the coordinator's API. Defaults to the address used by `up`.
    pub http: Option<SocketAddr>,
    /// Address of the fault-injection API. Defaults to the address used by `up`.
    pub control: Option<SocketAddr>,
    /// Run only this step.
    pub only: Option<StepName>,
    /// In the `egress` step, also cut the agents' connections to the coordinator.
    pub link_silence: bool,
}

/// Runs the demo on a running mesh. All faults are removed at the end, even after an error.
///
/// # Errors
/// Fails if no mesh is running in the directory, a check fails, or `shutdown` is cancelled.
pub async fn run(mut options: Options, shutdown: CancellationToken) -> anyhow::Result<()> {
    let folder = Folder::open(&options.folder)?;
    let mut replicas = REPLICAS.into_iter();
    let replica = replicas.find(|name| Process::find(&folder, name).is_some());
    // The agents of a cluster do not connect through the world, so it cannot cut their connections.
    options.link_silence &= replica.is_none();
    let address = |given: Option<SocketAddr>, name: &str, flag: &str, default: &str| {
        let process = Process::find(&folder, name);
        let process = process.with_context(|| {
            let shown = options.folder.display();
            format!("{name} is not running in {shown}; run `parallax-testbed up` first")
        })?;
        let started = process.flag(flag).unwrap_or(default).parse();
        given.map_or_else(|| started.context(flag.to_owned()), Ok)
    };
    let coordinator = replica.unwrap_or(COORDINATOR);
    let http = address(options.http, coordinator, "--http-listen", Addresses::HTTP)?;
    let control = address(options.control, WORLD, "--control", Addresses::CONTROL)?;
    let api = |scope: &str| {
        let missing = || format!("{scope}.key is missing; run `parallax-testbed up` again");
        let key = folder.key(scope).with_context(missing)?;
        anyhow::Ok(Api::new(http, Some(key)))
    };
    let admin = api("admin")?;
    let runner = Runner {
        api: api("read")?,
        world: World::new(control),
        folder: &folder,
        fleet: &LOCAL,
        monitors: LOCAL.targets.iter().map(|target| target.name).collect(),
        has_alerts: Process::find(&folder, ALERTMANAGER).is_some(),
        has_channel: true,
    };
    let last_seq = alerts::last_seq(&runner.world).await?;
    let result = tokio::select! {
        result = steps(&runner, &admin, &options) => result,
        () = shutdown.cancelled() => Err(anyhow::anyhow!("interrupted")),
    };
    // Clean up even if a step ended with an error.
    let repaired = runner.repair_all().await.context("removing the faults");
    let (mut rows, differences) = result.and_then(|found| repaired.map(|()| found))?;
    if runner.has_alerts {
        alerts::wait_until_resolved(&runner.world, last_seq, &mut rows).await?;
        alerts::print(&rows);
    }
    messages::print(&rows);
    line("");
    table::print(&rows);
    for difference in &differences {
        line(&format!(" ✘ latencies {difference}"));
    }
    let failed = rows.iter().filter(|row| !row.problems.is_empty());
    let mut failed: Vec<&str> = failed.map(|row| row.step).collect();
    if !differences.is_empty() {
        failed.push("latencies");
    }
    anyhow::ensure!(
        failed.is_empty(),
        "these steps failed: {}",
        failed.join(", ")
    );
    Ok(())
}

/// Returns a client for the mesh's Prometheus, if one is running.
fn prometheus(folder: &Folder) -> anyhow::Result<Option<Prometheus>> {
    let process = Process::find(folder, PROMETHEUS);
    let address = process
        .as_ref()
        .and_then(|it| it.flag("--web.listen-address"));
    let address = address.map(str::parse).transpose()?;
    Ok(address.map(Prometheus::new))
}

/// Runs the steps. Returns their results, and the latencies on which Prometheus disagrees.
async fn steps(
    runner: &Runner<'_>,
    admin: &Api,
    options: &Options,
) -> anyhow::Result<(Vec<Row>, Vec<String>)> {
    line(" · Removing earlier faults and waiting until the mesh is healthy");
    runner.repair_all().await?;
    let recovered = runner.recover(step::RECOVERY_TIMEOUT).await?;
    anyhow::ensure!(
        recovered.problem.is_none(),
        "the mesh was not healthy before the first step: {}",
        recovered.problem.unwrap_or_default()
    );
    messages::wait_until_quiet(&runner.api, &runner.monitors).await?;
    let wanted = |step: &step::Step| options.only.is_none_or(|only| only.word() == step.name);
    let steps = step::all(options.link_silence).into_iter().filter(wanted);
    let mut rows: Vec<Row> = Vec::new();
    let mut is_healthy = true;
    for step in steps {
        if !is_healthy {
            rows.push(Row::new(&step).skipped());
            continue;
        }
        let (row, recovered) = runner.run_step(&step).await?;
        is_healthy = recovered;
        rows.push(row);
    }
    // The comparison comes before the slow release, which would distort the quantiles.
    let mut differences = Vec::new();
    if let (Some(prometheus), None) = (prometheus(runner.folder)?, options.only) {
        let compared = latencies::compare(runner, &prometheus).await;
        differences = compared.unwrap_or_else(|error| vec![format!("{error:#}")]);
    }
    if !is_healthy {
        rows.extend(options.only.is_none().then(|| deploy::row().skipped()));
    } else if options.only.is_none_or(|only| only == StepName::Deploy) {
        rows.push(deploy::run(runner, admin).await?);
    }
    if options.only.is_none() {
        messages::wait_until_resolved(&runner.world, &mut rows).await?;
    }
    Ok((rows, differences))
}
