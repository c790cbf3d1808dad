//! Alerts the team of a monitor that has no usable evidence, whatever the cause.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::incidents::{IncidentKind, IncidentSeverity};
use assessment::{Concern, Upgrade, WHOLE_MESH};
use incident::{Condition, Group, MINUTE, Ms, Signal, Subject, Topic};
use model::verdict::Verdict;
use notify::mesh_owners;
use serde::{Deserialize, Serialize};

use crate::agents::{COORDINATOR_CUT, COORDINATOR_CUT_TITLE};
use crate::facts::Facts;
use crate::findings::Findings;
use crate::findings::{having, shared_warning};
use crate::tracker::Tracker;

/// How long a gap must last to page. Noticing the gap takes about another minute.
const DELAY: Ms = 4 * MINUTE + 45_000;
/// An agent that is away for this long can miss a probe, and the gap then lasts until its next one.
const REBOOT_TIME: Ms = 3 * MINUTE;
/// How long an obstacle must last to count as the cause of a gap. Agents reconnect within it.
const CAUSE_DELAY: Ms = 2 * MINUTE;
/// The longest time of failures that counts towards a gap. Agents can still reconnect in the rest.
const MAX_HEAD_START: Ms = 3 * MINUTE;
/// The total time for which a gap waits for agents that have returned. After a stall, an agent needs
/// 45 s to regain its vote, and then a probe.
const RETURN_WAIT: Ms = 90_000;
/// The part of the mesh that has a problem when no agent works.
const ALL_AGENTS: &str = "all agents";

/// What is known about the evidence of a monitor that is not paused.
#[derive(Debug, Clone)]
pub struct Sight {
    /// Name of the monitor.
    pub name: Arc<str>,
    /// Whether one of its agents is reporting and is eligible to vote.
    pub has_live_agent: bool,
    /// Whether one of its agents is reporting, with or without a vote.
    pub has_reporting_agent: bool,
    /// The result of [`overdue_evidence`](verdict::overdue_evidence).
    pub overdue: Option<Ms>,
    /// The result of [`unserved_since`](verdict::unserved_since).
    pub unserved_since: Option<Ms>,
    /// The result of [`has_lost_route`](verdict::has_lost_route).
    pub has_lost_route: bool,
    /// Whether its URL names each agent's own host.
    pub is_loopback: bool,
    /// The result of [`was_never_allowed`](verdict::was_never_allowed).
    pub was_never_allowed: bool,
    /// The result of [`was_never_supported`](verdict::was_never_supported).
    pub was_never_supported: bool,
}

/// Why a monitor has no evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Obstacle {
    MeshDown,
    NoAgent,
    UnusableResults,
}

