//! Divides a monitor's past into the *tenures* of its releases, and decides which were accepted.

use std::collections::BTreeSet;

use api_types::deploys::{Deploy, DeployKind, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use crate::Ms;
use crate::former_versions::without_prefix;
use crate::tracking::history::{History, controller, differ, is_release, version_of};
use crate::tracking::unix_ms;

/// A release that has served for this long is the usual one, whatever its gates decided.
pub(super) const ACCEPTED_AFTER: Ms = 86_400_000;
/// The steps of a traffic shift follow each other sooner than this.
const MIN_TIME_BETWEEN_BUILDS: Ms = 3_600_000;
/// A controller's marker this close to a pipeline's may report the same deploy under another name.
const MAX_ECHO_DISTANCE: Ms = 30 * 60_000;

/// What identifies a release. Without a version and a revision, it differs from every other.
#[derive(Debug, Clone, Copy, Default)]
struct Name<'a> {
    version: Option<&'a String>,
    revision: Option<&'a String>,
}

impl<'a> Name<'a> {
    fn texts(self) -> impl Iterator<Item = &'a str> {
        let texts = self.version.into_iter().chain(self.revision);
        texts.map(|text| without_prefix(text))
    }

    fn is_same(self, other: Self) -> bool {
        let has = |name: Self, text: &str| name.texts().any(|own| own == without_prefix(text));
        let is_same = match (self.version, other.version) {
            (Some(own), Some(others)) => has(other, own) || has(self, others),
            (None, _) | (_, None) => self.texts().any(|text| has(other, text)),
        };
        is_same && !differ(self.revision, other.revision)
    }
}

/// A marker with its gates, or a gate without a marker.
#[derive(Debug, Default)]
pub(super) struct Attempt<'a> {
    pub(super) start: Ms,
    pub(super) end: Ms,
    name: Name<'a>,
    marker: Option<&'a Deploy>,
    pub(super) gates: Vec<&'a Gate>,
}

impl<'a> Attempt<'a> {
    fn of_marker(marker: &'a Deploy, gates: Vec<&'a Gate>) -> Self {
        // A change of configuration is compared with the time before it, although the version stays.
        let name = is_release(marker).then(|| Name {
            version: version_of(marker),
            revision: marker.revision.as_ref(),
        });
        Self {
            start: unix_ms(marker.at),
            name: name.unwrap_or_default(),
            marker: Some(marker),
            gates,
            ..Self::default()
        }
    }

    fn of_gate(gate: &'a Gate, gates: Vec<&'a Gate>) -> Self {
        Self {
            start: unix_ms(gate.started_at),
            name: Name {
                version: gate.version.as_ref(),
                revision: None,
            },
            gates,
            ..Self::default()
        }
    }

    /// Returns whether the attempt is accepted when no other attempt of its release is considered.
    pub(super) fn is_accepted_alone(&self) -> bool {
        self.end - self.start >= ACCEPTED_AFTER || self.is_accepted_by(latest(self.gates.iter()))
    }

    pub(super) fn is_promoted(&self) -> bool {
        !self.gates.is_empty() && self.is_accepted_by(latest(self.gates.iter()))
    }

    /// Returns whether the next attempt with this name is probably another build, and not a further step.
    pub(super) fn may_be_own_build(&self) -> bool {
        self.name.revision.is_none()
            && self.is_promoted()
            && self.end - self.start >= MIN_TIME_BETWEEN_BUILDS
    }

    /// Returns whether the attempt has finished, and `decisive` is absent or has promoted it.
    fn is_accepted_by(&self, decisive: Option<&Gate>) -> bool {
        if decisive.is_some_and(is_promoted_by_hand) {
            return true;
        }

        let has_result = |result| self.marker.is_some_and(|marker| marker.result == result);
        // Some pipelines and controllers record the result only after the gate, or never.
        let is_running = has_result(DeployResult::Running) && self.gates.is_empty();
        !is_running
            && !has_result(DeployResult::Failed)
            && decisive.is_none_or(|gate| gate.decision == Decision::Promote)
    }
}

