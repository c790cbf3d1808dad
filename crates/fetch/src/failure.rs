//! Turns `reqwest` errors into messages that name the cause and contain no URL.

use std::error::Error;
use std::time::Duration;
use std::{fmt, io};

use dial::DialError;
use model::Reason;

/// Why a request failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Failure {
    /// The request cannot be sent as given.
    #[error("{0}")]
    Invalid(&'static str),
    /// No connection was established, so the request was not sent.
    #[error("{0}")]
    Connect(Cause),
    /// An established connection failed.
    #[error("{0}")]
    Exchange(Cause),
    #[error("no response within {} s", .0.as_secs_f32())]
    Timeout(Duration),
    #[error("length limit exceeded: the response body is larger than {0} bytes")]
    TooLarge(usize),
}

/// What went wrong with a connection.
#[derive(Debug, Clone)]
pub(crate) struct Cause {
    pub(crate) reason: Option<Reason>,
    pub(crate) description: String,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(reason) = self.reason {
            write!(f, "{reason}: ")?;
        }
        f.write_str(&self.description)
    }
}

impl From<DialError> for Failure {
    fn from(error: DialError) -> Self {
        Self::Connect(Cause {
            reason: Some(error.reason),
            description: error.detail,
        })
    }
}

impl Failure {
    /// Describes an error on an established connection.
    pub(crate) fn exchange(error: &reqwest::Error) -> Self {
        Self::Exchange(Cause {
            // In TLS 1.3 a server rejects the client certificate only after the handshake.
            reason: io_cause(error).and_then(dial::late_alert),
            description: describe(error),
        })
    }

    /// Describes an error before a connection was established, whose reason is unknown.
    pub(crate) fn connect(error: &reqwest::Error) -> Self {
        Self::Connect(Cause {
            reason: None,
            description: describe(error),
        })
    }

    pub(crate) const fn reason(&self) -> Option<Reason> {
        match self {
            Self::Connect(cause) | Self::Exchange(cause) => cause.reason,
            Self::Invalid(_) | Self::Timeout(_) | Self::TooLarge(_) => None,
        }
    }
}

/// Returns the message of the innermost cause of `error`.
fn describe(error: &reqwest::Error) -> String {
    if io_cause(error).is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof) {
        return "the server closed the connection before its reply was complete".to_owned();
    }

    let cause = causes(error).last().map(ToString::to_string);
    model::text::line(cause.as_deref().unwrap_or("the request failed"), 160)
}

/// Returns the innermost IO error that caused `error`.
pub(crate) fn io_cause(error: &reqwest::Error) -> Option<&io::Error> {
    causes(error)
        .filter_map(|cause| cause.downcast_ref())
        .last()
}

/// Returns the failure that our resolver reported, if it caused `error`.
pub(crate) fn resolver_cause(error: &reqwest::Error) -> Option<&Failure> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// Iterates over the causes of `error`. The error itself is left out, because it prints the URL.
fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| {
        match cause.downcast_ref::<io::Error>() {
            // `io::Error::source` skips the error that it wraps.
            Some(io) => io.get_ref().map(|inner| inner as _),
            None => cause.source(),
        }
    })
}
