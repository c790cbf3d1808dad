//! The settings of a coordinator.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use dial::{AddressPolicy, Allow, Dialer, DialerOptions, SetupError, TlsOptions};
use ipnet::IpNet;
use url::Url;

use crate::access::audit::AuditOutput;
use crate::access::callers::AccessOptions;
use crate::access::oidc_rules::Pipelines;
use crate::access::sso::settings::SingleSignOn;
use crate::app::acme::Acme;
use crate::app::heartbeat::Heartbeat;
use crate::base::upkeep::Upkeep;
use crate::deploys::PrometheusAccess;
use crate::history::retention::{Retention, RetentionError};
use crate::metrics::push::Pushing;
use crate::metrics::{LatencyBuckets, MetricsDetail};

/// The settings of a coordinator. Validate them with [`Config::check`].
#[derive(Debug, Clone)]
pub struct Config {
    /// Listen address for agents. It always uses TLS with a certificate from the mesh's own CA.
    pub grpc_listen: SocketAddr,
    /// Listen address for the API and metrics.
    pub http_listen: SocketAddr,
    /// Additional listen address that serves only metrics. If it is set, `open_metrics` applies
    /// only to this address.
    pub metrics_listen: Option<SocketAddr>,
    /// PEM files with the certificate chain and key for the API and metrics. Without them, both
    /// use plain HTTP.
    pub http_tls: Option<(PathBuf, PathBuf)>,
    /// Whether plain HTTP is allowed on addresses other than loopback.
    pub insecure_bind: bool,
    /// The `host:port` at which agents reach this coordinator. Defaults to the gRPC listen address.
    /// If that is a wildcard address, each request for an enrolment token must give the endpoint.
    pub endpoint: Option<String>,
    /// File with the admin API key, which has every scope. It is created if it does not exist.
    pub admin_key_file: Option<PathBuf>,
    /// Whether metrics can be read without an API key.
    pub open_metrics: bool,
    /// Whether monitor names and verdicts, but not URLs, can be read without an API key.
    pub public_summary: bool,
    /// Directory of monitor files, which is watched for changes.
    pub monitors_dir: Option<PathBuf>,
    /// The storage backend.
    pub storage: Storage,
    /// Lifetime of agent certificates in hours. Agents renew after half of it.
    pub certificate_hours: u32,
    /// How long evidence and its rollups are retained.
    pub retention: Retention,
    /// Maximum number of scheduled requests per minute to one origin, across all of its monitors.
    /// Monitors that would exceed it are probed less often.
    pub max_requests_per_minute: u32,
    /// Maximum number of API requests per minute for each key.
    pub key_requests_per_minute: u32,
    /// Networks of reverse proxies whose `X-Forwarded-For` header is trusted to name the client.
    pub trusted_proxies: Vec<IpNet>,
    /// Where the audit log is written in addition to the store.
    pub audit: AuditOutput,
    /// Rules for which CI pipelines can exchange an OIDC ID token for an API key.
    pub pipelines: Pipelines,
    /// Maximum number of per-monitor series in `/metrics`.
    pub max_exported_series: u64,
    /// Non-public networks in which the coordinator may contact authorization servers, notification
    /// channels and Prometheus.
    pub allow: Vec<Allow>,
    /// PEM files with CA certificates to trust for those servers, in addition to the system's.
    pub extra_roots: Vec<PathBuf>,
    /// File with the key that encrypts secrets in [`Storage::Embedded`]. Defaults to a file in the
    /// data directory.
    pub secrets_key_file: Option<PathBuf>,
    /// External service that receives regular heartbeats and can alert when they stop.
    pub heartbeat: Option<Heartbeat>,
    /// Targets to which metrics are pushed.
    pub pushing: Pushing,
    /// The series that are pushed.
    pub push_detail: MetricsDetail,
    /// URL at which operators reach the API and web UI. Links in notifications start with it.
    pub external_url: Option<Url>,
    /// URL at which visitors reach the public listener. Links to status pages start with it.
    pub public_url: Option<Url>,
    /// Additional listen address that serves only status pages.
    pub public_listen: Option<SocketAddr>,
    /// Base URL of the Prometheus server that evaluates the PromQL conditions of gates.
    pub prometheus_url: Option<Url>,
    /// File with a bearer token for `prometheus_url`.
    pub prometheus_token_file: Option<PathBuf>,

