//! Suggests a next step from what a failed probe saw, and what it was given.
//!
//! A step never repeats an option that was set, and never sends a credential over plain HTTP.

mod redirect;
#[cfg(test)]
mod tests;

use std::time::Duration;

use dial::{CHAIN_TOO_LARGE, RENEGOTIATION_REFUSED};
use model::login::is_advertised;
use model::report::{CertificateFault, ClientCertificate};
use model::{CheckId, Class, Reason, Report, Step, cold_start};
use url::{Host, Url};

const UNSUPPORTED_CHAIN: &str = "the server may work for other clients; to probe it, give it a \
    certificate chain with ECDSA P-384 or RSA keys and SHA-384 signatures";
const NO_RENEGOTIATION: &str = "the server may work for other clients; to probe it, make it \
    request the client certificate in the first handshake";
const SHORTER_CHAIN: &str = "the server may work for other clients; to probe it, make it send \
    fewer intermediate certificates";
const READ_LOG: &str = "read the server's log at the time of this probe";
/// A step that has waited this long had about the timeout of real clients.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(55);

/// What a report does not record about its probe.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an option of the command"
)]
pub(crate) struct Circumstances {
    /// Where the redirect that failed the probe leads.
    pub(crate) redirect: Option<Url>,
    pub(crate) step_timeout: Duration,
    pub(crate) call_timeout: Duration,
    pub(crate) has_credential: bool,
    pub(crate) has_issuer: bool,
    pub(crate) has_resolver: bool,
    pub(crate) has_ca_file: bool,
    pub(crate) has_era: bool,
    pub(crate) lists_tools: bool,
    pub(crate) shows_result: bool,
}

/// Returns the troubleshooting hint for a failed probe.
pub(crate) fn next_step(reason: Reason, report: &Report, given: &Circumstances) -> String {
    match reason.class() {
        Class::Network => network(reason, report, given),
        Class::Http => http(reason, report, given),
        Class::Refused => refusal(reason, report, given).to_owned(),
        Class::Protocol => protocol(reason, report, given),
        Class::Tool => tool(reason, report, given).to_owned(),
        Class::Contract if reason == Reason::ContractDrift => {
            "review the changes; if they are intended, accept them with --write-baseline FILE"
                .to_owned()
        }
        Class::Contract => {
            "fix the failed check above, or change the option that demands it".to_owned()
        }
        Class::Ours if report.summary.contains(RENEGOTIATION_REFUSED) => {
            NO_RENEGOTIATION.to_owned()
        }
        Class::Ours if report.summary.contains(CHAIN_TOO_LARGE) => SHORTER_CHAIN.to_owned(),
        Class::Ours
            if report
                .connection
                .as_ref()
                .is_some_and(|connection| connection.tls.is_some()) =>
        {
            UNSUPPORTED_CHAIN.to_owned()
        }
        Class::Ours => {
            "the server may work for other clients; to probe it, enable TLS 1.3, or TLS 1.2 with \
             ECDHE and AES-GCM or ChaCha20, and the groups X25519MLKEM768 and P-384"
                .to_owned()
        }
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the remaining reasons are about the handshake"
)]
fn network(reason: Reason, report: &Report, given: &Circumstances) -> String {
    let host = report.url.as_url().host_str().unwrap_or_default();
    match reason {
        Reason::DnsNxdomain | Reason::DnsNoData => format!("check the host name: dig {host}"),
        Reason::DnsTimeout | Reason::DnsServfail if given.has_resolver => {
            format!("check that resolver, and the domain's own name servers: dig +trace {host}")
        }
        Reason::DnsTimeout | Reason::DnsServfail => {
            "try another resolver: add --resolver 9.9.9.9:53".to_owned()
        }
        Reason::TcpRefused | Reason::TcpTimeout | Reason::TcpUnreachable => {
            let (host, port) = connected_to(report);
            format!(
                "check that the server is listening and no firewall blocks it: nc -vz \
                 {host} {port}"
            )
        }
        Reason::TcpReset => format!("{READ_LOG}, and that of any proxy or firewall before it"),
        Reason::TlsCertUntrusted if misses_intermediate(report) => {
            "configure the server to send its full chain: its own certificate, then the intermediates".to_owned()
        }
        Reason::TlsCertUntrusted if given.has_ca_file => {
            format!("no certificate in --ca-file issued this one. To see its issuer, {}", handshake(report))
        }
        Reason::TlsCertUntrusted => "if the server uses a private CA, trust it with --ca-file FILE".to_owned(),
        Reason::TlsCertExpired => "renew the certificate, and reload the server or proxy that presents it".to_owned(),
        Reason::TlsCertNotYetValid => "check this host's clock, and then the certificate's dates".to_owned(),
        Reason::TlsCertName => "use a host name that the certificate covers, or issue one for this name".to_owned(),
        _ => handshake(report),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the server's log explains the remaining reasons"
)]
fn http(reason: Reason, report: &Report, given: &Circumstances) -> String {
    let path = report.url.as_url().path().trim_end_matches('/');
    match reason {
        Reason::HttpRedirect => redirect::next_step(report.url.as_url(), given),
        Reason::NotFound | Reason::NotMcp if path.ends_with("/mcp") || path.ends_with("/sse") => {
            "check the path, with and without a final slash, and that any proxy forwards it unchanged".to_owned()
        }
        Reason::NotFound | Reason::NotMcp => {
            "check the path: MCP endpoints often end in /mcp or /sse, with or without a slash"
                .to_owned()
        }
        Reason::Client4xx if matches!(failed_status(report), Some(403 | 421 | 429)) => {
            "all clients get this response, so no credential helps: fix the cause shown above"
                .to_owned()
        }
        Reason::Upstream5xx if failed_status(report) == Some(503) => {
            format!("{READ_LOG}. If it has no such request, check that the proxy in front can reach the server")
        }
        Reason::Upstream5xx => {
            "a proxy or load balancer answered for the server; check that the server runs, and that the proxy can reach it".to_owned()
        }
        Reason::HttpTimeoutHeaders | Reason::HttpTimeoutBody => timeout(report, given),
        _ => READ_LOG.to_owned(),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the remaining reasons break a rule of MCP"
)]
fn protocol(reason: Reason, report: &Report, given: &Circumstances) -> String {
    match reason {
        Reason::McpSseStalled => return timeout(report, given),
        Reason::McpVersionUnsupported if given.has_era => {
            "omit --era, so that the probe finds the server's era. If its versions are newer, upgrade Parallax"
        }
        Reason::McpVersionUnsupported => "if the versions that the server offers are newer, upgrade Parallax; otherwise upgrade the server",
        Reason::McpSessionLost => {
            "if several processes serve this URL, route each session to one of them, or make the server stateless"
        }
        Reason::McpRpcError | Reason::McpInitRejected => READ_LOG,
        Reason::McpInputRequired | Reason::McpCapabilityRequired
            if report.failed_step().is_some_and(|it| it.step == Step::ToolsCall) =>
        {
            "the server may work for other clients; change the call as described above. --list-tools shows the other tools"
        }
        _ => "correct the server, or a proxy that changes its responses; the failed check cites the specification",
    }
    .to_owned()
}

