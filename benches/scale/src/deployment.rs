//! Starts one coordinator with the embedded store, or several replicas on PostgreSQL.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::Method;
use serde_json::json;
use store_postgres::testing::Server as Postgres;

use crate::client::Client;
use crate::process::{self, Process, START_TIMEOUT, free_addresses, wait_until};

/// The highest value that the coordinator and the agent accept for their request limits.
pub(crate) const MAX_REQUESTS_PER_MINUTE: u32 = 1_000_000;
/// The highest value of `--max-exported-series`, so that the limit does not shrink `/metrics`.
const MAX_EXPORTED_SERIES: u32 = 100_000_000;

/// One coordinator process.
pub(crate) struct Replica {
    pub(crate) process: Process,
    pub(crate) grpc: SocketAddr,
    pub(crate) public: SocketAddr,
    http: SocketAddr,
    command: Command,
    log: PathBuf,
}

pub(crate) struct Deployment {
    pub(crate) replicas: Vec<Replica>,
    postgres: Option<Postgres>,
    key: String,
}

impl Deployment {
    /// Starts `replicas` coordinators on PostgreSQL, or one with the embedded store for `None`, and
    /// waits until they are ready. Their files are stored in `dir`.
    pub(crate) async fn start(
        bin: &Path,
        dir: &Path,
        replicas: Option<u8>,
        groups_storms: bool,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let (key_file, secrets_file) = (dir.join("admin.key"), dir.join("secrets.key"));
        let secret: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..))
            .take(32)
            .collect();
        let secret: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
        write_private(&secrets_file, &secret)?;
        let mut deployment = Self {
            replicas: Vec::new(),
            postgres: None,
            key: String::new(),
        };
        if replicas.is_some() {
            // This restores the default, which tests turn off.
            deployment.postgres = Some(Postgres::start_with("fsync = on")?);
        }
        for number in 0..replicas.unwrap_or(1) {
            let [grpc, http, public, cluster] = free_addresses();
            let mut command = Command::new(bin.join("parallax-coordinator"));
            command.env("PARALLAX_NO_STORM_GROUPING", (!groups_storms).to_string());
            command.args([
                format!("--grpc-listen={grpc}"),
                format!("--http-listen={http}"),
                format!("--public-listen={public}"),
                format!("--admin-key-file={}", key_file.display()),
                format!("--secrets-key-file={}", secrets_file.display()),
                format!("--max-requests-per-minute={MAX_REQUESTS_PER_MINUTE}"),
                format!("--key-requests-per-minute={MAX_REQUESTS_PER_MINUTE}"),
                format!("--max-exported-series={MAX_EXPORTED_SERIES}"),
                "--allow=127.0.0.1/32".to_owned(),
            ]);
            match &deployment.postgres {
                Some(postgres) => command
                    .arg(format!("--database-url={}", postgres.url()))
                    .arg(format!("--cluster-listen={cluster}")),
                None => command.arg("--data-dir").arg(dir.join("data")),
            };
            let log = dir.join(format!("coordinator-{number}.log"));
            let mut replica = Replica {
                process: Process::spawn(&mut command, &log)?,
                grpc,
                public,
                http,
                command,
                log,
            };
            // The first replica generates the admin key, which the others read.
            let is_ready = replica.wait_until_ready(START_TIMEOUT).await?;
            ensure!(
                is_ready,
                "the coordinator is not ready after {START_TIMEOUT:?}"
            );
            deployment.replicas.push(replica);
        }
        deployment.key = std::fs::read_to_string(key_file)?.trim().to_owned();
        Ok(deployment)
    }

    pub(crate) const fn is_cluster(&self) -> bool {
        self.postgres.is_some()
    }

    /// Returns the process ID of the first replica.
    pub(crate) fn pid(&self) -> u32 {
        self.replicas[0].process.pid()
    }

    /// Returns a new API client for the first replica.
    pub(crate) fn client(&self) -> Client {
        self.client_of(&self.replicas[0])
    }

    pub(crate) fn client_of(&self, replica: &Replica) -> Client {
        Client::new(replica.http, Some(self.key.clone()))
    }

    /// Returns an enrolment token. Each agent has its own region, and five providers are shared.
    pub(crate) async fn token(&self, agent: usize) -> anyhow::Result<String> {
        let request = json!({
            "agent": agent_name(agent),
            "region": format!("region-{agent}"),
            "provider": format!("provider-{}", agent % 5),
        });
        let response = self.client().post("/api/v1/tokens", &request).await?;
        let token = response["token"]
            .as_str()
            .context("no token was returned")?;
        Ok(token.to_owned())
    }

    /// Returns the CPU time of all coordinators and of all PostgreSQL processes.
    pub(crate) fn cpu_time(&self) -> anyhow::Result<Duration> {
        let pids = self.replicas.iter().map(|replica| replica.process.pid());
        let coordinators: anyhow::Result<Duration> = pids.map(process::cpu_time).sum();
        Ok(coordinators? + self.database_cpu_time()?)
    }

    pub(crate) fn database_cpu_time(&self) -> anyhow::Result<Duration> {
        let pid = self.postgres.as_ref().and_then(Postgres::pid);
        pid.map_or(Ok(Duration::ZERO), process::cpu_time_with_children)
    }

    /// Returns the resident memory of all coordinators in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<u64> {
        let pids = self.replicas.iter().map(|replica| replica.process.pid());
        pids.map(process::resident_bytes).sum()
    }

    /// Returns an error if a coordinator has exited.
    pub(crate) fn check(&mut self) -> anyhow::Result<()> {
        let mut replicas = self.replicas.iter_mut();
        replicas.try_for_each(|replica| replica.process.check())
    }
}

impl Replica {
    /// Starts the process again after it was killed.
    pub(crate) fn respawn(&mut self) -> anyhow::Result<()> {
        self.process = Process::spawn(&mut self.command, &self.log)?;
        Ok(())
    }

    /// Returns `false` if `/readyz` does not succeed within `limit`.
    pub(crate) async fn wait_until_ready(&mut self, limit: Duration) -> anyhow::Result<bool> {
        let mut client = Client::new(self.http, None);
        wait_until(limit, async || {
            self.process.check()?;
            Ok(client.text(Method::GET, "/readyz", None).await.is_ok())
        })
        .await
    }
}

pub(crate) fn agent_name(agent: usize) -> String {
    format!("agent-{agent}")
}

/// Writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    std::fs::write(path, text)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))
}
