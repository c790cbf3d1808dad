//! Network options of `parallax probe`.

use dial::Sni;
use http::HeaderName;
use model::expect::{JsonPath, JsonPathError};
use model::{ConnectTo, MonitorDefinition};
use probe::HostHeader;

/// Options that control how the target is reached, and enable additional network checks.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Network")]
pub(crate) struct NetworkArgs {
    /// Connect to ADDRESS (an IP address or host name) instead of the URL's HOST:PORT, as curl
    /// does. An empty HOST or PORT matches any value, and IPv6 addresses need brackets. The
    /// certificate check and Host header still use the URL. Repeatable; the first match applies
    #[arg(long, value_name = "HOST:PORT:ADDRESS[:PORT]")]
    connect_to: Vec<ConnectTo>,
    /// TLS server name (SNI) to send and to verify in the certificate, instead of the URL's host
    #[arg(long, value_name = "NAME")]
    sni: Option<Sni>,
    /// Host header (`:authority` in HTTP/2) to send instead of the URL's host and port
    #[arg(long, value_name = "HOST[:PORT]")]
    host: Option<HostHeader>,
    /// Response header that identifies the server instance, such as X-Served-By
    #[arg(long, value_name = "NAME", value_parser = parse_header_name)]
    pub(super) instance_header: Option<HeaderName>,
    /// JSONPath that identifies the server instance, such as result=$.structuredContent.pod. SOURCE
    /// is `server` (the `serverInfo` object in any response), `result` (each tool call's result) or
    /// `health` (the --health response). Repeatable; the last value for a source applies
    #[arg(long, value_name = "SOURCE=PATH", value_parser = parse_instance_path)]
    pub(super) instance_path: Vec<(InstanceSource, JsonPath)>,
    /// Perform a second handshake at the end to check whether the server resumes TLS sessions
    #[arg(long)]
    pub(super) tls_resumption: bool,
    /// After the probe, probe each IPv4 and IPv6 address of the host separately (at most 16) and
    /// compare the results. Tool calls are repeated for each address
    #[arg(long)]
    pub(super) all_addresses: bool,
    /// If the server advertises HTTP/3 in Alt-Svc, probe again over HTTP/3, without tool calls. An
    /// advertised endpoint that does not respond slows clients down
    #[arg(long, conflicts_with_all = ["http3", "all_addresses"])]
    pub(super) alt_svc: bool,
}

impl NetworkArgs {
    /// Adds the options that a monitor also has to a spec.
    pub(crate) fn add_to(&self, spec: &mut MonitorDefinition) {
        spec.connect_to.clone_from(&self.connect_to);
        spec.sni = self.sni.as_ref().map(ToString::to_string);
        spec.host_header = self.host.as_ref().map(ToString::to_string);
        spec.alt_svc = self.alt_svc;
        spec.instance.header = self.instance_header.as_ref().map(ToString::to_string);
        for (source, path) in &self.instance_path {
            let slot = match source {
                InstanceSource::Server => &mut spec.instance.server,
                InstanceSource::Result => &mut spec.instance.result,
                InstanceSource::Health => &mut spec.instance.health,
            };
            *slot = Some(path.clone());
        }
    }
}

/// The response that an `--instance-path` applies to.
#[derive(Debug, Clone, Copy)]
pub(super) enum InstanceSource {
    Server,
    Result,
    Health,
}

fn parse_instance_path(text: &str) -> Result<(InstanceSource, JsonPath), String> {
    let usage = "expected SOURCE=PATH, such as result=$.structuredContent.pod; SOURCE is server, \
     result or health";
    let (source, path) = text.split_once('=').ok_or(usage)?;
    let source = match source {
        "server" => InstanceSource::Server,
        "result" => InstanceSource::Result,
        "health" => InstanceSource::Health,
        _ => return Err(usage.to_owned()),
    };
    let path = path
        .parse()
        .map_err(|error: JsonPathError| error.to_string())?;
    Ok((source, path))
}

fn parse_header_name(text: &str) -> Result<HeaderName, String> {
    text.parse()
        .map_err(|_| "invalid header name; use a value such as X-Instance".to_owned())
}
