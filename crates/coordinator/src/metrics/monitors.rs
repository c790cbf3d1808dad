//! Metrics for each monitor's probe results, region states and labels.

use std::collections::BTreeMap;

use model::{Class, Reason};

use super::MetricsDetail::{Full, Minimal, Standard};
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::status::monitor_rows::{Counters, Part};
use crate::status::monitor_states::{ProbeCounter, STATES};

const INFO: Family = Family {
    level: Minimal,
    kind: Kind::Info,
    name: "parallax_monitor",
    help: "User-defined labels of the monitor, each with the prefix label_.",
};
const PAUSED: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_paused",
    help: "1 while the monitor is paused, 0 otherwise. A paused monitor has no other series except parallax_monitor_info.",
};
const RESULTS: Family = Family {
    level: Minimal,
    kind: Kind::Counter,
    name: "parallax_probe_results",
    help: "Number of scheduled probes, by outcome and reason. The reason is empty if the outcome has none.",
};
const CONFIRMATIONS: Family = Family {
    level: Full,
    kind: Kind::Counter,
    name: "parallax_probe_confirmations",
    help: "Number of extra probes that ran to confirm a failure or recovery. They are not counted in parallax_probe_results_total.",
};
const MISSED: Family = Family {
    level: Full,
    kind: Kind::Counter,
    name: "parallax_probe_missed",
    help: "Number of scheduled probes that did not run, by reason.",
};
const REGION_STATE: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_monitor_region_state",
    help: "1 for the monitor's current state in the region, 0 for the other states.",
};
const REGIONS: Family = Family {
    level: Full,
    kind: Kind::Gauge,
    name: "parallax_monitor_regions",
    help: "Number of the monitor's regions in each state.",
};

impl Page<'_> {
    pub(super) fn monitors(&self, out: &mut dyn Sink) -> Result {
        out.begin(&INFO)?;
        let rows = self.rows(Part::Labels, INFO.level);
        for row in rows.filter(|row| self.verdict(&row.name).is_some()) {
            // Two names can map to the same label, and a series must not repeat a label.
            let labels = row.labels.iter();
            let named: BTreeMap<String, &str> = labels
                .map(|(name, value)| (model::monitor::metric_label_name(name), value.as_str()))
                .chain([("monitor".to_owned(), row.name.as_str())])
                .collect();
            let labels = named.iter().map(|(name, value)| (name.as_str(), *value));
            out.integer(&labels.collect::<Vec<_>>(), 1)?;
        }
        out.begin(&PAUSED)?;
        for (monitor, row) in &self.verdicts {
            if row.is_paused || self.reaches(monitor, Standard) {
                out.integer(&[("monitor", monitor)], row.is_paused.into())?;
            }
        }
        Ok(())
    }

    pub(super) fn results(&self, out: &mut dyn Sink) -> Result {
        self.each_region(out, &RESULTS, Part::Results, |out, labels, row| {
            let [monitor, region] = labels;
            if self.reaches(monitor.1, Standard) {
                return counters(out, labels, &row.results);
            }
            let [ok, failed, other] = merge(&row.results);
            if let Some(ok) = ok {
                out.counter(&[monitor, region, ("outcome", "ok"), ("reason", "")], &ok)?;
            }
            for (outcome, counter) in [("failed", failed), ("other", other)] {
                if let Some(counter) = counter {
                    out.counter(&[monitor, region, ("outcome", outcome)], &counter)?;
                }
            }
            Ok(())
        })
    }

    pub(super) fn other_counters(&self, out: &mut dyn Sink) -> Result {
        self.each_region(
            out,
            &CONFIRMATIONS,
            Part::Confirmations,
            |out, labels, row| counters(out, labels, &row.confirmations),
        )?;
        self.each_region(out, &MISSED, Part::Missed, |out, [monitor, region], row| {
            for &(reason, count) in &row.missed {
                let counter = ProbeCounter {
                    count,
                    since: row.since,
                    last: None,
                };
                out.counter(&[monitor, region, ("reason", reason)], &counter)?;
            }
            Ok(())
        })
    }

    pub(super) fn region_states(&self, out: &mut dyn Sink) -> Result {
        self.each_region(out, &REGION_STATE, Part::States, |out, labels, row| {
            let [monitor, region] = labels;
            STATES.iter().try_for_each(|state| {
                let labels = [monitor, region, ("state", state.as_str())];
                out.integer(&labels, (row.state == *state).into())
            })
        })?;
        self.each_monitor(out, &REGIONS, Part::States, |out, monitor| {
            STATES.iter().try_for_each(|state| {
                let regions = monitor.regions.iter();
                let count = regions.map(|row| i64::from(row.state == *state)).sum();
                out.integer(
                    &[("monitor", &monitor.name), ("state", state.as_str())],
                    count,
                )
            })
        })
    }
}

fn counters(out: &mut dyn Sink, [monitor, region]: [(&str, &str); 2], all: &Counters) -> Result {
    all.iter().try_for_each(|((outcome, reason), counter)| {
        let labels = [monitor, region, ("outcome", outcome), ("reason", reason)];
        out.counter(&labels, counter)
    })
}

/// Sums a region's counters into the three that the error budget rules distinguish: `ok` probes,
/// failures that use the budget, and other conclusive probes. The sums have no exemplars.
fn merge(results: &Counters) -> [Option<ProbeCounter>; 3] {
    let mut sums: [Option<ProbeCounter>; 3] = [None; 3];
    for ((outcome, reason), counter) in results {
        let at = match *outcome {
            "inconclusive" => continue,
            "ok" => 0,
            "failed" if !is_refusal(reason) => 1,
            _ => 2,
        };
        let sum = sums[at].get_or_insert(ProbeCounter {
            count: 0,
            since: counter.since,
            last: None,
        });
        sum.count += counter.count;
        sum.since = sum.since.min(counter.since);
    }
    sums
}

/// Returns `true` if the target refused the probe, which does not use the error budget.
fn is_refusal(reason: &str) -> bool {
    reason
        .parse()
        .is_ok_and(|reason: Reason| reason.class() == Class::Refused)
}
