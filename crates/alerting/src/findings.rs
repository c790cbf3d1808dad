//! Describes the problems that cause no verdict transition.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{IncidentKind, IncidentSeverity};
use assessment::Number;
use incident::{Condition, Details, Group, MINUTE, Ms, Signal, Subject};
use model::verdict::Fault;
use notify::Alarm;

use crate::agents::PeerPath;
use crate::burns::SloAlerts;
use crate::detectors::Inputs;
use crate::unseen::Sight;

/// How long a shard may be without an owner that reports. It allows a large cluster to fail over.
const UNSERVED_DELAY: Ms = 5 * MINUTE;

/// The result of a scan.
#[derive(Debug, Default)]
pub struct Findings {
    /// The kinds that were scanned. A subject of such a kind without a signal has no problem.
    pub kinds: Vec<IncidentKind>,
    /// The state of each subject that may have a problem.
    pub signals: BTreeMap<Subject, Signal>,
    /// The subjects of a scanned kind whose monitor has no current state.
    pub skipped: BTreeSet<Subject>,
    /// What the detectors examine.
    pub inputs: Inputs,
    /// The monitors whose tokens are rejected or cannot be obtained.
    pub troubled: Vec<String>,
    /// The logins that have ended or are new.
    pub logins: Logins,
    /// The monitors that may lack evidence. The others can be left out.
    pub sights: Vec<Sight>,
    /// Whether each agent buffers in memory because its disk has failed, if it has reported that.
    pub has_disk_failed: BTreeMap<String, bool>,
    /// The fault of each reporting agent's proxy, if it has one.
    pub proxy_faults: BTreeMap<String, Option<String>>,
    /// The other faults of the agents' hosts.
    pub hosts: crate::agents::Hosts,
    /// How long a DNS lookup takes on each agent that has reported it.
    pub dns_times: BTreeMap<String, Ms>,
    /// Whether agents are enrolled and none can vote.
    pub(crate) is_mesh_down: bool,
    /// Whether the silence of the agents points to the coordinator's own network.
    pub(crate) is_coordinator_cut: bool,
    pub(crate) agents: Vec<AgentState>,
    pub(crate) paths: Vec<PeerPath>,
}

/// The state of the monitors that use a person's login.
#[derive(Debug, Clone, Default)]
pub struct Logins {
    /// The monitors whose login has ended.
    pub ended: BTreeSet<String>,
    /// The monitors with a new login, each with the time by which its verdict reflects that login.
    pub renewed: BTreeMap<String, Ms>,
}

/// An enrolled agent.
#[derive(Debug, Clone)]
pub struct AgentState {
    /// The name under which it enrolled.
    pub name: String,
    /// Its region.
    pub region: String,
    /// Its provider.
    pub provider: String,
    /// The fault, and since when the agent has had it.
    pub fault: (Option<Fault>, Option<Ms>),
    /// Whether it has an open stream.
    pub is_connected: bool,
    /// Whether it is reporting and is eligible to vote.
    pub is_voting: bool,
    /// Whether it reports that DNS fails. `None` until it has reported a self-test.
    pub is_dns_failing: Option<bool>,
}

/// Returns a warning without a delay or a group.
#[must_use]
pub fn warning(
    reason: &str,
    headline: impl Into<String>,
    summary: impl Into<String>,
    since: Ms,
) -> Condition {
    Condition {
        severity: IncidentSeverity::Warning,
        since,
        delay: 0,
        keeps_severity: false,
        group: Group::Alone,
        details: Details {
            headline: headline.into(),
            summary: summary.into(),
            reason: Some(reason.to_owned()),
            ..Details::default()
        },
        plural: None,
    }
}

/// Like [`warning`], for a problem that several monitors can have. `headline` writes it for one or for many.
pub(crate) fn shared_warning(
    reason: &str,
    headline: impl Fn(Number) -> String,
    summary: impl Into<String>,
    since: Ms,
) -> Condition {
    Condition {
        plural: Some(headline(Number::Plural)),
        ..warning(reason, headline(Number::Singular), summary, since)
    }
}

