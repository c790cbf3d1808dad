//! Tells which release a monitor runs, from its deploy markers and gates.

use api_types::deploys::{Deploy, DeployKind, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use super::unix_ms;
use crate::Ms;
use crate::former_versions::FormerVersions;

/// A marker that is dated back by at most this much still follows those that were recorded before
/// it. An older one fills in the past.
const MAX_BACKDATING: Ms = 30 * 60_000;
/// The same limit for ending a running gate. Ending one is safer than blaming the wrong release.
const MAX_BACKDATING_FOR_GATES: Ms = 86_400_000;

/// The recent deploy markers and gates of one monitor, in any order.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The markers, in their current state.
    pub deploys: Vec<Deploy>,
    /// The gates, with their current decisions.
    pub gates: Vec<Gate>,
}

impl History {
    pub(super) fn deploy(&self, id: Option<u64>) -> Option<&Deploy> {
        self.deploys.iter().find(|deploy| Some(deploy.id) == id)
    }

    /// Returns the markers, oldest first, each with the time that decides its place.
    pub(super) fn timeline(&self) -> Vec<(Ms, &Deploy)> {
        let mut markers: Vec<_> = self.deploys.iter().map(|it| (unix_ms(it.at), it)).collect();
        markers.sort_by_key(|(_, marker)| marker.id);
        let mut newest = 0;
        for (at, marker) in &mut markers {
            newest = newest.max(*at);
            // A controller can report an old change at any time, and knows when it happened.
            if controller(marker).is_none() && *at + MAX_BACKDATING >= newest {
                *at = newest;
            }
        }
        markers.sort_by_key(|(at, marker)| (*at, marker.id));
        markers
    }

    pub(super) fn latest(&self) -> Option<&Deploy> {
        self.timeline().pop().map(|(_, marker)| marker)
    }

    pub(super) fn is_rolled_back(&self, marker: &Deploy) -> bool {
        let mut gates = self.gates.iter();
        gates.any(|gate| gate.deploy == Some(marker.id) && gate.decision == Decision::Rollback)
    }

    /// Returns the versions of the deploys before a gate's own, back to the last one that is known
    /// to have stayed.
    pub(super) fn former_versions(&self, gate: &Gate) -> FormerVersions {
        let newest_first = self.timeline().into_iter().rev().map(|(_, marker)| marker);
        let mut markers = newest_first.skip_while(|marker| Some(marker.id) != gate.deploy);
        let Some(own) = markers.next().filter(|marker| is_release(marker)) else {
            return FormerVersions::default();
        };

        let mut former = Vec::new();
        for marker in markers.filter(|marker| is_release(marker)) {
            former.extend(names(marker));
            if self.has_stayed(marker) {
                break;
            }
        }

        let new = names(own).chain(&gate.version).chain(&gate.expect_version);
        FormerVersions::new(&former, &Vec::from_iter(new))
    }

    fn has_stayed(&self, marker: &Deploy) -> bool {
        if marker.result == DeployResult::Running {
            let mut gates = self.gates.iter();
            return gates
                .any(|gate| gate.deploy == Some(marker.id) && gate.decision == Decision::Promote);
        }
        marker.result != DeployResult::Failed && !self.is_rolled_back(marker)
    }

    /// Returns a later gate that has no marker and names another version, which shows a release too.
    pub(super) fn unmarked_successor(&self, marker: &Deploy) -> Option<&Gate> {
        self.gates.iter().find(|gate| {
            let version = gate.version.as_deref();
            gate.deploy.is_none()
                && gate.started_at > marker.at
                && is_release(marker)
                && controller(marker).is_none()
                && version.is_some_and(|version| !is_named(marker, version))
        })
    }

    /// Returns whether the `later` marker describes another release than `own`.
    ///
    /// Each new marker of one source is a new release. Different sources have different names for
    /// the same release, so a controller's marker counts only if the versions are comparable.
    pub(super) fn replaces(&self, later: &Deploy, own: &Deploy) -> bool {
        let shares_name = names(own).any(|name| is_named(later, name));
        is_release(later)
            && later.id != own.id
            && match (controller(later), controller(own)) {
                (None, None) => {
                    // Another marker came between two requests for the same deploy.
                    let is_update = later.key == own.key
                        && later.version == own.version
                        && (later.revision.is_none() || later.revision == own.revision);
                    !is_update || self.is_rolled_back(own)
                }
                (None, Some(_)) => !shares_name,
                (Some(_), _) if later.at < own.at => false,
                (later, own) if later == own => true,
                (Some(_), _) => version_of(own).is_some_and(|it| contradicts(later, it)),
            }
    }

