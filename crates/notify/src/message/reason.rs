//! Plain words for the reasons that commonly open an incident.

use model::Reason;

const MEANINGS: [(Reason, &str); 24] = [
    (Reason::DnsNxdomain, "the host name does not exist"),
    (Reason::DnsNoData, "the host name has no address"),
    (Reason::DnsTimeout, "DNS does not respond"),
    (Reason::DnsServfail, "DNS returns an error"),
    (Reason::TcpRefused, "the port refuses connections"),
    (Reason::TcpTimeout, "connection attempts time out"),
    (Reason::TcpReset, "connections are reset"),
    (Reason::TcpUnreachable, "there is no route to the address"),
    (Reason::TlsHandshake, "the TLS handshake fails"),
    (Reason::TlsTimeout, "the TLS handshake times out"),
    (Reason::TlsCertExpired, "a certificate has expired"),
    (Reason::TlsCertName, "the certificate is for another name"),
    (Reason::TlsCertUntrusted, "the certificate is not trusted"),
    (Reason::HttpTimeoutHeaders, "requests get no response"),
    (Reason::HttpTimeoutBody, "responses do not finish in time"),
    (Reason::HttpConnClosed, "responses break off"),
    (Reason::HttpRedirect, "the URL redirects"),
    (Reason::NotFound, "the URL returns HTTP 404, 405 or 410"),
    (Reason::NotMcp, "the response is not MCP"),
    (Reason::Upstream5xx, "HTTP 502, 503 or 504, as from a proxy"),
    (Reason::Server5xx, "the server returns an HTTP 5xx error"),
    (Reason::McpRpcError, "the server returns a JSON-RPC error"),
    (Reason::ToolError, "a tool call returns an error"),
    (Reason::ToolMissing, "a tool does not exist"),
];

/// Returns `reason`, followed by its meaning if that is known.
pub(super) fn explain(reason: &str) -> String {
    match MEANINGS.iter().find(|(own, _)| own.as_str() == reason) {
        Some((_, meaning)) => format!("{reason} ({meaning})"),
        None => reason.to_owned(),
    }
}
