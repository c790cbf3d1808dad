//! Alerts the team of a monitor that has no usable evidence, whatever the cause.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::incidents::{IncidentKind, IncidentSeverity};
use assessment::internal::WHOLE_MESH;
use incident::{Condition, Group, MINUTE, Ms, Signal, Subject};
use model::verdict::Verdict;
use notify::internal::mesh_owners;
use verdict::Evaluator;
use verdict::internal::Cause;

use crate::agents::COORDINATOR_CUT;
use crate::facts::Facts;
use crate::findings::{Findings, warning};
use crate::tracker::Tracker;

/// How long a gap must last to page. Noticing the gap takes about another minute.
const DELAY: Ms = 4 * MINUTE + 45_000;
/// How long agents must be absent before a new alert names that as the cause.
const MIN_ABSENCE: Ms = 15_000;
/// How long another cause must last to replace that of an open alert. Agents reconnect within it.
const CAUSE_DELAY: Ms = 2 * MINUTE;
/// The subject under which releases up to 0.4.0 stored a mesh without agents. It is also a valid
/// name for a monitor.
const FORMER_SUBJECT: &str = "agents";

/// What is known about the evidence of a monitor that is not paused.
#[derive(Debug, Clone)]
pub struct Sight {
    /// Name of the monitor.
    pub name: Arc<str>,
    /// Whether one of its agents is reporting and is eligible to vote.
    pub has_live_agent: bool,
    /// The result of [`awaited_evidence`].
    pub awaited: Option<Ms>,
    /// The start of its verdict.
    pub since: Ms,
}

/// Returns how long a live agent needs to supply a result, if the monitor has no verdict for lack of
/// results. A strict monitor with a single witness has results, and its settings get a warning instead.
#[must_use]
pub fn awaited_evidence(evaluator: &Evaluator) -> Option<Ms> {
    let current = evaluator.standing();
    let cause = Cause::of(current.reason.as_deref());
    let is_by_design = cause == Some(Cause::TooFewWitnesses) && evaluator.panel().usual() > 0;
    // A first verdict can need several results. If none arrives, the cause changes.
    let results = if cause == Some(Cause::NoEvidence) {
        3
    } else {
        1
    };
    (current.verdict == Verdict::Unknown && !is_by_design)
        .then(|| results * evaluator.policy().ttl())
}

/// Why a monitor has no evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Obstacle {
    MeshDown,
    NoAgent,
    UnusableResults,
}

impl Obstacle {
    fn condition(self, since: Ms, is_coordinator_cut: bool) -> Condition {
        let (reason, lack, fix) = match self {
            Self::MeshDown => (
                "no_agents",
                "no live agent left in the mesh",
                Some(
                    "Every agent is silent, has failed its self-test or is quarantined. `parallax agents` shows the state of each",
                ),
            ),
            Self::NoAgent => (
                "no_agents",
                "no live agent",
                Some(
                    "Start one of the monitor's agents, or add one in its regions. `parallax agents` shows the state of each",
                ),
            ),
            Self::UnusableResults => ("no_usable_evidence", "no usable evidence", None),
        };
        let fix = is_coordinator_cut.then_some(COORDINATOR_CUT).or(fix);
        let fix = fix.map(|it| format!(". {it}")).unwrap_or_default();
        let headline = format!("has {lack}, so Parallax cannot see the server");
        let mut condition = Condition {
            severity: IncidentSeverity::Critical,
            // Any delay makes the engine wait for the agents after a start of the coordinator.
            delay: 1,
            group: Group::Lasting("unwatched".to_owned()),
            ..warning(
                reason,
                headline,
                format!("An outage would not be detected{fix}"),
                since,
            )
        };
        condition.details.scope = (self == Self::MeshDown).then(|| WHOLE_MESH.to_owned());
        condition
    }
}

/// A time without evidence. It continues when its obstacle changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gap {
    since: Ms,
    obstacle: Obstacle,
    obstacle_since: Ms,
    /// Whether the obstacle has outlasted the wait for a first result or a reconnection.
    is_confirmed: bool,
    /// Whether the monitor has had no live agent at some time in the gap.
    has_lost_agents: bool,
}

/// Returns whether a subject is the lack of evidence about a monitor.
pub(crate) fn is_gap(subject: &Subject) -> bool {
    subject.kind == IncidentKind::Mesh && subject.monitor() == Some(&subject.name)
}

impl Tracker {
    /// Returns the monitors whose live agents supply no usable results. They cannot sustain the heartbeat.
    #[must_use]
    pub fn blind_monitors(&self) -> BTreeSet<Arc<str>> {
        let blind = self
            .gaps
            .iter()
            .filter(|(_, it)| it.is_confirmed && it.obstacle == Obstacle::UnusableResults);
        blind.map(|(name, _)| Arc::clone(name)).collect()
    }

