//! The phrase and the first step for each reason.

use crate::Reason;

/// A phrase, and what to do first.
type Row = (&'static str, &'static str);

const DNS_RECORD: &str = "Check the host's DNS record, and that the domain has not expired.";
const DNS_SERVER: &str = "Check the domain's name servers and its DNSSEC signatures.";
const NETWORK: &str = "Check that the host is running, then its firewall and load balancer.";
const CRASH: &str = "Check whether the server is crashing or restarting, and read its log.";
const TLS: &str = "Check the TLS settings of the server or its load balancer.";
const HANG: &str = "Check its load and the services that it waits for.";
const PROXY: &str =
    "Check for a proxy that changes requests or responses, then the server's last release.";
const URL: &str = "Check the monitor's URL, and the routes of the proxy in front of the server.";
const LOG: &str = "Look for the cause in the server's error and in its log.";
const CREDENTIAL: &str = "Give the monitor a credential, or check why the server now asks for one.";
const RELEASE: &str = "Check the server's last release, and any update of its MCP SDK.";
const SESSION: &str = "Check that the load balancer sends a session's requests to one instance.";
const AGENT: &str = "Read the agent's log. This says nothing about the server.";

#[rustfmt::skip]
pub(super) const fn row(reason: Reason) -> Row {
    use Reason as R;
    match reason {
        R::DnsNxdomain => ("host name not found", DNS_RECORD),
        R::DnsNoData => ("no address for the host name", DNS_RECORD),
        R::DnsTimeout => ("DNS timeout", DNS_SERVER),
        R::DnsServfail => ("DNS server error", DNS_SERVER),
        R::DnsBlockedAddr => ("address blocked by the agent's policy", "Add the address to the agent's allow setting, or correct the URL."),
        R::TcpRefused => ("connection refused", "Check that the server is running, and start it."),
        R::TcpTimeout => ("connection timed out", NETWORK),
        R::TcpReset => ("connection reset", CRASH),
        R::TcpUnreachable => ("no route to the host", NETWORK),
        R::TlsHandshake => ("TLS handshake failed", TLS),
        R::TlsTimeout => ("TLS handshake timed out", "Check the load of the server or its load balancer, then the network path."),
        R::TlsCertExpired => ("TLS certificate expired", "Renew the certificate and reload the server or its load balancer."),
        R::TlsCertNotYetValid => ("TLS certificate not valid yet", "Check the certificate's start date, and serve the previous one until then."),
        R::TlsCertName => ("TLS certificate for another host name", "Serve a certificate for this host name, and check where its DNS record points."),
        R::TlsCertUntrusted => ("TLS certificate not trusted", "Serve the full certificate chain from a trusted CA."),
        R::TlsAlpn => ("no HTTP version in common", TLS),
        R::HttpTimeoutHeaders => ("no response before the timeout", HANG),
        R::HttpTimeoutBody => ("response unfinished at the timeout", HANG),
        R::HttpConnClosed => ("connection closed without a full response", CRASH),
        R::HttpProtocol => ("invalid HTTP response", PROXY),
        R::HttpRedirect => ("unexpected redirect", URL),
        R::HttpBodyTooLarge => ("response too large", "Check why the response has grown, or raise the monitor's size limit."),
        R::NotFound => ("no MCP endpoint at the URL", URL),
        R::NotMcp => ("non-MCP response", URL),
        R::Upstream5xx => ("HTTP 5xx", "Check that the server is running and healthy."),
        R::Server5xx => ("HTTP 5xx from the server", LOG),
        R::Client4xx => ("HTTP 4xx from the server", PROXY),
        R::RateLimited => ("rate limit reached", "Raise the server's rate limit for the agents, or lengthen the monitor's interval."),
        R::WafChallenge => ("firewall challenge or block page", "Check the firewall's bot rules. MCP clients cannot pass a challenge either."),
        R::Forbidden => ("access forbidden", "Check the host's access settings, the credential's permissions and any IP allow list."),
        R::AuthRequired => ("login required", CREDENTIAL),
        R::AuthMalformed => ("login required, with no valid challenge", CREDENTIAL),
        R::AuthTokenRejected => ("credential rejected", "Check whether users can still log in. If they can, replace the monitor's credential."),
        R::AuthScope => ("scope missing from the token", "Grant the required scope to the monitor's credential."),
        R::AuthServerDown => ("authorization server not working", "Check the authorization server. Users probably cannot log in either."),
        R::AuthCredentialRefused => ("no token for the credential", "Check the client's secret or refresh token at the authorization server, and replace it."),
        R::AuthClientCertificate => ("client certificate missing or rejected", "Renew the monitor's client certificate, or check which CAs the server accepts."),
        R::McpWrongContentType => ("wrong content type", PROXY),
        R::McpSseMalformed => ("malformed event stream", PROXY),
        R::McpSseNoResponse => ("event stream closed without a response", CRASH),
        R::McpSseStalled => ("event stream stalled", "Check for a handler that hangs, or a proxy that buffers event streams."),
        R::McpJsonInvalid => ("invalid JSON", PROXY),
        R::McpRpcInvalid => ("invalid JSON-RPC response", RELEASE),
        R::McpIdMismatch => ("response to another request", "Check for a cache in front of the server, then the server's last release."),
        R::McpVersionUnsupported => ("no MCP version in common", "Check the server's last release. If it uses a newer MCP revision, upgrade Parallax and its agents."),
        R::McpHeaderMismatch => ("MCP header changed or removed", PROXY),
        R::McpCapabilityRequired => ("client capability required", RELEASE),
        R::McpSessionLost => ("session lost", SESSION),
        R::McpSessionRequired => ("session required but never issued", "Check that the proxy forwards the Mcp-Session-Id header."),
        R::McpInitRejected => ("handshake rejected", LOG),
        R::McpNotifRejected => ("end of the handshake rejected", SESSION),
        R::McpRpcError => ("JSON-RPC error", LOG),
        R::McpSchemaViolation => ("result that violates the MCP specification", RELEASE),
        R::McpPaginationLoop => ("list without a last page", RELEASE),
        R::McpInputRequired => ("request for user input", "Monitor a call that needs no user input, or check why this one now does."),
        R::ToolError => ("error from the tool", "Read the tool's error, and check the service that the tool depends on."),
        R::ToolMissing => ("tool not found", "Check whether the last release renamed or removed the tool."),
        R::ToolOutputInvalid => ("unexpected result from the tool", "Compare the tool's result with its output schema and the monitor's expectations."),
        R::ContractDrift => ("tool list changed", "Review the changes. Approve them if they are intended, or roll the server back."),
        R::CheckViolated => ("required check failed", "Probe the monitor to see which check fails."),
        R::Cancelled => ("probe cancelled", AGENT),
        R::BudgetExceeded => ("agent out of resources", AGENT),
        R::ProxyFailed => ("no tunnel through the agent's proxy", "Check the agent's proxy. The server was not contacted."),
        R::ProberInternal => ("internal error in the agent", AGENT),
        R::TlsUnsupported => ("TLS feature that the probe lacks", "Enable a common cipher suite and key type on the server, and do not renegotiate."),
    }
}

