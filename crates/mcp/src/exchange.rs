//! Types passed between the state machine and the driver that performs its I/O.

use http::{HeaderMap, Method, StatusCode};
use model::Step;
use serde_json::Value;
use url::Url;

/// Identifies one HTTP exchange (a request and its response) within a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExchangeId(pub(crate) u32);

impl ExchangeId {
    /// The id for an exchange made outside any [`crate::Sequence`], such as a health check.
    pub const BESIDE: Self = Self(0);
}

/// An instruction from the state machine to the driver.
#[derive(Debug)]
pub enum Command {
    /// Send this request and report the exchange's progress to the state machine.
    Send {
        /// The id that the driver must pass with every event of this exchange.
        exchange: ExchangeId,
        /// The request, without credentials.
        request: Request,
    },
    /// The rest of the response is not needed. Drain it briefly so that the connection can be
    /// reused, or drop it.
    Release(ExchangeId),
    /// Drop the exchange immediately.
    Abort(ExchangeId),
}

/// An HTTP request. The driver adds credentials, `Host` and `User-Agent`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// `GET`, `POST` or `DELETE`.
    pub method: Method,
    /// The request URL. A sequence only sends requests to the target's origin or, after a redirect
    /// from port 80, to `https` on the same host. The user's headers must not be sent to the latter.
    pub url: Url,
    /// Protocol headers.
    pub headers: HeaderMap,
    /// The JSON-RPC message, for `POST`.
    pub body: Vec<u8>,
}

impl Request {
    /// Returns `true` if the request is read-only, and so is safe to resend even if the server may
    /// already have received it. This excludes `initialize`, which opens a session, and tool calls.
    #[must_use]
    pub fn may_repeat(&self) -> bool {
        let read_only_steps = [
            Step::Discover,
            Step::Ping,
            Step::ToolsList,
            Step::ResourcesList,
            Step::ResourceTemplatesList,
            Step::PromptsList,
        ];
        let body: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let Some(method) = body["method"].as_str() else {
            return self.method == Method::GET;
        };
        read_only_steps
            .iter()
            .any(|step| [step.method(), step.method_for_item()].contains(&Some(method)))
    }
}

/// The status and headers of a response.
#[derive(Debug, Clone)]
pub struct Head {
    /// The HTTP status code.
    pub status: StatusCode,
    /// The response headers. The driver limits their size.
    pub headers: HeaderMap,
}

impl Head {
    /// Returns a header's value, or `None` if it is absent or is not visible ASCII.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// Returns the media type from `Content-Type`, in lower case and without parameters.
    #[must_use]
    pub fn media_type(&self) -> Option<String> {
        self.raw_media_type().map(str::to_ascii_lowercase)
    }

    /// Returns `true` if the response has the media type `expected`, in any case.
    pub(crate) fn has_media_type(&self, expected: &str) -> bool {
        self.raw_media_type()
            .is_some_and(|media_type| media_type.eq_ignore_ascii_case(expected))
    }

    fn raw_media_type(&self) -> Option<&str> {
        let value = self.header("content-type")?;
        let media_type = value.split(';').next()?.trim();
        (!media_type.is_empty()).then_some(media_type)
    }

    /// Returns `true` if the status is 2xx.
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.status.is_success()
    }
}
