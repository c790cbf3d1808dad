//! Warns about the faults of agents: silence, packet loss, slow or failing DNS, unreachable
//! canaries, a failed disk or proxy, a missing route, stalls, a copied identity, and a wrong clock.
//!
//! Each fault of each agent is a subject, so agents recover separately. Agents that get the same
//! fault together form a *cohort*, which has one incident and one description.

mod hosts;
mod paths;
mod subjects;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use incident::{Condition, Engine, Group, MINUTE, Ms, Signal, Subject};
use model::verdict::Fault;
use notify::agent_warning_channels;
use resource::ResourceSet;
use verdict::Site;

use crate::detectors::network::warned_channels;
use crate::findings::{AgentState, Findings};
pub use hosts::Hosts;
pub use paths::PeerPath;
use paths::{Reach, Survey};
pub(crate) use text::{COORDINATOR_CUT, COORDINATOR_CUT_TITLE};

/// How long a new title must apply to replace that of an open incident. Agents return within it.
const RETITLE_DELAY: Ms = 2 * MINUTE;
/// How long agents have to reconnect after the first has reached the coordinator again.
const RECONNECT_TIME: Ms = 2 * MINUTE;
/// How long a warning about loss outlasts the measurements, which may never resume.
const UNMEASURED_TIMEOUT: Ms = 10 * MINUTE;

/// A fault of an agent that has its own warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// The coordinator receives nothing.
    Silence,
    /// Pings between agents are lost.
    Loss,
    /// The resolver is slow or fails.
    Dns,
    /// The canaries cannot be reached.
    Canaries,
    /// The disk has failed.
    Disk,
    /// The proxy for probes fails.
    Proxy,
    /// The host has no route to a server.
    Route,
    /// The process repeatedly does not run.
    Stalls,
    /// Copies run, or have caused a lock.
    Identity,
    /// The clock differs from the coordinator's.
    Clock,
}

impl Trouble {
    /// Every kind of fault.
    pub const ALL: [Self; 10] = [
        Self::Silence,
        Self::Loss,
        Self::Dns,
        Self::Canaries,
        Self::Disk,
        Self::Proxy,
        Self::Route,
        Self::Stalls,
        Self::Identity,
        Self::Clock,
    ];

    /// Returns how long the fault must last to open an incident.
    const fn delay(self) -> Ms {
        match self {
            Self::Silence | Self::Canaries => 5 * MINUTE,
            // A burst stays in the agents' statistics for 5 minutes.
            Self::Loss => 6 * MINUTE,
            Self::Dns => 3 * MINUTE,
            Self::Proxy | Self::Route | Self::Clock => 2 * MINUTE,
            // These are certain once they are found, so the delay only lets agents share a warning.
            Self::Disk | Self::Stalls | Self::Identity => MINUTE / 2,
        }
    }

    /// Returns how long after a cohort's first fault the others may begin.
    const fn spread(self) -> Ms {
        self.delay() / 2
    }
}

impl AgentState {
    pub(crate) fn is_silent(&self) -> bool {
        self.fault.0 == Some(Fault::Silent)
    }

    fn site(&self) -> Site<'_> {
        Site {
            agent: &self.name,
            region: &self.region,
            provider: &self.provider,
        }
    }
}

/// What earlier scans found about one subject.
#[derive(Debug, Default)]
struct Watch {
    /// When the fault began.
    since: Option<Ms>,
    unknown_since: Option<Ms>,
    /// The latest title, and since when it has applied.
    title: (String, Ms),
}

/// The faults of agents between scans.
#[derive(Debug, Default)]
pub(crate) struct AgentFaults {
    watches: BTreeMap<Subject, Watch>,
    /// When the page about a cut-off coordinator last stood for the warnings about silence.
    covered_at: Option<Ms>,
}

/// Agents that share an incident.
struct Cohort<'a> {
    agents: Vec<&'a AgentState>,
    since: Ms,
    is_open: bool,
}

impl AgentFaults {
    /// Withholds new warnings about silence for [`RECONNECT_TIME`], because the monitors' gaps page
    /// the same channels for the same fault.
    pub(crate) const fn cover_silence(&mut self, now: Ms) {
        self.covered_at = Some(now);
    }