/// Consecutive attempts of one release, such as retries or the steps of a traffic shift.
#[derive(Debug)]
pub(super) struct Tenure<'a> {
    /// Never empty.
    pub(super) attempts: Vec<Attempt<'a>>,
}

impl<'a> Tenure<'a> {
    pub(super) fn start(&self) -> Ms {
        self.attempts.first().map_or(0, |attempt| attempt.start)
    }

    pub(super) fn end(&self) -> Ms {
        self.attempts.last().map_or(0, |attempt| attempt.end)
    }

    pub(super) fn gates(&self) -> impl Iterator<Item = &&'a Gate> {
        self.attempts.iter().flat_map(|attempt| &attempt.gates)
    }

    /// Returns the gate whose decision counts.
    pub(super) fn latest_gate(&self) -> Option<&'a Gate> {
        latest(self.gates())
    }

    /// Returns the release's version, or else its revision.
    pub(super) fn title(&self) -> Option<String> {
        let name = self.attempts.first()?.name;
        name.version.or(name.revision).cloned()
    }

    /// Returns the versions by which the server may report the release.
    pub(super) fn names(&self) -> BTreeSet<String> {
        let names = self
            .attempts
            .iter()
            .flat_map(|attempt| attempt.name.texts());
        let expected = self
            .gates()
            .filter_map(|gate| gate.expect_version.as_deref());
        let names = names.chain(expected.map(without_prefix));
        names.map(str::to_owned).collect()
    }

    /// Returns those names of the release that are of the same source and kind as one of `other`.
    pub(super) fn names_like(&self, other: &Self) -> BTreeSet<String> {
        let source = |attempt: &Attempt<'a>| attempt.marker.and_then(controller);
        let Some(other) = other.attempts.last() else {
            return BTreeSet::new();
        };
        let attempts = self.attempts.iter();
        let names = attempts
            .filter(|attempt| source(attempt) == source(other))
            .flat_map(|attempt| {
                let (own, other) = (attempt.name, other.name);
                [
                    other.version.and(own.version),
                    other.revision.and(own.revision),
                ]
            });
        names.flatten().cloned().collect()
    }

    pub(super) fn is_same_release(&self, other: &Self) -> bool {
        other
            .attempts
            .iter()
            .all(|attempt| self.has_name(attempt.name))
    }

    fn has_name(&self, name: Name<'_>) -> bool {
        self.attempts
            .iter()
            .all(|attempt| attempt.name.is_same(name))
    }

    pub(super) fn is_rollback(&self) -> bool {
        let marker = self.attempts.first().and_then(|attempt| attempt.marker);
        marker.is_some_and(|marker| {
            marker.kind == DeployKind::Rollback && marker.result != DeployResult::Failed
        })
    }
}

/// The tenures up to a gate, oldest first. The first precedes all records, and the last is the gate's own.
#[derive(Debug)]
pub(super) struct Tenures<'a>(pub(super) Vec<Tenure<'a>>);

impl<'a> Tenures<'a> {
    pub(super) fn before(gate: &'a Gate, history: &'a History) -> Self {
        let mut attempts = attempts(gate, history);
        let mut end = unix_ms(gate.started_at);
        for attempt in attempts.iter_mut().rev() {
            // A backdated marker shortens the attempts before it.
            attempt.start = attempt.start.min(end);
            attempt.end = end;
            end = attempt.start;
        }

        let unrecorded = Attempt {
            end,
            ..Attempt::default()
        };
        let mut tenures = vec![Tenure {
            attempts: vec![unrecorded],
        }];
        for attempt in attempts {
            match tenures.last_mut() {
                Some(tenure) if tenure.has_name(attempt.name) => tenure.attempts.push(attempt),
                Some(_) | None => tenures.push(Tenure {
                    attempts: vec![attempt],
                }),
            }
        }
        Self(tenures)
    }

    /// Returns whether a marker that was recorded as `running` shows that a rollout began at this time.
    pub(super) fn is_rollout_start(&self, at: Ms) -> bool {
        let mut attempts = self.0.iter().flat_map(|tenure| &tenure.attempts);
        attempts.any(|it| it.start == at && it.marker.is_some_and(|marker| marker.was_running))
    }

