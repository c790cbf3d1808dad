//! Verifies and presents the certificates that OpenSSL accepts and rustls rejects, such as those of
//! X.509 version 1 and those with only a common name. Node.js, Python and libpq all use OpenSSL.
//!
//! This crate does not validate paths itself. It rewrites each certificate into the form that webpki
//! requires, and webpki then checks the path, the dates, the constraints and the host name.
//!
//! Invariants:
//! - Each signature is verified over the bytes that the server sent, never over the rewritten ones.
//! - A chain with a signature that cannot be verified is never accepted.
//! - Only the deviations that `rewrite` lists are tolerated. A chain that has one must also pass
//!   the checks that OpenSSL makes and webpki omits.

mod algorithms;
mod constraints;
mod der;
mod keys;
mod names;
mod parts;
mod rewrite;
mod usage;
mod verify;

/// Items that only other Parallax crates use. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::algorithms::Unsupported;
    pub use crate::keys::{
        certified_key, check_server_key, verify_tls12_signature, verify_tls13_signature,
    };
    pub use crate::names::{Host, common_names, verify_host};
    pub use crate::verify::{Chain, reconsider};
}
