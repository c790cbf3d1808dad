//! Enables the features that a build of the whole workspace has.
//!
//! Cargo resolves features only for the selected packages, so `cargo test -p NAME` compiles the
//! dependencies again. `make test CRATE=NAME` also selects this package, which has no tests and is
//! therefore not built. `tests/repo/build.rs` checks that the features are equal.

// Cargo would otherwise report these dependencies as unused.
use {parquet as _, support as _, unicode_width as _};
