//! The options of `parallax probe`.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::expectations::Expectations;
use clap::ValueEnum;
use mcp::Plan;
use model::monitor::CallSpec;
use model::period::PeriodError;
use model::target::TargetUrlError;
use model::{CheckId, EraPolicy, Period, Severity, TargetUrl, has_hidden_part};

use super::assertions::Assertions;
use super::load::LoadArgs;
use super::network::NetworkArgs;
use super::regions::RegionsArgs;
use super::repeat::RepeatArgs;
use super::wait::WaitArgs;
use crate::output::{Format, OutputArgs};
use crate::style::When;

/// Additional outcomes that cause a non-zero exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailOn {
    /// Also fail if the target is degraded (exit status 3).
    Degraded,
}

/// Arguments of `parallax probe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  parallax probe https://mcp.example.com/mcp
  parallax probe https://mcp.example.com/mcp --call search --arg query=ping --show-result
  parallax probe https://mcp.example.com/mcp --header 'Authorization: Bearer ${MCP_TOKEN}'
  parallax probe https://mcp.example.com/mcp --baseline tools.lock.json
  parallax probe https://mcp.example.com/mcp --client-id ci --client-secret-env CI_SECRET
  parallax probe http://127.0.0.1:3000/mcp --output json | jq .outcome
  parallax probe https://mcp.example.com/mcp --wait 120s --consecutive 3 --output github
  parallax probe https://mcp.example.com/mcp --regions eu,us --wait 120s
  parallax probe https://mcp.example.com/mcp --for 60s --rate 5 --max-p95 500ms --i-own-this

