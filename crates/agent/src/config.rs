//! The agent's settings and their validation.

mod http;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use dial::{
    AddressPolicy, Allow, ByteBudget, Dialer, DialerOptions, Family, SetupError, TlsOptions,
};

use crate::link::LinkProxy;
use crate::token::Token;
pub use http::{Http, HttpTls, ProbeToken, Reread};

const DAY_SECONDS: u64 = 24 * 3600;

/// Total response data that all running probes may buffer, in addition to a small allowance per
/// probe. The packaged systemd unit limits the agent to 256 MiB, and a response can take up to
/// twice its size in memory.
const PROBE_RESPONSE_BUDGET_BYTES: u64 = 32 << 20;

/// How the agent takes part in measuring the network paths between agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Peering {
    /// Takes no part in path measurement.
    Off,
    /// Measures the paths to the agents that the coordinator assigns.
    #[default]
    Watch,
    /// Like `Watch`, and also answers pings on this UDP address from the agents that the
    /// coordinator authorizes.
    Listen(SocketAddr),
}

/// Validated settings.
#[derive(Debug, Clone)]
pub struct Config {
    /// Coordinator addresses (`host:port`), tried in order. If empty, the agent uses the address in
    /// its enrolment token.
    pub coordinators: Vec<String>,
    /// The enrolment token, needed if the state directory holds no identity yet.
    pub token: Option<Token>,
    /// The proxy for enrolment and for the link to the coordinator. Probes and canaries never use
    /// it, because they would then measure the proxy.
    pub link_proxy: Option<LinkProxy>,
    /// DNS servers. If empty, the agent uses the system's.
    pub name_servers: Vec<SocketAddr>,
    /// Non-public networks that the agent may probe. Public addresses are always allowed.
    pub allow: Vec<Allow>,
    /// PEM files with CA certificates to trust in addition to the system's.
    pub extra_roots: Vec<PathBuf>,
    /// Maximum number of concurrent scheduled probes.
    pub max_probes: usize,
    /// Directory that stores the identity, the schedule and buffered results. If `None`, nothing is
    /// persisted.
    pub state_dir: Option<PathBuf>,
    /// Maximum size of the spool, which buffers results until the coordinator acknowledges them.
    /// When it is full, the oldest results are dropped.
    pub spool_bytes: u64,
    /// Maximum age of a buffered result. Older results are dropped within an hour of reaching it.
    pub spool_age: Duration,
    /// Hosts (`host:port`) that the agent connects to in order to test its own network. Leave this
    /// empty on a network without internet access.
    pub canaries: Vec<String>,
    /// Whether the agent measures, and answers, pings between agents.
    pub peering: Peering,
    /// Contact address for the owners of targets, sent in the `User-Agent` of every request.
    pub contact: probe::Contact,
    /// The listener for `/probe` and `/metrics`. If `None`, the agent does not serve HTTP.
    pub http: Option<Http>,
    /// The proxy for probes, canary checks and requests to authorization servers.
    pub probe_proxy: Option<crate::ProbeProxy>,
}

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A coordinator address is not of the form `host:port`.
    #[error(
        "coordinator: `{0}` is not a valid address; use host:port, such as mesh.example.com:7443"
    )]
    Coordinator(String),
    /// `max-probes` is out of range.
    #[error("max-probes: {0} is out of range; use 1 to 4096")]
    MaxProbes(usize),
    /// `spool-bytes` is out of range.
    #[error("spool-bytes: {0} is out of range; use 1048576 (1 MiB) to 68719476736 (64 GiB)")]
    SpoolBytes(u64),
    /// `spool-age` is out of range.
    #[error("spool-age: {} h is out of range; use 1h to 90d", .0.as_secs() / 3600)]
    SpoolAge(Duration),
    /// A canary address is not of the form `host:port`.
    #[error(
        "canaries: `{0}` is not a valid address; use host:port, such as one.one.one.one:443, or \
         disable the self-test with `canaries = []`"
    )]
    Canary(String),
    /// There are more than [`Config::MAX_CANARIES`] canaries.
    #[error("canaries: {0} are configured, but the maximum is {max}", max = Config::MAX_CANARIES)]
    Canaries(usize),
    /// `http-max-requests-per-minute` is out of range.
    #[error(
        "http-max-requests-per-minute: {0} is out of range; use 1 to {max}",
        max = model::monitor::MAX_REQUESTS_PER_MINUTE
    )]
    MaxRequests(u32),
    /// The HTTP listener is reachable from other hosts but lacks TLS or a token.
    #[error(
        "http-listen: {0} is not a loopback address, so anyone who can reach it could make this \
         agent send probes; {1}, or pass --insecure-bind if a proxy or firewall protects it"
    )]
    Open(SocketAddr, &'static str),
}

