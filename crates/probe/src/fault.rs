//! Maps hyper's errors to failure reasons.

use std::error::Error as _;
use std::io;

use dial::RENEGOTIATION_REFUSED;
use model::Reason;

/// A failure below the MCP layer: DNS, TCP, TLS or HTTP.
#[derive(Debug, Clone)]
pub(crate) struct Fault {
    pub(crate) reason: Reason,
    pub(crate) detail: String,
}

/// Classifies an HTTP error. A reset before the response head is a network failure. A reset after
/// it means that the response was truncated.
pub(crate) fn from_hyper(error: &hyper::Error, has_head: bool) -> Fault {
    let io = io_cause(error);
    if io.is_some_and(|io| io.to_string() == RENEGOTIATION_REFUSED) {
        return Fault {
            reason: Reason::TlsUnsupported,
            detail: RENEGOTIATION_REFUSED.to_owned(),
        };
    }
    if let Some(reason) = io.and_then(dial::late_alert) {
        return Fault {
            reason,
            detail: model::text::line(&error_chain(error), 200),
        };
    }
    let reason = match io.map(io::Error::kind) {
        Some(io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe) if !has_head => {
            Reason::TcpReset
        }
        Some(
            io::ErrorKind::ConnectionReset
            | io::ErrorKind::BrokenPipe
            | io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionAborted,
        ) => Reason::HttpConnClosed,
        Some(io::ErrorKind::TimedOut) => Reason::TcpTimeout,
        _ if error.is_incomplete_message() || error.is_canceled() || error.is_closed() => {
            Reason::HttpConnClosed
        }
        // An HTTP/2 I/O error, or a GOAWAY or reset from the server, corresponds to a closed
        // HTTP/1.1 connection. A GOAWAY or reset from the client means that the server violated the
        // protocol.
        _ if h2_cause(error).is_some_and(|h2| {
            h2.is_io() || ((h2.is_go_away() || h2.is_reset()) && h2.is_remote())
        }) =>
        {
            Reason::HttpConnClosed
        }
        _ => Reason::HttpProtocol,
    };

    // An HTTP/2 error code is the server's own statement, so it stays.
    let is_cut = reason == Reason::HttpConnClosed && h2_cause(error).is_none_or(h2::Error::is_io);
    let detail = match (is_cut, has_head) {
        _ if h2_cause(error).is_some_and(is_reset_without_error) => {
            "the server reset the HTTP/2 stream before its reply was complete".to_owned()
        }
        (true, false) => "the server closed the connection before it replied".to_owned(),
        (true, true) => "the server closed the connection before its reply was complete".to_owned(),
        (false, _) => model::mask::line(&error_chain(error), 200),
    };
    Fault { reason, detail }
}

/// Returns whether the server closed an HTTP/1 connection without a reset and without `close_notify`,
/// or reset an HTTP/2 stream with `NO_ERROR`.
pub(crate) fn is_irregular_end(error: &hyper::Error) -> bool {
    match h2_cause(error) {
        Some(h2) => is_reset_without_error(h2),
        None => io_cause(error).is_some_and(|io| io.kind() == io::ErrorKind::UnexpectedEof),
    }
}

fn is_reset_without_error(error: &h2::Error) -> bool {
    error.is_reset() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
}

fn h2_cause(error: &hyper::Error) -> Option<&h2::Error> {
    error.source()?.downcast_ref()
}

fn io_cause(error: &hyper::Error) -> Option<&io::Error> {
    if let Some(io) = h2_cause(error).and_then(h2::Error::get_io) {
        return Some(io);
    }
    let mut cause = error.source();
    while let Some(current) = cause {
        if let Some(io) = current.downcast_ref::<io::Error>() {
            return Some(io);
        }
        cause = current.source();
    }
    None
}

fn error_chain(error: &hyper::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(current) = cause {
        text.push_str(": ");
        text.push_str(&current.to_string());
        cause = current.source();
    }
    text
}
