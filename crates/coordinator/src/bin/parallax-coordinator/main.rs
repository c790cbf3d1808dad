//! The `parallax-coordinator` binary: parses the settings and runs the coordinator.

mod acme;
mod cli;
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
mod outbound_proxy;
mod prometheus;
mod rotate_key;
mod storage;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::ValueEnum;
use cli::Cli;
use parallax_coordinator::{Config, Coordinator, Retention};
use settings::{Asked, Settings};
use telemetry::daemon;

const NAME: &str = "parallax-coordinator";

/// A result takes less CPU time than with glibc's allocator. `telemetry` sets this for musl.
#[cfg(not(target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The values of `--durability`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum DurabilityArg {
    /// A coordinator crash. Results are acknowledged once the operating system has them
    Process,
    /// Also a power failure. Results are acknowledged once they are synced to disk, about once a second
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
            .is_some_and(|path| !path.is_empty())
            || !settings.cli.acme.domains().is_empty();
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

/// The program embeds the manual, so that an edit of a page does not compile the library again.
static MANUAL: include_dir::Dir<'_> = include_dir::include_dir!("$CARGO_MANIFEST_DIR/../../docs");

/// Builds and validates the coordinator.
fn coordinator(settings: &Settings<Cli>) -> Result<Coordinator, String> {
    let (cli, mut config) = (&settings.cli, config(settings)?);
    let acme = cli.acme.apply(&mut config)?;
    let config = config.check().map_err(|error| error.to_string())?;
    let (cluster, local_agent) = (cli.cluster.check(&config)?, cli.local.check(&config)?);
    let mut coordinator = Coordinator::new(config)
        .with_described_settings(settings.effective.iter().map(describe).collect())
        .with_manual(|path| MANUAL.get_file(path).map(include_dir::File::contents))
        .with_latency_buckets(cli.latency_buckets)
        .with_storm_grouping(!cli.no_storm_grouping)
        .with_pages_on_http_listen(cli.urls.pages_on_http_listen);
    if let Some(acme) = acme {
        coordinator = coordinator.with_acme(acme);
    }
    if let Some(cluster) = cluster {
        coordinator = coordinator.with_cluster(cluster);
    }
    if let Some(agent) = local_agent {
        coordinator = coordinator.with_local_agent(agent);
    }
    let outbound = cli.outbound.check()?;
    coordinator = coordinator
        .with_probe_proxy(cli.local.probe_proxy(outbound.clone())?)
        .with_outbound_proxy(outbound);
    coordinator = coordinator.with_prometheus_access(cli.prometheus.parse()?);
    if let Some(proxy) = cli.proxy.check()? {
        coordinator = coordinator.with_notification_proxy(proxy);
    }
    if let Some(sso) = config_file::single_sign_on(settings)? {
        coordinator = coordinator.with_single_sign_on(sso);
    }
    if let Some(folder) = cli.urls.release_dir() {
        coordinator = coordinator.with_release_dir(folder);
    }
    coordinator.check()
}

/// Describes a setting for a bug report. A token may have been given where none belongs, so this
/// hides the values of headers and the URLs of other services.
fn describe(setting: &settings::Setting) -> String {
    let mut shown = setting.clone();
    if matches!(
        shown.name.as_str(),
        "prometheus-header" | "prometheus-url" | "acme-directory"
    ) {
        shown.values.fill("***".to_owned());
    }
    shown.to_string()
}

/// Builds the coordinator's configuration.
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
    Ok(config)
}

#[cfg(test)]
mod reference;
