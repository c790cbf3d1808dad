//! The `parallax-agent` executable: its command line and settings.

mod options;

use std::ffi::OsString;
use std::net::{AddrParseError, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use dial::AllowError;
use options::{contact, link_proxy, non_empty, parse, peering, spool_age, token};
use parallax_agent::{Agent, Config, Http, HttpTls, Modules, Reread};
use settings::{Asked, Settings};
use telemetry::daemon;
use telemetry::logs::Format;

const NAME: &str = "parallax-agent";
/// The key in the settings file under which `/probe` modules are defined.
const MODULES: &str = "modules";

/// Probe MCP servers for a Parallax mesh and upload the results to its coordinator
#[derive(Debug, Clone, Parser)]
#[command(name = "parallax-agent", version = telemetry::build::version(env!("CARGO_PKG_VERSION"), option_env!("PARALLAX_REVISION")))]
struct Cli {
    /// File containing the enrolment token, which is needed only for the first start. The token can
    /// also be set in `PARALLAX_TOKEN`
    #[arg(long, env = "PARALLAX_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<OsString>,
    /// Coordinator address to use instead of the one in the token. Repeat to try several in order
    #[arg(
        long,
        env = "PARALLAX_COORDINATOR",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    coordinator: Vec<String>,
    /// HTTP proxy for connections to the coordinator, such as `http://user:password@host:port`.
    /// Probes use --probe-proxy instead
    #[arg(
        long,
        env = "PARALLAX_LINK_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Network")]
    link_proxy: Option<String>,
    /// File containing the proxy URL. Use this instead of --link-proxy if the URL has a password
    #[arg(
        long,
        env = "PARALLAX_LINK_PROXY_FILE",
        value_name = "FILE",
        help_heading = "Network"
    )]
    link_proxy_file: Option<OsString>,
    #[command(flatten)]
    proxy: options::ProbeProxyArgs,
    /// DNS server to use instead of the system's. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_RESOLVER",
        value_name = "IP:PORT",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Network")]
    resolver: Vec<String>,
    /// Private network that the agent may probe in addition to public addresses, such as
    /// 10.1.0.0/16, or 10.1.0.0/16#8443 for one port. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_ALLOW",
        value_name = "NETWORK",
        value_delimiter = ','
    )]
    allow: Vec<String>,
    /// PEM file with CA certificates to trust in addition to the system's. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_EXTRA_ROOTS",
        value_name = "FILE",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Network")]
    extra_roots: Vec<String>,
    /// Maximum number of concurrent scheduled probes. A probe that is due at the limit is skipped
    /// and counted as missed with reason `busy`
    #[arg(
        long,
        env = "PARALLAX_MAX_PROBES",
        value_name = "N",
        default_value_t = 256
    )]
    #[arg(help_heading = "Limits")]
    max_probes: usize,
    /// Directory for the agent's identity, schedule and buffered results, created if missing. Under
    /// systemd, defaults to the unit's state directory
    #[arg(long, env = "PARALLAX_STATE_DIR", value_name = "DIR")]
    state_dir: Option<OsString>,
    /// Store nothing on disk. Unsent results and the agent's identity are lost at exit, so every
    /// start needs a new token
    #[arg(long, help_heading = "Limits")]
    in_memory: bool,
    /// Maximum size of the results buffered while the coordinator is unreachable (at most 32 MiB
    /// without a disk). When the buffer is full, the oldest results are dropped
    #[arg(long, env = "PARALLAX_SPOOL_BYTES", value_name = "BYTES", default_value_t = Config::SPOOL_BYTES)]
    #[arg(help_heading = "Limits")]
    spool_bytes: u64,
    /// Maximum age of buffered results, such as 36h or 7d. Older results are dropped
    #[arg(
        long,
        env = "PARALLAX_SPOOL_AGE",
        value_name = "TIME",
        default_value = "7d"
    )]
    #[arg(help_heading = "Limits")]
    spool_age: String,
    /// Host that the agent connects to in order to test its own network. The agent only completes a
    /// TLS handshake and sends no request. Can be repeated. An empty value disables the self-test
    #[arg(long, env = "PARALLAX_CANARIES", value_name = "HOST:PORT", value_delimiter = ',',
        default_values = Config::CANARIES)]
    canaries: Vec<String>,
    /// UDP address on which to answer pings from other agents, which measure their network path to
    /// this one. Off by default
    #[arg(
        long,
        env = "PARALLAX_PEER_LISTEN",
        value_name = "ADDR",
        help_heading = "Peers"
    )]
    peer_listen: Option<String>,
    /// Do not measure the network paths to other agents
    #[arg(long, env = "PARALLAX_NO_PEERS", help_heading = "Peers")]
    no_peers: bool,
    /// Contact for the owners of probed servers, sent in the `User-Agent` of every request: a web
    /// page or a `mailto:` address
    #[arg(long, env = "PARALLAX_CONTACT", value_name = "URL", default_value = probe::Contact::DEFAULT)]
    #[arg(help_heading = "Network")]
    contact: String,
    /// Address on which to serve /probe (runs a probe and returns its metrics, like
    /// blackbox_exporter) and /metrics (the agent's own metrics). Off by default
    #[arg(
        long,
        env = "PARALLAX_AGENT_HTTP_LISTEN",
        value_name = "ADDR",
        help_heading = "Exporter"
    )]
    http_listen: Option<String>,
    /// Run as a standalone exporter on --http-listen. Needs no coordinator or enrolment token and
    /// stores nothing
    #[arg(long, env = "PARALLAX_EXPORTER_ONLY", help_heading = "Exporter")]
    exporter_only: bool,
    /// PEM file with the TLS certificate chain for --http-listen
    #[arg(long, env = "PARALLAX_AGENT_HTTP_TLS_CERT", value_name = "FILE")]
    #[arg(help_heading = "Exporter")]
    http_tls_cert: Option<OsString>,
    /// PEM file with the private key for --http-tls-cert
    #[arg(long, env = "PARALLAX_AGENT_HTTP_TLS_KEY", value_name = "FILE")]
    #[arg(help_heading = "Exporter")]
    http_tls_key: Option<OsString>,
    /// Allow a non-loopback --http-listen without TLS or a token. Use this only behind a proxy or
    /// firewall that restricts access
    #[arg(long, env = "PARALLAX_AGENT_INSECURE_BIND", help_heading = "Exporter")]
    insecure_bind: bool,
    /// File containing the bearer token that clients of /probe and /metrics must send
    #[arg(
        long,
        env = "PARALLAX_PROBE_TOKEN_FILE",
        value_name = "FILE",
        help_heading = "Exporter"
    )]
    probe_token_file: Option<OsString>,
    /// Maximum requests per minute to one origin (scheme, host and port), enforced on /probe.
    /// Requests from scheduled probes count towards the limit
    #[arg(long, env = "PARALLAX_AGENT_HTTP_MAX_REQUESTS_PER_MINUTE", value_name = "N",
        default_value_t = Http::MAX_REQUESTS_PER_MINUTE)]
    #[arg(help_heading = "Exporter")]
    http_max_requests_per_minute: u32,
    /// Log format: `text`, or `json` for one object per line
    #[arg(
        long,
        env = "PARALLAX_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text"
    )]
    log_format: Format,
}

