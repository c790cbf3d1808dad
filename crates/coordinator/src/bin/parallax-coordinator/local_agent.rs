//! The settings of the agent that runs inside the coordinator.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use agent::ProbeProxy;
use clap::Args;
use parallax_coordinator::{Config, LocalAgent};

#[derive(Debug, Clone, Args)]
pub(super) struct LocalAgentArgs {
    /// Also run an agent, named `local`, in this process and enrol it automatically. It uses
    /// --allow and --extra-roots. Other agents can join at any time
    #[arg(long, env = "PARALLAX_LOCAL_AGENT")]
    local_agent: bool,
    /// Region of the local agent. Set it before other agents join, because agents in one region
    /// count as one witness
    #[arg(long, env = "PARALLAX_LOCAL_AGENT_REGION", value_name = "NAME",
        default_value = LocalAgent::LOCATION)]
    #[arg(help_heading = "Local agent")]
    local_agent_region: String,
    /// Hosting or network provider of the local agent. Agents at one provider count as one witness
    #[arg(long, env = "PARALLAX_LOCAL_AGENT_PROVIDER", value_name = "NAME",
        default_value = LocalAgent::LOCATION)]
    #[arg(help_heading = "Local agent")]
    local_agent_provider: String,
    /// Host that the local agent connects to in order to test its own network. It only completes a
    /// TLS handshake and sends no request. Can be repeated. An empty value disables the self-test
    #[arg(long, env = "PARALLAX_CANARIES", value_name = "HOST:PORT", value_delimiter = ',',
        default_values = LocalAgent::CANARIES)]
    #[arg(help_heading = "Local agent")]
    canaries: Vec<String>,
    /// HTTP proxy for the local agent's probes and for renewing monitors' tokens, such as
    /// `http://host:3128`. `env` uses `https_proxy`, `http_proxy` and `no_proxy`
    #[arg(
        long,
        env = "PARALLAX_PROBE_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Local agent")]
    probe_proxy: Option<String>,
    /// File containing the proxy URL. Use this instead of --probe-proxy if the URL has a password
    #[arg(long, env = "PARALLAX_PROBE_PROXY_FILE", value_name = "FILE")]
    #[arg(help_heading = "Local agent")]
    probe_proxy_file: Option<OsString>,
}

impl LocalAgentArgs {
    pub(super) fn probe_proxy(
        &self,
        default: Option<ProbeProxy>,
    ) -> Result<Option<ProbeProxy>, String> {
        let file = self.probe_proxy_file.as_deref().map(Path::new);
        let url = self.probe_proxy.as_deref().map(str::trim);
        Ok(ProbeProxy::from_settings(url, file)?.or(default.filter(|_| url != Some("none"))))
    }

    /// Validates the settings. Returns `None` without `--local-agent`.
    pub(super) fn check(&self, config: &Config) -> Result<Option<LocalAgent>, String> {
        if !self.local_agent {
            return Ok(None);
        }
        let canaries = self.canaries.iter().filter(|canary| !canary.is_empty());
        let (region, provider) = (&self.local_agent_region, &self.local_agent_provider);
        LocalAgent::new(config, region, provider, canaries.cloned().collect()).map(Some)
    }

    /// Returns the data directory that `--local-agent` uses if none is set, following the XDG Base
    /// Directory Specification.
    pub(super) fn default_data_dir(&self) -> Option<PathBuf> {
        let variable = |name| {
            let path = std::env::var_os(name).map(PathBuf::from);
            path.filter(|path| self.local_agent && path.is_absolute())
        };
        let home = || Some(variable("HOME")?.join(".local/state"));
        Some(variable("XDG_STATE_HOME").or_else(home)?.join("parallax"))
    }
}
