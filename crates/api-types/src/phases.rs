//! The DNS, connect, TLS, network and server time of each region.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The fields of [`RegionPhases`], in the order of every [`ByPhase`].
pub const REGION_PHASES: [&str; 5] = ["dns", "connect", "tls", "network", "server"];

/// A value for each of the [`REGION_PHASES`] that was measured.
pub type ByPhase<T> = [Option<T>; REGION_PHASES.len()];

/// The recent duration of each phase in one region. A phase that was not measured is absent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RegionPhases {
    /// Name resolution for a probe's first connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    dns: Option<PhasePercentiles>,
    /// The TCP handshake of that connection, or the first round trip of QUIC.
    #[serde(skip_serializing_if = "Option::is_none")]
    connect: Option<PhasePercentiles>,
    /// The TLS handshake of that connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<PhasePercentiles>,
    /// One round trip for each request, summed over a probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<PhasePercentiles>,
    /// The rest of the time spent waiting for responses, summed over a probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<PhasePercentiles>,
}

/// Percentiles of the duration of one phase.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PhasePercentiles {
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 90th percentile, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p90_ms: Option<f64>,
    /// 95th percentile, in milliseconds.
    pub p95_ms: f64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
}

impl RegionPhases {
    /// Returns the phases in order.
    #[must_use]
    pub const fn all(&self) -> ByPhase<PhasePercentiles> {
        [self.dns, self.connect, self.tls, self.network, self.server]
    }

    /// Returns whether no phase was measured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<ByPhase<PhasePercentiles>> for RegionPhases {
    fn from([dns, connect, tls, network, server]: ByPhase<PhasePercentiles>) -> Self {
        Self {
            dns,
            connect,
            tls,
            network,
            server,
        }
    }
}
