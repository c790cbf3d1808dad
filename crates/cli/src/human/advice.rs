//! Suggests a next step for each failure reason.

use model::internal::cold_start;
use model::internal::login::is_advertised;
use model::report::{CertificateFault, ClientCertificate};
use model::{Class, Reason, Report};

const UNSUPPORTED_CHAIN: &str = "the server may work for other clients; to probe it, give it a \
    certificate chain with ECDSA P-256 or RSA keys and SHA-256 signatures";

/// Returns the troubleshooting hint for a failed probe.
pub(crate) fn next_step(reason: Reason, report: &Report) -> String {
    let url = report.url.as_url();
    let host = url.host_str().unwrap_or_default();
    let connection = report.connection.as_ref();
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the remaining reasons use the hint for their class"
    )]
    match reason {
        Reason::DnsNxdomain | Reason::DnsNoData => format!("check the host name: dig {host}"),
        Reason::DnsTimeout | Reason::DnsServfail => {
            format!("try another resolver: parallax probe {url} --resolver 9.9.9.9:53")
        }
        Reason::TcpRefused | Reason::TcpTimeout | Reason::TcpUnreachable => {
            let (host, port) = connected_to(report);
            format!(
                "check that the server is listening and no firewall blocks it: nc -vz \
                 {host} {port}"
            )
        }
        Reason::TlsUnsupported if connection.is_some_and(|it| it.tls.is_some()) => {
            UNSUPPORTED_CHAIN.to_owned()
        }
        Reason::TlsCertUntrusted => trust(report).to_owned(),
        Reason::TlsCertExpired
        | Reason::TlsCertNotYetValid
        | Reason::TlsCertName
        | Reason::TlsHandshake
        | Reason::TlsTimeout
        | Reason::TlsAlpn => handshake(report),
        Reason::HttpRedirect => "probe the URL that the server redirects to".to_owned(),
        Reason::NotFound | Reason::NotMcp => {
            "check the path: MCP endpoints often end in /mcp or /sse, with or without a slash"
                .to_owned()
        }
        Reason::AuthRequired
        | Reason::AuthMalformed
        | Reason::AuthServerDown
        | Reason::AuthCredentialRefused
        | Reason::AuthTokenRejected
        | Reason::AuthScope
        | Reason::AuthClientCertificate => authorization(reason, report).to_owned(),
        Reason::Forbidden | Reason::WafChallenge => permission(reason, report).to_owned(),
        Reason::Client4xx if matches!(failed_status(report), Some(403 | 421 | 429)) => {
            "all clients get this response, so no credential helps: fix the cause shown above"
                .to_owned()
        }
        Reason::RateLimited => "wait, then probe less often".to_owned(),
        Reason::McpVersionUnsupported => {
            "check which versions the server supports: try --era legacy or --era modern \
             with --output json. If they are newer, upgrade Parallax"
                .to_owned()
        }
        Reason::ToolMissing => {
            "check which tools the server lists: parallax probe URL --list-tools".to_owned()
        }
        Reason::HttpTimeoutHeaders | Reason::HttpTimeoutBody | Reason::McpSseStalled => {
            format!("increase the timeouts: {}", longer_timeouts(report))
        }
        Reason::ContractDrift => {
            "review the changes; if they are intended, accept them with --write-baseline FILE"
                .to_owned()
        }
        _ => by_class(reason, url),
    }
}

/// Returns the flags with which the failed step waits as long as a client does.
fn longer_timeouts(report: &Report) -> &'static str {
    if report
        .failed_step()
        .is_some_and(|step| step.step == model::Step::ToolsCall)
    {
        "--call-timeout 60s --timeout 90s"
    } else {
        cold_start::FLAGS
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

/// Returns the hint for a certificate that is not trusted.
fn trust(report: &Report) -> &'static str {
    if misses_intermediate(report) {
        "configure the server to send its full chain: its own certificate, then the intermediates"
    } else {
        "if the server uses a private CA, trust it with --ca-file FILE"
    }
}

/// Returns the hint for a refusal that does not ask for a credential.
fn permission(reason: Reason, report: &Report) -> &'static str {
    if reason == Reason::Forbidden && is_asked_by_tool(report) {
        "call the tool as the same user from an interactive client, and grant what it asks for"
    } else {
        "check the credential's permissions, and allow this address or user agent in the firewall"
    }
}

/// Returns a general hint for reasons that have no specific one.
fn by_class(reason: Reason, url: &url::Url) -> String {
    match reason.class() {
        Class::Protocol => "read the specification section that the failed check cites".to_owned(),
        Class::Tool => "call the tool from another client with the same arguments".to_owned(),
        Class::Http => format!("inspect the raw response: curl -sv {url}"),
        Class::Ours if reason == Reason::TlsUnsupported => {
            "the server may work for other clients; to probe it, enable TLS 1.3, or TLS 1.2 with \
             ECDHE and AES-GCM or ChaCha20, and the curve X25519 or P-256"
                .to_owned()
        }
        Class::Network | Class::Contract | Class::Refused | Class::Ours => {
            "see the full report with --output json".to_owned()
        }
    }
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

fn authorization(reason: Reason, report: &Report) -> &'static str {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the remaining reasons share a hint"
    )]
    match reason {
        Reason::AuthServerDown => {
            "the MCP server itself may be healthy; try another authorization server with \
             --issuer or --token-url"
        }
        Reason::AuthCredentialRefused => {
            "check the client ID, its secret or key, and --scope against the \
             authorization server's settings"
        }
        Reason::AuthScope => {
            "request a token that includes this scope: pass all scopes with --scope to \
             `probe` or `auth login`"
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
    step.is_some_and(|it| it.step == model::Step::ToolsCall && it.http_status != Some(403))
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
