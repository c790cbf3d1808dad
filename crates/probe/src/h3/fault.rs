//! Maps HTTP/3 errors to the same failure reasons that HTTP/1.1 and HTTP/2 use.

use h3::error::{Code, ConnectionError, LocalError, StreamError};
use model::Reason;

use crate::fault::Fault;

/// The QUIC error codes that carry a TLS alert (RFC 9001 §4.8).
const TLS_ALERT_CODES: std::ops::Range<u64> = 0x100..0x200;

/// Classifies a stream error.
pub(super) fn from_stream_error(
    connection: &quinn::Connection,
    error: &StreamError,
    has_head: bool,
) -> Fault {
    let detail = model::text::line(&error.to_string(), 200);
    // The server reset this stream or is no longer accepting requests.
    if matches!(
        error,
        StreamError::RemoteTerminate { .. } | StreamError::RemoteClosing { .. }
    ) {
        let reason = Reason::HttpConnClosed;
        return Fault { reason, detail };
    }
    if matches!(error, StreamError::ConnectionError { 0: cause, .. } if is_frame_too_large(cause)) {
        let reason = Reason::HttpBodyTooLarge;
        let detail = "the response headers are too large".to_owned();
        return Fault { reason, detail };
    }
    from_close_reason(connection, detail, has_head)
}

/// Returns `true` if the library closed the connection because a frame announced a size above its limit.
fn is_frame_too_large(error: &ConnectionError) -> bool {
    matches!(
        error,
        ConnectionError::Local {
            error: LocalError::Application {
                code: Code::H3_EXCESSIVE_LOAD,
                ..
            },
            ..
        }
    )
}

/// Classifies a connection error.
pub(super) fn from_connection_error(
    connection: &quinn::Connection,
    error: &ConnectionError,
    has_head: bool,
) -> Fault {
    let detail = model::text::line(&error.to_string(), 200);
    from_close_reason(connection, detail, has_head)
}

/// Classifies an error by QUIC's close reason. If the client closed the connection, or it is still
/// open, the server violated the protocol.
fn from_close_reason(connection: &quinn::Connection, message: String, has_head: bool) -> Fault {
    use quinn::ConnectionError as Closed;
    let reason = connection.close_reason();
    let detail = match &reason {
        Some(Closed::LocallyClosed) | None => message,
        Some(reason) => model::mask::line(&reason.to_string(), 200),
    };
    let reason = match reason {
        Some(Closed::ConnectionClosed(close))
            if TLS_ALERT_CODES.contains(&close.error_code.into()) =>
        {
            let alert = u64::from(close.error_code) - TLS_ALERT_CODES.start;
            dial::alert_reason(u8::try_from(alert).unwrap_or_default())
        }
        Some(Closed::Reset) if !has_head => Reason::TcpReset,
        Some(
            Closed::Reset
            | Closed::ConnectionClosed(_)
            | Closed::ApplicationClosed(_)
            | Closed::TimedOut,
        ) => Reason::HttpConnClosed,
        Some(
            Closed::LocallyClosed
            | Closed::TransportError(_)
            | Closed::VersionMismatch
            | Closed::CidsExhausted,
        )
        | None => Reason::HttpProtocol,
    };
    Fault { reason, detail }
}

/// Returns `true` if the server processed none of the request, so that it can be retried on another
/// connection (RFC 9114 §4.1.1 and §5.2).
pub(super) fn is_unsent(error: &StreamError) -> bool {
    let is_rejected = |code: Code| code == Code::H3_REQUEST_REJECTED;
    matches!(error, StreamError::RemoteClosing { .. })
        || matches!(error, StreamError::RemoteTerminate { code, .. } if is_rejected(*code))
}
