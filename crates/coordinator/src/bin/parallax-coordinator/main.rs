//! The `parallax-coordinator` binary: parses the settings and runs the coordinator.

mod cluster;
mod config_file;
#[cfg(feature = "rocksdb")]
mod embedded;
mod flags;
#[cfg(feature = "rocksdb")]
mod import;
mod local_agent;
mod notification_proxy;
mod offline;
mod prometheus;
mod rotate_key;
mod storage;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use local_agent::LocalAgentArgs;
use parallax_coordinator::{Config, Coordinator, Heartbeat, MetricsDetail, Pushing, Retention};
use settings::{Asked, Settings};
use telemetry::daemon;
use telemetry::logs::Format;

const NAME: &str = "parallax-coordinator";

/// A result takes less CPU time than with glibc's allocator. `telemetry` sets this for musl.
#[cfg(not(target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Assign monitors to the agents of a Parallax mesh, evaluate their results and serve the API
///
/// Three more commands work on a data directory while the coordinator is stopped:
/// `parallax-coordinator rotate-key` replaces its encryption key, `parallax-coordinator restore
/// FROM` creates it from a backup, and `parallax-coordinator import` copies it into PostgreSQL.
/// `parallax-coordinator migrate` creates or upgrades the schema of a PostgreSQL database, and
/// `rotate-key` also replaces the key of a database.
#[derive(Debug, Clone, Parser)]
#[command(name = "parallax-coordinator", version = telemetry::build::version(env!("CARGO_PKG_VERSION"), option_env!("PARALLAX_REVISION")))]
struct Cli {
    #[command(flatten)]
    local: LocalAgentArgs,
    /// Address on which to accept agent connections, which use TLS with the mesh's own CA. Use
    /// 0.0.0.0:7443 to accept agents on other hosts
    #[arg(
        long,
        env = "PARALLAX_GRPC_LISTEN",
        value_name = "ADDR",
        default_value = "127.0.0.1:7443"
    )]
    grpc_listen: SocketAddr,
    /// Address on which to serve the API and /metrics. A non-loopback address requires
    /// --http-tls-cert or --insecure-bind
    #[arg(
        long,
        env = "PARALLAX_HTTP_LISTEN",
        value_name = "ADDR",
        default_value = "127.0.0.1:7080"
    )]
    http_listen: SocketAddr,
    /// Additional address that serves only /metrics, for a network that should not reach the API.
    /// If set, --open-metrics applies only to this address
    #[arg(long, env = "PARALLAX_METRICS_LISTEN", value_name = "ADDR")]
    metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    urls: flags::UrlArgs,
    #[command(flatten)]
    prometheus: prometheus::AccessArgs,
    /// PEM file with the TLS certificate chain for the API and /metrics
    #[arg(long, env = "PARALLAX_HTTP_TLS_CERT", value_name = "FILE")]
    http_tls_cert: Option<OsString>,
    /// PEM file with the private key for --http-tls-cert
    #[arg(long, env = "PARALLAX_HTTP_TLS_KEY", value_name = "FILE")]
    http_tls_key: Option<OsString>,
    /// Allow serving the API without TLS on a non-loopback address. Use this only behind a proxy
    /// that terminates TLS
    #[arg(long, env = "PARALLAX_INSECURE_BIND")]
    insecure_bind: bool,
    /// Address at which agents reach this coordinator, included in enrolment tokens. Defaults to
    /// the --grpc-listen address
    #[arg(long, env = "PARALLAX_ENDPOINT", value_name = "HOST:PORT")]
    endpoint: Option<String>,
    /// File containing the admin API key, generated if missing. Defaults to admin.key in the data
    /// directory
    #[arg(long, env = "PARALLAX_ADMIN_KEY_FILE", value_name = "FILE")]
    admin_key_file: Option<OsString>,
    /// Serve /metrics without requiring an API key
    #[arg(long, env = "PARALLAX_OPEN_METRICS")]
    open_metrics: bool,
    /// Serve /api/v1/summary without requiring an API key. It shows monitor names and verdicts, but
    /// no URLs
    #[arg(long, env = "PARALLAX_PUBLIC_SUMMARY")]
    public_summary: bool,
    /// Directory of monitor files (.toml, .json, .yaml) to watch. Monitors, channels, routes, SLOs
    /// and status pages are created, updated and deleted as the files change
    #[arg(long, env = "PARALLAX_MONITORS_DIR", value_name = "DIR")]
    monitors_dir: Option<OsString>,
    /// Directory for all of the coordinator's data, created if missing. Under systemd, defaults to
    /// the unit's state directory, and otherwise with --local-agent to ~/.local/state/parallax
    #[arg(long, env = "PARALLAX_DATA_DIR", value_name = "DIR")]
    data_dir: Option<OsString>,
    /// File containing the key that encrypts stored secrets: 32 random bytes, raw or as 64
    /// hexadecimal digits. Defaults to secrets.key in the data directory, which is generated if
    /// missing
    #[arg(long, env = "PARALLAX_SECRETS_KEY_FILE", value_name = "FILE")]
    secrets_key_file: Option<OsString>,
    #[command(flatten)]
    cluster: cluster::ClusterArgs,
    /// Store nothing on disk. All data is lost at exit
    #[arg(long)]
    in_memory: bool,
    /// Kind of failure that results must survive once the coordinator has acknowledged them
    #[arg(long, env = "PARALLAX_DURABILITY", default_value = "process")]
    durability: DurabilityArg,
    /// Number of hours to retain raw probe results
    #[arg(long, env = "PARALLAX_RETENTION_HOURS", value_name = "HOURS",
        default_value_t = Retention::DEFAULT.evidence_hours)]
    retention_hours: u32,
    /// Lifetime of agent certificates, in hours. Agents renew them halfway through
    #[arg(long, env = "PARALLAX_CERTIFICATE_HOURS", value_name = "HOURS",
        default_value_t = Config::CERTIFICATE_HOURS)]
    certificate_hours: u32,
    /// Number of days to retain per-minute aggregates of results and latencies
    #[arg(long, env = "PARALLAX_MINUTE_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.minute_days)]
    minute_retention_days: u32,
    /// Number of days to retain hourly aggregates. Must be at least --minute-retention-days
    #[arg(long, env = "PARALLAX_HOUR_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.hour_days)]
    hour_retention_days: u32,
    /// Number of days to retain daily aggregates. Must be at least --hour-retention-days
    #[arg(long, env = "PARALLAX_DAY_RETENTION_DAYS", value_name = "DAYS",
        default_value_t = Retention::DEFAULT.day_days)]
    day_retention_days: u32,
    /// Maximum disk space for raw probe results. At the limit, the oldest hours are deleted
    #[arg(long, env = "PARALLAX_MAX_DISK_BYTES", value_name = "BYTES")]
    max_disk_bytes: Option<u64>,
    /// Maximum scheduled requests per minute to one origin (scheme, host and port), across all of
    /// its monitors. Monitors that would exceed it are probed less often
    #[arg(long, env = "PARALLAX_MAX_REQUESTS_PER_MINUTE", value_name = "N",
        default_value_t = Config::MAX_REQUESTS_PER_MINUTE)]
    max_requests_per_minute: u32,
    /// Maximum API requests per minute for each API key
    #[arg(long, env = "PARALLAX_KEY_REQUESTS_PER_MINUTE", value_name = "N",
        default_value_t = Config::KEY_REQUESTS_PER_MINUTE)]
    key_requests_per_minute: u32,
    /// Network of reverse proxies in front of the API, such as 10.1.0.0/16. Their X-Forwarded-For
    /// header is trusted to give the client's address. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_TRUSTED_PROXIES",
        value_delimiter = ',',
        value_name = "NETWORK"
    )]
    trusted_proxies: Vec<String>,
    /// Where to also write the audit log, as JSON lines. It is always available through `parallax
    /// audit`
    #[arg(long, env = "PARALLAX_AUDIT_OUTPUT", default_value = "none")]
    audit_output: AuditOutputArg,
    /// File to append the audit log to. It can be rotated at any time
    #[arg(long, env = "PARALLAX_AUDIT_FILE", value_name = "FILE")]
    audit_file: Option<OsString>,
    /// Maximum number of per-monitor series in /metrics. Monitors are exported in name order, and
    /// those beyond the limit are omitted. At the standard detail level they keep the series of the
    /// paging alerts, and the minimal level has no limit
    #[arg(long, env = "PARALLAX_MAX_EXPORTED_SERIES", value_name = "N",
        default_value_t = Config::MAX_EXPORTED_SERIES)]
    max_exported_series: u64,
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
    allow: Vec<String>,
    /// PEM file with CA certificates to trust in addition to the system's, for authorization
    /// servers, OIDC issuers, notification channels, --prometheus-url, --heartbeat-url and the local
    /// agent. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_EXTRA_ROOTS",
        value_name = "FILE",
        value_delimiter = ','
    )]
    extra_roots: Vec<String>,
    #[command(flatten)]
    proxy: notification_proxy::ProxyArgs,
    /// URL to request periodically while the coordinator is healthy, so that an external service
    /// can alert when the requests stop
    #[arg(
        long,
        env = "PARALLAX_HEARTBEAT_URL",
        value_name = "URL",
        hide_env_values = true
    )]
    heartbeat_url: Option<String>,
    /// Interval between requests to --heartbeat-url, in seconds
    #[arg(long, env = "PARALLAX_HEARTBEAT_INTERVAL", value_name = "SECONDS",
        default_value_t = Heartbeat::SECONDS)]
    heartbeat_interval: u64,
    /// Interval between metric pushes to the `[push.NAME]` destinations in the settings file, in
    /// seconds
    #[arg(long, env = "PARALLAX_PUSH_INTERVAL", value_name = "SECONDS",
        default_value_t = Pushing::SECONDS)]
    push_interval: u64,
    /// Maximum size of the unsent metrics buffered on disk for each push destination. When the
    /// buffer is full, the oldest metrics are dropped
    #[arg(long, env = "PARALLAX_PUSH_MAX_DISK_BYTES", value_name = "BYTES",
        default_value_t = Pushing::BYTES)]
    push_max_disk_bytes: u64,
    /// Maximum age of unsent metrics, in hours. Older metrics are dropped
    #[arg(long, env = "PARALLAX_PUSH_MAX_HOURS", value_name = "HOURS",
        default_value_t = Pushing::HOURS)]
    push_max_hours: u64,
    /// Series to push: `minimal` for the paging alerts, `standard` for all alerts and most dashboard
    /// panels, or `full`
    #[arg(long, env = "PARALLAX_PUSH_DETAIL", value_name = "LEVEL", default_value_t = MetricsDetail::Full)]
    push_detail: MetricsDetail,
    /// Log format: `text`, or `json` for one object per line
    #[arg(
        long,
        env = "PARALLAX_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text"
    )]
    log_format: Format,
}

