//! Collects everything that a coordinator is started with.

use std::path::PathBuf;

use futures_util::future::BoxFuture;
use notify::NotificationProxy;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::acme::Acme;
use super::config::Config;
use super::listeners::Bound;
use super::local_agent::LocalAgent;
use super::replica::settings::Cluster;
use super::{replica, run_supervised};
use crate::access::sso::settings::SingleSignOn;
use crate::base::tasks::Supervisor;
use crate::control::feed::FeedConsumers;
use crate::deploys::PrometheusAccess;
use crate::metrics::LatencyBuckets;

/// A coordinator that has not started yet.
///
/// ```no_run
/// # use parallax_coordinator::{Config, Coordinator};
/// # use tokio_util::sync::CancellationToken;
/// # async fn example(config: Config) -> anyhow::Result<()> {
/// let coordinator = Coordinator::new(config).check().map_err(anyhow::Error::msg)?;
/// coordinator.run(CancellationToken::new()).await
/// # }
/// ```
#[derive(Debug)]
#[must_use]
pub struct Coordinator {
    config: Config,
    consumers: Option<FeedConsumers>,
    local_agent: Option<LocalAgent>,
    cluster: Option<Cluster>,
    bound: Option<oneshot::Sender<Bound>>,
}

impl Coordinator {
    /// Creates a single coordinator with `config`.
    pub const fn new(config: Config) -> Self {
        Self {
            config,
            consumers: None,
            local_agent: None,
            cluster: None,
            bound: None,
        }
    }

    /// Delivers every stored transition to `consumers`. Each counts as a background task.
    pub fn with_consumers(mut self, consumers: FeedConsumers) -> Self {
        self.consumers = Some(consumers);
        self
    }

    /// Also runs `agent` in this process. It counts as a background task.
    pub fn with_local_agent(mut self, agent: LocalAgent) -> Self {
        self.local_agent = Some(agent);
        self
    }

    /// Runs the coordinator as a replica of `cluster`. Of [`Config::storage`], a replica uses only a
    /// data directory, for the buffers of pushed metrics.
    pub fn with_cluster(mut self, cluster: Cluster) -> Self {
        self.cluster = Some(cluster);
        self
    }

    /// Selects the classic buckets of the probe duration in scraped and pushed metrics.
    pub const fn with_latency_buckets(mut self, buckets: LatencyBuckets) -> Self {
        self.config.latency_buckets = buckets;
        self
    }

    /// Sends the HTTP requests of notification channels through `proxy`.
    pub fn with_notification_proxy(mut self, proxy: NotificationProxy) -> Self {
        self.config.notification_proxy = Some(proxy);
        self
    }

    /// Sends the HTTP requests to channels and to the services in the settings through `proxy`, if
    /// any. A proxy for notifications or for single sign-on takes precedence.
    pub fn with_outbound_proxy(mut self, proxy: Option<agent::ProbeProxy>) -> Self {
        self.config.outbound_proxy = proxy;
        self
    }

    /// Sends the local agent's probes, and the requests that renew monitors' tokens, through `proxy`, if any.
    pub fn with_probe_proxy(mut self, proxy: Option<agent::ProbeProxy>) -> Self {
        self.config.probe_proxy = proxy;
        self
    }

    /// Sends the credentials and headers in `access` with the PromQL queries of gates.
    pub fn with_prometheus_access(mut self, access: PrometheusAccess) -> Self {
        self.config.prometheus_access = access;
        self
    }

    /// Lets people log in to the web UI at an OpenID Connect issuer. It needs [`Config::external_url`].
    pub fn with_single_sign_on(mut self, settings: SingleSignOn) -> Self {
        self.config.sso = Some(settings);
        self
    }

    /// Serves the install script, the checksums and the archives of the agent and the CLI from `folder`, below `/download/`.
    pub fn with_release_dir(mut self, folder: PathBuf) -> Self {
        self.config.release_dir = Some(folder);
        self
    }

    /// Obtains and renews the certificate of the HTTP listeners. `acme` must have been created with this coordinator's [`Config`].
    pub fn with_acme(mut self, acme: Acme) -> Self {
        self.config.acme = Some(acme);
        self
    }

    /// Sets whether a team's outages share one incident when many begin together. The default is `true`.
    pub const fn with_storm_grouping(mut self, is_on: bool) -> Self {
        self.config.groups_storms = is_on;
        self
    }

    /// Sets whether [`Config::http_listen`] serves each status page at its domain even if
    /// [`Config::public_listen`] is set, or the page is from a release before 0.6.0. The default is `false`.
    pub const fn with_pages_on_http_listen(mut self, is_on: bool) -> Self {
        self.config.shares_http_listen = is_on;
        self
    }

    /// Sends the listen addresses to `bound` once the coordinator has started.
    pub fn with_bound(mut self, bound: oneshot::Sender<Bound>) -> Self {
        self.bound = Some(bound);
        self
    }

