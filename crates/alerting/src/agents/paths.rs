//! Draws conclusions about agents from the pings between them.

use std::collections::{BTreeMap, BTreeSet};

use api_types::HostFault;
use incident::Ms;
use verdict::Area;

use super::Trouble;
use super::hosts::Hosts;
use crate::findings::AgentState;

/// The loss of a path with fewer pings is ignored.
const MIN_PINGS: u32 = 30;
/// A path that loses a smaller percentage is normal.
const PATH_LOSS: u64 = 5;
/// The percentage that the paths of a place must lose together to start a warning.
const PLACE_LOSS: u64 = 10;
/// The time of a DNS lookup that starts a warning. The warning ends below half of it.
const SLOW_DNS: Ms = 1000;

/// The recent pings from one agent to a peer that has answered some of them.
#[derive(Debug, Clone)]
pub struct PeerPath {
    /// The agent that sends the pings.
    pub agent: String,
    /// The agent that answers them.
    pub peer: String,
    /// Whether the connection is open.
    pub is_connected: bool,
    /// Number of pings that were answered or lost.
    pub pings: u32,
    /// Number of pings that were lost.
    pub lost: u32,
}

/// Whether any peer reaches a silent agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    Unreached,
    Reached,
}

/// The sum of several paths.
#[derive(Debug, Default)]
pub(super) struct Loss {
    pub(super) paths: usize,
    normal: usize,
    lossless: usize,
    pings: u64,
    lost: u64,
}

impl Loss {
    fn add(&mut self, path: &PeerPath) {
        let (pings, lost) = (u64::from(path.pings), u64::from(path.lost.min(path.pings)));
        self.paths += 1;
        self.normal += usize::from(lost * 100 < pings * PATH_LOSS);
        self.lossless += usize::from(lost == 0);
        self.pings += pings;
        self.lost += lost;
    }

    pub(super) fn percent(&self) -> u64 {
        self.lost * 100 / self.pings.max(1)
    }
}

/// The paths of a region, provider or agent.
#[derive(Default)]
struct AreaPaths<'a> {
    /// The paths that have one end in the area.
    border: Loss,
    inner: Loss,
    agents: BTreeMap<&'a str, &'a AgentState>,
}

/// The agents of one scan, and what their peers measure.
#[derive(Default)]
pub(super) struct Survey<'a> {
    pub(super) has_disk_failed: BTreeMap<String, bool>,
    pub(super) proxy_faults: BTreeMap<String, Option<String>>,
    pub(super) hosts: Hosts,
    /// The time of a lookup on each agent whose resolver is slow.
    pub(super) slow_dns: BTreeMap<&'a str, Ms>,
    pub(super) agents: &'a [AgentState],
    reach: BTreeMap<&'a str, Reach>,
    /// The paths that are evidence about loss.
    measured: Vec<(&'a PeerPath, [&'a AgentState; 2])>,
    /// Whether each measured agent is in a place that loses packets.
    is_lossy: BTreeMap<&'a str, bool>,
}

impl<'a> Survey<'a> {
    /// `is_warned` returns whether an agent already has a warning about loss.
    pub(super) fn new(
        agents: &'a [AgentState],
        paths: &'a [PeerPath],
        is_warned: impl Fn(&AgentState) -> bool,
    ) -> Self {
        let by_name = BTreeMap::from_iter(agents.iter().map(|it| (&it.name, it)));
        let (mut reach, mut measured) = (BTreeMap::new(), Vec::new());
        for path in paths {
            let (Some(&from), Some(&to)) = (by_name.get(&path.agent), by_name.get(&path.peer))
            else {
                continue;
            };
            if from.is_silent() || from.fault.0 == Some(model::verdict::Fault::Quarantined) {
                continue;
            }
            if !to.is_silent() {
                measured.extend(
                    (path.is_connected && path.pings >= MIN_PINGS).then_some((path, [from, to])),
                );
            } else if path.is_connected {
                reach.insert(&*to.name, Reach::Reached);
            } else if from.is_voting {
                reach.entry(&*to.name).or_insert(Reach::Unreached);
            }
        }
        let mut survey = Self {
            agents,
            reach,
            measured,
            ..Self::default()
        };
        survey.locate_loss(is_warned);
        survey
    }