Exit status: 0 healthy, 1 unhealthy, 2 usage, 3 degraded (--fail-on degraded), 4 refused
(authorization, rate limit, firewall), 5 unreachable (DNS, TCP, TLS, proxy), 6 timeout,
7 configuration, credential or baseline file, 70 internal error, 130 interrupted.")]
pub(crate) struct Args {
    /// URL of the MCP endpoint: https://, or http:// for a private server
    #[arg(value_name = "URL")]
    pub(crate) url: String,
    /// Protocol era (generation of MCP) to use: auto, modern or legacy
    #[arg(long, value_name = "ERA", default_value = "auto", value_parser = parse_era)]
    #[arg(help_heading = "Expectations")]
    pub(crate) era: EraPolicy,
    // This precedes `call`, because clap removes each field's matches when it reads them.
    #[command(flatten)]
    assertions: Assertions,
    /// Call this tool after listing the tools: `NAME` or `NAME={"json":"arguments"}`. Repeatable
    #[arg(long, value_name = "TOOL")]
    call: Vec<String>,
    /// List all tools, with their required arguments and whether they are marked read-only
    #[arg(long, conflicts_with = "quiet")]
    pub(crate) list_tools: bool,
    /// Show the start of each call's result, which can be private, and assertions that it meets
    #[arg(long, conflicts_with = "quiet")]
    pub(crate) show_result: bool,
    /// Also call up to 8 tools that are marked read-only and need no arguments
    #[arg(long, help_heading = "Expectations")]
    pub(crate) call_read_only: bool,
    #[command(flatten)]
    pub(crate) options: super::OptionArgs,
    /// Argument for the called tool. VALUE is parsed as JSON if possible, and is otherwise a
    /// string. Repeatable
    #[arg(long, value_name = "KEY=VALUE", requires = "call")]
    arg: Vec<String>,
    /// Add this header to every request. `${VAR}` is replaced with the environment variable.
    /// Repeatable
    #[arg(long, short = 'H', value_name = "NAME: VALUE")]
    pub(crate) header: Vec<String>,
    /// File containing a bearer token to send
    #[arg(long, value_name = "FILE")]
    pub(crate) bearer_file: Option<PathBuf>,
    /// OAuth client and client certificate options
    #[command(flatten)]
    pub(crate) credential: super::credential::Options,
    /// Timeout for the whole probe [default: 30s, or 90s with calls]
    #[arg(long, value_name = "TIME", help_heading = "Timeouts")]
    pub(crate) timeout: Option<Period>,
    /// Timeout for each step [default: 10s]
    #[arg(long, value_name = "TIME", help_heading = "Timeouts")]
    pub(crate) step_timeout: Option<Period>,
    /// Timeout for each tool call, at most 120s [default: 60s, or --step-timeout if it is given]
    #[arg(long, value_name = "TIME", value_parser = parse_call_timeout, help_heading = "Timeouts")]
    pub(crate) call_timeout: Option<Period>,
    /// Override the severity of a check, for example `http.notif_202=degrade`. Repeatable
    #[arg(long, value_name = "CHECK=SEVERITY", value_parser = parse_severity)]
    #[arg(help_heading = "Expectations")]
    pub(crate) severity: Vec<(CheckId, Severity)>,
    #[command(flatten)]
    pub(crate) expectations: Expectations,
    /// Compare the tools with this contract file. Breaking and security-relevant changes fail the probe
    /// (reason contract_drift), additive changes degrade it, and cosmetic changes are notes. Use
    /// --severity contract.baseline=SEVERITY to give all changes the same severity
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Write the tools to this contract file, for use with --baseline. If both options are given, the
    /// comparison runs first and determines the exit status
    #[arg(long, value_name = "FILE")]
    pub(crate) write_baseline: Option<PathBuf>,
    /// Exit with status 3 if the target is degraded
    #[arg(long, value_name = "STATE")]
    pub(crate) fail_on: Option<FailOn>,
    /// PEM file with CA certificates to trust in addition to the system's. Repeatable
    #[arg(long, value_name = "FILE", help_heading = "Network")]
    pub(crate) ca_file: Vec<PathBuf>,
    /// Use this DNS server instead of the system's. Repeatable
    #[arg(long, value_name = "IP:PORT", help_heading = "Network")]
    pub(crate) resolver: Vec<SocketAddr>,
    /// HTTP proxy: `none`, `env`, or a URL such as `http://user:password@host:port`. `env` reads
    /// HTTPS_PROXY (http_proxy for http:// targets), ALL_PROXY and NO_PROXY. A password given here
    /// is visible to other users of this machine. Timings include the proxy
    #[arg(
        long,
        value_name = "PROXY",
        default_value = "none",
        help_heading = "Network"
    )]
    pub(crate) proxy: String,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Contact for the target's owner, sent in the `User-Agent` header: a web page or a `mailto:`
    /// address
    #[arg(long, value_name = "URL", env = "PARALLAX_CONTACT", default_value = probe::Contact::DEFAULT)]
    pub(crate) contact: probe::Contact,
    /// Use IPv4 only
    #[arg(short = '4', long, conflicts_with = "ipv6")]
    pub(crate) ipv4: bool,
    /// Use IPv6 only
    #[arg(short = '6', long)]
    pub(crate) ipv6: bool,
    /// Use HTTP/1.1 only
    #[arg(long)]
    pub(crate) http1: bool,
    /// Use HTTP/3 only, over QUIC on the URL's port. Requires https:// and cannot use a proxy
    #[arg(long, conflicts_with = "http1")]
    pub(crate) http3: bool,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "human", help_heading = None)]
    pub(crate) output: Format,
    /// When to use colour
    #[arg(
        long,
        value_name = "WHEN",
        default_value = "auto",
        help_heading = "Output"
    )]
    pub(crate) color: When,
    /// Print nothing. Only the exit status reports the result
    #[arg(long, short, help_heading = "Output")]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) output_options: OutputArgs,
    #[command(flatten)]
    pub(crate) wait: WaitArgs,
    #[command(flatten)]
    pub(crate) repeat: RepeatArgs,
    #[command(flatten)]
    pub(crate) load: LoadArgs,
    #[command(flatten)]
    pub(crate) mesh: RegionsArgs,
}

