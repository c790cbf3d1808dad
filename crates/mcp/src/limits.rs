//! Limits on the memory, requests and time that a server can make a probe use.

use std::time::Duration;

/// Maximum size of one response body or event stream. The largest legitimate tool lists observed
/// are a few hundred KiB.
pub const MAX_BODY_BYTES: usize = 4 << 20;

/// Maximum number of bytes that one probe reads, including headers and HTTP framing but not TLS
/// overhead, plus the bytes that decompression produces. This allows a few pages of the maximum size. Without it, many large pages or a flood
/// of small frames could keep an agent reading until the probe times out.
pub const MAX_PROBE_BYTES: u64 = 16 << 20;

/// Maximum size of a tool's result that is read to its end and discarded. No string in Node.js can be
/// longer, so a larger result counts as endless.
pub(crate) const MAX_DISCARDED_BYTES: usize = 512 << 20;

/// Extra bytes that may be read beyond [`MAX_PROBE_BYTES`] to close each session.
pub const CLOSE_BYTES: u64 = 64 << 10;

/// Maximum `Retry-After` delay, in seconds (one day). Longer delays are unlikely to be intended and
/// are reduced to this.
pub const MAX_RETRY_AFTER: u64 = 86_400;

/// Maximum number of bytes read from an error body. This is enough for a JSON-RPC error or the
/// start of an HTML page.
pub(crate) const MAX_ERROR_BODY_BYTES: usize = 64 << 10;

/// Maximum number of redirects that one request follows. This is the limit of the Python SDK client.
pub const MAX_REDIRECTS: usize = 20;

/// Maximum number of redirects that the TypeScript SDK client follows for one request.
pub const TYPESCRIPT_REDIRECTS: usize = 5;

/// Maximum size of an event that the Python SDK client accepts by default.
pub(crate) const PYTHON_EVENT_BYTES: usize = 1 << 20;

/// Maximum number of events in one stream. A long tool call reports progress a few times a second.
pub const MAX_EVENTS: usize = 4096;

/// Maximum number of server requests (such as `ping` or `sampling/createMessage`) that one probe
/// answers. Further requests are ignored.
pub const MAX_SERVER_REQUESTS: usize = 8;

/// Maximum length of an event id that is sent back to resume a stream. Longer ids are ignored.
pub(crate) const MAX_EVENT_ID_BYTES: usize = 1024;

/// Maximum number of times that one request's stream is resumed. Servers that close streams early
/// usually do so once or twice.
pub(crate) const MAX_RESUMES: u32 = 8;

/// How long a stream may stay open after delivering its response, which should end it (2026-07-28
/// transports/streamable-http). This is far longer than normal network delay.
pub(crate) const STREAM_END: Duration = Duration::from_secs(2);

/// Delay before resuming a stream that has no `retry` field (2025-11-25 transports,
/// "Resumability"). Browsers use a similar delay.
pub(crate) const DEFAULT_RETRY: Duration = Duration::from_secs(1);

/// Maximum number of tools that are called automatically because they are annotated as read-only. A
/// sample is enough, and a gateway may aggregate very many tools.
pub(crate) const MAX_READ_ONLY_CALLS: usize = 8;

/// Maximum number of times that a tool may request input before it returns its result.
pub(crate) const MAX_INPUT_ROUNDS: u32 = 4;

/// Maximum number of items in a list of resources, templates or prompts, across all pages.
pub const MAX_ITEMS: usize = 100_000;

/// Maximum number of pages in one list.
pub const MAX_PAGES: u32 = 100;

/// Maximum number of tools, across all pages.
pub const MAX_TOOLS: usize = 10_000;

/// Maximum length of a session id. Longer ids would exceed common header size limits.
pub(crate) const MAX_SESSION_ID_BYTES: usize = 4096;

/// Maximum number of characters in the detail text of a step or check, which may quote the server.
pub const MAX_DETAIL_CHARS: usize = 200;

/// How long to wait for the body when the status already determines the result, as with an error
/// status or an accepted notification. Some servers never finish such a body.
pub(crate) const BODY_GRACE: Duration = Duration::from_secs(1);

/// Maximum length of a pagination cursor, which the probe has to send back.
pub(crate) const MAX_CURSOR_BYTES: usize = 8 << 10;

/// Maximum number of opened sessions that one probe tracks and closes. There can be several,
/// because a rejected handshake may be retried.
pub const MAX_SESSIONS: usize = 4;

/// Total time allowed for cleanup calls after a probe has failed. It may extend past the probe's
/// total timeout.
pub(crate) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Time allowed after cancellation for cleanup calls, and then again for closing sessions. The sum
/// is less than the 5 s that an agent waits for its probes during shutdown.
pub(crate) const CANCELLED_TIMEOUT: Duration = Duration::from_secs(2);

/// Time allowed for closing a session. It is in addition to the probe's total timeout, so that a
/// probe that timed out does not leak its session.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
