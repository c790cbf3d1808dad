//! The detail levels of `/metrics` and of pushed metrics.

use std::fmt;
use std::str::FromStr;

/// Selects the series that are exported. Levels are ordered from the smallest to the largest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[non_exhaustive]
pub enum MetricsDetail {
    /// The series that the shipped paging alerts need.
    Minimal,
    /// The series of all shipped alerts and dashboards, except for the phase histograms.
    Standard,
    /// Every series.
    #[default]
    Full,
}

impl MetricsDetail {
    pub(crate) const ALL: [Self; 3] = [Self::Minimal, Self::Standard, Self::Full];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Minimal => "minimal",
            Self::Standard => "standard",
            Self::Full => "full",
        }
    }
}

impl fmt::Display for MetricsDetail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for MetricsDetail {
    /// A message that lists the levels.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|level| level.as_str() == text);
        known.ok_or_else(|| {
            let text = model::text::line(text, 32);
            format!("`{text}` is not a detail level; use minimal, standard or full")
        })
    }
}
