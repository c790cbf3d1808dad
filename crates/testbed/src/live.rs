//! The `live` command repeatedly injects eleven faults into a mesh whose agents run in separate
//! network namespaces.
//!
//! Each run injects one fault, waits for the expected result, removes the fault and checks the
//! transitions of all monitors. Results are appended to a ledger file, so that an interrupted
//! series can resume. [`faults`] defines the faults, and the runner is shared with `demo`.

pub mod faults;
mod ledger;
mod namespaces;
mod real;
mod table;

use std::path::PathBuf;

use anyhow::Context as _;
use tokio_util::sync::CancellationToken;

use crate::demo::runner::Runner;
use crate::demo::step::{RECOVERY_TIMEOUT, Step};
use crate::mesh::folder::Folder;
use crate::mesh::plan::{Addresses, Plan};
use crate::mesh::progress::line;
use crate::mesh::uplink::{self, Uplink};
use crate::mesh::world::World;
use crate::up::{self, register};
use crate::world::layout::{APART, Ports};
use ledger::{Ledger, Run};

pub use namespaces::enter;

/// Options of the `live` command.
#[derive(Debug, Clone)]
pub struct Options {
    /// Directory for the ledger and the mesh's data.
    pub folder: PathBuf,
    /// Directory of the Parallax binaries. Defaults to the directory of this binary.
    pub binaries: Option<PathBuf>,
    /// Number of runs that the ledger should contain for each fault.
    pub runs: usize,
    /// The faults to run. An empty list selects all.
    pub faults: Vec<String>,
}

/// Performs the runs that are missing from the ledger and prints a summary. The caller must be in
/// the namespaces created by [`enter`].
///
/// # Errors
/// Fails if the mesh does not start, `shutdown` is cancelled, or the ledger contains a failed run.
pub async fn run(options: Options, shutdown: CancellationToken) -> anyhow::Result<()> {
    let mut ledger = Ledger::open(&options.folder)?;
    let is_wanted = |step: &Step| {
        let mut faults = options.faults.iter();
        options.faults.is_empty() || faults.any(|fault| fault == step.name)
    };
    let steps: Vec<Step> = faults::all().into_iter().filter(is_wanted).collect();
    let result = tokio::select! {
        result = run_missing(&mut ledger, &steps, &options) => result,
        () = shutdown.cancelled() => Err(anyhow::anyhow!("interrupted; run the command again to resume")),
    };
    line("");
    let passed = table::print(&steps, ledger.runs());
    line(&format!(
        " · Results are stored in {}",
        ledger.path().display()
    ));
    result?;
    anyhow::ensure!(passed, "some recorded runs failed their checks");
    Ok(())
}

/// Runs the faults in rounds until the ledger has the requested number of runs for each.
async fn run_missing(ledger: &mut Ledger, steps: &[Step], options: &Options) -> anyhow::Result<()> {
    let is_full = |ledger: &Ledger, step: &Step| ledger.count(step.name) >= options.runs;
    if steps.iter().all(|step| is_full(ledger, step)) {
        return Ok(());
    }
    uplink::create_hub()?;
    crate::mesh::delay::start()?;
    for uplink in APART.agents.iter().filter_map(Uplink::of) {
        uplink.create()?;
    }
    let path = options.folder.join("mesh");
    // Delete the data of an earlier invocation. Its processes ended with their namespace.
    Folder::make(&path)?.purge()?;
    let folder = Folder::make(&path)?;
    let plan = Plan::new(&folder, &APART, addresses()?, options.binaries.as_deref())?;
    let mut runner = None;
    for round in 1..=options.runs {
        let is_missing = |step: &&Step| ledger.count(step.name) < round;
        let missing: Vec<&Step> = steps.iter().filter(is_missing).collect();
        for batch in missing.chunk_by(|a, b| faults::is_long(a) && faults::is_long(b)) {
            let ready = match runner.take() {
                Some(runner) => runner,
                None => start_mesh(&plan).await?,
            };
            line(&format!("\n · Round {round} of {}", options.runs));
            let mut is_healthy = true;
            for (row, has_recovered) in ready.run_steps(batch).await? {
                ledger.add(Run::new(&row))?;
                is_healthy &= has_recovered;
            }
            if is_healthy {
                runner = Some(ready);
            } else {
                line(" · The mesh did not recover and will be restarted");
                crate::down::stop_all(&folder, &APART).await?;
            }
        }
    }
    crate::down::stop_all(&folder, &APART).await.map(|_| ())
}

/// Starts the mesh and waits until it is healthy.
async fn start_mesh<'a>(plan: &Plan<'a>) -> anyhow::Result<Runner<'a>> {
    up::start(plan).await?;
    let api = up::api(plan)?;
    register::keys(plan.folder, &api).await?;
    register::monitors(&api, plan, &[]).await?;
    register::verdicts(&api, plan.fleet).await?;
    let targets = plan.fleet.targets.iter().map(|target| target.name);
    let real = real::watch(plan.folder, &api).await?;
    let runner = Runner {
        monitors: targets.chain(real).collect(),
        api,
        world: World::new(plan.addresses.control),
        folder: plan.folder,
        fleet: plan.fleet,
        has_alerts: false,
        has_channel: false,
    };
    runner.repair_all().await?;
    let recovered = runner.recover(RECOVERY_TIMEOUT).await?;
    match recovered.problem {
        None => Ok(runner),
        Some(problem) => anyhow::bail!("the mesh was not healthy before the first run: {problem}"),
    }
}

/// Returns fixed addresses, which are always free in a new network namespace.
fn addresses() -> anyhow::Result<Addresses> {
    let ports = Ports {
        targets: 8443,
        dns: 5300,
    };
    let parse = |text: &str| text.parse().context("invalid address");
    Ok(Addresses {
        http: parse(Addresses::HTTP)?,
        grpc: APART.agents[0].link(7443),
        control: parse(Addresses::CONTROL)?,
        prometheus: parse(Addresses::PROMETHEUS)?,
        alertmanager: parse(Addresses::ALERTMANAGER)?,
        ports,
    })
}