impl Obstacle {
    fn condition(self, gap: &Gap, upgrade_advice: Option<Upgrade>) -> Condition {
        let (reason, lack, fix) = match self {
            Self::MeshDown => (
                "no_agents",
                "no live agent left in the mesh",
                Some("No agent can vote. `parallax agents` shows the state of each"),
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
        let upgrade = match upgrade_advice {
            Some(advice) if self != Self::UnusableResults => Some(format!("To fix this, {advice}")),
            Some(_) | None => None,
        };
        let fix = upgrade.as_deref().or(fix);
        let fix = gap.is_coordinator_cut.then_some(COORDINATOR_CUT).or(fix);
        let fix = fix.map(|it| format!(". {it}")).unwrap_or_default();
        let lack = if self == Self::MeshDown && gap.is_coordinator_cut {
            "no live agent: none reaches the coordinator".to_owned()
        } else {
            format!("{lack}, so Parallax cannot see the server")
        };
        let risk = if gap.head_start > 0 {
            "The last probes failed, so the server is probably down"
        } else {
            "An outage would not be detected"
        };
        let mut condition = Condition {
            severity: IncidentSeverity::Critical,
            group: Group::Lasting("unwatched".to_owned()),
            ..shared_warning(reason, having(&lack), format!("{risk}{fix}"), gap.since)
        };
        condition.details.scope = (self == Self::MeshDown).then(|| WHOLE_MESH.to_owned());
        condition
    }
}

/// Returns the problem of a monitor whose agents have lost their route, which can be an outage.
fn lost_route_condition(gap: &Gap) -> Condition {
    let headline = having("no usable evidence: the route to the server is gone");
    let summary = "Either the server took its route with it, as a container does, or the agents lost their VPN";
    Condition {
        severity: IncidentSeverity::Critical,
        group: Group::Lasting("unwatched".to_owned()),
        ..shared_warning("no_usable_evidence", headline, summary, gap.since)
    }
}

/// Returns the problem of a monitor that cannot have lost sight of a server, because it never had it.
fn loopback_condition(gap: &Gap) -> Condition {
    let headline = having("an address that means each agent's own host, so no agent probes it");
    let summary =
        "Its server is not watched. Give it a URL that the agents can reach, or delete it";
    Condition {
        group: Group::Lasting("loopback".to_owned()),
        ..shared_warning("no_usable_evidence", headline, summary, gap.since)
    }
}

/// Returns the problem of a monitor that a limit of the probe has kept from ever working.
fn unsupported_condition(gap: &Gap) -> Condition {
    let headline = having("never been probed in full, because of a limit of the probe");
    let summary = "The server may work for other clients, but an outage would not be detected";
    Condition {
        group: Group::Lasting("unsupported".to_owned()),
        ..shared_warning("no_usable_evidence", headline, summary, gap.since)
    }
}

/// Returns the one problem that the mesh's owners get for the gaps of all monitors.
fn mesh_condition(gap: &Gap) -> Condition {
    let title = if gap.is_coordinator_cut {
        COORDINATOR_CUT_TITLE
    } else {
        "No agent is working, so outages are not detected"
    };

    let mut condition = Obstacle::MeshDown.condition(gap, None);
    title.clone_into(&mut condition.details.headline);
    condition.plural = None;
    condition.group = Group::Alone;
    condition
}

/// A time without evidence. Only a usable result, maintenance or a pause ends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gap {
    since: Ms,
    /// The running time since then, which stops growing after the gap is due.
    pub(crate) lasted: Ms,
    /// How long a live agent needs to supply a result.
    probe_time: Ms,
    obstacle: Obstacle,
    /// The running time for which that has been the obstacle, up to [`DELAY`].
    obstacle_lasted: Ms,
    /// How long every probe had been failing, without a page, when the gap began. That time counts
    /// towards the delay, so that the loss of the agents does not renew the deadline.
    #[serde(default)]
    head_start: Ms,
    /// How much of [`RETURN_WAIT`] is used. `None` until all of the monitor's agents have been away.
    #[serde(default)]
    return_waited: Option<Ms>,
    /// Whether the agents' silence points to the coordinator's network. It is stored so that a
    /// restart does not change the title.
    #[serde(default)]
    is_coordinator_cut: bool,
    /// Whether no agent was ever allowed to reach its loopback URL. It is stored because only live agents show it.
    #[serde(default)]
    is_unreachable_loopback: bool,
    /// Whether a limit of the probe has kept the monitor from ever working. It is stored for the same reason.
    #[serde(default)]
    is_unsupported: bool,
}

impl Gap {
    /// Returns whether an agent has just returned. The page about a failing server does not wait for it.
    fn awaits_return(&self, sight: &Sight) -> bool {
        sight.has_reporting_agent
            && self.head_start == 0
            && self
                .return_waited
                .is_some_and(|waited| waited < RETURN_WAIT)
    }

    const fn has_known_cause(&self) -> bool {
        self.obstacle_lasted >= CAUSE_DELAY
    }

    /// Returns whether the gap pages. An agent that is live or reconnecting gets the time for a probe too.
    fn is_due(&self) -> bool {
        // With a long interval, most of the gap may have been an ordinary wait for the next probe.
        let has_no_agent = self.obstacle_lasted >= self.probe_time.clamp(CAUSE_DELAY, DELAY)
            && self.obstacle != Obstacle::UnusableResults;
        let lasted = self.head_start + self.lasted;
        lasted >= DELAY && (has_no_agent || lasted >= REBOOT_TIME + self.probe_time)
    }
}

impl Tracker {
    /// Returns the monitors that have missed a further probe in their gap. They cannot sustain the heartbeat.
    #[must_use]
    pub fn blind_monitors(&self) -> BTreeSet<Arc<str>> {
        let blind = self
            .graces
            .gaps
            .iter()
            .filter(|(_, gap)| gap.lasted > gap.probe_time);
        blind.map(|(name, _)| name.as_str().into()).collect()
    }

