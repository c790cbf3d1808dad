//! Public status pages.
