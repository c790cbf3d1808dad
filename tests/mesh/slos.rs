//! SLOs.
