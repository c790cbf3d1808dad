//! Collects everything that an agent is started with.

use std::net::SocketAddr;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::probe_proxy::ProbeProxy;

/// An agent that has not started yet.
///
/// ```no_run
/// # use parallax_agent::{Agent, Config};
/// # use tokio_util::sync::CancellationToken;
/// # async fn example(config: Config) -> anyhow::Result<()> {
/// let agent = Agent::new(config).check().map_err(anyhow::Error::msg)?;
/// agent.run(CancellationToken::new()).await
/// # }
/// ```
#[derive(Debug)]
#[must_use]
pub struct Agent {
    config: Config,
    is_embedded: bool,
    bound: Option<oneshot::Sender<SocketAddr>>,
}

impl Agent {
    /// Creates an agent with `config`.
    pub const fn new(config: Config) -> Self {
        Self {
            config,
            is_embedded: false,
            bound: None,
        }
    }

    /// Sends nothing to the service manager, because another daemon in this process does. The
    /// agent's watchdog keep-alives would otherwise hide a hang of that daemon.
    pub const fn embedded(mut self) -> Self {
        self.is_embedded = true;
        self
    }

    /// Sends probes, canary checks and requests to authorization servers through `proxy`, if any.
    pub fn with_probe_proxy(mut self, proxy: Option<ProbeProxy>) -> Self {
        self.config.probe_proxy = proxy;
        self
    }

    /// Sends the HTTP listener's address to `bound` if the agent serves HTTP.
    pub fn with_bound(mut self, bound: oneshot::Sender<SocketAddr>) -> Self {
        self.bound = Some(bound);
        self
    }

    /// Validates all settings, including those of [`Config::check`] and those that depend on this
    /// host: DNS servers and CA files.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn check(mut self) -> Result<Self, String> {
        self.config = self.config.check().map_err(|error| error.to_string())?;
        self.config.dialer().map_err(|error| error.to_string())?;
        Ok(self)
    }

    /// Runs the agent until `shutdown` is cancelled, then shuts down gracefully.
    ///
    /// An agent that is not yet enrolled enrols first, and waits indefinitely for its coordinator. A
    /// standalone exporter does not contact a coordinator.
    ///
    /// # Errors
    /// Fails if the settings cannot be used on this host, the HTTP address cannot be bound, the state
    /// directory cannot be used, or the coordinator rejects the token.
    pub async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        if self.is_embedded {
            crate::embedded::mark_embedded();
        }
        crate::run_with(self.config, shutdown, self.bound).await
    }
}
