//! The table of monitors, and the state of each.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use alerting::ResultHistory;
use foldhash::fast::RandomState;
use model::{Monitor, MonitorId};
use verdict::{Evaluator, Ms};

use super::interner::Interner;
use super::regressions::Regressions;
use super::work::Work;
use super::{Region, SmallMap, backlog, contract};
use crate::fleet::regions::RegionFilter;
use crate::status::summaries::Summary;

/// Maximum number of regions that are tracked for one monitor.
const MAX_REGIONS: usize = 256;

/// The state of one monitor.
#[derive(Debug)]
pub(super) struct MonitorEntry {
    pub(super) name: Arc<str>,
    pub(super) shard: u16,
    pub(super) generation: u64,
    /// A hash of the settings that decide whether a probe succeeds.
    pub(super) probe_hash: u64,
    /// Identifies the work that a probe does, once the leader has sent it.
    pub(super) work: Option<Work>,
    pub(super) is_paused: bool,
    pub(super) skips_address_checks: bool,
    /// Whether stored evidence is being replayed, during which the evaluator has no deadline.
    pub(super) is_replaying: bool,
    /// The effective probe interval, once the scheduler has set it.
    pub(super) interval: Option<Duration>,
    pub(super) labels: SmallMap<String, String>,
    pub(super) allowed_regions: RegionFilter,
    pub(super) regions: SmallMap<Arc<str>, Region>,
    pub(super) evaluator: Evaluator,
    /// The twin: a monitor that probes the same server from inside its network.
    pub(super) twin: Option<MonitorId>,
    /// Start time of the suspicion for which the twin was last asked to probe.
    pub(super) twin_asked_for: Option<Ms>,
    /// The monitor's entry in the deadline queue, or `Ms::MAX` if it has none.
    pub(super) due: Ms,
    /// Number of changes of agent health that preceded the last timed evaluation.
    pub(super) health_changes: u64,
    pub(super) contract: contract::Contract,
    pub(super) backlog: backlog::MonitorBacklog,
    /// `None` unless a probe has failed recently.
    pub(super) failures: Option<Box<crate::status::failures::Examples>>,
    pub(super) results: ResultHistory,
    pub(super) regressions: Regressions,
    /// The generation for which the verdict rests on the baselines, if it does.
    pub(super) slow_generation: Option<u64>,
    /// The summary that the table has.
    pub(super) published: Option<Summary>,
    /// The wall clock's time for the start of the published verdict. A later jump forward, as after
    /// a sleep, does not move it.
    pub(super) since_wall: Ms,
    /// The start of the verdict that was restored from the store.
    pub(super) restored_since: Ms,
}

impl MonitorEntry {
    pub(super) fn new(monitor: &Monitor, evaluator: Evaluator) -> Self {
        Self {
            name: monitor.id.as_str().into(),
            shard: monitor.id.shard(),
            generation: monitor.generation,
            probe_hash: 0,
            work: None,
            is_paused: false,
            skips_address_checks: false,
            is_replaying: false,
            interval: None,
            labels: SmallMap::default(),
            allowed_regions: RegionFilter::default(),
            regions: SmallMap::default(),
            evaluator,
            twin: None,
            twin_asked_for: None,
            due: Ms::MAX,
            health_changes: 0,
            contract: contract::Contract::default(),
            backlog: backlog::MonitorBacklog::default(),
            failures: None,
            results: ResultHistory::default(),
            regressions: Regressions::default(),
            slow_generation: None,
            published: None,
            since_wall: Ms::MAX,
            restored_since: 0,
        }
    }

    /// Returns the state of one region, which is created if necessary. Returns `None` if the
    /// monitor excludes the region or has too many regions. Evidence for such a region is still
    /// acknowledged, but is not shown.
    pub(super) fn region(
        &mut self,
        name: &str,
        names: &mut Interner<str>,
        now: Ms,
    ) -> Option<&mut Region> {
        let position = match self.regions.position(name) {
            Ok(position) => position,
            Err(position) => {
                if !self.allowed_regions.allows(name) || self.regions.len() >= MAX_REGIONS {
                    return None;
                }
                self.regions
                    .insert_at(position, names.share(name), Region::new(now));
                position
            }
        };
        Some(self.regions.at(position))
    }

    /// Returns whether all agents that reported from a region have moved to other regions. A region
    /// that the monitor names is never vacated.
    pub(super) fn is_vacated(&self, name: &str) -> bool {
        let witnesses = self.evaluator.panel().witnesses();
        let is_expected = witnesses.iter().any(|witness| witness.region == name)
            || self
                .allowed_regions
                .named()
                .iter()
                .any(|named| named == name);
        let mut agents = self
            .regions
            .get(name)
            .into_iter()
            .flat_map(Region::agents)
            .peekable();
        !is_expected
            && agents.peek().is_some()
            && agents.all(|agent| witnesses.iter().any(|witness| witness.agent == agent))
    }

