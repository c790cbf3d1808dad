//! Deploy gates.
