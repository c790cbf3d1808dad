//! Items that only other Parallax crates use. They may change in any release.

pub use crate::tracking::*;