impl Config {
    /// Default spool size. Holds several days of results at 100 probes per minute.
    pub const SPOOL_BYTES: u64 = 256 << 20;
    /// Default spool age. Equals the time for which an agent continues to probe without contact
    /// with a coordinator.
    pub const SPOOL_AGE: Duration = Duration::from_secs(7 * DAY_SECONDS);
    /// Default canaries: five globally distributed operators that fail independently.
    pub const CANARIES: [&str; 5] = [
        "one.one.one.one:443",
        "dns.google:443",
        "dns.quad9.net:443",
        "www.fastly.com:443",
        "www.akamai.com:443",
    ];
    /// Maximum number of canaries. Every self-test round checks all of them.
    pub const MAX_CANARIES: usize = 16;

    /// Validates the settings, and lowercases and deduplicates the canaries.
    ///
    /// # Errors
    /// Returns the first invalid setting. The message explains how to fix it.
    pub fn check(mut self) -> Result<Self, ConfigError> {
        for coordinator in &self.coordinators {
            if !model::target::is_endpoint(coordinator) {
                let excerpt = model::text::line(coordinator, 64);
                return Err(ConfigError::Coordinator(excerpt));
            }
        }
        if !(1..=4096).contains(&self.max_probes) {
            return Err(ConfigError::MaxProbes(self.max_probes));
        }
        if !(1 << 20..=64 << 30).contains(&self.spool_bytes) {
            return Err(ConfigError::SpoolBytes(self.spool_bytes));
        }
        let ages = Duration::from_secs(3600)..=Duration::from_secs(90 * DAY_SECONDS);
        if !ages.contains(&self.spool_age) {
            return Err(ConfigError::SpoolAge(self.spool_age));
        }
        for canary in &self.canaries {
            if !model::target::is_endpoint(canary) {
                return Err(ConfigError::Canary(model::text::line(canary, 64)));
            }
        }
        // Lowercase the names so that all agents report a canary under the same name, and
        // deduplicate them so that each canary counts once.
        let mut seen = BTreeSet::new();
        for canary in &mut self.canaries {
            canary.make_ascii_lowercase();
        }
        self.canaries.retain(|canary| seen.insert(canary.clone()));
        if self.canaries.len() > Self::MAX_CANARIES {
            return Err(ConfigError::Canaries(self.canaries.len()));
        }
        if let Some(http) = &self.http {
            http.check()?;
        }
        Ok(self)
    }

    /// Creates a dialer from these settings.
    ///
    /// # Errors
    /// Returns an error that names the setting if it cannot be used on this host.
    pub fn dialer(&self) -> Result<Dialer, SetupError> {
        let dialer = Dialer::new(DialerOptions {
            name_servers: self.name_servers.clone(),
            family: Family::Any,
            tls: TlsOptions {
                extra_roots: self.extra_roots.clone(),
                ..TlsOptions::default()
            },
            policy: AddressPolicy::new(self.allow.clone()),
        })?;
        Ok(dialer.within(ByteBudget::new(PROBE_RESPONSE_BUDGET_BYTES)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        Config {
            coordinators: vec!["127.0.0.1:7443".into()],
            token: None,
            link_proxy: None,
            probe_proxy: None,
            name_servers: Vec::new(),
            allow: Vec::new(),
            extra_roots: Vec::new(),
            max_probes: 256,
            state_dir: None,
            spool_bytes: Config::SPOOL_BYTES,
            spool_age: Config::SPOOL_AGE,
            canaries: Config::CANARIES.map(str::to_owned).to_vec(),
            peering: Peering::default(),
            contact: probe::Contact::default(),
            http: None,
        }
    }

    #[test]
    fn errors_name_the_setting_and_the_fix() {
        assert!(config().check().is_ok());
        type Mutation = fn(&mut Config);
        let table: [(Mutation, &str); 6] = [
            (
                |c| c.coordinators = vec!["localhost".into()],
                "coordinator: `localhost` is not a valid address",
            ),
            (|c| c.spool_bytes = 1, "spool-bytes: 1 is out of range"),
            (
                |c| c.spool_age = Duration::from_secs(60),
                "spool-age: 0 h is out of range; use 1h to 90d",
            ),
            (
                |c| c.max_probes = 0,
                "max-probes: 0 is out of range; use 1 to 4096",
            ),
            (
                |c| c.canaries.push("1.1.1.1".into()),
                "canaries: `1.1.1.1` is not a valid address; use host:port, such as \
                 one.one.one.one:443, or disable the self-test with `canaries = []`",
            ),
            (
                |c| c.canaries = (1..=17).map(|port| format!("a:{port}")).collect(),
                "canaries: 17 are configured, but the maximum is 16",
            ),
        ];
        for (mutate, message) in table {
            let mut config = config();
            mutate(&mut config);
            let error = config.check().unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn canaries_are_lowercased_and_deduplicated() {
        let mut config = config();
        config.canaries = ["Dns.Google:443", "a:1", "dns.google:443"]
            .map(str::to_owned)
            .to_vec();
        assert_eq!(config.check().unwrap().canaries, ["dns.google:443", "a:1"]);
    }
}
