//! Deploy markers and gates.
