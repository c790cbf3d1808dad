//! Starts PostgreSQL and the replicas of a cluster, and describes how to try a failover.

use std::time::Duration;

use anyhow::Context as _;
use http::Method;
use serde::Deserialize;

use super::start;
use crate::mesh::client::Client;
use crate::mesh::cluster::{Replica, SECRETS_KEY};
use crate::mesh::folder::random_hex;
use crate::mesh::plan::{Plan, local_url};
use crate::mesh::postgres::{POSTGRES, Postgres};
use crate::mesh::process::Process;
use crate::mesh::progress::{done, line};
use crate::mesh::wait_for;

/// Number of shards in a cluster.
const SHARDS: usize = 256;
/// Time allowed for the replicas to share out the shards. It covers the expiry of old leases.
const BALANCE_TIMEOUT: Duration = Duration::from_secs(90);

/// The fields of `/health/replica` that are needed here.
#[derive(Debug, Default, Deserialize)]
struct Role {
    is_leader: bool,
    shards: usize,
}

/// Starts PostgreSQL, and creates the files that all replicas share.
pub(super) async fn start_database(plan: &Plan<'_>, postgres: &Postgres) -> anyhow::Result<()> {
    let folder = plan.folder;
    if !folder.path(SECRETS_KEY).exists() {
        folder.write_private(SECRETS_KEY, &random_hex::<32>()?)?;
    }
    postgres.initialise(folder)?;
    let process = Process::start(folder, POSTGRES, &postgres.command()?)?;
    start::ready(folder, POSTGRES, &process, async || postgres.is_ready()).await?;
    let text = format!("{}, data in {}", postgres.address, postgres.data()?);
    done(POSTGRES, &text);
    Ok(())
}

/// Starts the replicas that are not running, and waits until each has its share of the shards.
pub(super) async fn start_missing(plan: &Plan<'_>) -> anyhow::Result<()> {
    // The last replica starts first and becomes the leader. The user can then kill the leader and
    // still use the printed links, which point to the first replica.
    for replica in plan.replicas.iter().rev() {
        if Process::find(plan.folder, replica.name).is_none() {
            start::coordinator(plan, replica.name, replica.addresses.http).await?;
        }
    }
    let balanced = wait_for(BALANCE_TIMEOUT, async || {
        let roles = roles(plan).await;
        Ok(is_balanced(&roles).then_some(roles))
    });
    let roles = balanced.await?.with_context(|| {
        let (limit, logs) = (BALANCE_TIMEOUT.as_secs(), plan.folder.display("logs"));
        format!("cluster: the replicas did not share out the shards within {limit} s; see {logs}")
    })?;
    for (replica, role) in plan.replicas.iter().zip(roles) {
        let (http, grpc) = (replica.addresses.http, replica.addresses.grpc);
        let leader = if role.is_leader { ", leader" } else { "" };
        let shards = role.shards;
        let text = format!("API http://{http}, gRPC {grpc} (mTLS), {shards} shards{leader}");
        done(replica.name, &text);
    }
    Ok(())
}

/// Prints how to kill a replica other than the first, and how to watch the others take over.
pub(super) async fn print_failover_steps(plan: &Plan<'_>) {
    let others = plan.replicas.iter().zip(roles(plan).await).skip(1);
    let Some((victim, role)) = others.max_by_key(|(_, role)| role.is_leader) else {
        return;
    };
    let Some(process) = Process::find(plan.folder, victim.name) else {
        return;
    };
    let health = |it: &Replica| format!("{}/health/replica", local_url(it.addresses.http));
    let urls: Vec<String> = plan.replicas.iter().map(health).collect();
    let (urls, pid, name) = (urls.join(" "), process.pid(), victim.name);
    let leader = if role.is_leader { ", the leader" } else { "" };
    line("");
    line(&format!(
        " Watch the replicas:   while sleep 1; do curl -s -w '\\n' {urls}; echo; done"
    ));
    line(&format!(
        " Kill a replica:       kill -9 {pid}   # {name}{leader}; the others take over within 15 s"
    ));
    line(&format!(
        " Start it again:       make up CLUSTER={}",
        plan.replicas.len()
    ));
}

/// Returns the role of each replica. One that does not respond has no shards.
async fn roles(plan: &Plan<'_>) -> Vec<Role> {
    let mut roles = Vec::new();
    for replica in &plan.replicas {
        let client = Client::new(replica.addresses.http, None);
        let response = client.call(Method::GET, "/health/replica", None).await;
        let role = response.map(|it| serde_json::from_value(it.body).unwrap_or_default());
        roles.push(role.unwrap_or_default());
    }
    roles
}

/// Shards are assigned by hash, so the replicas' shares are not equal.
fn is_balanced(roles: &[Role]) -> bool {
    roles.iter().map(|role| role.shards).sum::<usize>() == SHARDS
        && roles.iter().all(|role| role.shards > 0)
        && roles.iter().any(|role| role.is_leader)
}