/// A probe takes less CPU time than with glibc's allocator. `telemetry` sets this for musl.
#[cfg(not(target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Some hosts use huge pages unasked. A failure costs only memory.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    telemetry::build::set_revision(option_env!("PARALLAX_REVISION"));
    telemetry::panics::to_log();
    if let Some(status) = settings::pages::<Cli>(std::env::args_os()) {
        return status;
    }
    let settings = match settings::read_with::<Cli>(std::env::args_os(), &[MODULES]) {
        Ok(settings) => settings,
        Err(problem) => return problem.tell(NAME),
    };
    if settings.asked == Asked::Health {
        return settings::tell_health(NAME, health(&settings));
    }
    let log_format = settings.cli.log_format;
    let checked = agent(&settings);
    if settings.asked == Asked::Settings {
        return settings.show(NAME, checked.map(|_| ()));
    }
    if let Err(status) = daemon::begin(NAME, log_format) {
        return status;
    }
    let agent = match checked {
        Ok(agent) => agent,
        Err(problem) => return daemon::refuse(NAME, &problem),
    };
    daemon::run(async |shutdown| {
        // On a worker thread, the core starts a probe and receives its result without waking
        // another thread.
        match tokio::spawn(agent.run(shutdown)).await {
            Ok(result) => result,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    })
}

