//! Finds the version to restore after a rollback.

use std::collections::BTreeSet;

use api_types::GateFindings;
use api_types::deploys::{Deploy, DeployKind, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use super::findings::is_version_of;
use super::history::{History, controller, is_named, is_release};
use super::unix_ms;

/// A marker or a gate that names a version.
struct Release<'a> {
    /// Empty for a rollback that names no version.
    version: &'a str,
    marker: Option<&'a Deploy>,
    /// What the gate saw. `None` for a marker.
    findings: Option<&'a GateFindings>,
    /// The ID of the gate, if it promoted the version.
    promoted_by: Option<u64>,
}

impl History {
    /// Returns the most recently deployed version, other than that of `gate`, that a gate promoted
    /// and that no later gate or marker shows to be bad, unless it is known never to have run.
    #[must_use]
    pub fn version_to_restore(&self, gate: &Gate) -> Option<String> {
        let releases = self.releases();
        let seen = self.gates.iter().flat_map(|gate| &gate.findings.versions);
        let has_version_changed = BTreeSet::from_iter(seen.map(|seen| &seen.version)).len() > 1;

        let mut good = BTreeSet::new();
        for (n, release) in releases.iter().enumerate() {
            if release
                .promoted_by
                .is_some_and(|id| !self.is_rolled_back_after(release.version, id))
                && !has_never_run(release, &releases[..n], has_version_changed)
            {
                good.insert(release.version);
            }
            let Some(marker) = release.marker else {
                continue;
            };
            if marker.result == DeployResult::Failed || marker.health.as_deref() == Some("Degraded")
            {
                good.remove(release.version);
            }
            if marker.kind == DeployKind::Rollback && release.findings.is_none() {
                for withdrawn in withdrawn(&releases[..n], release.version) {
                    good.remove(withdrawn.version);
                }
            }
        }
        good.remove(gate.version.as_deref().unwrap_or_default());
        let mut newest_first = releases.iter().rev().map(|release| release.version);
        newest_first
            .find(|version| !version.is_empty() && good.contains(version))
            .map(str::to_owned)
    }

    fn is_rolled_back_after(&self, version: &str, promoted_by: u64) -> bool {
        let promotion = self.gates.iter().find(|gate| gate.id == promoted_by);
        let promoted_at = promotion.and_then(|gate| gate.decided_at);
        self.gates.iter().any(|gate| {
            gate.decision == Decision::Rollback
                && gate.version.as_deref() == Some(version)
                && (gate.id > promoted_by || gate.decided_at > promoted_at)
        })
    }

    /// Returns the releases, oldest first. A gate has the place and the result of its marker.
    fn releases(&self) -> Vec<Release<'_>> {
        let timeline = self.timeline();
        let mut placed = Vec::new();
        for gate in &self.gates {
            let own = timeline
                .iter()
                .find(|(_, it)| Some(it.id) == gate.deploy && is_release(it));
            let place = own.map_or((unix_ms(gate.started_at), u64::MAX), |(at, it)| {
                (*at, it.id)
            });
            let Some(version) = &gate.version else {
                continue;
            };
            let release = Release {
                version,
                marker: own.map(|(_, it)| *it),
                findings: Some(&gate.findings),
                promoted_by: (gate.decision == Decision::Promote).then_some(gate.id),
            };
            placed.push(((place, gate.id), release));
        }
        for (at, marker) in timeline.into_iter().filter(|(_, it)| is_release(it)) {
            let release = Release {
                version: &marker.version,
                marker: Some(marker),
                findings: None,
                promoted_by: None,
            };
            placed.push((((at, marker.id), 0), release));
        }
        placed.sort_by_key(|(place, _)| *place);
        placed.into_iter().map(|(_, release)| release).collect()
    }
}

/// Returns whether a gate saw an earlier release instead of its own.
///
/// A server whose version never changes also reports the name of one old release for ever. Unless
/// its version has changed, only the release before the gate's is therefore evidence.
fn has_never_run(
    release: &Release<'_>,
    earlier: &[Release<'_>],
    has_version_changed: bool,
) -> bool {
    let findings = release.findings;
    let Some(findings) = findings.filter(|findings| findings.version_answered == Some(false))
    else {
        return false;
    };

    let others = earlier
        .iter()
        .rev()
        .filter(|other| other.version != release.version);
    let mut predecessors = others.take(if has_version_changed { usize::MAX } else { 1 });
    predecessors.any(|other| {
        let revision = other.marker.and_then(|marker| marker.revision.as_deref());
        let mut names = std::iter::once(other.version).chain(revision);
        names.any(|name| {
            findings
                .versions
                .iter()
                .any(|seen| is_version_of(&seen.version, name))
        })
    })
}

/// Returns the releases that a rollback to the version or revision `restored` withdraws: those since
/// it last ran, or the latest one if it is unknown.
fn withdrawn<'a>(earlier: &'a [Release<'a>], restored: &str) -> &'a [Release<'a>] {
    let is_restored = |it: &Release<'_>| {
        it.version == restored || it.marker.is_some_and(|marker| is_named(marker, restored))
    };
    let last_ran = earlier
        .iter()
        .rposition(|it| !restored.is_empty() && is_restored(it));
    // A controller's marker may only repeat the release before it under another name.
    let is_own =
        |it: &Release<'_>| it.findings.is_some() || it.marker.and_then(controller).is_none();
    let latest = || earlier.iter().rposition(is_own).unwrap_or(0);
    &earlier[last_ran.map_or_else(latest, |n| n + 1)..]
}
