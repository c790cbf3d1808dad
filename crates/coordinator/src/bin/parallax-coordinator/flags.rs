//! Validates the flags that need parsing or that depend on each other.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use parallax_coordinator::{AuditOutput, Config, ConfigError, Heartbeat};

use super::AuditOutputArg;

// The flags for links, status pages and Prometheus. A doc comment would replace the help's summary.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct UrlArgs {
    /// URL at which operators reach the API and web UI, such as `https://mesh.example.com`. Links in
    /// notifications start with it
    #[arg(long, env = "PARALLAX_EXTERNAL_URL", value_name = "URL")]
    external_url: Option<String>,
    /// Directory with the files from `make release-agent`. They are served below /download/ without an
    /// API key, for `parallax agents add --install`
    #[arg(long, env = "PARALLAX_RELEASE_DIR", value_name = "DIR")]
    release_dir: Option<OsString>,
    /// Additional address that serves only status pages, without requiring an API key
    #[arg(
        long,
        env = "PARALLAX_PUBLIC_LISTEN",
        value_name = "ADDR",
        help_heading = "Status pages"
    )]
    public_listen: Option<SocketAddr>,
    /// Serve each status page at its domain on --http-listen even if --public-listen is set, or the
    /// page is from a release before 0.6.0. The API is then unavailable at those domains
    #[arg(
        long,
        env = "PARALLAX_PAGES_ON_HTTP_LISTEN",
        help_heading = "Status pages"
    )]
    pub(super) pages_on_http_listen: bool,
    /// URL at which visitors reach --public-listen, such as `https://status.example.com`. Links to
    /// status pages start with it
    #[arg(
        long,
        env = "PARALLAX_PUBLIC_URL",
        value_name = "URL",
        help_heading = "Status pages"
    )]
    public_url: Option<String>,
    /// Base URL of the Prometheus server that evaluates the PromQL conditions of gates. A private
    /// address also requires --allow
    #[arg(
        long,
        env = "PARALLAX_PROMETHEUS_URL",
        value_name = "URL",
        help_heading = "Gates"
    )]
    prometheus_url: Option<String>,
    /// File containing a bearer token for --prometheus-url
    #[arg(long, env = "PARALLAX_PROMETHEUS_TOKEN_FILE", value_name = "FILE")]
    #[arg(help_heading = "Gates")]
    prometheus_token_file: Option<OsString>,
}

impl UrlArgs {
    pub(super) fn release_dir(&self) -> Option<PathBuf> {
        self.release_dir
            .clone()
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
    }

    /// Parses the flags into `config`. Fails if the token file cannot be read.
    pub(super) fn apply(self, config: &mut Config) -> Result<(), String> {
        let parse = |setting, text: Option<String>| {
            let url = text
                .filter(|text| !text.is_empty())
                .map(|text| text.parse());
            url.transpose()
                .map_err(|_| ConfigError::BaseUrl(setting).to_string())
        };
        config.external_url = parse("external-url", self.external_url)?;
        config.public_url = parse("public-url", self.public_url)?;
        config.prometheus_url = parse("prometheus-url", self.prometheus_url)?;
        config.public_listen = self.public_listen;
        let token_file = self.prometheus_token_file.filter(|path| !path.is_empty());
        config.prometheus_token_file = token_file.map(PathBuf::from);
        if let Some(path) = &config.prometheus_token_file {
            input::file::secret(path)
                .map_err(|error| format!("prometheus-token-file: {}: {error}", path.display()))?;
        }
        Ok(())
    }
}

/// Parses `--trusted-proxies`. Each value is a network or a single address.
pub(super) fn trusted_proxies(texts: &[String]) -> Result<Vec<IpNet>, String> {
    let texts = texts.iter().filter(|text| !text.is_empty());
    let networks = texts.map(|text| {
        let single = text.parse::<IpAddr>().map(IpNet::from);
        let network = text.parse::<IpNet>().or(single);
        network.map_err(|_| {
            let shown = model::text::line(text, 64);
            format!(
                "trusted-proxies: `{shown}` is not a valid network; use a form such as 10.1.0.0/16"
            )
        })
    });
    networks.collect()
}

/// Builds the audit output. `--audit-file` must be set if and only if the output includes a file.
pub(super) fn audit(output: AuditOutputArg, file: Option<OsString>) -> Result<AuditOutput, String> {
    let file = file.filter(|path| !path.is_empty()).map(PathBuf::from);
    let needs_file = matches!(output, AuditOutputArg::File | AuditOutputArg::FileAndStdout);
    match (needs_file, &file) {
        (true, None) => Err(
            "audit-file: is not set; it is required when audit-output is file or file+stdout"
                .to_owned(),
        ),
        (false, Some(_)) => {
            let fix = "set --audit-output to file or file+stdout";
            Err(format!("audit-file: has no effect; {fix}"))
        }
        (true, Some(_)) | (false, None) => Ok(AuditOutput {
            stdout: matches!(
                output,
                AuditOutputArg::Stdout | AuditOutputArg::FileAndStdout
            ),
            file,
        }),
    }
}

/// Builds the heartbeat settings. Returns `None` if `--heartbeat-url` is not set.
pub(super) fn heartbeat(url: Option<String>, seconds: u64) -> Result<Option<Heartbeat>, String> {
    let Some(url) = url.filter(|url| !url.is_empty()) else {
        return Ok(None);
    };
    let url = url
        .parse()
        .map_err(|_| ConfigError::HeartbeatUrl.to_string())?;
    let interval = Duration::from_secs(seconds);
    Ok(Some(Heartbeat { url, interval }))
}

/// Returns the certificate and key paths, which must be set together.
pub(super) fn http_tls(
    certificate: Option<OsString>,
    key: Option<OsString>,
) -> Result<Option<(PathBuf, PathBuf)>, String> {
    let set = |path: Option<OsString>| path.filter(|path| !path.is_empty()).map(PathBuf::from);
    match (set(certificate), set(key)) {
        (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
        (None, None) => Ok(None),
        (Some(_), None) => Err("http-tls-key: is not set; http-tls-cert requires it".to_owned()),
        (None, Some(_)) => Err("http-tls-cert: is not set; http-tls-key requires it".to_owned()),
    }
}
