//! The `up` command starts a complete mesh and its simulated targets in the background.
//!
//! The command is idempotent. It leaves a complete mesh running, restarts a partial one, and
//! registers the monitors again. If only some replicas of a cluster have exited, it starts just those.

mod observe;
pub(crate) mod register;
mod replicas;
mod resources;
mod start;

use std::path::PathBuf;

use tokio::time::Instant;

use crate::mesh::api::{Api, UP};
use crate::mesh::cluster::REPLICAS;
use crate::mesh::folder::Folder;
use crate::mesh::plan::{COORDINATOR, Plan, WORLD, local_url};
use crate::mesh::postgres::POSTGRES;
use crate::mesh::process::Process;
use crate::mesh::progress::{done, line, seconds};
use crate::world::layout::{CANARIES, LOCAL, Target};

pub use crate::mesh::cluster::Cluster;
pub use crate::mesh::plan::Addresses;
pub use observe::Observe;
use resources::{CHANNEL, SLO, STATUS_PAGE};

/// Options of the `up` command.
#[derive(Debug, Clone)]
pub struct Options {
    /// Directory for the mesh's data, keys and logs.
    pub folder: PathBuf,
    /// Directory of the Parallax binaries. Defaults to the directory of this binary.
    pub binaries: Option<PathBuf>,
    /// URLs to monitor in addition to the simulated servers.
    pub targets: Vec<String>,
    /// The listen addresses.
    pub addresses: Addresses,
    /// Whether to also run Prometheus and Alertmanager.
    pub observe: Observe,
}

/// Which processes of the mesh are already running.
enum Running {
    Everything,
    Nothing,
    /// Everything except some replicas of a cluster.
    AllButReplicas,
    /// Some processes have exited or are outdated. The text describes which.
    Partial(String),
}

/// Starts a mesh and waits until its monitors are up.
///
/// # Errors
/// Fails if a port is in use, a process does not start, or the monitors are not up in time. The
/// error for a process includes the end of its log.
pub async fn run(options: Options) -> anyhow::Result<()> {
    run_with(options, None).await
}

/// Like [`run`], but with PostgreSQL and several replicas if `cluster` is given.
///
/// # Errors
/// Fails like [`run`], or if PostgreSQL is not installed.
pub async fn run_with(options: Options, cluster: Option<Cluster>) -> anyhow::Result<()> {
    let folder = Folder::make(&options.folder)?;
    let binaries = options.binaries.as_deref();
    let mut plan = Plan::new(&folder, &LOCAL, options.addresses, binaries)?;
    if let Some(cluster) = cluster {
        plan.use_cluster(cluster)?;
    }
    match find_running(&plan)? {
        Running::Everything => {
            done(
                "running",
                "the mesh is already running; registering its monitors again",
            );
        }
        Running::Nothing => start(&plan).await?,
        Running::AllButReplicas => replicas::start_missing(&plan).await?,
        Running::Partial(reason) => {
            line(&format!(" · Restarting the mesh because {reason}"));
            crate::down::stop_all(&folder, plan.fleet).await?;
            start(&plan).await?;
        }
    }
    let api = api(&plan)?;
    register::keys(&folder, &api).await?;
    observe::run(&plan, options.observe).await?;
    let started_at = Instant::now();
    let user_monitors = register::monitors(&api, &plan, &options.targets).await?;
    let all = plan.fleet.targets.len();
    let count = all + user_monitors.len();
    done("targets", &format!("{count} monitors registered"));
    resources::apply(&api, &plan).await?;
    let text =
        format!("channel {CHANNEL} (a local receiver), SLO {SLO}, status page {STATUS_PAGE}");
    done("resources", &text);
    register::verdicts(&api, plan.fleet).await?;
    let took = seconds(started_at.elapsed());
    done(
        "verdicts",
        &format!("{all}/{all} monitors {UP} after {took}"),
    );
    register::user_verdicts(&api, &user_monitors).await?;
    let login_link = api.login_link().await?;
    print_next_steps(&plan, &login_link, options.targets.is_empty());
    replicas::print_failover_steps(&plan).await;
    Ok(())
}