    fn locate_loss(&mut self, is_warned: impl Fn(&AgentState) -> bool) {
        let (mut all, mut areas) = (Loss::default(), BTreeMap::<Area, AreaPaths>::new());
        for &(path, [from, to]) in &self.measured {
            all.add(path);
            self.is_lossy
                .extend([(&*from.name, false), (&*to.name, false)]);
            for (near, far) in areas_of(from).into_iter().zip(areas_of(to)) {
                if near == far {
                    areas.entry(near).or_default().inner.add(path);
                    continue;
                }
                for (area, agent) in [(near, from), (far, to)] {
                    let area = areas.entry(area).or_default();
                    area.border.add(path);
                    area.agents.insert(&agent.name, agent);
                }
            }
        }
        areas.retain(|_, AreaPaths { border, agents, .. }| {
            border.normal == 0 && border.percent() >= PLACE_LOSS
                || border.lossless == 0
                    && border.percent() >= PATH_LOSS
                    && agents.values().all(|it| is_warned(it))
        });
        // A path has two ends. A normal path elsewhere shows which of them has the fault.
        let is_proven = |it: &AreaPaths| all.normal > it.inner.normal + it.border.normal;
        if areas.values().any(is_proven) {
            areas.retain(|_, it| is_proven(it));
        } else if areas.values().any(|it| it.border.paths == all.paths) {
            // One place that is on every path explains them all.
            areas.retain(|_, it| it.border.paths == all.paths);
        }
        let lossy = areas.into_values().flat_map(|it| it.agents.into_keys());
        self.is_lossy.extend(lossy.map(|it| (it, true)));
    }

    /// Records the slow resolvers. `is_warned` returns whether an agent already has a warning about DNS.
    pub(super) fn find_slow_dns(
        &mut self,
        times: &BTreeMap<String, Ms>,
        is_warned: impl Fn(&AgentState) -> bool,
    ) {
        for agent in self.agents {
            if let Some(&time) = times.get(&agent.name)
                && (time >= SLOW_DNS || time >= SLOW_DNS / 2 && is_warned(agent))
            {
                self.slow_dns.insert(&agent.name, time);
            }
        }
    }

    /// Returns whether an agent has a fault, or `None` without evidence.
    pub(super) fn has(&self, trouble: Trouble, agent: &AgentState) -> Option<bool> {
        let is_locked = self.hosts.locked.contains(&agent.name);
        let has = |faults| self.hosts.has(&agent.name, faults);
        match trouble {
            // The warning about the lock explains the silence.
            Trouble::Identity if is_locked => Some(true),
            Trouble::Silence if is_locked => None,
            Trouble::Identity if agent.is_silent() => Some(false),
            // After a restart, a missing agent takes a while to count as silent again.
            Trouble::Silence => {
                (agent.is_silent() || agent.is_connected).then_some(agent.is_silent())
            }
            Trouble::Loss => self.is_lossy.get(&*agent.name).copied(),
            Trouble::Disk => self.has_disk_failed.get(&agent.name).copied(),
            _ if agent.is_silent() => None,
            Trouble::Route => has(&[HostFault::NoIpv4, HostFault::NoIpv6]),
            Trouble::Clock => has(&[HostFault::Clock]),
            Trouble::Stalls => has(&[HostFault::Stalls]),
            Trouble::Identity => has(&[HostFault::Copied]),
            Trouble::Proxy => self.proxy_faults.get(&agent.name).map(Option::is_some),
            // A failing resolver or proxy has its own warning, which names the cause.
            Trouble::Canaries if agent.is_dns_failing.is_none() => None,
            Trouble::Canaries => Some(
                agent.fault.0 == Some(model::verdict::Fault::SelfTest)
                    && self.has(Trouble::Dns, agent) != Some(true)
                    && self.has(Trouble::Proxy, agent) != Some(true),
            ),
            Trouble::Dns if self.slow_dns.contains_key(&*agent.name) => Some(true),
            Trouble::Dns => agent.is_dns_failing,
        }
    }

    /// Returns `None` unless the agent is silent and a peer measures it.
    pub(super) fn reach(&self, agent: &AgentState) -> Option<Reach> {
        self.reach.get(&*agent.name).copied()
    }

    /// Sums the paths that have exactly `ends` of their ends among the named agents.
    pub(super) fn loss(&self, names: &BTreeSet<&str>, ends: usize) -> Loss {
        let mut loss = Loss::default();
        for (path, agents) in &self.measured {
            if agents.iter().filter(|it| names.contains(&*it.name)).count() == ends {
                loss.add(path);
            }
        }
        loss
    }
}

fn areas_of(agent: &AgentState) -> [Area; 3] {
    [
        Area::Region(agent.region.to_ascii_lowercase()),
        Area::Provider(agent.provider.to_ascii_lowercase()),
        Area::Agent(agent.name.clone()),
    ]
}
