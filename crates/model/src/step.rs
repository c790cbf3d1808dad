//! The steps of a probe and the timed phases of a request.

crate::closed_words! {
    /// One protocol operation in a probe. The variants are in the order in which they can run.
    pub enum Step ("step") {
        /// Obtains an access token. Its duration is reported separately and is not attributed to
        /// the target.
        Authorize = "authorize",
        /// Opens the event stream of the 2024-11-05 HTTP+SSE transport with `GET` and waits for the
        /// `endpoint` event.
        Stream = "stream",
        /// `server/discover`, the first request in the modern era.
        Discover = "discover",
        /// `initialize`, the first request in the legacy era.
        Initialize = "initialize",
        /// `notifications/initialized`, which completes the legacy handshake.
        Initialized = "initialized",
        /// `ping`, which exists only in the legacy era.
        Ping = "ping",
        /// All pages of `tools/list`.
        ToolsList = "tools_list",
        /// All pages of `resources/list`. Runs only if the monitor enables it.
        ResourcesList = "resources_list",
        /// All pages of `resources/templates/list`. Runs only if the monitor enables it.
        ResourceTemplatesList = "resource_templates_list",
        /// All pages of `prompts/list`. Runs only if the monitor enables it.
        PromptsList = "prompts_list",
        /// `tools/call` for a tool that the user configured.
        ToolsCall = "tools_call",
        /// Sends `subscriptions/listen` and waits for the acknowledgement, or opens the `GET`
        /// stream in the legacy era. Runs only if the monitor enables it.
        Subscribe = "subscribe",
        /// Repeats the era's cheapest request with an `Origin` header. Runs only if the monitor
        /// sets `expect.origin`.
        Origin = "origin",
        /// Sends a deliberately invalid request to check that the server rejects it correctly. Runs
        /// only in the strict profile.
        Strict = "strict",
        /// Deletes the session with `DELETE`, or closes the event stream.
        Close = "close",
    }
}

impl Step {
    /// Returns the JSON-RPC method of this step if its report names a tool, a resource or a prompt.
    #[must_use]
    pub const fn method_for_item(self) -> Option<&'static str> {
        if matches!(self, Self::ResourcesList) {
            Some("resources/read")
        } else if matches!(self, Self::PromptsList) {
            Some("prompts/get")
        } else {
            self.method()
        }
    }

    /// Returns the JSON-RPC method of this step, or `None` if it has no fixed method.
    #[must_use]
    pub const fn method(self) -> Option<&'static str> {
        match self {
            Self::Discover => Some("server/discover"),
            Self::Initialize => Some("initialize"),
            Self::Initialized => Some("notifications/initialized"),
            Self::Ping => Some("ping"),
            Self::ToolsList => Some("tools/list"),
            Self::ResourcesList => Some("resources/list"),
            Self::ResourceTemplatesList => Some("resources/templates/list"),
            Self::PromptsList => Some("prompts/list"),
            Self::ToolsCall => Some("tools/call"),
            Self::Subscribe => Some("subscriptions/listen"),
            Self::Authorize | Self::Stream | Self::Origin | Self::Strict | Self::Close => None,
        }
    }
}

crate::closed_words! {
    /// A list that a probe can fetch in addition to the tool list.
    pub enum ListKind ("list type") {
        /// `resources/list`.
        Resources = "resources",
        /// `resources/templates/list`.
        ResourceTemplates = "resource_templates",
        /// `prompts/list`.
        Prompts = "prompts",
    }
}

impl ListKind {
    /// Returns the step that fetches this list.
    #[must_use]
    pub const fn step(self) -> Step {
        match self {
            Self::Resources => Step::ResourcesList,
            Self::ResourceTemplates => Step::ResourceTemplatesList,
            Self::Prompts => Step::PromptsList,
        }
    }
}

crate::closed_words! {
    /// A timed part of a step. Phases do not overlap, and they add up to the step's duration.
    pub enum Phase ("phase") {
        /// Name resolution.
        Dns = "dns",
        /// TCP connect, from the first SYN to an established connection.
        Connect = "connect",
        /// TLS handshake.
        Tls = "tls",
        /// From handing the first byte of the request to the kernel until handing over the last.
        Send = "send",
        /// From the request's last byte to the first byte of the response.
        Wait = "wait",
        /// From the response's first byte to the end of the matching JSON-RPC message.
        Receive = "receive",
    }
}