/// Returns what an error shows, if its phrase does not already say so.
#[rustfmt::skip]
pub(super) fn meaning(reason: Reason) -> Option<&'static str> {
    const MEANINGS: [(Reason, &str); 4] = [
        (Reason::TcpRefused, "Nothing is listening on the port."),
        (Reason::HttpTimeoutHeaders, HANGS),
        (Reason::HttpTimeoutBody, HANGS),
        (Reason::Upstream5xx, "The server, or a proxy in front of it, cannot serve requests."),
    ];
    const HANGS: &str = "The server accepts connections but hangs.";

    MEANINGS.into_iter().find_map(|(own, meaning)| (own == reason).then_some(meaning))
}

/// Returns the row for a reason that only a verdict or an incident can have.
#[rustfmt::skip]
pub(super) fn verdict_row(code: &str) -> Option<Row> {
    Some(match code {
        "latency" => ("slower than usual", "Check the server's load and the services that it waits for."),
        "loss" => ("packet loss", "Check the network path from the affected regions."),
        "new_baseline" => ("slower timing is now usual", "Check whether the server has moved or its route has changed."),
        "agents_blocked" => ("agents blocked by the server", "Allow the agents in the server's firewall or CDN."),
        "no_result" => ("awaiting its first result", "Wait for one interval, then check the agents with: parallax agents list"),
        "flapping" => ("failing and recovering repeatedly", CRASH),
        "errors" => ("occasional errors", LOG),
        "mixed_rollout" => ("rollout stuck between versions", "Finish the rollout or roll it back."),
        "checks" => ("failed checks", "Probe the monitor to see which checks fail."),
        "too_few_witnesses" => ("too few independent agents", "Add an agent in another region and at another provider."),
        "witnesses_silent" => ("agents not reporting", "Check the agents with: parallax agents list"),
        "too_few_to_tell" => ("failures that too few agents confirm", "Try the server yourself, then check the other agents."),
        "mesh_anomaly" => ("agents' own network failing", "Check the agents' network."),
        "weakly_attested" => ("failures that self-tests cannot confirm", "Try the server yourself, then give each agent at least 3 canaries."),
        "no_evidence" => ("no results yet", "Check the agents with: parallax agents list"),
        "no_agent" => ("no agent can probe it", "Check the monitor's regions, and the agents' allow setting."),
        "renewal_limited" => ("token renewal rate-limited", "Raise the token endpoint's rate limit for the coordinator."),
        "credential_renewal" => ("login cannot be renewed", "Check the authorization server. If it has refused the login, run: parallax auth login --monitor NAME"),
        crate::tool_result::ERROR_RESULT => ("error in a tool's result", "Check the service behind the tool, such as its database or API"),
        crate::widget::WIDGET_BROKEN => ("broken widget", "Check the server's widgets with: parallax probe --widgets URL"),
        "burn_rate" => ("error budget burning", "Find the failing or slow probes on the monitor's page."),
        "certificate_expiry" => ("certificate expiring", "Renew the certificate and reload the server or its load balancer."),
        "credential_expiry" => ("credential expiring", "Replace the monitor's credential."),
        _ => return None,
    })
}
