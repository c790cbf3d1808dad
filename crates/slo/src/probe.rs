//! Decides whether a probe is good, bad or excluded.

use assessment::is_own_error;
use model::{Class, Outcome};
use serde::{Deserialize, Serialize};

use crate::{Counts, MINUTE, Witness};

/// A result is late if it arrives more than this many seconds after its probe ended.
const MAX_DELAY: u64 = 30;

/// What the monitor's verdict meant for a probe when the probe started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// The verdict does not affect the probe.
    Normal,
    /// The monitor was in maintenance.
    Maintenance,
    /// The probe belongs to an outage that was marked as a false alarm.
    FalseAlarm,
    /// The verdict was `unknown` because of a mesh anomaly.
    MeshAnomaly,
    /// The agent was in the scope of a `regional` verdict.
    Regional,
    /// The probe belongs to an outage, which has its own critical incident. It spends budget but
    /// causes no alert.
    PagedOutage,
}

/// A scheduled probe.
#[derive(Debug, Clone)]
pub struct Probe {
    /// The result.
    pub outcome: Outcome,
    /// The total duration, in microseconds.
    pub duration_us: u64,
    /// The failure domains of the agent.
    pub witness: Witness,
    /// Whether the agent was eligible to vote.
    pub has_vote: bool,
    /// Whether the monitor has only one independent agent.
    pub is_single_witness: bool,
    /// The effect of the monitor's verdict.
    pub period: Period,
}

impl Probe {
    /// Returns whether a person has accounted for the probe's time, which therefore counts as observed.
    const fn is_annotated(&self) -> bool {
        matches!(self.period, Period::Maintenance | Period::FalseAlarm)
    }

    /// Returns whether the probe failed with the server's own error.
    pub(crate) const fn has_own_error(&self) -> bool {
        matches!(&self.outcome, Outcome::Failed(failure) if is_own_error(failure.reason))
    }
}

/// The settings of an SLO that decide how a probe is counted. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Criteria {
    /// A successful probe that takes longer than this many milliseconds is bad.
    pub latency_ms: Option<u64>,
    /// Whether all bad probes in the scope of a `regional` verdict count, and not only the server's own errors.
    pub include_regional: bool,
}

impl Criteria {
    /// Adds a probe with an interval of one minute to `counts`. Returns `true` if the probe is bad.
    pub fn count(self, probe: &Probe, counts: &mut Counts) -> bool {
        if let Some(cause) = self.exclusion(probe, counts) {
            *cause += 1;
            return false;
        }
        let may_alert = probe.period != Period::PagedOutage && !self.is_regional(probe);
        self.add(probe, may_alert, MINUTE, counts)
    }

    /// Returns whether a probe failed or was slow.
    fn is_bad(self, probe: &Probe) -> bool {
        let limit_us = self.latency_ms.map(|limit| limit.saturating_mul(1000));
        matches!(probe.outcome, Outcome::Failed(_))
            || limit_us.is_some_and(|limit| probe.duration_us > limit)
    }

    /// Returns whether a `regional` verdict accounts for the probe.
    fn is_regional(self, probe: &Probe) -> bool {
        probe.period == Period::Regional && !self.include_regional
    }

    /// Adds a probe that is not excluded. Returns `true` if it is bad.
    fn add(self, probe: &Probe, may_alert: bool, interval: u64, counts: &mut Counts) -> bool {
        let is_bad = self.add_to_budget(probe, 1, interval, counts);
        if !may_alert {
            counts.paged += 1;
            counts.paged_bad += u64::from(is_bad);
        } else if is_bad {
            let Witness { region, provider } = &probe.witness;
            counts.by_witness.add(region, provider, 1);
            counts.has_single_witness |= probe.is_single_witness;
        }
        is_bad
    }

    /// Adds `number` equal probes that are not excluded. Returns `true` if they are bad.
    fn add_to_budget(self, probe: &Probe, number: u64, interval: u64, counts: &mut Counts) -> bool {
        let is_bad = self.is_bad(probe);
        if matches!(probe.outcome, Outcome::Failed(_)) {
            counts.failed += number;
        } else if is_bad {
            counts.slow += number;
        } else {
            counts.good += number;
        }
        if is_bad {
            counts.weights.bad += number * interval;
        } else {
            counts.weights.good += number * interval;
        }
        is_bad
    }

    /// Marks a bad probe that was already counted as part of an outage that has paged since.
    pub fn mark_paged(self, probe: &Probe, counts: &mut Counts) {
        if self.count(probe, &mut Counts::default()) {
            counts.paged += 1;
            counts.paged_bad += 1;
            let Witness { region, provider } = &probe.witness;
            counts.by_witness.add(region, provider, -1);
        }
    }

    /// Returns the counter of the first cause that excludes the probe.
    fn exclusion<'a>(self, probe: &Probe, counts: &'a mut Counts) -> Option<&'a mut u64> {
        let class = match &probe.outcome {
            Outcome::Ok | Outcome::Degraded { .. } => None,
            Outcome::Failed(failure) => Some(failure.class()),
            Outcome::Inconclusive { .. } => Some(Class::Ours),
        };
        let excluded = &mut counts.excluded;
        if probe.period == Period::Maintenance {
            Some(&mut excluded.maintenance)
        } else if probe.period == Period::FalseAlarm {
            Some(&mut excluded.false_alarm)
        } else if class == Some(Class::Ours) {
            Some(&mut excluded.inconclusive)
        } else if class == Some(Class::Refused) {
            Some(&mut excluded.blocked)
        } else if !probe.has_vote {
            Some(&mut excluded.no_vote)
        } else if probe.period == Period::MeshAnomaly {
            Some(&mut excluded.mesh_anomaly)
        } else if self.is_regional(probe) && self.is_bad(probe) && !probe.has_own_error() {
            Some(&mut excluded.regional)
        } else {
            None
        }
    }
}