/// The values of `--durability`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum DurabilityArg {
    /// A coordinator crash. Results are acknowledged once the operating system has them
    Process,
    /// Also a power failure. Results are acknowledged once they are synced to disk, which is slower
    Power,
}

/// The values of `--audit-output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AuditOutputArg {
    /// No additional output
    None,
    /// Write to stdout. Other logs go to stderr
    Stdout,
    /// Write to --audit-file
    File,
    /// Write to both --audit-file and stdout
    #[value(name = "file+stdout")]
    FileAndStdout,
}

fn main() -> ExitCode {
    telemetry::build::set_revision(option_env!("PARALLAX_REVISION"));
    telemetry::panics::to_log();
    if let Some(status) = offline::run(std::env::args_os()) {
        return status;
    }
    if let Some(status) = settings::pages::<Cli>(std::env::args_os()) {
        return status;
    }
    let settings = match settings::read_with::<Cli>(std::env::args_os(), &config_file::TABLES) {
        Ok(settings) => settings,
        Err(problem) => return problem.tell(NAME),
    };
    if settings.asked == Asked::Health {
        let has_tls = settings
            .cli
            .http_tls_cert
            .as_ref()
            .is_some_and(|path| !path.is_empty());
        let health = listen::health::check(settings.cli.http_listen, has_tls, "/readyz");
        return settings::tell_health(NAME, health);
    }
    let log_format = settings.cli.log_format;
    let checked = storage::require(&settings.cli).and_then(|()| coordinator(&settings));
    if settings.asked == Asked::Settings {
        return settings.show(NAME, checked.map(|_| ()));
    }
    if let Err(status) = daemon::begin(NAME, log_format) {
        return status;
    }
    match checked {
        Ok(coordinator) => daemon::run(async |shutdown| coordinator.run(shutdown).await),
        Err(problem) => daemon::refuse(NAME, &problem),
    }
}