    /// Turns the agents and paths of a scan into signals.
    pub(crate) fn find(
        &mut self,
        engine: &Engine,
        resources: &ResourceSet,
        findings: &mut Findings,
        now: Ms,
    ) {
        let agents = std::mem::take(&mut findings.agents);
        let paths = std::mem::take(&mut findings.paths);
        let mut survey = Survey::new(&agents, &paths, |it| {
            engine.active_incident(&Trouble::Loss.subject(it)).is_some()
        });
        survey.has_disk_failed = std::mem::take(&mut findings.has_disk_failed);
        survey.proxy_faults = std::mem::take(&mut findings.proxy_faults);
        survey.hosts = std::mem::take(&mut findings.hosts);
        survey.find_slow_dns(&std::mem::take(&mut findings.dns_times), |it| {
            engine.active_incident(&Trouble::Dns.subject(it)).is_some()
        });
        let mut known = std::mem::take(&mut self.watches);
        for trouble in Trouble::ALL {
            let mut affected = Vec::new();
            for agent in &agents {
                let state = survey.has(trouble, agent);
                let is_lossy = trouble == Trouble::Loss && state == Some(true);
                if state == Some(false) || is_lossy && is_loss_known(engine, resources, agent, now)
                {
                    continue;
                }
                let subject = trouble.subject(agent);
                let mut watch = known.remove(&subject).unwrap_or_default();
                watch.unknown_since = state
                    .is_none()
                    .then(|| watch.unknown_since.unwrap_or(now).min(now));
                let unknown_for = watch.unknown_since.map_or(0, |at| now - at);
                if state.is_some() {
                    let reported = agent.fault.1.filter(|_| trouble == Trouble::Silence);
                    let since = watch.since.or(reported).unwrap_or(now).min(now);
                    watch.since = Some(since);
                    affected.push((since, agent));
                } else if unknown_for >= MINUTE {
                    watch.since = None;
                }
                // Loss that becomes total is not a recovery.
                let is_cut_off = || {
                    agent.is_silent()
                        || paths
                            .iter()
                            .any(|it| !it.is_connected && it.agent == agent.name)
                };
                if trouble != Trouble::Loss || unknown_for < UNMEASURED_TIMEOUT || is_cut_off() {
                    findings.signals.insert(subject.clone(), Signal::Unknown);
                }
                self.watches.insert(subject, watch);
            }
            for cohort in cohorts(engine, &survey, trouble, affected) {
                findings.is_coordinator_cut |=
                    trouble == Trouble::Silence && is_coordinator_cut(&cohort, &survey);
                let is_due = cohort.is_open || now >= cohort.since + trouble.delay();
                if is_due || trouble == Trouble::Silence {
                    let mut condition = text::describe(trouble, &cohort, &survey);
                    if !is_due {
                        // The engine stores this deadline, so restarts cannot postpone the warning beyond it.
                        condition.delay = trouble.delay() + MINUTE;
                    }
                    self.report(engine, trouble, &cohort, condition, findings, now);
                }
            }
        }
    }

    fn report(
        &mut self,
        engine: &Engine,
        trouble: Trouble,
        cohort: &Cohort,
        mut condition: Condition,
        findings: &mut Findings,
        now: Ms,
    ) {
        let is_covered = self
            .covered_at
            .is_some_and(|at| (at..at + RECONNECT_TIME).contains(&now));
        if trouble == Trouble::Silence && is_covered && !cohort.is_open {
            // This also cancels a warning that is waiting out its delay.
            for agent in &cohort.agents {
                findings
                    .signals
                    .insert(trouble.subject(agent), Signal::Clear);
            }
            return;
        }

        let first = trouble.subject(cohort.agents[0]);
        condition.group = Group::Key(format!("{} {}", first.name, cohort.since));
        for agent in &cohort.agents {
            let subject = trouble.subject(agent);
            let title = &mut self.watches.entry(subject.clone()).or_default().title;
            if title.0 != condition.details.headline || title.1 > now {
                *title = (condition.details.headline.clone(), now);
            }
            let is_reported = engine.is_news(&subject, &Signal::Clear);
            if !cohort.is_open || !is_reported || now >= title.1 + RETITLE_DELAY {
                findings
                    .signals
                    .insert(subject, Signal::Failing(condition.clone()));
            }
        }
    }
}

/// Returns whether a warning about lost pings would only repeat the open one about the agent's
/// network. Its delay then starts when that one ends.
fn is_loss_known(engine: &Engine, resources: &ResourceSet, agent: &AgentState, now: Ms) -> bool {
    if engine
        .active_incident(&Trouble::Loss.subject(agent))
        .is_some()
    {
        return false;
    }

    let warned = warned_channels(engine, &agent.name, now);
    !warned.is_empty() && agent_warning_channels(resources).is_subset(&warned)
}

/// Groups agents by their incident, or else by the start and the cause of their fault.
fn cohorts<'a>(
    engine: &Engine,
    survey: &Survey,
    trouble: Trouble,
    mut affected: Vec<(Ms, &'a AgentState)>,
) -> Vec<Cohort<'a>> {
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum Key {
        Open(u64),
        New(Ms, Option<Reach>),
    }
    affected.sort_by_key(|it| it.0);
    let (mut cohorts, mut wave) = (BTreeMap::new(), None);
    for &(since, agent) in &affected {
        let incident = engine.active_incident(&trouble.subject(agent));
        let key = if let Some(id) = incident {
            Key::Open(id)
        } else {
            wave.take_if(|start| since > *start + trouble.spread());
            // An agent that no peer measures goes with its neighbours.
            let neighbours = affected.iter().filter(|(at, it)| {
                at.abs_diff(since) <= trouble.spread()
                    && (it.provider == agent.provider || it.region == agent.region)
            });
            let reach = survey
                .reach(agent)
                .or_else(|| neighbours.filter_map(|it| survey.reach(it.1)).min());
            Key::New(*wave.get_or_insert(since), reach)
        };
        let empty = Cohort {
            agents: Vec::new(),
            since,
            is_open: incident.is_some(),
        };
        cohorts.entry(key).or_insert(empty).agents.push(agent);
    }
    cohorts.into_values().collect()
}

/// Returns whether the last agents went silent together, and share neither a provider nor a region.
fn is_coordinator_cut(cohort: &Cohort, survey: &Survey) -> bool {
    let differ = |part: fn(&AgentState) -> &str| {
        BTreeSet::from_iter(cohort.agents.iter().map(|it| part(it).to_ascii_lowercase())).len() > 1
    };
    differ(|it| &it.provider)
        && differ(|it| &it.region)
        && survey.agents.iter().all(|it| {
            it.is_silent() && it.fault.1 <= Some(cohort.since + Trouble::Silence.spread())
        })
}
