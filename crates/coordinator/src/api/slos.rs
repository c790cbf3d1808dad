//! Request handlers for the status and reports of SLOs.