    /// Returns whether a marker that was recorded after the start of a gate describes the gated
    /// release, for which the gate had no marker.
    pub(super) fn describes(gate: &Gate, marker: &Deploy) -> bool {
        gate.deploy.is_none()
            && is_release(marker)
            && match &gate.version {
                Some(version) => is_named(marker, version),
                None => gate.decided_at.is_none() && marker.at <= gate.evidence.warmup_until,
            }
    }

    /// Returns whether a marker that was recorded after the start of a gate shows another release.
    pub(super) fn ends(&self, marker: &Deploy, gate: &Gate) -> bool {
        let is_past = unix_ms(marker.at) + MAX_BACKDATING_FOR_GATES < unix_ms(gate.started_at);
        if is_past || !is_release(marker) || gate.deploy == Some(marker.id) {
            return false;
        }
        let version = gate.version.as_deref();
        let follows_decision = gate.decided_at.is_some_and(|at| marker.at > at)
            && !version.is_some_and(|version| is_named(marker, version));
        follows_decision
            || match self.deploy(gate.deploy) {
                Some(own) => self.replaces(marker, own),
                None if controller(marker).is_none() => !Self::describes(gate, marker),
                None => {
                    marker.at >= gate.started_at
                        && version.is_some_and(|it| contradicts(marker, it))
                }
            }
    }

    /// Returns whether a later gate without a marker names another version than `gate`.
    pub(super) fn has_later_version(&self, gate: &Gate) -> bool {
        let own = self.deploy(gate.deploy);
        let is_comparable =
            gate.decided_at.is_some() || own.is_none_or(|it| controller(it).is_none());
        let mut later = self
            .gates
            .iter()
            .filter(|it| it.id > gate.id && it.deploy.is_none());
        is_comparable && later.any(|it| differ(it.version.as_ref(), gate.version.as_ref()))
    }

    /// Returns whether a gate that may be about any release has started since `gate` was promoted.
    pub(super) fn has_later_rollout(&self, gate: &Gate) -> bool {
        self.gates.iter().any(|it| {
            gate.decided_at.is_some_and(|at| it.started_at > at)
                && it.deploy.is_none()
                && (it.version.is_none() || it.version != gate.version)
        })
    }
}

/// Returns whether a marker changes the version that runs.
pub(super) fn is_release(marker: &Deploy) -> bool {
    marker.kind == DeployKind::Deploy || marker.kind == DeployKind::Rollback
}

/// Returns the controller and the object whose hook recorded a marker, or `None` for a pipeline.
pub(super) fn controller(marker: &Deploy) -> Option<(&str, &str)> {
    let (name, rest) = marker.key.split_once(':')?;
    let object = match name {
        "argocd" | "flux" => rest.split_once(':'),
        "flagger" => rest.rsplit_once('/'),
        _ => return None,
    };
    Some((name, object.map_or(rest, |(object, _)| object)))
}

/// Returns whether both texts are known and are not equal.
pub(super) fn differ(a: Option<&String>, b: Option<&String>) -> bool {
    a.zip(b).is_some_and(|(a, b)| a != b)
}

/// Returns the version of a marker, unless that is only a copy of its revision.
pub(super) fn version_of(marker: &Deploy) -> Option<&String> {
    let is_own = !marker.version.is_empty() && marker.revision.as_ref() != Some(&marker.version);
    is_own.then_some(&marker.version)
}

fn names(marker: &Deploy) -> impl Iterator<Item = &String> {
    std::iter::once(&marker.version).chain(&marker.revision)
}

pub(super) fn is_named(marker: &Deploy, name: &str) -> bool {
    marker.version == name || marker.revision.as_deref() == Some(name)
}

/// Returns whether a controller reports another version. It may write `1.5` as `docs:v1.5`.
fn contradicts(marker: &Deploy, version: &str) -> bool {
    let is_other = |own: &String| !own.ends_with(version) && !version.ends_with(own.as_str());
    !is_named(marker, version) && version_of(marker).is_some_and(is_other)
}
