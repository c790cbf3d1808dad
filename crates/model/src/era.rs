//! Protocol revisions, eras and transports of MCP.

crate::closed_words! {
    /// The two generations of the MCP protocol (specification 2026-07-28, basic/versioning).
    pub enum Era ("era") {
        /// Revisions up to 2025-11-25, which use `initialize`, sessions and `ping`.
        Legacy = "legacy",
        /// Revisions from 2026-07-28 onwards, which are stateless: each request is independent.
        Modern = "modern",
    }
}

impl Era {
    /// Returns the era that is not this one.
    #[must_use]
    pub const fn other(self) -> Self {
        match self {
            Self::Legacy => Self::Modern,
            Self::Modern => Self::Legacy,
        }
    }
}

crate::closed_words! {
    /// The protocol era that a monitor uses.
    pub enum EraPolicy ("era policy") {
        /// Uses the era that the server supports, trying the modern era first. The report shows the
        /// detected era.
        Auto = "auto",
        /// Uses only the modern era. The probe fails against a legacy server.
        Modern = "modern",
        /// Uses only the legacy era. The probe starts with `initialize`.
        Legacy = "legacy",
    }
}

crate::closed_words! {
    /// A published revision of the MCP protocol, ordered from oldest to newest.
    pub enum Revision ("protocol revision") {
        /// HTTP+SSE.
        V2024_11_05 = "2024-11-05",
        /// Streamable HTTP, with JSON-RPC batches.
        V2025_03_26 = "2025-03-26",
        /// Streamable HTTP, with the `MCP-Protocol-Version` header.
        V2025_06_18 = "2025-06-18",
        /// Streamable HTTP, with resumable polling streams.
        V2025_11_25 = "2025-11-25",
        /// Stateless Streamable HTTP.
        V2026_07_28 = "2026-07-28",
    }
}

impl Revision {
    /// The newest revision of the legacy era, which a probe offers in `initialize`.
    pub const NEWEST_LEGACY: Self = Self::V2025_11_25;
    /// The newest revision of the modern era, which a probe sends in every modern request.
    pub const NEWEST_MODERN: Self = Self::V2026_07_28;

    /// Returns the era of this revision.
    #[must_use]
    pub const fn era(self) -> Era {
        match self {
            Self::V2024_11_05 | Self::V2025_03_26 | Self::V2025_06_18 | Self::V2025_11_25 => {
                Era::Legacy
            }
            Self::V2026_07_28 => Era::Modern,
        }
    }
}

crate::closed_words! {
    /// The transport that carries MCP messages.
    pub enum Transport ("transport") {
        /// A single endpoint that takes one POST per message (since 2025-03-26).
        StreamableHttp = "streamable_http",
        /// A GET event stream that announces a separate POST endpoint (2024-11-05, deprecated).
        HttpSse = "http_sse",
    }
}
