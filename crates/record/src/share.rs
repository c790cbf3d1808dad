//! A part of a whole.

use serde::{Deserialize, Serialize};
use verdict::Ms;

const MILLION: u32 = 1_000_000;

/// A part of a whole, in millionths. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Share(u32);

impl Share {
    /// Nothing.
    pub const NONE: Self = Self(0);
    /// The whole.
    pub const ALL: Self = Self(MILLION);

    /// Returns `part` divided by `whole`, or nothing if `whole` is 0.
    #[must_use]
    pub fn new(part: u64, whole: u64) -> Self {
        let millionths = (u128::from(part) * u128::from(MILLION)).checked_div(whole.into());
        Self(u32::try_from(millionths.unwrap_or(0)).map_or(MILLION, |it| it.min(MILLION)))
    }

    /// Returns this share of a duration.
    #[must_use]
    pub fn of(self, duration: Ms) -> Ms {
        duration.saturating_mul(self.0.into()) / Ms::from(MILLION)
    }
}
