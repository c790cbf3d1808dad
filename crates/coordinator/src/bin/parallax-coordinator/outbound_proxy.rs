//! The flag for a host from which only a proxy leads out.

use agent::ProbeProxy;

// A doc comment would replace the help's summary.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct OutboundArgs {
    /// HTTP proxy for every outgoing HTTP request that has no proxy of its own, or `env` to read
    /// `https_proxy` and `no_proxy`
    #[arg(
        long,
        env = "PARALLAX_OUTBOUND_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Notifications")]
    outbound_proxy: Option<String>,
}

impl OutboundArgs {
    /// Returns the proxy, if one is set.
    pub(super) fn check(&self) -> Result<Option<ProbeProxy>, String> {
        let setting = self
            .outbound_proxy
            .as_deref()
            .filter(|text| !matches!(text.trim(), "" | "none"));
        setting
            .map(ProbeProxy::parse)
            .transpose()
            .map_err(|problem| format!("outbound-proxy: {problem}"))
    }
}
