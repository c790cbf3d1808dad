//! Finds the release that a deploy replaces, if it is not the accepted one, and measures its faults.

use std::collections::BTreeSet;

use model::WidgetState;
use model::monitor::GateSpec;

use super::Usual;
use super::plan::Plan;
use super::samples::{Sample, Samples};
use crate::Ms;
use crate::agent::slow_limit;
use crate::statistics::{Count, Shares};
use crate::tracking::handover::{Fault, Predecessor};
use crate::tracking::queue::QueuedResult;

/// The versions that have answered since the baseline, and their probes.
#[derive(Debug, Clone)]
pub(in crate::tracking) struct Replaced {
    /// It has no faults yet, because they depend on the gate's rules.
    predecessor: Predecessor,
    probes: Vec<Sample>,
}

impl Replaced {
    /// `gap` has the probes since `from`, which is the end of the `accepted` release.
    pub(super) fn find(
        plan: &Plan,
        from: Ms,
        accepted: Option<&Samples>,
        mut gap: Samples,
    ) -> Option<Self> {
        gap.probes.retain(|probe| probe.started < plan.own_start);
        let names = plan.earlier_names.iter().filter(|(end, _)| *end > from);
        let names = BTreeSet::from_iter(names.flat_map(|(_, names)| names));
        let accepted_versions = accepted.map(Samples::versions).unwrap_or_default();

        // Without an accepted version to compare with, only a name shows that the version ever changes.
        let mut versions = gap.versions();
        versions.retain(|version| {
            !accepted_versions.contains(version)
                && !plan.own_names.contains(version)
                && (!accepted_versions.is_empty() || names.contains(version))
        });
        let is_replaced = |probe: &Sample| {
            probe
                .version
                .as_ref()
                .is_some_and(|version| versions.contains(version))
        };
        let first = gap.probes.iter().position(is_replaced)?;
        let last = gap.probes.iter().rposition(is_replaced)?;

        let mut named = versions.clone();
        named.retain(|version| names.contains(version) && !plan.own_names.is_empty());
        let mut bystanders = accepted_versions;
        bystanders.retain(|version| !plan.is_return && !plan.own_names.contains(version));
        Some(Self {
            predecessor: Predecessor::new(versions, named, bystanders),
            probes: gap.probes.drain(first..=last).collect(),
        })
    }

    /// Returns the release with the faults that it has by the gate's rules.
    pub(in crate::tracking) fn judge(self, usual: &Usual, rules: &GateSpec) -> Predecessor {
        let (mut failed, mut slow) = (Count::default(), Count::default());
        for probe in &self.probes {
            let has_new_harm = probe.harms.iter().any(|check| !usual.harms.contains(check));
            if !matches!(probe.result, QueuedResult::Uncounted) {
                failed.add(probe.duration().is_none() || has_new_harm);
            }

            let limit = slow_limit(usual.p95s.get(&probe.agent).copied(), rules);
            if let Some((took, limit)) = probe.duration().zip(limit) {
                slow.add(took > limit);
            }
        }

        let exceeds = |count: Count, acceptable: f64| count.bad > 1 && count.share() > acceptable;
        let reports = self
            .probes
            .iter()
            .filter_map(|probe| probe.widgets.as_ref());
        let mut widgets = reports.flat_map(|(_, report)| &report.items);
        let found = [
            (
                Fault::Errors,
                exceeds(failed, rules.error_rate.unwrap_or_default().acceptable),
            ),
            (Fault::Slowness, exceeds(slow, Shares::SLOW.acceptable)),
            (
                Fault::Widgets,
                widgets.any(|widget| widget.state == WidgetState::Broken),
            ),
        ];
        let faults = found
            .into_iter()
            .filter_map(|(fault, is_found)| is_found.then_some(fault));
        self.predecessor.with_faults(faults.collect())
    }
}