    /// Returns whether a subject is that of an earlier release's incident about all agents.
    pub(crate) fn is_former_subject(&self, subject: &Subject) -> bool {
        subject.kind == IncidentKind::Mesh && subject.name == FORMER_SUBJECT && {
            let mut members = self
                .engine
                .records()
                .filter_map(|it| it.members.get(FORMER_SUBJECT));
            members.any(|it| it.monitor.is_none())
        }
    }

    /// Turns the sights of a scan into signals.
    pub(crate) fn find_gaps<E>(&mut self, facts: &impl Facts<E>, findings: &mut Findings) {
        let (now, mut gaps) = (facts.now(), BTreeMap::new());
        let mut mesh = Signal::Unknown;
        for sight in std::mem::take(&mut findings.sights) {
            let is_judged = facts
                .state(&sight.name)
                .is_some_and(|it| !it.is_paused && it.verdict != Verdict::Maintenance);
            let Some(gap) = self
                .gap(&sight, findings.is_mesh_down, now)
                .filter(|_| is_judged)
            else {
                continue;
            };
            let subject = Subject::new(IncidentKind::Mesh, &*sight.name);
            let is_steady =
                self.engine.reason(&subject).is_none() || now >= gap.obstacle_since + CAUSE_DELAY;
            let is_due = gap.is_confirmed && is_steady && now >= gap.since + DELAY;
            if is_due && gap.obstacle == Obstacle::MeshDown && mesh == Signal::Unknown {
                let mut condition = gap
                    .obstacle
                    .condition(gap.obstacle_since, findings.is_coordinator_cut);
                "No agent is working, so outages are not detected"
                    .clone_into(&mut condition.details.headline);
                condition.group = Group::Alone;
                mesh = Signal::Failing(condition);
            }
            let signal = if is_due {
                Signal::Failing(
                    gap.obstacle
                        .condition(gap.since, findings.is_coordinator_cut),
                )
            } else {
                Signal::Unknown
            };
            findings.signals.insert(subject, signal);
            gaps.insert(sight.name, gap);
        }
        self.gaps = gaps;
        if !findings.is_mesh_down || self.gaps.is_empty() {
            return;
        }
        // The mesh's owners get this incident in place of one for each team.
        if !mesh_owners(&self.resources).is_empty() {
            findings.add(IncidentKind::Mesh, "all agents", mesh);
        }
        let former = Subject::new(IncidentKind::Mesh, FORMER_SUBJECT);
        if self.is_former_subject(&former) {
            findings.signals.entry(former).or_insert(Signal::Unknown);
        }
    }

    fn gap(&self, sight: &Sight, is_mesh_down: bool, now: Ms) -> Option<Gap> {
        let history = self.histories.get(&*sight.name);
        let (obstacle, wait) = match sight.has_live_agent {
            // The results are evidence of a lockout, which pages the same team until it ends.
            true if history.is_some_and(|it| it.is_locked_out(now)) => return None,
            true => (Obstacle::UnusableResults, sight.awaited?),
            false if is_mesh_down => (Obstacle::MeshDown, MIN_ABSENCE),
            false => (Obstacle::NoAgent, MIN_ABSENCE),
        };
        // If results were still on their way to a verdict, the loss of the agents starts a new gap.
        // That happens only once, or agents that keep crashing would prevent the page.
        let has_evidence_ended = |it: &Gap| {
            !sight.has_live_agent && !it.has_lost_agents && now < it.since + DELAY && {
                let subject = Subject::new(IncidentKind::Availability, &*sight.name);
                !it.is_confirmed
                    || Cause::of(self.engine.reason(&subject)) == Some(Cause::TooFewToTell)
            }
        };
        let known = self
            .gaps
            .get(&sight.name)
            .filter(|it| !has_evidence_ended(it));
        // The verdict carries a gap over a restart. At other times its start can be that of a pause.
        let start = if self.scans == 1 && sight.awaited.is_some() {
            sight.since
        } else {
            now
        };
        let obstacle_since = known
            .filter(|it| it.obstacle == obstacle)
            .map_or(now, |it| it.obstacle_since.min(now));
        Some(Gap {
            since: known.map_or(start, |it| it.since).min(now),
            obstacle,
            obstacle_since,
            is_confirmed: now >= obstacle_since + wait,
            has_lost_agents: !sight.has_live_agent || known.is_some_and(|it| it.has_lost_agents),
        })
    }
}