    /// Returns the index of the previous tenure of the release at `index`.
    pub(super) fn previous_tenure(&self, index: usize) -> Option<usize> {
        let mut earlier = self.0[..index].iter();
        earlier.rposition(|tenure| tenure.is_same_release(&self.0[index]))
    }

    /// Returns whether the tenure at `index` restores an earlier release.
    pub(super) fn is_return(&self, index: usize) -> bool {
        self.0[index].is_rollback() || self.previous_tenure(index).is_some()
    }

    /// Returns whether the release's latest decision, or the lack of one, accepts the tenure at `index`.
    pub(super) fn is_approved(&self, index: usize) -> bool {
        let tenure = &self.0[index];
        let decisive = tenure.latest_gate();
        let last = tenure.attempts.last();
        if !last.is_some_and(|attempt| attempt.is_accepted_by(decisive)) {
            return false;
        }

        match (decisive, self.previous_tenure(index)) {
            (None, Some(previous)) => self.has_served_a_day(previous) || self.is_approved(previous),
            (Some(_), _) | (None, None) => true,
        }
    }

    pub(super) fn has_served_a_day(&self, index: usize) -> bool {
        self.0[index].end() - self.0[index].start() >= ACCEPTED_AFTER
    }

    /// Returns, for each tenure, whether a later rollback has withdrawn it.
    pub(super) fn withdrawn(&self) -> Vec<bool> {
        let mut withdrawn = vec![false; self.0.len()];
        for index in (1..self.0.len()).filter(|index| self.0[*index].is_rollback()) {
            let first = self
                .previous_tenure(index)
                .map_or(index - 1, |target| target + 1);
            withdrawn[first.max(1)..index].fill(true);
        }
        withdrawn
    }
}

/// Returns the attempts up to and including that of `gate`, oldest first, with the earlier gates.
fn attempts<'a>(gate: &'a Gate, history: &'a History) -> Vec<Attempt<'a>> {
    let earlier_gates = || {
        let gates = history.gates.iter();
        gates.filter(|other| other.id < gate.id)
    };
    let is_echo = |marker: &Deploy| {
        let is_near = |other: &Deploy| {
            controller(other).is_none()
                && is_release(other)
                && unix_ms(other.at).abs_diff(unix_ms(marker.at)) <= MAX_ECHO_DISTANCE
        };
        marker.kind == DeployKind::Deploy
            && controller(marker).is_some()
            && history.deploys.iter().any(is_near)
    };

    let mut placed = Vec::new();
    for (place, marker) in history.timeline() {
        let gates = Vec::from_iter(earlier_gates().filter(|other| other.deploy == Some(marker.id)));
        let is_own = gate.deploy == Some(marker.id);
        let is_gated = is_own || !gates.is_empty();
        if is_own
            || marker.at <= gate.started_at && (is_gated || is_release(marker) && !is_echo(marker))
        {
            placed.push(((place, marker.id), Attempt::of_marker(marker, gates)));
        }
    }
    for other in earlier_gates().filter(|other| history.deploy(other.deploy).is_none()) {
        let attempt = Attempt::of_gate(other, vec![other]);
        placed.push(((attempt.start, u64::MAX), attempt));
    }
    placed.sort_by_key(|(place, _)| *place);

    let mut attempts = Vec::from_iter(placed.into_iter().map(|(_, attempt)| attempt));
    let is_own = |attempt: &Attempt<'_>| {
        attempt
            .marker
            .is_some_and(|marker| gate.deploy == Some(marker.id))
    };
    match attempts.iter().position(is_own) {
        Some(own) => attempts.truncate(own + 1),
        None => attempts.push(Attempt::of_gate(gate, Vec::new())),
    }
    attempts
}

/// Returns the gate that decided last. A pending gate is later than all others.
fn latest<'a: 'b, 'b>(gates: impl Iterator<Item = &'b &'a Gate>) -> Option<&'a Gate> {
    gates
        .max_by_key(|gate| (gate.decided_at.map_or(Ms::MAX, unix_ms), gate.id))
        .copied()
}

pub(super) fn is_promoted_by_hand(gate: &Gate) -> bool {
    gate.decision == Decision::Promote && gate.overridden.is_some()
}