/// Checks the liveness endpoint of a running agent that uses these settings.
fn health(settings: &Settings<Cli>) -> Result<(), String> {
    let http = http(settings)?;
    let hint = "the health check connects to it, so set it for both the agent and the check, such \
                as 127.0.0.1:9116";
    let http = http.ok_or_else(|| format!("http-listen: is not set; {hint}"))?;
    listen::health::check(http.listen, http.tls.is_some(), "/livez")
}

/// Builds and validates the agent.
fn agent(settings: &Settings<Cli>) -> Result<Agent, String> {
    let proxy = settings.cli.proxy.probe_proxy()?;
    let agent = Agent::new(config(settings)?);
    agent.with_probe_proxy(proxy).check()
}

/// Builds the agent's configuration.
fn config(settings: &Settings<Cli>) -> Result<Config, String> {
    let cli = settings.cli.clone();
    let http = http(settings)?.map(|http| Http {
        reread: Some(reread(settings)),
        ..http
    });
    let is_exporter_only = http.as_ref().is_some_and(|http| http.only);
    let configured = cli.state_dir.filter(|folder| !folder.is_empty());
    if configured.is_some() && cli.in_memory {
        return Err("in-memory: cannot be combined with state-dir; set only one".to_owned());
    }
    let folder = configured
        .map(PathBuf::from)
        .or_else(daemon::state_directory)
        .filter(|_| !cli.in_memory && !is_exporter_only);
    if folder.is_none() && !cli.in_memory && !is_exporter_only {
        let hint = "set it to a directory, or pass --in-memory (unsent results are lost at exit) \
                    or --exporter-only (no mesh)";
        return Err(format!("state-dir: is not set; {hint}"));
    }
    let is_enrolled = folder.as_deref().is_some_and(parallax_agent::is_enrolled);
    Ok(Config {
        coordinators: non_empty(cli.coordinator),
        token: if is_exporter_only {
            None
        } else {
            token(cli.token_file, is_enrolled)?
        },
        link_proxy: link_proxy(cli.link_proxy, cli.link_proxy_file)?,
        probe_proxy: None,
        name_servers: parse(cli.resolver, |text, _: AddrParseError| {
            format!("resolver: `{text}` is not a valid address; use IP:port, such as 9.9.9.9:53")
        })?,
        allow: parse(cli.allow, |_, error: AllowError| error.to_string())?,
        extra_roots: non_empty(cli.extra_roots)
            .into_iter()
            .map(PathBuf::from)
            .collect(),
        max_probes: cli.max_probes,
        state_dir: folder,
        spool_bytes: cli.spool_bytes,
        spool_age: spool_age(&cli.spool_age)?,
        canaries: non_empty(cli.canaries),
        peering: peering(cli.peer_listen.as_deref(), cli.no_peers)?,
        contact: contact(&cli.contact)?,
        http,
    })
}

/// Returns a reloader that reads the HTTP settings again from the same command line and files.
fn reread(settings: &Settings<Cli>) -> Reread {
    let token = settings.cli.probe_token_file.iter().map(PathBuf::from);
    let files = settings.file.iter().cloned().chain(token).collect();
    Reread::new(files, || {
        let settings = settings::read_with::<Cli>(std::env::args_os(), &[MODULES]);
        let settings = settings.map_err(|problem| problem.to_string())?;
        let http = http(&settings)?;
        let http = http.ok_or("http-listen: cannot be removed by a reload; restart the agent")?;
        Ok(Http {
            reread: Some(reread(&settings)),
            ..http
        })
    })
}

