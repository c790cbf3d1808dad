//! Verifies and presents certificates by the rules of OpenSSL, which Node.js, Python and libpq use.
//!
//! AWS-LC builds and validates each path. This crate adds the checks in which OpenSSL differs from it,
//! and puts the result into words.
//!
//! Invariants:
//! - A chain with a signature that cannot be verified is never accepted.
//! - Only the module `aws_lc` contains `unsafe` code.

mod algorithms;
mod aws_lc;
mod der;
mod keys;
mod names;
mod parts;
mod rejection;
mod remarks;
mod sent;
mod trusted;
mod verify;

pub use algorithms::Unsupported;
pub use keys::{certified_key, verify_tls12_signature, verify_tls13_signature};
pub use names::{Client, common_names, verify_host};
pub use rejection::{Rejection, RejectionKind};
pub use remarks::Remarks;
pub use sent::Sent;
pub use trusted::Trusted;
pub use verify::{Chain, Verified, verify};