/// How a probe was counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grade {
    /// It succeeded in time.
    Good,
    /// It failed or was slow.
    Bad,
    /// It got the server's own error during a `regional` verdict. It spends budget, but it neither
    /// causes nor prolongs an alert.
    RegionalError,
    /// It shows nothing about the target.
    Excluded,
}

/// When a scheduled probe ran and was reported. Times are in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// When the probe started.
    pub at: u64,
    /// When its result reached the coordinator.
    pub received_at: u64,
    /// The time between the agent's slots for this monitor, in seconds.
    pub interval: u64,
}

impl Timing {
    /// Returns the number of slots that began while the probe ran, including its own.
    pub(crate) fn slots(self, probe: &Probe) -> u64 {
        1 + probe.duration_us / 1_000_000 / self.interval.max(1)
    }

    /// Returns whether the probe can contribute to an alert.
    pub(crate) fn may_alert(self, probe: &Probe) -> bool {
        probe.period != Period::PagedOutage && !self.is_late(probe)
    }

    /// Returns whether the result is too old to describe the present.
    const fn is_late(self, probe: &Probe) -> bool {
        self.received_at > self.at + probe.duration_us / 1_000_000 + MAX_DELAY
    }
}

/// Like [`Criteria::count`], for every slot that the probe occupied. Also records which monitor had
/// a bad probe.
///
/// An agent skips a slot while the previous probe still runs, so the slot gets that probe's result.
/// Skipped slots and late results count towards the budget but cause no alert, which needs separate
/// and current probes.
pub fn count(
    criteria: Criteria,
    monitor: &str,
    probe: &Probe,
    timing: Timing,
    counts: &mut Counts,
) -> Grade {
    let slots = timing.slots(probe);
    let length = slots * timing.interval;
    if let Some(cause) = criteria.exclusion(probe, counts) {
        *cause += 1;
        counts.excluded_skips += slots - 1;
        if probe.is_annotated() {
            counts.annotated = counts.annotated.max(length.div_ceil(MINUTE));
        }
        return Grade::Excluded;
    }
    let is_regional = criteria.is_regional(probe);
    let may_alert = timing.may_alert(probe) && !is_regional;
    let is_bad = criteria.add(probe, may_alert, timing.interval, counts);
    if is_bad && may_alert {
        counts.by_monitor.add(monitor, 1);
    }
    for _ in 1..slots {
        criteria.add(probe, false, timing.interval, counts);
    }
    counts.measured = counts.measured.max(length.div_ceil(MINUTE));
    // The next probe may take as long as this one, and one may be lost.
    let overdue_at = timing.at + 2 * length + MAX_DELAY;
    counts.fresh_until = counts.fresh_until.max(overdue_at);
    if is_regional && is_bad {
        Grade::RegionalError
    } else if is_bad {
        Grade::Bad
    } else {
        Grade::Good
    }
}

/// Like [`count`], for `number` equal slots of an hourly rollup. They cause no alert. `counts` must
/// hold only the rollup of one region, and `interval` is in seconds.
pub fn estimate(
    criteria: Criteria,
    probe: &Probe,
    number: u64,
    interval: u64,
    counts: &mut Counts,
) {
    if let Some(cause) = criteria.exclusion(probe, counts) {
        *cause += number;
    } else if criteria.add_to_budget(probe, number, interval, counts) {
        counts.paged_bad += number;
    }
    counts.measured = counts.weights.total().div_ceil(MINUTE);
    // Both kinds of minutes are marked from the start of the hour, and the measured ones take precedence.
    let annotated = (counts.excluded.maintenance + counts.excluded.false_alarm) * interval;
    if annotated > 0 {
        counts.annotated = counts.measured + annotated.div_ceil(MINUTE);
    }
    counts.is_estimated = true;
}

/// Like [`Criteria::mark_paged`], for a probe that [`count`] has counted.
pub fn mark_paged(
    criteria: Criteria,
    monitor: &str,
    probe: &Probe,
    timing: Timing,
    counts: &mut Counts,
) {
    let paged = counts.paged;
    if !timing.is_late(probe) && !criteria.is_regional(probe) {
        criteria.mark_paged(probe, counts);
    }
    if counts.paged > paged {
        counts.by_monitor.add(monitor, -1);
    }
}

/// Returns whether a verdict's scope, such as `region:eu + provider:a`, names the region or the
/// provider of `witness`. If the scope has alternatives (`or`), each of them must.
#[must_use]
pub fn is_in_scope(scope: &str, witness: &Witness) -> bool {
    let names_witness = |domain: &str| match domain.split_once(':') {
        Some(("region", name)) => name.eq_ignore_ascii_case(&witness.region),
        Some(("provider", name)) => name.eq_ignore_ascii_case(&witness.provider),
        _ => false,
    };
    let mut alternatives = scope.split(" or ");
    alternatives.all(|domains| domains.split(" + ").any(names_witness))
}
