//! The layout of an incident's `summary`. The released incident has this one field for three facts that
//! messages show on separate lines. Nothing is decided by it.

use std::fmt;

const SEEN_BY: &str = ", seen by ";

/// The summary of a failure whose witnesses are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary<'a> {
    /// The error of the probes.
    pub error: &'a str,
    /// How many witnesses see it.
    pub count: &'a str,
    /// Further sentences, if there are any.
    pub remark: &'a str,
}

impl<'a> Summary<'a> {
    /// Divides a stored summary. Returns `None` if it counts no witnesses.
    #[must_use]
    pub fn read(text: &'a str) -> Option<Self> {
        let (error, rest) = text.split_once(SEEN_BY)?;
        let (count, remark) = rest.split_once(". ").unwrap_or((rest, ""));
        Some(Self {
            error,
            count,
            remark,
        })
    }
}

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stop = if self.remark.is_empty() { "" } else { ". " };
        write!(
            f,
            "{}{SEEN_BY}{}{stop}{}",
            self.error, self.count, self.remark
        )
    }
}
