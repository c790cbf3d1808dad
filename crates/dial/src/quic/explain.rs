//! Maps QUIC handshake failures to the reason codes that are used for TCP and TLS.

use model::Reason;
use quinn::ConnectionError;
use rustls::Error as TlsError;

use crate::error::DialError;
use crate::tls;
use crate::verify::Verification;

/// RFC 9000 §20.1: the server refuses new connections.
const CONNECTION_REFUSED: u64 = 0x02;
/// RFC 9001 §4.8: the range of error codes that carry TLS alerts.
const CRYPTO: std::ops::Range<u64> = 0x100..0x200;
/// RFC 8446 §6: `no_application_protocol`.
const NO_APPLICATION_PROTOCOL: u64 = CRYPTO.start + 120;
/// RFC 8446 §4.1.1: `handshake_failure` and `insufficient_security`.
const NO_COMMON_PARAMETERS: [u64; 2] = [CRYPTO.start + 40, CRYPTO.start + 71];

/// Returns whether the server may have rejected the handshake for lack of a common group or key.
pub(super) fn may_be_mismatch(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::ConnectionClosed(close)
        if NO_COMMON_PARAMETERS.contains(&close.error_code.into()))
}

/// Classifies and describes a failed handshake.
pub(super) fn handshake(error: &ConnectionError, seen: &Verification) -> DialError {
    DialError {
        tls: tls::presented(seen),
        ..classify(error, seen)
    }
}

fn classify(error: &ConnectionError, seen: &Verification) -> DialError {
    if let (Some(TlsError::InvalidCertificate(problem)), Some(description)) =
        (&seen.refused, &seen.problem)
    {
        return DialError::new(tls::certificate(problem), description.clone());
    }
    let message = model::text::line(&error.to_string(), 200);
    match error {
        ConnectionError::TransportError(error) => by_code(error.code.into(), &message),
        ConnectionError::ConnectionClosed(close) => by_code(close.error_code.into(), &message),
        ConnectionError::ApplicationClosed(_) => DialError::new(
            Reason::TlsHandshake,
            format!("the server closed the connection during the handshake: {message}"),
        ),
        ConnectionError::Reset => DialError::new(Reason::TcpReset, message),
        ConnectionError::TimedOut => DialError::new(Reason::TcpTimeout, message),
        ConnectionError::VersionMismatch => DialError::new(
            Reason::TlsHandshake,
            "the server does not support QUIC version 1",
        ),
        ConnectionError::LocallyClosed | ConnectionError::CidsExhausted => {
            DialError::new(Reason::ProberInternal, message)
        }
    }
}

fn by_code(code: u64, message: &str) -> DialError {
    if code == NO_APPLICATION_PROTOCOL {
        return DialError::new(Reason::TlsAlpn, "the server does not accept h3");
    }
    if code == CONNECTION_REFUSED {
        return DialError::new(Reason::TcpRefused, message);
    }
    DialError::new(Reason::TlsHandshake, message)
}
