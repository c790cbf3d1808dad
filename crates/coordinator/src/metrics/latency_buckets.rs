//! The setting for the number of classic buckets of `parallax_probe_duration_seconds`.

use std::fmt;
use std::str::FromStr;

/// Selects the classic buckets of the probe duration. Each bucket is one series for each monitor and region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum LatencyBuckets {
    /// Fine buckets in a scrape with few monitors, and otherwise coarse ones.
    #[default]
    Auto,
    /// 15 bounds from 5 ms to 300 s.
    Coarse,
    /// The 9 coarse bounds from 50 ms to 30 s.
    Few,
}

impl LatencyBuckets {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Coarse => "coarse",
            Self::Few => "few",
        }
    }
}

impl fmt::Display for LatencyBuckets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for LatencyBuckets {
    /// A message that lists the values.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut all = [Self::Auto, Self::Coarse, Self::Few].into_iter();
        all.find(|buckets| buckets.as_str() == text).ok_or_else(|| {
            let text = model::text::line(text, 32);
            format!("`{text}` is not a set of buckets; use auto, coarse or few")
        })
    }
}