    // The methods of `Coordinator` set these, and describe them.
    pub(crate) acme: Option<Acme>,
    pub(crate) described: Vec<String>,
    pub(crate) manual: fn(&str) -> Option<&'static [u8]>,
    pub(crate) upkeep: Arc<Upkeep>,
    pub(crate) groups_storms: bool,
    pub(crate) latency_buckets: LatencyBuckets,
    pub(crate) notification_proxy: Option<notify::NotificationProxy>,
    pub(super) outbound_proxy: Option<agent::ProbeProxy>,
    pub(crate) probe_proxy: Option<agent::ProbeProxy>,
    pub(crate) prometheus_access: PrometheusAccess,
    pub(crate) release_dir: Option<PathBuf>,
    pub(crate) shares_http_listen: bool,
    pub(super) sso: Option<SingleSignOn>,
}

/// The storage backend of a coordinator.
#[derive(Debug, Clone)]
pub enum Storage {
    /// In memory. The data lasts as long as the given store, which may outlive a coordinator.
    Memory(store::MemoryStore),
    /// The embedded RocksDB store on local disk.
    Embedded {
        /// The data directory.
        folder: PathBuf,
        /// When evidence counts as durable and can be acknowledged.
        durability: Durability,
    },
}

/// When evidence counts as durable and can be acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Once it is handed to the operating system. It survives a crash of the process.
    Process,
    /// Once it is synced to disk. It survives a crash of the machine or a power failure.
    Power,
}

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The API would use plain HTTP on an address other than loopback.
    #[error(
        "http-listen: {0} is not a loopback address, so API keys would be sent unencrypted; set --http-tls-cert and --http-tls-key, or use --insecure-bind behind a proxy that terminates TLS"
    )]
    Insecure(SocketAddr),
    /// The metrics listener requires API keys, and would use plain HTTP on such an address.
    #[error(
        "metrics-listen: {0} is not a loopback address, so API keys would be sent unencrypted; set --http-tls-cert and --http-tls-key, or use --open-metrics on a private network"
    )]
    InsecureMetrics(SocketAddr),
    /// `endpoint` is not in the form `host:port`.
    #[error(
        "endpoint: `{0}` is not a valid host and port; use a value such as mesh.example.com:7443"
    )]
    Endpoint(String),
    /// A retention setting is invalid.
    #[error(transparent)]
    Retention(#[from] RetentionError),
    /// `certificate_hours` is out of range.
    #[error("certificate-hours: {0} is out of range; use 1 to 720")]
    Certificate(u32),
    /// `max_requests_per_minute` is out of range.
    #[error(
        "max-requests-per-minute: {0} is out of range; use 1 to {max}",
        max = model::monitor::MAX_REQUESTS_PER_MINUTE
    )]
    Requests(u32),
    /// `key_requests_per_minute` is out of range.
    #[error("key-requests-per-minute: {0} is out of range; use 60 to 1000000")]
    KeyRequests(u32),
    /// `max_exported_series` is out of range.
    #[error("max-exported-series: {0} is out of range; use 1000 to 100000000")]
    Series(u64),
    /// The heartbeat URL has another scheme. The message omits the URL, whose path is a secret.
    #[error("heartbeat-url: must be an http or https URL, such as https://hc.example.com/ping/ID")]
    HeartbeatUrl,
    /// The heartbeat interval, in seconds, is out of range.
    #[error("heartbeat-interval: {0} s is out of range; use 10 to 86400")]
    HeartbeatInterval(u64),
    /// A push setting is invalid. The string is the complete message.
    #[error("{0}")]
    Pushing(String),
    /// The named setting is not a valid base URL. The message omits it, as it may hold a password.
    #[error(
        "{0}: must be an https or http URL without a user name, password, query or fragment, such \
         as https://host.example.com"
    )]
    BaseUrl(&'static str),
    /// `public_listen` is the address of another listener.
    #[error("public-listen: {0} is also used by another listener; choose another port")]
    PublicListen(SocketAddr),
    /// `prometheus_token_file` is set without `prometheus_url`.
    #[error("prometheus-token-file: has no effect; set --prometheus-url")]
    PrometheusToken,
}

impl Config {
    /// Default for `certificate_hours`. A short lifetime limits the use of a stolen certificate.
    pub const CERTIFICATE_HOURS: u32 = 24;
    /// Default for `max_requests_per_minute`. It allows for ten agents that each probe eight monitors
    /// with seven requests per minute.
    pub const MAX_REQUESTS_PER_MINUTE: u32 = 600;

    /// Default for `key_requests_per_minute`, which is 200 requests per second.
    pub const KEY_REQUESTS_PER_MINUTE: u32 = 12_000;
    /// Default for `max_exported_series`. Prometheus can handle this many series in one scrape.
    pub const MAX_EXPORTED_SERIES: u64 = 1_000_000;