    /// Turns the sights of a scan into signals.
    pub(crate) fn find_gaps<E>(
        &mut self,
        facts: &impl Facts<E>,
        findings: &mut Findings,
        elapsed: Ms,
    ) {
        let (now, mut gaps) = (facts.now(), BTreeMap::new());
        let mut mesh = Signal::Unknown;
        for sight in std::mem::take(&mut findings.sights) {
            let is_judged = facts
                .state(&sight.name)
                .is_some_and(|it| !it.is_paused && it.verdict != Verdict::Maintenance);
            let Some(gap) = self
                .gap(&sight, findings, elapsed, now)
                .filter(|_| is_judged)
            else {
                continue;
            };
            let subject = Topic::Monitor(&sight.name, Concern::Gap).subject();
            let is_due = gap.is_due()
                && !gap.awaits_return(&sight)
                && (gap.has_known_cause() || self.engine.active_incident(&subject).is_none());
            // Just after a start, the mesh has no agent either.
            let obstacle = if gap.obstacle == Obstacle::MeshDown && !gap.has_known_cause() {
                Obstacle::NoAgent
            } else {
                gap.obstacle
            };
            if is_due && obstacle == Obstacle::MeshDown && mesh == Signal::Unknown {
                mesh = Signal::Failing(mesh_condition(&gap));
            }
            let signal = if sight.has_lost_route && obstacle == Obstacle::UnusableResults {
                Signal::Failing(lost_route_condition(&gap))
            } else if is_due && gap.is_unreachable_loopback {
                Signal::Failing(loopback_condition(&gap))
            } else if is_due && gap.is_unsupported {
                Signal::Failing(unsupported_condition(&gap))
            } else if is_due {
                Signal::Failing(obstacle.condition(&gap, facts.upgrade_advice(&sight.name)))
            } else {
                Signal::Unknown
            };
            findings.signals.insert(subject, signal);
            gaps.insert(sight.name.to_string(), gap);
        }
        // A monitor that moves between replicas has no state for a while, which is no evidence either.
        for subject in findings
            .skipped
            .iter()
            .filter(|subject| Topic::of(subject).is(Concern::Gap))
        {
            gaps.extend(self.graces.gaps.remove_entry(&subject.name));
        }
        self.graces.gaps = gaps;
        if !findings.is_mesh_down || self.graces.gaps.is_empty() {
            return;
        }
        if findings.is_coordinator_cut {
            self.agent_faults.cover_silence(now);
        }
        // The mesh's owners get this incident in place of one for each team.
        let has_owners = !mesh_owners(&self.resources).is_empty();
        let is_open = self
            .engine
            .has_subject(&Subject::new(IncidentKind::Mesh, ALL_AGENTS));
        if has_owners {
            findings.add_mesh(ALL_AGENTS, mesh);
        } else if is_open {
            findings.add_mesh(ALL_AGENTS, Signal::Unknown);
        }
    }

    fn gap(&self, sight: &Sight, findings: &Findings, elapsed: Ms, now: Ms) -> Option<Gap> {
        let history = self.histories.get(&*sight.name);
        let obstacle = match sight.has_live_agent {
            true if sight.overdue.is_none() => return None,
            // The results are evidence of a lockout, which pages the same team until it ends.
            true if history.is_some_and(|it| it.is_locked_out(now)) => return None,
            true => Obstacle::UnusableResults,
            false if findings.is_mesh_down => Obstacle::MeshDown,
            false => Obstacle::NoAgent,
        };
        let probe_time = sight.overdue.unwrap_or_default();
        let mut gap = Gap {
            since: now,
            lasted: 0,
            probe_time,
            obstacle,
            obstacle_lasted: 0,
            head_start: 0,
            return_waited: None,
            is_coordinator_cut: findings.is_coordinator_cut,
            is_unreachable_loopback: sight.is_loopback && sight.was_never_allowed,
            is_unsupported: sight.was_never_supported,
        };
        if let Some(known) = self.graces.gaps.get(&*sight.name) {
            gap.since = known.since.min(now);
            gap.head_start = known.head_start;
            gap.return_waited = known.return_waited;
            gap.is_unreachable_loopback |= sight.is_loopback && known.is_unreachable_loopback;
            gap.is_unsupported |= known.is_unsupported;
            // A shorter interval must not turn the wait that the longer one allowed into a page.
            let allowed = known.probe_time.saturating_sub(probe_time);
            gap.lasted = (known.lasted.saturating_sub(allowed) + elapsed).min(DELAY + probe_time);
            if known.obstacle == obstacle {
                gap.obstacle_lasted = (known.obstacle_lasted + elapsed).min(DELAY);
                gap.is_coordinator_cut |= known.is_coordinator_cut && !sight.has_reporting_agent;
            }
        }

        if !sight.has_reporting_agent {
            gap.return_waited.get_or_insert(0);
        } else if let Some(waited) = &mut gap.return_waited {
            *waited = (*waited + elapsed).min(RETURN_WAIT);
        }

        if let Some(since) = sight.unserved_since {
            let unserved = gap.since.saturating_sub(since).min(MAX_HEAD_START);
            gap.head_start = gap.head_start.max(unserved);
        }
        Some(gap)
    }
}
