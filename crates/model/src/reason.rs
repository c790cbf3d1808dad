//! The fixed list of reasons why a probe can fail, and the class of each reason.

crate::closed_words! {
    /// The category of a failure. It determines which verdicts a failing vote can support.
    pub enum Class ("failure class") {
        /// DNS, routing, connection or certificate failures.
        Network = "network",
        /// The HTTP exchange failed, or the response was not that of an MCP endpoint.
        Http = "http",
        /// The server violated MCP or JSON-RPC.
        Protocol = "protocol",
        /// The protocol works, but a configured tool call failed.
        Tool = "tool",
        /// The server does not match its contract or the monitor's other requirements.
        Contract = "contract",
        /// The server rejected this client through authentication, a rate limit or a firewall. This
        /// never counts as an outage.
        Refused = "refused",
        /// The prober itself failed. This never counts against the target.
        Ours = "ours",
    }
}

macro_rules! reasons {
    ( $( $(#[$meta:meta])* $variant:ident = $word:literal : $class:ident, )+ ) => {
        crate::closed_words! {
            /// The reason why a step failed. Each failed step has one reason: the first that
            /// applies.
            pub enum Reason ("reason") {
                $( $(#[$meta])* $variant = $word, )+
            }
        }

        impl Reason {
            /// Returns the class of failures with this reason.
            #[must_use]
            pub const fn class(self) -> Class {
                match self { $( Self::$variant => Class::$class, )+ }
            }
        }
    };
}

reasons! {
    /// The host name does not exist (RFC 8020).
    DnsNxdomain = "dns_nxdomain": Network,
    /// The host name exists but has no address (RFC 2308, NODATA).
    DnsNoData = "dns_no_data": Network,
    /// No resolver sent a valid response in time.
    DnsTimeout = "dns_timeout": Network,
    /// The resolver returned an error (SERVFAIL, REFUSED).
    DnsServfail = "dns_servfail": Network,
    /// The address policy blocks every address of the host.
    DnsBlockedAddr = "dns_blocked_addr": Ours,
    /// The connection was refused because the port is closed.
    TcpRefused = "tcp_refused": Network,
    /// The connection attempt timed out.
    TcpTimeout = "tcp_timeout": Network,
    /// The connection was reset before a response arrived.
    TcpReset = "tcp_reset": Network,
    /// There is no route to the address.
    TcpUnreachable = "tcp_unreachable": Network,
    /// The TLS handshake failed for a reason other than the certificate.
    TlsHandshake = "tls_handshake": Network,
    /// The TLS handshake did not finish in time.
    TlsTimeout = "tls_timeout": Network,
    /// A certificate in the chain has expired.
    TlsCertExpired = "tls_cert_expired": Network,
    /// A certificate in the chain is not valid yet.
    TlsCertNotYetValid = "tls_cert_not_yet_valid": Network,
    /// The certificate is not valid for the host name.
    TlsCertName = "tls_cert_name": Network,
    /// The certificate was not issued by a trusted CA.
    TlsCertUntrusted = "tls_cert_untrusted": Network,
    /// The server requires an application protocol other than HTTP/1.1 or HTTP/2.
    TlsAlpn = "tls_alpn": Network,
    /// The request was sent, but the response headers did not arrive in time.
    HttpTimeoutHeaders = "http_timeout_headers": Http,
    /// The response headers arrived, but the body did not finish in time.
    HttpTimeoutBody = "http_timeout_body": Http,
    /// The connection closed before the response was complete.
    HttpConnClosed = "http_conn_closed": Http,
    /// The response violated the HTTP protocol.
    HttpProtocol = "http_protocol": Http,
    /// The server responded with a redirect. An MCP endpoint must respond directly.
    HttpRedirect = "http_redirect": Http,
    /// The response exceeded the probe's size limit.
    HttpBodyTooLarge = "http_body_too_large": Http,
    /// Status 404, 405 or 410 without an MCP message: the URL is not an MCP endpoint of either era.
    NotFound = "not_found": Http,
    /// A 2xx response that is not MCP, such as an HTML page or JSON that is not JSON-RPC.
    NotMcp = "not_mcp": Http,
    /// Status 502, 503 or 504: a proxy or load balancer cannot reach the server.
    Upstream5xx = "upstream_5xx": Http,
    /// Status 500, or another 5xx status from the server itself.
    Server5xx = "server_5xx": Http,
    /// A 4xx status that has no more specific reason.
    Client4xx = "client_4xx": Http,
    /// Status 429.
    RateLimited = "rate_limited": Refused,
    /// A web application firewall returned a challenge or block page.
    WafChallenge = "waf_challenge": Refused,
    /// Status 403 for a reason other than insufficient scope.
    Forbidden = "forbidden": Refused,
    /// Status 401 with a challenge that explains where to obtain a token.
    AuthRequired = "auth_required": Refused,
    /// Status 401 without a usable challenge (RFC 9110 §11.6.1 requires one).
    AuthMalformed = "auth_malformed": Refused,
    /// Status 401 even though a credential was sent.
    AuthTokenRejected = "auth_token_rejected": Refused,
    /// Status 403 with `insufficient_scope`.
    AuthScope = "auth_scope": Refused,
    /// The authorization server is unreachable or returned an invalid response.
    AuthServerDown = "auth_server_down": Refused,
    /// The authorization server rejected the credential and issued no token (RFC 6749 §5.2).
    AuthCredentialRefused = "auth_credential_refused": Refused,
    /// The server requires a client certificate (mutual TLS), and the probe sent none or the server
    /// rejected it (RFC 8446 §6.2).
    AuthClientCertificate = "auth_client_certificate": Refused,
    /// The media type is neither `application/json` nor `text/event-stream`.
    McpWrongContentType = "mcp_wrong_content_type": Protocol,
    /// The event stream has invalid Server-Sent Events framing.
    McpSseMalformed = "mcp_sse_malformed": Protocol,
    /// The event stream ended without a response.
    McpSseNoResponse = "mcp_sse_no_response": Protocol,
    /// The event stream stayed open, but the response did not arrive in time.
    McpSseStalled = "mcp_sse_stalled": Protocol,
    /// The body is not valid JSON.
    McpJsonInvalid = "mcp_json_invalid": Protocol,
    /// The body is JSON but not a JSON-RPC 2.0 response.
    McpRpcInvalid = "mcp_rpc_invalid": Protocol,
    /// The response ID does not match the request ID.
    McpIdMismatch = "mcp_id_mismatch": Protocol,
    /// The server supports no revision that the probe supports, or not the requested era.
    McpVersionUnsupported = "mcp_version_unsupported": Protocol,
    /// Error -32020: an intermediary changed or removed a header.
    McpHeaderMismatch = "mcp_header_mismatch": Protocol,
    /// Error -32021: the server requires a client capability that the probe does not have.
    McpCapabilityRequired = "mcp_capability_required": Protocol,
    /// The server returned 404 for an active session.
    McpSessionLost = "mcp_session_lost": Protocol,
    /// The server requires a session ID but never issued one.
    McpSessionRequired = "mcp_session_required": Protocol,
    /// The server rejected `initialize`.
    McpInitRejected = "mcp_init_rejected": Protocol,
    /// The server rejected `notifications/initialized`.
    McpNotifRejected = "mcp_notif_rejected": Protocol,
    /// The server returned a JSON-RPC error.
    McpRpcError = "mcp_rpc_error": Protocol,
    /// The result is missing something that the specification requires.
    McpSchemaViolation = "mcp_schema_violation": Protocol,
    /// Pagination of a list does not end.
    McpPaginationLoop = "mcp_pagination_loop": Protocol,
    /// The server requested user input that the monitor cannot provide.
    McpInputRequired = "mcp_input_required": Protocol,
    /// The tool returned a result with `isError`.
    ToolError = "tool_error": Tool,
    /// The tool does not exist.
    ToolMissing = "tool_missing": Tool,
    /// The tool's result is invalid or does not meet the expectations.
    ToolOutputInvalid = "tool_output_invalid": Tool,
    /// The tool list differs from the contract.
    ContractDrift = "contract_drift": Contract,
        /// A check that the monitor set to severity `fail` was violated.
    CheckViolated = "check_violated": Contract,
    /// The probe was cancelled.
    Cancelled = "cancelled": Ours,
    /// The agent reached one of its resource limits before the probe finished.
    BudgetExceeded = "budget_exceeded": Ours,
    /// The configured proxy did not open a tunnel, so the target was not contacted.
    ProxyFailed = "proxy_failed": Ours,
    /// The prober had an internal error.
    ProberInternal = "prober_internal": Ours,
    /// The server requires a cipher suite, curve, key type or signature algorithm that the probe
    /// does not implement, or TLS renegotiation.
    TlsUnsupported = "tls_unsupported": Ours,
}

impl Reason {
    /// Returns whether this reason is a timeout.
    #[must_use]
    pub const fn is_timeout(self) -> bool {
        matches!(
            self,
            Self::DnsTimeout
                | Self::TcpTimeout
                | Self::TlsTimeout
                | Self::HttpTimeoutHeaders
                | Self::HttpTimeoutBody
                | Self::McpSseStalled
        )
    }
}