/// An invalid option or combination of options.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UsageError {
    /// The URL is invalid. It is not parsed by clap, whose error would repeat any password in it.
    #[error("{0}")]
    Url(#[from] TargetUrlError),
    /// The URL looks like the name of a monitor.
    #[error(
        "url: `{0}` is not a URL; to probe the monitor of this name, run `parallax monitor probe \
         {0}`, or give a server's URL, such as https://{0}/mcp"
    )]
    MonitorName(model::MonitorId),
    /// The URL was read with a key that may not see its secret. The server would answer with an error.
    #[error(
        "url: a secret in this URL is `(hidden)`; read the URL with an API key that has the scope \
         `write`, or run `parallax monitor probe NAME`"
    )]
    HiddenUrl,
    /// `--arg` without `=`.
    #[error("--arg: `{0}` is missing `=`; use a value such as --arg city=Berlin")]
    Arg(String),
    /// `--arg` with more than one `--call`.
    #[error(
        "--arg can only be used with a single --call; for several calls, pass the \
         arguments as NAME={{\"json\":1}}"
    )]
    ArgOfSeveral,
    /// The arguments of a call are not a JSON object.
    #[error(
        "--call {0}: the arguments are not a JSON object; use a value such as \
         {0}={{\"city\":\"Berlin\"}}"
    )]
    CallArguments(String),
    /// An `--assert` that belongs to no call, or could belong to several.
    #[error("--assert: put it after the --call whose result it checks")]
    AssertWithoutCall,
    /// `--show-result` without a call.
    #[error("--show-result: no tool is called; choose one with --call")]
    ResultWithoutCall,
    /// An option whose output the format has no place for.
    #[error("{0}: this output format cannot show it; use --output human, json or ndjson")]
    Format(&'static str),
    /// `--all-addresses` through a proxy.
    #[error(
        "--all-addresses: cannot be used with a proxy, because the proxy resolves the \
         host name; remove --proxy or --all-addresses"
    )]
    AddressesBehindProxy,
    /// HTTP/3 was requested, but the `http3` feature is disabled.
    #[error(
        "--http3, --alt-svc: this build does not support HTTP/3; rebuild with the `http3` \
         feature"
    )]
    NoHttp3,
    /// HTTP/3 without TLS.
    #[error(
        "--http3: HTTP/3 requires https://; remove --http3, or probe the server's https:// URL"
    )]
    Http3WithoutTls,
    /// HTTP/3 through a proxy.
    #[error(
        "--http3, --alt-svc: HTTP/3 uses UDP and cannot go through an HTTP proxy; remove \
         this option or --proxy"
    )]
    Http3BehindProxy,
    /// A call without a name.
    #[error("--call: the tool name is empty; use a value such as --call search")]
    CallName,
    /// `--header Origin` together with `--expect-origin-*`.
    #[error(
        "--header: an `Origin` header conflicts with --expect-origin-accepted and \
         --expect-origin-refused, which set it themselves; remove the header or those \
         options"
    )]
    Origin,
    /// A load test without `--i-own-this`.
    #[error(
        "--for: only run a load test against your own server, because it sends many \
         requests per second and looks like an attack; add --i-own-this if the server is \
         yours"
    )]
    NotOwned,
    /// A load test that exceeds the maximum duration.
    #[error(
        "--for: a load test can run for at most 10m; use a monitor to probe a server \
         continuously"
    )]
    TooLong,
    /// An option that cannot be used with `--regions`, and the reason.
    #[error("{0}: {1}")]
    Mesh(&'static str, &'static str),
    /// `--interval` without `--wait` or `--repeat`.
    #[error("--interval requires --wait or --repeat")]
    Interval,
}

impl Args {
    /// Parses the target URL.
    pub(crate) fn target(&self) -> Result<TargetUrl, UsageError> {
        match self.url.parse() {
            Ok(name) => Err(UsageError::MonitorName(name)),
            Err(_) if has_hidden_part(&self.url) => Err(UsageError::HiddenUrl),
            Err(_) => Ok(self.url.parse()?),
        }
    }

