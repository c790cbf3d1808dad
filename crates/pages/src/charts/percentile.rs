//! The percentiles that a chart can show.

use std::fmt;

/// A percentile of the duration of probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Percentile {
    /// The median.
    #[default]
    P50,
    /// The 95th.
    P95,
    /// The 99th.
    P99,
}

impl Percentile {
    /// All of them, in ascending order.
    pub const ALL: [Self; 3] = [Self::P50, Self::P95, Self::P99];

    /// Parses the `percentile` parameter, which can be empty.
    ///
    /// # Errors
    /// Returns a message that names the parameter.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        match text {
            "" | "50" => Ok(Self::P50),
            "95" => Ok(Self::P95),
            "99" => Ok(Self::P99),
            _ => Err("percentile: must be 50, 95 or 99"),
        }
    }

    /// Returns the percentile as a share between 0 and 1.
    #[must_use]
    pub fn quantile(self) -> f64 {
        self.percent() as f64 / 100.0
    }

    pub(crate) const fn percent(self) -> u64 {
        match self {
            Self::P50 => 50,
            Self::P95 => 95,
            Self::P99 => 99,
        }
    }

    /// Returns the end of a query that selects it. The default needs none.
    pub(crate) fn query(self) -> String {
        match self {
            Self::P50 => String::new(),
            Self::P95 | Self::P99 => format!("&percentile={}", self.percent()),
        }
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.percent())
    }
}