/// Builds and validates the coordinator. Settings that [`Config`] lacks are applied here.
fn coordinator(settings: &Settings<Cli>) -> Result<Coordinator, String> {
    let (cli, config) = (&settings.cli, config(settings)?);
    let (cluster, local_agent) = (cli.cluster.check(&config)?, cli.local.check(&config)?);
    let mut coordinator = Coordinator::new(config);
    if let Some(cluster) = cluster {
        coordinator = coordinator.with_cluster(cluster);
    }
    if let Some(agent) = local_agent {
        coordinator = coordinator.with_local_agent(agent);
    }
    coordinator = coordinator.with_prometheus_access(cli.prometheus.parse()?);
    if let Some(proxy) = cli.proxy.check()? {
        coordinator = coordinator.with_notification_proxy(proxy);
    }
    coordinator.check()
}

/// Builds and validates the coordinator's configuration.
fn config(settings: &Settings<Cli>) -> Result<Config, String> {
    let cli = settings.cli.clone();
    let (storage, default_key) = storage::select(&cli)?;
    let admin_key_file = cli.admin_key_file.filter(|path| !path.is_empty());
    let admin_key_file = admin_key_file.map(PathBuf::from);
    if cli.in_memory && admin_key_file.is_none() {
        let fix = "--in-memory requires it, because there is no other way to get an API key";
        return Err(format!("admin-key-file: is not set; {fix}"));
    }
    let mut config = Config::new(cli.grpc_listen, cli.http_listen, storage);
    config.metrics_listen = cli.metrics_listen;
    cli.urls.apply(&mut config)?;
    config.http_tls = flags::http_tls(cli.http_tls_cert, cli.http_tls_key)?;
    config.insecure_bind = cli.insecure_bind;
    config.endpoint = cli.endpoint.filter(|text| !text.is_empty());
    config.admin_key_file = admin_key_file.or(default_key);
    config.open_metrics = cli.open_metrics;
    config.public_summary = cli.public_summary;
    let monitors_dir = cli.monitors_dir.filter(|path| !path.is_empty());
    config.monitors_dir = monitors_dir.map(PathBuf::from);
    config.certificate_hours = cli.certificate_hours;
    config.retention = Retention {
        evidence_hours: cli.retention_hours,
        minute_days: cli.minute_retention_days,
        hour_days: cli.hour_retention_days,
        day_days: cli.day_retention_days,
        max_disk_bytes: cli.max_disk_bytes,
    };
    config.max_requests_per_minute = cli.max_requests_per_minute;
    config.key_requests_per_minute = cli.key_requests_per_minute;
    config.max_exported_series = cli.max_exported_series;
    config.trusted_proxies = flags::trusted_proxies(&cli.trusted_proxies)?;
    config.audit = flags::audit(cli.audit_output, cli.audit_file)?;
    config.pipelines = config_file::pipelines(settings)?;
    config.pushing = config_file::pushing(settings)?;
    config.push_detail = cli.push_detail;
    for network in cli.allow.iter().filter(|text| !text.is_empty()) {
        let network = network.parse();
        config
            .allow
            .push(network.map_err(|error: dial::AllowError| error.to_string())?);
    }
    let secrets_key_file = cli.secrets_key_file.filter(|path| !path.is_empty());
    config.secrets_key_file = secrets_key_file.map(PathBuf::from);
    config.heartbeat = flags::heartbeat(cli.heartbeat_url, cli.heartbeat_interval)?;
    let roots = cli.extra_roots.iter().filter(|path| !path.is_empty());
    config.extra_roots = roots.map(PathBuf::from).collect();
    config.check().map_err(|error| error.to_string())
}

#[cfg(test)]
mod reference;
