//! Compares each region's latest probe with its usual one, phase by phase.

use std::collections::BTreeMap;

use api_types::{ByPhase, REGION_PHASES};

use super::phases::TITLES;
use super::{MonitorPage, StoredProbe};
use crate::format::{MISSING, Number as _};
use crate::probe::Segment;
use crate::state::{State, Tone};

/// Maximum number of regions with bars. Those with a problem come first if there are more.
pub(super) const MAX_BARS: usize = 6;

/// What is usual for one agent's probes, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct UsualProbe {
    /// The duration of a probe.
    pub total_ms: f64,
    /// The shortest duration that is slow.
    pub slow_from_ms: f64,
    /// The time in each phase.
    pub phases_ms: ByPhase<f64>,
}

/// The duration of a probe, and its parts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    pub(super) total_ms: f64,
    pub(super) phases_ms: ByPhase<f64>,
}

impl Timing {
    /// Returns the parts of a bar whose full length is `scale_ms`.
    pub(super) fn segments(&self, scale_ms: &f64) -> Vec<Segment> {
        let phases = REGION_PHASES.into_iter().zip(TITLES).zip(self.phases_ms);
        let mut parts = Vec::from_iter(phases.filter_map(|(phase, ms)| Some((phase, ms?))));

        if self.other_ms() > 0.0 {
            parts.push((("whole", "Other"), self.other_ms()));
        }
        Segment::place(&parts, &mut 0.0, *scale_ms)
    }

    /// Returns the parts of a bar that only this probe fills.
    pub(super) fn full_bar(&self) -> Vec<Segment> {
        self.segments(&self.length_ms().max(f64::EPSILON))
    }

    /// Returns the time that no phase has: downloads, further connections, and the wait after a lost packet.
    pub(super) fn other_ms(&self) -> f64 {
        (self.total_ms - self.phases_ms.iter().flatten().sum::<f64>()).max(0.0)
    }

    fn length_ms(&self) -> f64 {
        self.total_ms.max(self.phases_ms.iter().flatten().sum())
    }
}

/// One region, as its worst agent sees the server.
pub(super) struct Row<'a> {
    pub(super) region: &'a str,
    pub(super) state: State,
    /// `None` unless the latest probe succeeded.
    pub(super) now: Option<Timing>,
    pub(super) usual: Option<Timing>,
}

impl Row<'_> {
    /// Returns the label and the timing of each bar.
    pub(super) const fn bars(&self) -> [(&'static str, Option<Timing>); 2] {
        [("Now", self.now), ("Usually", self.usual)]
    }

    /// Returns the duration of the latest probe, or why it has none.
    pub(super) fn current(&self) -> State {
        match self.now {
            Some(now) => self.state.tone.named(now.total_ms.ms()),
            None => self.state.clone(),
        }
    }

    pub(super) fn usual_text(&self) -> String {
        self.usual
            .map_or_else(|| MISSING.to_owned(), |usual| usual.total_ms.ms())
    }
}

/// Returns the length of the longest bar, so that all bars share one scale.
pub(super) fn scale_ms(rows: &[Row<'_>]) -> f64 {
    let timings = rows.iter().flat_map(|row| [row.now, row.usual]).flatten();
    timings.fold(f64::EPSILON, |longest, timing| {
        longest.max(timing.length_ms())
    })
}

impl MonitorPage<'_> {
    pub(super) fn usual_probe(&self, probe: &StoredProbe) -> Option<UsualProbe> {
        let usual = &self.region_phases?.history.usual;
        usual.get(&probe.record.agent).copied()
    }

    /// Returns a row for each region with a recent probe, by name. If there are more than
    /// [`MAX_BARS`], the worst come first.
    pub(super) fn comparison(&self) -> Vec<Row<'_>> {
        if self.status.paused {
            return Vec::new();
        }

        let mut regions = BTreeMap::<&str, Row<'_>>::new();
        for probe in self.latest_probes() {
            let row = self.row(probe);
            let known = regions.get(row.region);
            if known.is_none_or(|known| severity(&row) < severity(known)) {
                regions.insert(row.region, row);
            }
        }

        let mut rows = Vec::from_iter(regions.into_values());
        if rows.len() > MAX_BARS {
            rows.sort_by_key(severity);
        }
        rows
    }

    /// Returns each agent's latest probe, unless that is too old to show the present.
    fn latest_probes(&self) -> impl Iterator<Item = &StoredProbe> {
        let probes = self.probes.unwrap_or_default();
        let max_age = (3 * probes.interval_seconds).max(120).cast_signed();
        let oldest = self.frame.now.0.as_second() - max_age;

        // A successful confirmation is shorter than the usual probe.
        let is_comparable = |probe: &&StoredProbe| {
            let is_short = probe.record.confirmation && probe.has_succeeded();
            probe.record.outcome.is_some() && !is_short && probe.record.at.0.as_second() >= oldest
        };
        let mut recent = Vec::from_iter(probes.recent.iter().filter(is_comparable));
        recent.sort_by_key(|probe| probe.record.at);

        let by_agent = recent
            .into_iter()
            .map(|probe| ((&probe.record.region, &probe.record.agent), probe));
        BTreeMap::from_iter(by_agent).into_values()
    }

    fn row<'a>(&self, probe: &'a StoredProbe) -> Row<'a> {
        Row {
            region: &probe.record.region,
            state: self.probe_state(probe),
            now: probe.timing(),
            usual: self.usual_probe(probe).map(|usual| Timing {
                total_ms: usual.total_ms,
                phases_ms: usual.phases_ms,
            }),
        }
    }
}

/// Orders rows from the worst to the best.
fn severity(row: &Row<'_>) -> (Tone, i64) {
    let ms = row.now.map_or(0.0, |now| now.total_ms);
    // A probe without a result says less than another agent's success.
    let tone = if row.state.tone == Tone::Unknown {
        Tone::Paused
    } else {
        row.state.tone
    };
    (tone, -(ms as i64))
}