    /// Creates a configuration with the given addresses and storage, and defaults for the rest.
    #[must_use]
    pub fn new(grpc_listen: SocketAddr, http_listen: SocketAddr, storage: Storage) -> Self {
        Self {
            grpc_listen,
            http_listen,
            metrics_listen: None,
            http_tls: None,
            insecure_bind: false,
            endpoint: None,
            admin_key_file: None,
            open_metrics: false,
            public_summary: false,
            monitors_dir: None,
            storage,
            certificate_hours: Self::CERTIFICATE_HOURS,
            retention: Retention::DEFAULT,
            max_requests_per_minute: Self::MAX_REQUESTS_PER_MINUTE,
            key_requests_per_minute: Self::KEY_REQUESTS_PER_MINUTE,
            trusted_proxies: Vec::new(),
            audit: AuditOutput::default(),
            pipelines: Pipelines::default(),
            max_exported_series: Self::MAX_EXPORTED_SERIES,
            allow: Vec::new(),
            extra_roots: Vec::new(),
            secrets_key_file: None,
            heartbeat: None,
            pushing: Pushing::default(),
            push_detail: MetricsDetail::default(),
            external_url: None,
            public_url: None,
            public_listen: None,
            prometheus_url: None,
            prometheus_token_file: None,
            acme: None,
            described: Vec::new(),
            manual: |_| None,
            upkeep: Arc::default(),
            groups_storms: true,
            latency_buckets: LatencyBuckets::default(),
            shares_http_listen: false,
            notification_proxy: None,
            outbound_proxy: None,
            probe_proxy: None,
            prometheus_access: PrometheusAccess::default(),
            release_dir: None,
            sso: None,
        }
    }

    /// Returns the `host:port` at which agents reach the listener that is bound to `grpc`.
    pub(crate) fn agent_endpoint(&self, grpc: SocketAddr) -> Option<String> {
        let listen_address = (!grpc.ip().is_unspecified()).then(|| grpc.to_string());
        self.endpoint.clone().or(listen_address)
    }

    /// Returns the settings of the API's access control. `dialer` fetches the keys of OIDC issuers.
    pub(crate) fn access_options(&self, dialer: Option<Dialer>) -> AccessOptions {
        AccessOptions {
            trusted_proxies: self.trusted_proxies.clone(),
            key_requests_per_minute: self.key_requests_per_minute,
            pipelines: self.pipelines.clone(),
            dialer,
        }
    }