    /// Returns the latest possible start of the published verdict. A time before the restored
    /// verdict comes from a clock that was behind, and follows its correction.
    pub(super) const fn latest_since(&self) -> Ms {
        if self.since_wall < self.restored_since {
            Ms::MAX
        } else {
            self.since_wall
        }
    }

    /// Deletes the region of a revoked agent, unless the monitor names it or has another agent there.
    pub(super) fn remove_region_of(&mut self, agent: &str) {
        let witnesses = self.evaluator.panel().witnesses();
        let emptied = self.regions.keys().filter(|name| {
            self.regions
                .get(*name)
                .is_some_and(|region| region.agents().any(|known| known == agent))
                && !self
                    .allowed_regions
                    .named()
                    .iter()
                    .any(|named| **named == ***name)
                && !witnesses
                    .iter()
                    .any(|witness| *witness.region == ***name && witness.agent != agent)
        });

        let emptied = Vec::from_iter(emptied.cloned());
        self.regions.retain(|name| !emptied.contains(name));
    }

    /// Deletes the latest probes, and the regions that those probes show to be vacated.
    pub(super) fn clear_last_probes(&mut self) {
        let vacated = self.regions.keys().filter(|name| self.is_vacated(name));
        let vacated = Vec::from_iter(vacated.cloned());
        self.regions.retain(|name| !vacated.contains(name));
        self.regions
            .values_mut()
            .for_each(Region::clear_last_probes);
    }

    /// Deletes the regions that `allowed` excludes, and creates those that it names.
    pub(super) fn allow_regions(
        &mut self,
        allowed: RegionFilter,
        names: &mut Interner<str>,
        now: Ms,
    ) {
        self.regions.retain(|region| allowed.allows(region));
        for name in allowed.named().iter().map(String::as_str) {
            if let Err(position) = self.regions.position(name) {
                self.regions
                    .insert_at(position, names.share(name), Region::new(now));
            }
        }
        self.allowed_regions = allowed;
    }
}

/// All monitors, with a hash index for results, and ordered indexes for passes over all or one shard.
#[derive(Debug, Default)]
pub(super) struct Monitors {
    entries: HashMap<Arc<str>, Box<MonitorEntry>, RandomState>,
    names: BTreeSet<Arc<str>>,
    shards: BTreeMap<u16, BTreeSet<Arc<str>>>,
}

impl Monitors {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn contains_key(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    pub(super) fn get(&self, name: &str) -> Option<&MonitorEntry> {
        self.entries.get(name).map(|entry| &**entry)
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut MonitorEntry> {
        self.entries.get_mut(name).map(|entry| &mut **entry)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut MonitorEntry> {
        self.entries.values_mut().map(|entry| &mut **entry)
    }

    pub(super) fn insert(&mut self, entry: MonitorEntry) {
        self.names.insert(Arc::clone(&entry.name));
        let shard = self.shards.entry(entry.shard).or_default();
        shard.insert(Arc::clone(&entry.name));
        self.entries
            .insert(Arc::clone(&entry.name), Box::new(entry));
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Box<MonitorEntry>> {
        self.names.remove(name);
        let entry = self.entries.remove(name)?;
        self.shards.entry(entry.shard).or_default().remove(name);
        Some(entry)
    }

    /// Like [`Self::after`], within one shard.
    pub(super) fn in_shard<'a>(
        &'a self,
        shard: u16,
        last: Option<&str>,
    ) -> impl Iterator<Item = &'a MonitorEntry> + use<'a> {
        let names = self
            .shards
            .get(&shard)
            .map(|names| names_after(names, last));
        names
            .into_iter()
            .flatten()
            .filter_map(|name| self.get(name))
    }

    /// Iterates in name order over the monitors after `last`, or over all if it is `None`.
    pub(super) fn after<'a>(
        &'a self,
        last: Option<&str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a MonitorEntry)> + Clone + use<'a> {
        names_after(&self.names, last).filter_map(|name| Some((name, self.get(name)?)))
    }
}

/// Iterates over the names after `last`, or over all if it is `None`.
pub(super) fn names_after<'a>(
    names: &'a BTreeSet<Arc<str>>,
    last: Option<&str>,
) -> std::collections::btree_set::Range<'a, Arc<str>> {
    let start = last.map_or(Bound::Unbounded, Bound::Excluded);
    names.range::<str, _>((start, Bound::Unbounded))
}
