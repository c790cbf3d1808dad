//! The error type for failed connections.

use std::net::SocketAddr;

use model::report::Tls;
use model::{Reason, without_error_number};

use crate::resolve::Resolution;

/// A failed connection attempt. It is a finding about the target, unless the class of `reason`
/// shows that the failure is local.
#[derive(Debug)]
pub struct DialError {
    /// The reason code.
    pub reason: Reason,
    /// A short description. Text from the peer is escaped.
    pub detail: String,
    /// The address of the peer, if the connection was established before it failed.
    pub address: Option<SocketAddr>,
    /// The DNS result, if a name was resolved.
    pub resolution: Option<Box<Resolution>>,
    /// The certificates that the server presented before the handshake failed.
    pub tls: Option<Box<Tls>>,
    /// Whether the server answered the `ClientHello` with an alert that declines its algorithms.
    pub is_hello_declined: bool,
}

impl DialError {
    pub(crate) fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self {
            reason,
            detail: without_error_number(&detail.into()),
            address: None,
            resolution: None,
            tls: None,
            is_hello_declined: false,
        }
    }
}