/// Rejects settings that apply only to a mesh. Called for `--exporter-only`.
fn reject_mesh_settings(cli: &Cli) -> Result<(), String> {
    let is_set = |value: &Option<OsString>| value.as_ref().is_some_and(|value| !value.is_empty());
    let has_proxy = cli.link_proxy.as_ref().is_some_and(|url| !url.is_empty());
    let table = [
        ("token-file", is_set(&cli.token_file)),
        (
            "coordinator",
            !non_empty(cli.coordinator.clone()).is_empty(),
        ),
        ("link-proxy", has_proxy),
        ("link-proxy-file", is_set(&cli.link_proxy_file)),
        ("state-dir", is_set(&cli.state_dir)),
        (
            "peer-listen",
            cli.peer_listen.as_ref().is_some_and(|at| !at.is_empty()),
        ),
    ];
    match table.into_iter().find(|(_, is_set)| *is_set) {
        None => Ok(()),
        Some((other, _)) => Err(format!(
            "exporter-only: cannot be combined with {other}, which applies only to a mesh; set \
             only one"
        )),
    }
}

/// Builds the HTTP settings. Modules are validated even if there is no listener.
fn http(settings: &Settings<Cli>) -> Result<Option<Http>, String> {
    let cli = &settings.cli;
    let modules = match settings.tables.get(MODULES).map(serde_json::to_value) {
        Some(Ok(serde_json::Value::Object(tables))) => tables,
        Some(_) | None => serde_json::Map::new(),
    };
    let variable = |name: &str| std::env::var(name).ok();
    let modules = Modules::read(&modules, &variable).map_err(|error| error.to_string())?;
    let listen = cli.http_listen.as_deref().filter(|text| !text.is_empty());
    let Some(listen) = listen else {
        if cli.exporter_only {
            let hint = "set it to the address to serve on, such as 127.0.0.1:9116";
            return Err(format!("exporter-only: http-listen is not set; {hint}"));
        }
        return Ok(None);
    };
    if cli.exporter_only {
        reject_mesh_settings(cli)?;
    }
    let listen: SocketAddr = listen.parse().map_err(|_| {
        let excerpt = model::text::line(listen, 64);
        format!(
            "http-listen: `{excerpt}` is not a valid address; use IP:port, such as 127.0.0.1:9116"
        )
    })?;
    let file = |path: &Option<OsString>| {
        let path = path.as_ref().filter(|path| !path.is_empty());
        path.map(PathBuf::from)
    };
    let tls = match (file(&cli.http_tls_cert), file(&cli.http_tls_key)) {
        (Some(certificate), Some(key)) => Some(HttpTls { certificate, key }),
        (None, None) => None,
        (Some(_), None) => {
            return Err("http-tls-key: is not set; it is required with http-tls-cert".to_owned());
        }
        (None, Some(_)) => {
            return Err("http-tls-cert: is not set; it is required with http-tls-key".to_owned());
        }
    };
    let probe_token = file(&cli.probe_token_file).map(|path| {
        let with_context =
            |problem: String| format!("probe-token-file: {}: {problem}", path.display());
        let text = input::file::secret(&path).map_err(|error| with_context(error.to_string()))?;
        text.parse()
            .map_err(|problem: &str| with_context(problem.to_owned()))
    });
    Ok(Some(Http {
        listen,
        tls,
        insecure_bind: cli.insecure_bind,
        probe_token: probe_token.transpose()?,
        modules,
        max_requests_per_minute: cli.http_max_requests_per_minute,
        only: cli.exporter_only,
        reread: None,
    }))
}

#[cfg(test)]
mod reference;
