//! Collects the counts of one scan, so that a scan that fails changes nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use model::MonitorId;
use slo::{Counts, Criteria, Grade, Level, Sample, count, mark_paged};
use store::{EntryValue, StoreError};
use verdict::Ms;

use super::recent_failures::Failure;
use super::scan::DatedProbe;
use super::{Tracked, storage};

/// The monitors that several SLOs select.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The SLOs that select each monitor, as indices into the list of a [`Tally`].
    slos: HashMap<String, Vec<usize>>,
    /// The shards of those monitors.
    pub(super) shards: BTreeSet<u16>,
}

impl Selection {
    pub(super) fn contains(&self, monitor: &str) -> bool {
        self.slos.contains_key(monitor)
    }

    fn slos_of(&self, monitor: &str) -> impl Iterator<Item = usize> {
        self.slos.get(monitor).into_iter().flatten().copied()
    }
}

/// The new counts of several SLOs.
#[derive(Debug, Default)]
pub(super) struct Tally(Vec<NewCounts>);

#[derive(Debug)]
struct NewCounts {
    slo: String,
    criteria: Criteria,
    monitors: Arc<[String]>,
    /// By the start of the minute, in seconds since the Unix epoch.
    minutes: BTreeMap<u64, Counts>,
    /// The start and the grade of each probe of the monitors that have an alert.
    alerting: BTreeMap<String, Vec<Sample>>,
    /// The counted failures that a later verdict may show to be regional, with their monitors.
    failures: Vec<(String, Failure)>,
    /// Those that have led to an outage.
    paged: Vec<(String, Failure)>,
}

impl NewCounts {
    fn minute(&mut self, at: Ms) -> &mut Counts {
        let start = Level::Minute.start(at / 1000);
        self.minutes.entry(start).or_default()
    }
}

impl Tally {
    pub(super) fn new<'a>(slos: impl Iterator<Item = (&'a String, &'a Tracked)>) -> Self {
        let empty = slos.map(|(name, slo)| NewCounts {
            slo: name.clone(),
            criteria: slo.head.rules.criteria,
            monitors: Arc::clone(&slo.monitors),
            minutes: BTreeMap::new(),
            alerting: (slo.pager.open().into_keys())
                .map(|monitor| (monitor, Vec::new()))
                .collect(),
            failures: Vec::new(),
            paged: Vec::new(),
        });
        Self(empty.collect())
    }

    /// Builds the selection outside the runtime's workers, because it can have every monitor.
    pub(super) async fn selection(&self) -> Result<Arc<Selection>, StoreError> {
        let lists: Vec<_> = self.0.iter().map(|slo| Arc::clone(&slo.monitors)).collect();
        let build = tokio::task::spawn_blocking(move || {
            let mut slos: HashMap<String, Vec<usize>> = HashMap::new();
            for (index, monitors) in lists.iter().enumerate() {
                for monitor in monitors.iter() {
                    slos.entry(monitor.clone()).or_default().push(index);
                }
            }
            let ids = slos.keys().filter_map(|it| it.parse::<MonitorId>().ok());
            let shards = ids.map(|id| id.shard()).collect();
            Arc::new(Selection { slos, shards })
        });
        build.await.map_err(StoreError::permanent)
    }

    /// Counts a probe in every SLO that selects its monitor, and whose name `is_wanted`. Returns
    /// whether it is bad in any.
    pub(super) fn count(
        &mut self,
        selection: &Selection,
        dated: &DatedProbe,
        is_wanted: impl Fn(&str) -> bool,
    ) -> bool {
        let mut is_bad = false;
        for index in selection.slos_of(&dated.monitor) {
            let slo = &mut self.0[index];
            if !is_wanted(&slo.slo) {
                continue;
            }
            let criteria = slo.criteria;
            let counts = slo.minute(dated.at);
            let probe = dated.judged_by(criteria);
            let grade = count(criteria, &dated.monitor, &probe, dated.timing, counts);
            if let Some(probes) = slo.alerting.get_mut(&dated.monitor) {
                probes.push(Sample::new(&probe, dated.timing, grade));
            }
            if grade == Grade::Bad && dated.may_be_regional && !criteria.include_regional {
                slo.failures
                    .push((dated.monitor.clone(), Failure::of(dated)));
            }
            is_bad |= grade == Grade::Bad;
        }
        is_bad
    }

    /// Marks a probe that was counted earlier as part of an outage.
    pub(super) fn mark_paged(&mut self, selection: &Selection, dated: &DatedProbe) {
        for index in selection.slos_of(&dated.monitor) {
            let slo = &mut self.0[index];
            let criteria = slo.criteria;
            let counts = slo.minute(dated.at);
            mark_paged(
                criteria,
                &dated.monitor,
                &dated.judged_by(criteria),
                dated.timing,
                counts,
            );
            slo.paged.push((dated.monitor.clone(), Failure::of(dated)));
        }
    }

    /// Adds the counts to the SLOs. Returns the writes that store the changes.
    pub(super) fn apply(self, slos: &mut BTreeMap<String, Tracked>) -> Vec<EntryValue> {
        let mut writes = Vec::new();
        for new in self.0.into_iter().filter(|new| !new.minutes.is_empty()) {
            let Some(slo) = slos.get_mut(&new.slo) else {
                continue;
            };
            for (monitor, failure) in new.failures {
                slo.failures.add(monitor, failure);
            }
            // The marks of an outage apply to counted failures, so these are restored first.
            let mut changed = BTreeSet::new();
            for (monitor, failure) in &new.paged {
                changed.extend(slo.failures.confirm(monitor, failure, &mut slo.series));
            }
            for (start, counts) in &new.minutes {
                changed.extend(slo.series.add(*start, counts));
            }
            changed.extend(slo.series.evict());
            let store = |key| storage::bucket(&new.slo, key, slo.series.bucket(key));
            writes.extend(changed.into_iter().map(store));
            for (monitor, mut probes) in new.alerting {
                probes.sort_by_key(|sample| sample.at);
                for sample in probes {
                    slo.pager.handle_probe(&monitor, sample);
                }
            }
        }
        writes
    }
}