    /// Validates all settings, including those of [`Config::check`] and [`Cluster::check`].
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn check(mut self) -> Result<Self, String> {
        self.config = self.config.check().map_err(|error| error.to_string())?;
        if let Some(folder) = self.config.release_dir.as_ref().filter(|it| !it.is_dir()) {
            return Err(format!(
                "release-dir: {} is not a directory; create it, and copy the files from `make release-agent` there",
                folder.display()
            ));
        }
        let has_url = self.config.prometheus_url.is_some();
        let token_file = self.config.prometheus_token_file.clone();
        self.config.prometheus_access.check(has_url, token_file)?;
        if let Some(sso) = &self.config.sso {
            sso.0.party(self.config.external_url.as_ref())?;
        }
        let cluster = self.cluster.map(|cluster| cluster.check(&self.config));
        self.cluster = cluster.transpose()?;
        self.check_combination()?;
        Ok(self)
    }

    /// Rejects the parts that a replica cannot run, which it would otherwise ignore.
    fn check_combination(&self) -> Result<(), &'static str> {
        match (&self.cluster, &self.local_agent, &self.consumers) {
            (Some(_), Some(_), _) => Err(
                "local-agent: cannot be used with a database; run parallax-agent as a process of its own",
            ),
            (Some(_), _, Some(_)) => Err(
                "consumers: cannot be used with a cluster; run a single coordinator, or receive incidents through a webhook channel",
            ),
            (Some(_), ..) if self.config.acme.is_some() => Err(
                "acme-domain: cannot be used with a database; let the cluster's load balancer obtain the certificate",
            ),
            _ => Ok(()),
        }
    }

    /// Serves the manual in the web UI. `read` returns a file by its path below `docs`.
    pub fn with_manual(mut self, read: fn(&str) -> Option<&'static [u8]>) -> Self {
        self.config.manual = read;
        self
    }

    /// Sets the lines that `GET /api/v1/settings` returns for bug reports. They must hold no secret.
    pub fn with_described_settings(mut self, lines: Vec<String>) -> Self {
        self.config.described = lines;
        self
    }

    /// Runs the coordinator until `shutdown` is cancelled. A replica then hands its shards to the
    /// other replicas.
    ///
    /// # Errors
    /// Returns an error if the coordinator cannot start. If the store, a server or a background task
    /// fails later, cancels `shutdown`, shuts down in the usual order and then returns an error. A
    /// replica that loses its database does not fail: it joins again when the database is back.
    pub async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        self.boxed(shutdown).await
    }

    /// A future is compiled in each crate that polls it, together with all that it calls. Erasing
    /// its type compiles the coordinator once, here.
    #[inline(never)]
    fn boxed(self, shutdown: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.serve(shutdown))
    }

    async fn serve(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        self.check_combination().map_err(anyhow::Error::msg)?;
        let bound = self.bound.unwrap_or_else(|| oneshot::channel().0);
        if let Some(cluster) = self.cluster {
            return Box::pin(replica::run(self.config, cluster, shutdown, bound)).await;
        }
        // A local agent stops first and then cancels `stop`, so that it can upload its last results.
        let stop = match self.local_agent {
            Some(_) => CancellationToken::new(),
            None => shutdown.clone(),
        };
        let supervisor = Supervisor::new(stop.clone());
        let agent = self.local_agent.map(|agent| (agent, shutdown.clone()));
        let has_agent = agent.is_some();
        let consumers = self.consumers.unwrap_or_default();
        let running = run_supervised(&self.config, agent, consumers, &supervisor, stop, bound);
        let result = Box::pin(running).await;
        if has_agent {
            shutdown.cancel();
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use store::MemoryStore;

    use super::*;
    use crate::app::config::Storage;

    fn config() -> Config {
        let any_port = "127.0.0.1:0".parse().unwrap();
        Config::new(any_port, any_port, Storage::Memory(MemoryStore::new(0)))
    }

    fn replica() -> Coordinator {
        let database = "postgres://parallax@127.0.0.1:1/parallax".parse().unwrap();
        let cluster = Cluster::new(database, "127.0.0.1:0".parse().unwrap());
        Coordinator::new(config()).with_cluster(cluster)
    }

    #[test]
    fn check_covers_the_config_and_the_cluster() {
        let mut invalid = config();
        invalid.certificate_hours = 0;
        let problem = Coordinator::new(invalid).check().unwrap_err();
        assert!(problem.starts_with("certificate-hours: "), "{problem}");
        let problem = replica().check().unwrap_err();
        assert!(problem.starts_with("secrets-key-file: "), "{problem}");
    }

    #[tokio::test]
    async fn replica_rejects_the_parts_that_it_cannot_run() {
        let agent = LocalAgent::new(&config(), "eu", "acme", Vec::new()).unwrap();
        let consumers = FeedConsumers::default();
        for (coordinator, setting) in [
            (replica().with_local_agent(agent), "local-agent: "),
            (replica().with_consumers(consumers), "consumers: "),
        ] {
            let error = coordinator.run(CancellationToken::new()).await.unwrap_err();
            assert!(error.to_string().starts_with(setting), "{error}");
        }
    }
}
