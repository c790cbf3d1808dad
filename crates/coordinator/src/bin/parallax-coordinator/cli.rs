//! The coordinator's settings.

use std::ffi::OsString;
use std::net::SocketAddr;

use clap::Parser;
use parallax_coordinator::{Config, Heartbeat, LatencyBuckets, MetricsDetail, Pushing, Retention};
use telemetry::logs::Format;

use crate::local_agent::LocalAgentArgs;
use crate::{
    AuditOutputArg, DurabilityArg, cluster, flags, notification_proxy, outbound_proxy, prometheus,
};

/// Assign monitors to the agents of a Parallax mesh, evaluate their results and serve the API
///
/// Four more commands work on a data directory while the coordinator is stopped:
/// `parallax-coordinator rotate-key` replaces its encryption key, `parallax-coordinator restore
/// FROM` creates it from a backup, `parallax-coordinator downgrade` undoes an upgrade of its format,
/// and `parallax-coordinator import` copies it into PostgreSQL.
/// `parallax-coordinator migrate` creates or upgrades the schema of a PostgreSQL database, and
/// `rotate-key` also replaces the key of a database.
#[derive(Debug, Clone, Parser)]
#[command(name = "parallax-coordinator", version = telemetry::build::version(env!("CARGO_PKG_VERSION"), option_env!("PARALLAX_REVISION")))]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) local: LocalAgentArgs,
    /// Address on which to accept agent connections, which use TLS with the mesh's own CA. Use
    /// 0.0.0.0:7443 to accept agents on other hosts
    #[arg(
        long,
        env = "PARALLAX_GRPC_LISTEN",
        value_name = "ADDR",
        default_value = "127.0.0.1:7443"
    )]
    pub(super) grpc_listen: SocketAddr,
    /// Address on which to serve the API and /metrics. A non-loopback address requires
    /// --acme-domain, --http-tls-cert or --insecure-bind
    #[arg(
        long,
        env = "PARALLAX_HTTP_LISTEN",
        value_name = "ADDR",
        default_value = "127.0.0.1:7080"
    )]
    pub(super) http_listen: SocketAddr,
    /// Additional address that serves only /metrics, for a network that should not reach the API.
    /// If set, --open-metrics applies only to this address
    #[arg(
        long,
        env = "PARALLAX_METRICS_LISTEN",
        value_name = "ADDR",
        help_heading = "Metrics"
    )]
    pub(super) metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(super) urls: flags::UrlArgs,
    #[command(flatten)]
    pub(super) prometheus: prometheus::AccessArgs,
    #[command(flatten)]
    pub(super) acme: crate::acme::AcmeArgs,
    /// PEM file with the TLS certificate chain for the API and /metrics
    #[arg(
        long,
        env = "PARALLAX_HTTP_TLS_CERT",
        value_name = "FILE",
        help_heading = "Access"
    )]
    pub(super) http_tls_cert: Option<OsString>,
    /// PEM file with the private key for --http-tls-cert
    #[arg(
        long,
        env = "PARALLAX_HTTP_TLS_KEY",
        value_name = "FILE",
        help_heading = "Access"
    )]
    pub(super) http_tls_key: Option<OsString>,
    /// Allow serving the API without TLS on a non-loopback address. Use this only behind a proxy
    /// that terminates TLS
    #[arg(long, env = "PARALLAX_INSECURE_BIND", help_heading = "Access")]
    pub(super) insecure_bind: bool,
    /// Address at which agents reach this coordinator, included in enrolment tokens. Defaults to
    /// the --grpc-listen address
    #[arg(long, env = "PARALLAX_ENDPOINT", value_name = "HOST:PORT")]
    pub(super) endpoint: Option<String>,
    /// File containing the admin API key, generated if missing. Defaults to admin.key in the data
    /// directory
    #[arg(
        long,
        env = "PARALLAX_ADMIN_KEY_FILE",
        value_name = "FILE",
        help_heading = "Access"
    )]
    pub(super) admin_key_file: Option<OsString>,
    /// Serve /metrics without requiring an API key
    #[arg(long, env = "PARALLAX_OPEN_METRICS", help_heading = "Metrics")]
    pub(super) open_metrics: bool,
    /// Serve /api/v1/summary without requiring an API key. It shows monitor names and verdicts, but
    /// no URLs
    #[arg(long, env = "PARALLAX_PUBLIC_SUMMARY", help_heading = "Access")]
    pub(super) public_summary: bool,
    /// Give unrelated outages separate incidents even in a storm. By default, after 10 critical incidents
    /// of a team in 2 minutes, its further outages share one
    #[arg(long, env = "PARALLAX_NO_STORM_GROUPING")]
    pub(super) no_storm_grouping: bool,
    /// Directory of monitor files (.toml, .json, .yaml) to watch. Monitors, channels, routes, SLOs
    /// and status pages are created, updated and deleted as the files change
    #[arg(
        long,
        env = "PARALLAX_MONITORS_DIR",
        value_name = "DIR",
        help_heading = "Storage"
    )]
    pub(super) monitors_dir: Option<OsString>,
    /// Directory for all of the coordinator's data, created if missing. Under systemd, defaults to
    /// the unit's state directory, and otherwise with --local-agent to ~/.local/state/parallax
    #[arg(long, env = "PARALLAX_DATA_DIR", value_name = "DIR")]
    pub(super) data_dir: Option<OsString>,
    /// File containing the key that encrypts stored secrets: 32 random bytes, raw or as 64
    /// hexadecimal digits. Defaults to secrets.key in the data directory, which is generated if
    /// missing
    #[arg(
        long,
        env = "PARALLAX_SECRETS_KEY_FILE",
        value_name = "FILE",
        help_heading = "Storage"
    )]
    pub(super) secrets_key_file: Option<OsString>,
    #[command(flatten)]
    pub(super) cluster: cluster::ClusterArgs,
    /// Store nothing on disk. All data is lost at exit
    #[arg(long, help_heading = "Storage")]
    pub(super) in_memory: bool,
    /// Kind of failure that results must survive once the coordinator has acknowledged them
    #[arg(
        long,
        env = "PARALLAX_DURABILITY",
        default_value = "power",
        help_heading = "Storage"
    )]
    pub(super) durability: DurabilityArg,
    /// Number of hours to retain raw probe results
    #[arg(long, env = "PARALLAX_RETENTION_HOURS", value_name = "HOURS",
        default_value_t = Retention::DEFAULT.evidence_hours)]
    #[arg(help_heading = "Storage")]
    pub(super) retention_hours: u32,
    /// Lifetime of agent certificates, in hours. Agents renew them halfway through
    #[arg(long, env = "PARALLAX_CERTIFICATE_HOURS", value_name = "HOURS",
        default_value_t = Config::CERTIFICATE_HOURS)]
    #[arg(help_heading = "Access")]
    pub(super) certificate_hours: u32,
    /// Number of days to retain per-minute aggregates of results and latencies
    #[arg(long, env = "PARALLAX_MINUTE_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.minute_days)]
    #[arg(help_heading = "Storage")]
    pub(super) minute_retention_days: u32,
    /// Number of days to retain hourly aggregates. Must be at least --minute-retention-days
    #[arg(long, env = "PARALLAX_HOUR_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.hour_days)]
    #[arg(help_heading = "Storage")]
    pub(super) hour_retention_days: u32,
    /// Number of days to retain daily aggregates. Must be at least --hour-retention-days
    #[arg(long, env = "PARALLAX_DAY_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.day_days)]
    #[arg(help_heading = "Storage")]
    pub(super) day_retention_days: u32,
    /// Maximum disk space for raw probe results. At the limit, the oldest hours are deleted
    #[arg(
        long,
        env = "PARALLAX_MAX_DISK_BYTES",
        value_name = "BYTES",
        help_heading = "Storage"
    )]
    pub(super) max_disk_bytes: Option<u64>,
    /// Maximum scheduled requests per minute to one origin (scheme, host and port), across all of
    /// its monitors. Monitors that would exceed it are probed less often
    #[arg(long, env = "PARALLAX_MAX_REQUESTS_PER_MINUTE", value_name = "N",
        default_value_t = Config::MAX_REQUESTS_PER_MINUTE)]
    #[arg(help_heading = "Access")]
    pub(super) max_requests_per_minute: u32,
    /// Maximum API requests per minute for each API key
    #[arg(long, env = "PARALLAX_KEY_REQUESTS_PER_MINUTE", value_name = "N",
        default_value_t = Config::KEY_REQUESTS_PER_MINUTE)]
    #[arg(help_heading = "Access")]
    pub(super) key_requests_per_minute: u32,
    /// Network of reverse proxies in front of the API, such as 10.1.0.0/16. Their X-Forwarded-For
    /// header is trusted to give the client's address. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_TRUSTED_PROXIES",
        value_delimiter = ',',
        value_name = "NETWORK"
    )]
    #[arg(help_heading = "Access")]
    pub(super) trusted_proxies: Vec<String>,
    /// Where to also write the audit log, as JSON lines. It is always available through `parallax
    /// audit`
    #[arg(
        long,
        env = "PARALLAX_AUDIT_OUTPUT",
        default_value = "none",
        help_heading = "Access"
    )]
    pub(super) audit_output: AuditOutputArg,
    /// File to append the audit log to. It can be rotated at any time
    #[arg(
        long,
        env = "PARALLAX_AUDIT_FILE",
        value_name = "FILE",
        help_heading = "Access"
    )]
    pub(super) audit_file: Option<OsString>,
    /// Maximum number of per-monitor series in /metrics. Monitors are exported in name order, and
    /// those beyond the limit keep only the series of the minimal detail level, which has no limit
    #[arg(long, env = "PARALLAX_MAX_EXPORTED_SERIES", value_name = "N",
        default_value_t = Config::MAX_EXPORTED_SERIES)]
    #[arg(help_heading = "Metrics")]
    pub(super) max_exported_series: u64,
    /// Classic buckets of the probe duration in scraped and pushed metrics: `auto` for fine buckets
    /// while a scrape has few monitors, `coarse` for 15 bounds, or `few` for 9
    #[arg(long, env = "PARALLAX_LATENCY_BUCKETS", value_name = "BUCKETS", default_value_t = LatencyBuckets::Auto)]
    #[arg(help_heading = "Metrics")]
    pub(super) latency_buckets: LatencyBuckets,
    /// Private network in which the coordinator may contact OAuth authorization servers,
    /// notification channels and --prometheus-url, in addition to public
    /// addresses, such as 10.1.0.0/16, or 10.1.0.0/16#8443 for one port. The
    /// local agent may also probe targets there. Other agents have their own --allow. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_ALLOW",
        value_name = "NETWORK",
        value_delimiter = ','
    )]
    pub(super) allow: Vec<String>,
    /// PEM file with CA certificates to trust in addition to the system's, for authorization
    /// servers, OIDC issuers, notification channels, --prometheus-url, --heartbeat-url and the local
    /// agent. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_EXTRA_ROOTS",
        value_name = "FILE",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Notifications")]
    pub(super) extra_roots: Vec<String>,
    #[command(flatten)]
    pub(super) proxy: notification_proxy::ProxyArgs,
    #[command(flatten)]
    pub(super) outbound: outbound_proxy::OutboundArgs,
    /// URL to request periodically while the coordinator is healthy, so that an external service
    /// can alert when the requests stop
    #[arg(
        long,
        env = "PARALLAX_HEARTBEAT_URL",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Notifications")]
    pub(super) heartbeat_url: Option<String>,
    /// Interval between requests to --heartbeat-url, in seconds
    #[arg(long, env = "PARALLAX_HEARTBEAT_INTERVAL", value_name = "SECONDS",
        default_value_t = Heartbeat::SECONDS)]
    #[arg(help_heading = "Notifications")]
    pub(super) heartbeat_interval: u64,
    /// Interval between metric pushes to the `[push.NAME]` destinations in the settings file, in
    /// seconds
    #[arg(long, env = "PARALLAX_PUSH_INTERVAL", value_name = "SECONDS",
        default_value_t = Pushing::SECONDS)]
    #[arg(help_heading = "Metrics")]
    pub(super) push_interval: u64,
    /// Maximum size of the unsent metrics buffered on disk for each push destination. When the
    /// buffer is full, the oldest metrics are dropped
    #[arg(long, env = "PARALLAX_PUSH_MAX_DISK_BYTES", value_name = "BYTES",
        default_value_t = Pushing::BYTES)]
    #[arg(help_heading = "Metrics")]
    pub(super) push_max_disk_bytes: u64,
    /// Maximum age of unsent metrics, in hours. Older metrics are dropped
    #[arg(long, env = "PARALLAX_PUSH_MAX_HOURS", value_name = "HOURS",
        default_value_t = Pushing::HOURS)]
    #[arg(help_heading = "Metrics")]
    pub(super) push_max_hours: u64,
    /// Series to push: `minimal` for the paging alerts, `standard` for all alerts and most dashboard
    /// panels, or `full`
    #[arg(long, env = "PARALLAX_PUSH_DETAIL", value_name = "LEVEL", default_value_t = MetricsDetail::Full)]
    #[arg(help_heading = "Metrics")]
    pub(super) push_detail: MetricsDetail,
    /// Log format: `text`, or `json` for one object per line
    #[arg(
        long,
        env = "PARALLAX_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub(super) log_format: Format,
}
