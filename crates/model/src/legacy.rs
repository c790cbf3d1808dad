//! Parses a probe's summary where its facts are not available as fields: in the description that
//! an agent uploads, and in the API's `LastProbe`.

use crate::{Reason, Step};

/// Reads the summary of a failed probe, whose form agents of every release upload. Returns the step,
/// the reason, the HTTP status and what the probe found.
#[must_use]
pub fn read_summary(summary: &str) -> Option<(Step, Reason, Option<u16>, &str)> {
    let mut parts = summary.splitn(3, ": ");
    let step = parts.next()?.split_once(" failed in ")?.0.parse().ok()?;
    let (reason, finding) = (
        parts.next()?.parse().ok()?,
        parts.next().unwrap_or_default(),
    );
    let start = finding.split(": ").find(|part| !part.starts_with("call "));
    let status = start.and_then(|part| part.split([' ', ',']).next()?.parse().ok());
    Some((
        step,
        reason,
        status.filter(|status| (300..600).contains(status)),
        finding,
    ))
}

/// Returns a failed probe's summary without the step and the reason at its start, for a reader that
/// has those as fields. Any other summary is unchanged.
#[must_use]
pub fn without_codes(summary: &str) -> &str {
    read_summary(summary).map_or(summary, |(.., finding)| finding)
}
