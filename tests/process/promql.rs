//! PromQL conditions against a real Prometheus.