fn tool(reason: Reason, report: &Report, given: &Circumstances) -> &'static str {
    let violations = report.violations();
    let fails_assertion = violations
        .iter()
        .any(|check| check.id == CheckId::CallExpected);

    if reason == Reason::ToolMissing && given.lists_tools {
        "call one of the listed tools"
    } else if reason == Reason::ToolMissing {
        "check which tools the server lists: add --list-tools"
    } else if reason == Reason::ToolError {
        "check the call's arguments, and the back end that the tool uses"
    } else if fails_assertion && !given.shows_result {
        "see what the tool returns: add --show-result"
    } else {
        "correct the tool, or the assertion or schema that its result fails"
    }
}

/// Returns the hint for a step that timed out.
fn timeout(report: &Report, given: &Circumstances) -> String {
    let Some(step) = report.failed_step() else {
        return READ_LOG.to_owned();
    };
    let (own_timeout, both_flags) = if step.step == Step::ToolsCall {
        (given.call_timeout, "--call-timeout 60s --timeout 90s")
    } else {
        (given.step_timeout, cold_start::FLAGS)
    };
    let flags = if own_timeout < CLIENT_TIMEOUT {
        both_flags
    } else {
        "--timeout 90s"
    };
    let otherwise = if Duration::from_micros(step.total_us) < CLIENT_TIMEOUT {
        format!("increase the timeouts: {flags}")
    } else {
        format!("{READ_LOG}, because clients give up after 60 s")
    };

    // A proxy that buffers a stream can hold its head back too.
    let is_stream =
        step.step == Step::Stream || step.content_type.as_deref() == Some("text/event-stream");
    if is_stream {
        format!(
            "if a proxy is in front of the server, turn off its buffering (nginx: proxy_buffering off). Otherwise {otherwise}"
        )
    } else {
        otherwise
    }
}