    /// Returns whether the probe authenticates itself.
    pub(crate) fn has_credential(&self) -> bool {
        let mut headers = self.header.iter().filter_map(|line| line.split_once(':'));
        self.bearer_file.is_some()
            || self.credential.is_given()
            || headers.any(|(name, value)| model::header::holds_credential(name, value.as_bytes()))
    }

    /// Checks that HTTP/3 is usable, if an option requires it.
    pub(crate) fn check_http3(
        &self,
        target: &TargetUrl,
        is_proxied: bool,
    ) -> Result<(), UsageError> {
        if !(self.http3 || self.network.alt_svc) {
            return Ok(());
        }
        if !probe::HAS_HTTP3 {
            return Err(UsageError::NoHttp3);
        }
        if is_proxied {
            return Err(UsageError::Http3BehindProxy);
        }
        if self.http3 && !target.is_https() {
            return Err(UsageError::Http3WithoutTls);
        }
        Ok(())
    }

    /// Builds the tool calls from `--call`, `--arg` and `--assert`.
    pub(crate) fn calls(&self) -> Result<Vec<CallSpec>, UsageError> {
        let mut calls = parse_calls(&self.call, &self.arg)?;
        for (index, assertion) in self.assertions.assign(calls.len())? {
            calls[index].expect.assertions.push(assertion.clone());
        }
        Ok(calls)
    }
}

fn parse_era(text: &str) -> Result<EraPolicy, String> {
    text.parse()
        .map_err(|error: model::closed::UnknownWord| error.to_string())
}

fn parse_call_timeout(text: &str) -> Result<Period, String> {
    let timeout: Period = text
        .parse()
        .map_err(|error: PeriodError| error.to_string())?;
    if timeout.duration() > Plan::MAX_CALL_TIMEOUT {
        return Err("the call timeout can be at most 120s".to_owned());
    }
    Ok(timeout)
}

fn parse_severity(text: &str) -> Result<(CheckId, Severity), String> {
    let Some((id, severity)) = text.split_once('=') else {
        return Err(format!(
            "`{text}` is missing `=`; use a value such as http.notif_202=degrade"
        ));
    };
    let unknown = |error: model::closed::UnknownWord| error.to_string();
    let id: CheckId = id.parse().map_err(unknown)?;
    let severity = severity.parse().map_err(unknown)?;
    if !id.may_become(severity) {
        return Err(format!(
            "the severity of {id} cannot be lowered, because a probe cannot continue when \
             this check fails"
        ));
    }
    Ok((id, severity))
}

/// Parses the values of `--call` and `--arg`.
pub(crate) fn parse_calls(calls: &[String], args: &[String]) -> Result<Vec<CallSpec>, UsageError> {
    if calls.len() > 1 && !args.is_empty() {
        return Err(UsageError::ArgOfSeveral);
    }
    calls.iter().map(|text| parse_call(text, args)).collect()
}

fn parse_call(text: &str, args: &[String]) -> Result<CallSpec, UsageError> {
    let (name, json) = match text.split_once("={") {
        Some((name, _)) => (name, &text[name.len() + 1..]),
        None => (text, "{}"),
    };
    if name.is_empty() {
        return Err(UsageError::CallName);
    }
    let shown = model::text::line(name, 64);
    let mut arguments: serde_json::Map<_, _> =
        serde_json::from_str(json).map_err(|_| UsageError::CallArguments(shown))?;
    for arg in args {
        let shown = || model::text::line(arg, 64);
        let (key, value) = arg
            .split_once('=')
            .ok_or_else(|| UsageError::Arg(shown()))?;
        let value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
        arguments.insert(key.to_owned(), value);
    }
    Ok(CallSpec {
        arguments,
        ..CallSpec::new(name)
    })
}
