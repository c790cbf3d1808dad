//! Shared code for Parallax's listeners. It is the counterpart of `dial`, which makes outgoing
//! connections.
//!
//! Invariants:
//! - A client cannot tie up a listener cheaply. Accept errors cause an increasing back-off
//!   ([`Acceptor`]), and a client that does not read its response is disconnected
//!   ([`WriteTimeout`]).
//! - An error about a certificate or key names the setting and the file, and never includes any
//!   part of the key ([`tls`]).
//!
//! [`health`] checks whether a daemon on this host is responding.

mod accept;
pub mod health;
pub mod tls;
mod write_timeout;

pub use accept::Acceptor;
pub use write_timeout::WriteTimeout;