/// Compares the running processes with the plan.
fn find_running(plan: &Plan<'_>) -> anyhow::Result<Running> {
    let mut dead = Vec::new();
    let mut changed = Vec::new();
    for name in plan.names() {
        match Process::find(plan.folder, name) {
            None => dead.push(name),
            Some(process) => {
                if process.is_outdated() || process.command != plan.command(name)? {
                    changed.push(name);
                }
            }
        }
    }
    let is_running = |name: &str| Process::find(plan.folder, name).is_some();
    let mut coordinators = [COORDINATOR, POSTGRES].into_iter().chain(REPLICAS);
    let has_surplus =
        coordinators.any(|name| is_running(name) && plan.names().all(|it| it != name));
    let is_only_replicas = changed.is_empty() && dead.iter().all(|name| REPLICAS.contains(name));
    Ok(if has_surplus {
        Running::Partial("the number of replicas changed".to_owned())
    } else if dead.len() == plan.names().count() {
        Running::Nothing
    } else if !dead.is_empty() && is_only_replicas {
        Running::AllButReplicas
    } else if !dead.is_empty() {
        Running::Partial(format!("these processes have exited: {}", dead.join(", ")))
    } else if !changed.is_empty() {
        let changed = changed.join(", ");
        Running::Partial(format!("the settings or binaries changed for: {changed}"))
    } else {
        Running::Everything
    })
}

/// Starts the world, the coordinator or cluster, and the agents.
pub(crate) async fn start(plan: &Plan<'_>) -> anyhow::Result<()> {
    let Addresses { http, grpc, .. } = plan.addresses;
    let (agents, targets) = (plan.fleet.agents, plan.fleet.targets);
    start::ports_are_free(plan)?;
    let started_at = Instant::now();
    start::world(plan).await?;
    let text = format!(
        "simulated network: {} MCP servers, {CANARIES} canaries, {} fault-injection proxies",
        targets.iter().flat_map(Target::servers).count(),
        agents.len() * (targets.len() + usize::from(CANARIES) + usize::from(!agents[0].is_apart)),
    );
    done(
        WORLD,
        &format!("{text} ({})", seconds(started_at.elapsed())),
    );
    if let Some(postgres) = &plan.postgres {
        replicas::start_database(plan, postgres).await?;
        replicas::start_missing(plan).await?;
    } else {
        start::coordinator(plan, COORDINATOR, http).await?;
        let store = plan.folder.display("coordinator");
        let text = format!("API http://{http}, gRPC {grpc} (mTLS), data in {store}");
        done(COORDINATOR, &text);
    }
    start::agents(plan, &api(plan)?).await?;
    let all = agents.len();
    // Each region and each provider has two agents.
    let groups = all / 2;
    let text = format!("{all}/{all} enrolled in {groups} regions at {groups} providers");
    done("agents", &text);
    Ok(())
}

/// Returns an API client that uses the coordinator's admin key.
pub(crate) fn api(plan: &Plan<'_>) -> anyhow::Result<Api> {
    let key = start::admin_key(plan.folder)?;
    Ok(Api::new(plan.addresses.http, Some(key)))
}

/// Prints suggestions for what to do next.
fn print_next_steps(plan: &Plan<'_>, login_link: &str, suggest_target: bool) {
    let folder = plan.folder;
    let header = folder.display("read.header");
    let key = folder.display("read.key");
    let first = plan.fleet.targets[0].name;
    let http = plan.addresses.http;
    let parallax = plan.binary("parallax");
    let api_variable = if http.to_string() == Addresses::HTTP {
        String::new()
    } else {
        format!("PARALLAX_API=http://{http} ")
    };
    let (admin, public) = (
        folder.display("admin.key"),
        local_url(plan.addresses.public()),
    );
    line("");
    line(&format!(" Open the web UI:      {login_link}"));
    line(&format!(
        " Public status page:   {public}/status/{STATUS_PAGE}"
    ));
    line("");
    line(&format!(
        " Get a new login link: {api_variable}PARALLAX_API_KEY_FILE={admin} {parallax} ui"
    ));
    line(&format!(
        " Query a monitor:      curl -s -H @{header} {http}/api/v1/monitors/{first}/status"
    ));
    line(&format!(
        " Watch all monitors:   {api_variable}PARALLAX_API_KEY_FILE={key} {parallax} status --watch"
    ));
    line(" Inject seven faults:  make demo");
    if suggest_target {
        let cluster = match plan.replicas.len() {
            0 => String::new(),
            count => format!("CLUSTER={count} "),
        };
        line(&format!(
            " Monitor your server:  make up {cluster}TARGET=https://mcp.example.com/mcp"
        ));
    }
    line(" Stop the mesh:        make down");
}
