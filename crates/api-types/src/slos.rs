//! The status and reports of SLOs.