    /// Creates a dialer that applies `allow` and `extra_roots`.
    pub(crate) fn dialer(&self) -> Result<Dialer, SetupError> {
        Dialer::new(DialerOptions {
            tls: TlsOptions {
                extra_roots: self.extra_roots.clone(),
                ..TlsOptions::default()
            },
            policy: AddressPolicy::new(self.allow.clone()),
            ..DialerOptions::default()
        })
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// Returns the first invalid setting. The message names the setting, the problem and the fix.
    pub fn check(self) -> Result<Self, ConfigError> {
        let is_plain = self.http_tls.is_none() && !self.insecure_bind;
        let is_insecure = |address: &SocketAddr| is_plain && !address.ip().is_loopback();
        if is_insecure(&self.http_listen) {
            return Err(ConfigError::Insecure(self.http_listen));
        }
        if let Some(address) = self.metrics_listen.filter(is_insecure)
            && !self.open_metrics
        {
            return Err(ConfigError::InsecureMetrics(address));
        }
        if let Some(endpoint) = self
            .endpoint
            .as_ref()
            .filter(|text| !model::target::is_endpoint(text))
        {
            return Err(ConfigError::Endpoint(model::text::line(endpoint, 80)));
        }
        let hours = self.certificate_hours;
        if !(1..=720).contains(&hours) {
            return Err(ConfigError::Certificate(hours));
        }
        self.retention.check()?;
        let limit = self.max_requests_per_minute;
        if !(1..=model::monitor::MAX_REQUESTS_PER_MINUTE).contains(&limit) {
            return Err(ConfigError::Requests(limit));
        }
        let limit = self.key_requests_per_minute;
        if !(60..=1_000_000).contains(&limit) {
            return Err(ConfigError::KeyRequests(limit));
        }
        let limit = self.max_exported_series;
        if !(1000..=100_000_000).contains(&limit) {
            return Err(ConfigError::Series(limit));
        }
        if let Some(heartbeat) = &self.heartbeat {
            heartbeat.check()?;
        }
        self.pushing.check().map_err(ConfigError::Pushing)?;
        self.check_urls()?;
        Ok(self)
    }

    fn check_urls(&self) -> Result<(), ConfigError> {
        let is_base = |url: &Url| {
            matches!(url.scheme(), "https" | "http")
                && url.username().is_empty()
                && url.password().is_none()
                && url.query().is_none()
                && url.fragment().is_none()
        };
        for (setting, url) in [
            ("external-url", &self.external_url),
            ("public-url", &self.public_url),
            ("prometheus-url", &self.prometheus_url),
        ] {
            if !url.as_ref().is_none_or(is_base) {
                return Err(ConfigError::BaseUrl(setting));
            }
        }
        let others = [
            Some(self.http_listen),
            Some(self.grpc_listen),
            self.metrics_listen,
        ];
        let is_taken =
            |address: &SocketAddr| address.port() != 0 && others.contains(&Some(*address));
        if let Some(address) = self.public_listen.filter(is_taken) {
            return Err(ConfigError::PublicListen(address));
        }
        if self.prometheus_token_file.is_some() && self.prometheus_url.is_none() {
            return Err(ConfigError::PrometheusToken);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn config(http: &str) -> Config {
        let store = store::MemoryStore::new(0);
        Config::new(
            "0.0.0.0:7443".parse().unwrap(),
            http.parse().unwrap(),
            Storage::Memory(store),
        )
    }

    #[test]
    fn rejects_unusable_base_urls_without_quoting_them() {
        let mut linked = config("127.0.0.1:7080");
        linked.external_url = "https://mesh.example.com/parallax".parse().ok();
        assert!(linked.clone().check().is_ok());
        for url in ["ftp://a/", "https://me:s3cret@a/", "https://a/?s3cret"] {
            linked.public_url = url.parse().ok();
            let error = linked.clone().check().unwrap_err().to_string();
            assert!(error.starts_with("public-url: must be"), "{error}");
            assert!(!error.contains("s3cret"), "{error}");
        }
        linked.public_url = None;
        linked.public_listen = Some(linked.http_listen);
        let error = linked.check().unwrap_err().to_string();
        assert!(error.starts_with("public-listen: 127.0.0.1:7080 is also"));
    }

    #[test]
    fn errors_name_the_setting_and_the_fix() {
        assert!(config("[::1]:0").check().is_ok());
        let mut open = config("0.0.0.0:7080");
        let error = open.clone().check().unwrap_err().to_string();
        assert!(error.starts_with("http-listen: 0.0.0.0:7080 is not a loopback address"));
        open.insecure_bind = true;
        assert!(open.check().is_ok());
        let mut short = config("127.0.0.1:0");
        short.retention.evidence_hours = 0;
        let error = short.check().unwrap_err().to_string();
        assert_eq!(error, "retention-hours: 0 is out of range; use 1 to 8760");
        let mut long_lived = config("127.0.0.1:0");
        long_lived.certificate_hours = 721;
        let error = long_lived.check().unwrap_err().to_string();
        assert_eq!(
            error,
            "certificate-hours: 721 is out of range; use 1 to 720"
        );
        let mut capped = config("127.0.0.1:0");
        capped.max_requests_per_minute = 0;
        let error = capped.check().unwrap_err().to_string();
        assert_eq!(
            error,
            "max-requests-per-minute: 0 is out of range; use 1 to 1000000"
        );
        let mut low_rate = config("127.0.0.1:0");
        low_rate.key_requests_per_minute = 59;
        let error = low_rate.check().unwrap_err().to_string();
        assert!(
            error.starts_with("key-requests-per-minute: 59 is out of range"),
            "{error}"
        );
        let mut large = config("127.0.0.1:0");
        large.max_exported_series = 0;
        let error = large.check().unwrap_err().to_string();
        assert!(
            error.starts_with("max-exported-series: 0 is out of range"),
            "{error}"
        );
        let mut with_heartbeat = config("127.0.0.1:0");
        let mut heartbeat = Heartbeat {
            url: "mailto:s3cret@example.com".parse().unwrap(),
            interval: Duration::from_secs(60),
        };
        with_heartbeat.heartbeat = Some(heartbeat.clone());
        let error = with_heartbeat.clone().check().unwrap_err().to_string();
        assert!(
            error.starts_with("heartbeat-url: must be an http"),
            "{error}"
        );
        assert!(!error.contains("s3cret"), "{error}");
        heartbeat.url = "https://a/s3cret".parse().unwrap();
        heartbeat.interval = Duration::from_secs(9);
        with_heartbeat.heartbeat = Some(heartbeat);
        let error = with_heartbeat.check().unwrap_err().to_string();
        assert_eq!(
            error,
            "heartbeat-interval: 9 s is out of range; use 10 to 86400"
        );
        let mut no_port = config("127.0.0.1:0");
        no_port.endpoint = Some("mesh.example.com".into());
        let error = no_port.check().unwrap_err().to_string();
        assert!(error.starts_with("endpoint: `mesh.example.com` is not a valid host and port"));
    }
}
