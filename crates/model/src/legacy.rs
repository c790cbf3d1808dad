//! Parses a probe's summary where its facts are not available as fields: in the description that
//! an agent uploads, and in the API's `LastProbe`.

use crate::{Reason, Step};

/// Returns a failed probe's summary without the step and the reason at its start, for a reader that
/// has those as fields. Any other summary is unchanged.
#[must_use]
pub fn without_codes(summary: &str) -> &str {
    finding(summary).unwrap_or(summary)
}

fn finding(summary: &str) -> Option<&str> {
    let mut parts = summary.splitn(3, ": ");
    let (step, _) = parts.next()?.split_once(" failed in ")?;
    step.parse::<Step>().ok()?;
    parts.next()?.parse::<Reason>().ok()?;
    Some(parts.next().unwrap_or_default())
}
