//! Puts a rollout that has missed some regions into words.

use api_types::Time;
use api_types::rollout::Rollout;
use verdict::{Ms, Rollout as VersionRollout};

use crate::title::{Number, names};

/// Converts what the evaluator has found. `wall` converts its times to milliseconds since the Unix epoch.
pub fn rollout_of(found: VersionRollout, wall: impl Fn(Ms) -> Ms) -> Rollout {
    let mut rollout = Rollout::default();
    rollout.behind = found.behind;
    rollout.earlier_versions = found.earlier_versions;
    rollout.ahead = found.ahead;
    rollout.version = Some(found.version);
    rollout.since = found.since.map(wall).map(Time::from_unix_ms);
    rollout
}

/// Returns what follows the monitor's name in a title, such as `still runs 1.0.0 in ap`.
#[must_use]
pub fn behind_headline(rollout: &Rollout, number: Number) -> String {
    let regions = names(&rollout.behind, "regions");
    if rollout.earlier_versions.is_empty() {
        let serves = number.pick("serves", "serve");
        format!("still {serves} an earlier tool list in {regions}")
    } else {
        let versions = names(&rollout.earlier_versions, "versions");
        format!(
            "still {} {versions} in {regions}",
            number.pick("runs", "run")
        )
    }
}

/// Returns the sentence about the regions that have the latest release.
#[must_use]
pub fn ahead_sentence(rollout: &Rollout) -> String {
    let regions = names(&rollout.ahead, "regions");
    let is_plural = rollout.ahead.len() > 1;
    let (perfect, present, release) = match &rollout.version {
        Some(version) => ("run", "run", version.as_str()),
        None => ("served", "serve", "the approved list"),
    };

    match rollout.since {
        Some(since) => {
            let auxiliary = if is_plural { "have" } else { "has" };
            let since = since.0.strftime("%F %R UTC");
            format!("{regions} {auxiliary} {perfect} {release} since {since}")
        }
        None if is_plural => format!("{regions} {present} {release}"),
        None => format!("{regions} {present}s {release}"),
    }
}
