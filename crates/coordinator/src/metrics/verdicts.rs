//! Metrics for the verdict of each monitor.

use model::verdict::Verdict;

use super::MetricsDetail::{self, Full, Minimal, Standard};
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::status::monitor_rows::VerdictRow;

const STATE: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_state",
    help: "1 for the monitor's current verdict, 0 for the other verdicts.",
};
const REASON: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_reason",
    help: "Always 1. The label is the most common failure reason of the monitor's current verdict, or why it is degraded or unknown. It is empty if the verdict has no reason.",
};
const PLACE: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_fault_place",
    help: "Always 1. The label names the regions, providers or agents from which the monitor fails, is slow or loses packets. Present only while a fault affects some of its agents.",
};
const NETWORK_FINDING: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_network_finding",
    help: "Always 1. One series for each open network finding of the monitor, whatever its verdict is. The place names regions, providers or agents, or is everywhere.",
};
const FAILING_SHARE: Family = Family {
    level: Minimal,
    kind: Kind::Gauge,
    name: "parallax_monitor_failing_ratio",
    help: "The share of the latest probes that failed, including confirmations. Present only while the monitor's verdict is about a server that fails some of its probes.",
};

type Gauge = (
    MetricsDetail,
    &'static str,
    &'static str,
    fn(&VerdictRow) -> i64,
);

const GAUGES: [Gauge; 6] = [
    (
        Minimal,
        "parallax_monitor_weak_evidence",
        "1 while the monitor has an outage that no quorum or no full self-test has confirmed, 0 otherwise.",
        |row| row.is_weak_outage.into(),
    ),
    (
        Minimal,
        "parallax_monitor_tool_outage",
        "1 while the monitor's outage affects only a tool and the rest of the server works, 0 otherwise.",
        |row| row.is_tool_outage.into(),
    ),
    (
        Full,
        "parallax_monitor_suspected",
        "1 while a failure of the monitor is suspected but not yet confirmed, 0 otherwise.",
        |row| row.suspecting.is_some().into(),
    ),
    (
        Full,
        "parallax_monitor_suspected_witnesses",
        "Number of independent witnesses that see a suspected failure. A suspicion has not reached the quorum and does not page.",
        |row| row.suspecting.unwrap_or_default().into(),
    ),
    (
        Standard,
        "parallax_monitor_independent_witnesses",
        "Number of the monitor's agents that differ from each other in both region and provider.",
        |row| row.independent.into(),
    ),
    (
        Full,
        "parallax_monitor_quorum",
        "Number of independent witnesses that must see a failure for the verdict to be outage.",
        |row| row.quorum.into(),
    ),
];

impl Page<'_> {
    /// The minimal level omits the series whose value is 0, and empty reasons.
    pub(super) fn verdicts(&self, out: &mut dyn Sink) -> Result {
        let active = |level| {
            let all = self.verdicts.iter();
            let all = all.take_while(move |(monitor, _)| self.reaches(monitor, level));
            let active = all.filter(|(_, row)| !row.is_paused);
            active.map(|(name, row)| {
                (
                    ("monitor", name.as_str()),
                    row,
                    self.reaches(name, Standard),
                )
            })
        };
        out.begin(&STATE)?;
        for (monitor, row, has_zeros) in active(STATE.level) {
            for verdict in Verdict::ALL {
                let is_current = row.verdict == *verdict;
                if is_current || has_zeros {
                    out.integer(&[monitor, ("state", verdict.as_str())], is_current.into())?;
                }
            }
        }
        out.begin(&REASON)?;
        for (monitor, row, has_zeros) in active(REASON.level) {
            if let Some(reason) = row.reason.as_deref().or(has_zeros.then_some("")) {
                out.integer(&[monitor, ("reason", reason)], 1)?;
            }
        }
        out.begin(&PLACE)?;
        for (monitor, row, _) in active(PLACE.level) {
            if let Some(place) = &row.place {
                out.integer(&[monitor, ("place", place)], 1)?;
            }
        }
        out.begin(&NETWORK_FINDING)?;
        for (monitor, row, _) in active(NETWORK_FINDING.level) {
            for (symptom, place) in &row.network_findings {
                out.integer(
                    &[monitor, ("symptom", symptom.as_str()), ("place", place)],
                    1,
                )?;
            }
        }
        out.begin(&FAILING_SHARE)?;
        for (monitor, row, _) in active(FAILING_SHARE.level) {
            if let Some(share) = row.failing_share {
                out.float(&[monitor], share)?;
            }
        }
        for (level, name, help, value) in GAUGES {
            let family = Family {
                level,
                kind: Kind::Gauge,
                name,
                help,
            };
            self.family(out, &family, |out| {
                let rows = active(level);
                let mut rows = rows.filter(|(_, row, has_zeros)| *has_zeros || value(row) != 0);
                rows.try_for_each(|(monitor, row, _)| out.integer(&[monitor], value(row)))
            })?;
        }
        Ok(())
    }
}
