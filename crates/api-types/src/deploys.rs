//! Deploy markers.