/// Returns the headline `has WHAT` or `have WHAT`.
pub(crate) fn having(what: &str) -> impl Fn(Number) -> String {
    move |number| format!("{} {what}", number.pick("has", "have"))
}

impl Findings {
    /// Sets the state of one subject.
    pub fn add(&mut self, kind: IncidentKind, name: impl Into<String>, signal: Signal) {
        self.signals.insert(Subject::new(kind, name), signal);
    }

    /// Sets the state of one part of the mesh.
    pub(crate) fn add_mesh(&mut self, name: impl Into<String>, signal: Signal) {
        self.add(IncidentKind::Mesh, name, signal);
    }

    /// Adds the agents and the paths between them, and records whether any agent can vote.
    pub fn add_agents(&mut self, agents: Vec<AgentState>, paths: Vec<PeerPath>) {
        self.kinds.push(IncidentKind::Mesh);
        self.is_mesh_down = !agents.is_empty() && !agents.iter().any(|it| it.is_voting);
        (self.agents, self.paths) = (agents, paths);
    }

    /// Adds the shards of a cluster that no replica is known to have evaluated `since` that time.
    pub fn add_unserved(&mut self, since: Option<Ms>, now: Ms) {
        let title = "Parallax is not evaluating some monitors, so their outages are not detected";
        let summary = "The cluster has not finished loading them from its database. The logs of the \
                       replicas have the error. If they have none, give the replicas and the \
                       database more CPU. A restart makes loading start over";
        let signal = match since {
            None => return,
            // A new leader must not resolve the former one's alert. The engine's own delay would not
            // end during loading, because its timers do not run yet.
            Some(since) if now < since + UNSERVED_DELAY => Signal::Unknown,
            Some(since) => Signal::Failing(Condition {
                severity: IncidentSeverity::Critical,
                ..warning("shards_unserved", title, summary, since)
            }),
        };
        self.add_mesh("the cluster", signal);
    }

    /// Adds the reasons why channels cannot be paged.
    pub fn add_alarms(&mut self, alarms: Vec<Alarm>, now: Ms) {
        for alarm in alarms {
            let mut condition = warning(alarm.reason, alarm.title, alarm.summary, now);
            condition.severity = alarm.severity;
            condition.group = Group::Lasting(alarm.scope.clone());
            condition.details.scope = Some(alarm.scope);
            self.add_mesh(alarm.subject, Signal::Failing(condition));
        }
    }

    /// Adds burn-rate alerts, once they are known. A monitor in several SLOs follows the most severe.
    pub fn add_slos(&mut self, all: Option<SloAlerts>, now: Ms) {
        let Some(all) = all else {
            return;
        };
        self.kinds.push(IncidentKind::Slo);
        let mut alerts = all.firing;
        alerts.sort_by_key(|alert| alert.alert.critical);
        for alert in alerts {
            let headline = |number: Number| {
                let verb = number.pick("is", "are");
                format!("{verb} burning the error budget of SLO {}", alert.slo)
            };
            let mut condition = shared_warning("burn_rate", headline, alert.summary, now);
            condition.group = Group::Lasting(alert.slo);
            if alert.alert.critical {
                condition.severity = IncidentSeverity::Critical;
            }
            for monitor in alert.monitors {
                let signal = Signal::Failing(condition.clone());
                self.add(IncidentKind::Slo, monitor, signal);
            }
        }
        for (monitor, is_critical) in all.unrecovered {
            let subject = Subject::new(IncidentKind::Slo, monitor);
            let signal = self.signals.entry(subject).or_insert(Signal::Unknown);
            // The warning of another SLO must not lower a critical alert.
            let is_warning = |it: &Condition| it.severity == IncidentSeverity::Warning;
            if is_critical && matches!(signal, Signal::Failing(it) if is_warning(it)) {
                *signal = Signal::Unknown;
            }
        }
    }
}
