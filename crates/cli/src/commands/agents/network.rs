//! The settings that `parallax agents add` puts into a new agent's command.

use api_types::AgentNetwork;
use clap::Args;
use dial::proxy_argument;

use crate::redacting_parser::redacted;

/// The URL of a proxy, without a password.
#[derive(Debug, Clone)]
struct ProxyUrl(String);

impl std::str::FromStr for ProxyUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        proxy_argument(text).map(Self)
    }
}

#[derive(Debug, Args)]
pub(super) struct NetworkArgs {
    /// Private network that the agent may probe, such as 10.1.0.0/16. Can be repeated
    #[arg(
        long,
        value_name = "NETWORK",
        value_delimiter = ',',
        conflicts_with = "save"
    )]
    allow: Vec<dial::Allow>,
    /// HTTP proxy for the agent's probes
    #[arg(long, value_name = "URL", value_parser = redacted::<ProxyUrl>(), conflicts_with = "save")]
    probe_proxy: Option<ProxyUrl>,
    /// HTTP proxy for the agent's download and for its connection to the coordinator
    #[arg(long, value_name = "URL", value_parser = redacted::<ProxyUrl>(), conflicts_with = "save")]
    link_proxy: Option<ProxyUrl>,
}

impl From<NetworkArgs> for AgentNetwork {
    fn from(args: NetworkArgs) -> Self {
        Self {
            allow: args.allow.iter().map(ToString::to_string).collect(),
            probe_proxy: args.probe_proxy.map(|url| url.0),
            link_proxy: args.link_proxy.map(|url| url.0),
        }
    }
}
