//! The share of a target's probes that fail.

use std::fmt;

use model::{Reason, Step, failure as failure_phrase};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How many of the latest probes failed, counted over all agents and including confirmations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FailingShare")]
#[non_exhaustive]
pub struct Share {
    /// Number of probes that failed.
    pub failures: u32,
    /// Number of probes since the failures began. Only the latest 128 or so count.
    pub probes: u32,
    /// The step at which most of them failed.
    pub step: Step,
    /// The most common reason.
    pub reason: Reason,
    /// The HTTP status of those failures, if it was a redirect or an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
}

impl Share {
    /// Returns the share as a number from 0 to 1.
    #[must_use]
    pub fn ratio(&self) -> f64 {
        f64::from(self.failures) / f64::from(self.probes.max(1))
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            failures,
            probes,
            step,
            reason,
            http_status,
        } = self;
        // So few probes do not support more precision than a tenth.
        let percent = ((self.ratio() * 10.0).round() * 10.0).clamp(10.0, 90.0);
        let error = failure_phrase(*reason, *http_status, Some(*step));
        write!(
            f,
            "About {percent}% of probes fail with {error} ({failures} of the last {probes})"
        )
    }
}

impl Share {
    /// Returns the stored form.
    pub(super) fn code(&self) -> String {
        let Self {
            failures,
            probes,
            step,
            reason,
            http_status,
        } = self;
        let status = http_status.unwrap_or_default();
        format!("{failures}:{probes}:{step}:{reason}:{status}")
    }

    pub(super) fn from_code(code: &str) -> Option<Self> {
        let mut parts = code.split(':');
        Some(Self {
            failures: parts.next()?.parse().ok()?,
            probes: parts.next()?.parse().ok()?,
            step: parts.next()?.parse().ok()?,
            reason: parts.next()?.parse().ok()?,
            http_status: parts.next()?.parse().ok().filter(|status| *status != 0),
        })
    }
}