/// Returns a command that shows the TLS handshake.
fn handshake(report: &Report) -> String {
    let (at, port) = connected_to(report);
    let connection = report.connection.as_ref();
    let sni = connection.and_then(|connection| connection.overrides.sni.as_deref());
    let name = sni.or(report.url.as_url().host_str()).unwrap_or_default();
    format!("inspect the handshake: openssl s_client -connect {at}:{port} -servername {name}")
}

/// Returns whether others on the network could read what is sent to a URL.
fn is_exposed(url: &Url) -> bool {
    let is_local = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() != "https" && !is_local
}

/// Returns the host and port that the probe connected to, which `--connect-to` may have changed.
fn connected_to(report: &Report) -> (String, String) {
    let connection = report.connection.as_ref();
    let connect_to = connection.and_then(|connection| connection.overrides.connect_to.as_deref());
    let (host, port) = match connect_to.and_then(|connected_to| connected_to.rsplit_once(':')) {
        Some((host, port)) => (host, port.to_owned()),
        None => (
            report.url.as_url().host_str().unwrap_or_default(),
            report.url.port().to_string(),
        ),
    };
    (host.to_owned(), port)
}

fn refusal(reason: Reason, report: &Report, given: &Circumstances) -> &'static str {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the remaining reasons share a hint"
    )]
    match reason {
        Reason::RateLimited => "wait, then probe less often",
        Reason::Forbidden if is_asked_by_tool(report) => {
            "call the tool as the same user from an interactive client, and grant what it asks for"
        }
        Reason::Forbidden if given.has_credential => {
            "check the credential's permissions, and allow this address or user agent in the firewall"
        }
        Reason::Forbidden if !is_exposed(report.url.as_url()) => {
            "provide a credential if the server needs one, or allow this address or user agent in the firewall"
        }
        Reason::Forbidden | Reason::WafChallenge => {
            "allow this address or user agent in the firewall or the bot protection"
        }
        Reason::AuthRequired | Reason::AuthMalformed if is_exposed(report.url.as_url()) => {
            "probe the server's https URL, because a credential must not be sent over plain HTTP"
        }
        Reason::AuthServerDown if given.has_issuer => {
            "the MCP server itself may be healthy; check the authorization server that you named"
        }
        Reason::AuthServerDown => {
            "the MCP server itself may be healthy; check its authorization server, or name the right \
             one with --issuer or --token-url"
        }
        Reason::AuthCredentialRefused => {
            "check the client ID, its secret or key, and --scope against the \
             authorization server's settings"
        }
        Reason::AuthScope => {
            "use a token that includes this scope. If Parallax requests the token, pass all scopes \
             with --scope to `probe` or `auth login`"
        }
        Reason::AuthRequired | Reason::AuthMalformed if is_advertised(report) => {
            "provide a credential: --header 'Authorization: Bearer ${MCP_TOKEN}', \
             --bearer-file FILE, or --client-id ID --client-secret-file FILE; to log in as a user, \
             run `parallax monitor add URL --login`, or run `parallax auth login URL --out FILE` \
             and probe with --token-set FILE"
        }
        Reason::AuthRequired | Reason::AuthMalformed => {
            "provide a credential: --header 'Authorization: Bearer ${MCP_TOKEN}', \
             --bearer-file FILE, or --client-id ID --client-secret-file FILE"
        }
        Reason::AuthClientCertificate if has_sent_certificate(report) => {
            "the server rejected the client certificate: check its expiry date and that \
             the server trusts its CA"
        }
        Reason::AuthClientCertificate => {
            "the server requires a client certificate: pass --client-cert FILE \
             --client-key FILE"
        }
        _ => {
            "the server rejected the credential: renew it, or check its expiry, audience and scope"
        }
    }
}

fn failed_status(report: &Report) -> Option<u16> {
    report.failed_step()?.http_status
}

/// Returns `true` if a tool call was refused in MCP rather than by a 403.
fn is_asked_by_tool(report: &Report) -> bool {
    let step = report.failed_step();
    step.is_some_and(|it| it.step == Step::ToolsCall && it.http_status != Some(403))
}

fn misses_intermediate(report: &Report) -> bool {
    let tls = report
        .connection
        .as_ref()
        .and_then(|connection| connection.tls.as_ref());
    tls.is_some_and(|tls| tls.faults.contains(&CertificateFault::IntermediateMissing))
}

fn has_sent_certificate(report: &Report) -> bool {
    let tls = report
        .connection
        .as_ref()
        .and_then(|connection| connection.tls.as_ref());
    tls.is_some_and(|tls| tls.client_certificate == Some(ClientCertificate::Sent))
}
