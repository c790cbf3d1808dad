//! Single probes: the strip of recent probes by region, and the list.

use std::collections::BTreeMap;

use api_types::evidence::{EvidenceRecord, PhaseTiming};
use api_types::{ByPhase, Time};
use model::{Outcome, failure, phrase};

use super::comparison::Timing;
use super::{MonitorPage, PHASES, phase_group};
use crate::format::{Moment as _, Number as _, Text as _};
use crate::probe::Segment;
use crate::state::{State, Stateful as _, Tone};

/// Number of intervals in the strip.
pub const STRIP_INTERVALS: u32 = 60;
/// Maximum number of regions in the strip. Those with a problem come first if there are more.
const MAX_STRIP_REGIONS: usize = 16;

/// A stored probe, or a slot in which no probe ran.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredProbe {
    /// Identifies the probe in the parameters `probe` and `until`.
    pub key: String,
    /// What the evidence API returns for it.
    pub record: EvidenceRecord,
    /// The status of the failing response.
    pub http_status: Option<u16>,
    /// The address to which the agent connected. Empty if unknown.
    pub address: String,
    /// The tool whose call failed. Empty if none did.
    pub tool: String,
    /// The time in each phase, in microseconds.
    pub phases_us: ByPhase<u64>,
}

/// The probes on a monitor's page.
#[derive(Debug, Clone, Copy, Default)]
pub struct Probes<'a> {
    /// The probes of the last [`STRIP_INTERVALS`] intervals, in any order.
    pub recent: &'a [StoredProbe],
    /// The monitor's effective interval.
    pub interval_seconds: u64,
    /// One page of the list, newest first.
    pub listed: &'a [StoredProbe],
    /// Whether the list has only probes that were not OK.
    pub only_failures: bool,
    /// The `until` parameter of this page. Empty on the first.
    pub until: &'a str,
    /// The key of the probe that starts expanded.
    pub expanded: &'a str,
    /// The `until` parameter of the next page, and the time back to which the list has searched.
    pub older: Option<(&'a str, Time)>,
    /// How long single probes are stored.
    pub retention_hours: u32,
}

/// One region of the strip.
pub(super) struct StripRow<'a> {
    pub(super) region: &'a str,
    /// The worst probe of each interval, from the first one with a probe.
    pub(super) cells: Vec<Option<&'a StoredProbe>>,
    pub(super) latest: &'a StoredProbe,
    pub(super) summary: String,
}

impl StoredProbe {
    /// Returns whether the probe ran and was not OK.
    #[must_use]
    pub fn is_failure(&self) -> bool {
        let outcome = self.record.outcome.as_ref();
        outcome.is_some_and(|outcome| *outcome != Outcome::Ok)
    }

    /// Returns whether the probe reached its end, so that its duration counts as latency.
    pub(super) fn has_succeeded(&self) -> bool {
        let outcome = self
            .record
            .outcome
            .as_ref()
            .and_then(|outcome| outcome.known());
        matches!(outcome, Some(Outcome::Ok | Outcome::Degraded { .. }))
    }

    fn state(&self) -> State {
        let outcome = self.record.outcome.as_ref();
        outcome.map_or_else(|| Tone::Unknown.named("Missed"), |outcome| outcome.shown())
    }

    /// Returns what went wrong, or an empty string.
    pub(super) fn problem(&self) -> String {
        match self.record.outcome.as_ref().and_then(|it| it.known()) {
            Some(Outcome::Failed(it)) => failure(it.reason, self.http_status, Some(it.step)),
            Some(Outcome::Inconclusive { reason }) => phrase(*reason, self.http_status),
            Some(Outcome::Degraded { checks }) => {
                let checks: Vec<_> = checks.iter().map(ToString::to_string).collect();
                format!("fails {}", checks.join(", ").cut(120))
            }
            Some(Outcome::Ok) | None => missed(self.record.missed.as_deref()).to_owned(),
        }
    }

    /// Returns the tooltip of the probe's cell in the strip.
    pub(super) fn title(&self, state: &State, now: &Time) -> String {
        let detail = match self.problem() {
            problem if problem.is_empty() => self.record.total_ms.ms(),
            problem => problem,
        };
        let age = self.record.at.until(now);
        format!("{}: {detail}, {age} ago", state.word)
    }

    /// Returns the duration of a probe that succeeded, and its parts.
    pub(super) fn timing(&self) -> Option<Timing> {
        Some(Timing {
            total_ms: self.record.total_ms.filter(|_| self.has_succeeded())?,
            phases_ms: self.phases_us.map(|us| Some(us? as f64 / 1000.0)),
        })
    }

    /// Returns the name, duration and phases of each step.
    pub(super) fn waterfall(&self) -> Vec<(String, f64, Vec<Segment>)> {
        let phases = &self.record.phases;
        let total: f64 = phases.iter().map(|timing| timing.ms).sum();
        // A step that is repeated, such as a tool call, starts its phases again.
        let is_same_step = |a: &PhaseTiming, b: &PhaseTiming| {
            a.step == b.step && a.phase.known() < b.phase.known()
        };
        let mut elapsed = 0.0;
        let steps = phases.chunk_by(is_same_step).map(|step| {
            let parts = step.iter().filter_map(|timing| {
                Some((PHASES[phase_group(*timing.phase.known()?)], timing.ms))
            });
            let segments = Segment::place(&Vec::from_iter(parts), &mut elapsed, total);
            let ms = step.iter().map(|timing| timing.ms).sum();
            (step[0].step.to_string(), ms, segments)
        });
        steps.collect()
    }
}

fn missed(code: Option<&str>) -> &str {
    match code {
        Some("overrun") => "the previous probe was still running",
        Some("busy") => "the agent had no capacity",
        Some("absent") => "the agent was not running",
        Some("held") => "the server had asked for a pause",
        other => other.unwrap_or_default(),
    }
}

/// Arranges probes by region and interval. The last cell is the interval that contains `now`.
fn strip(
    probes: &[StoredProbe],
    interval_seconds: u64,
    now: Time,
    is_slow: impl Fn(&StoredProbe) -> bool,
) -> Vec<StripRow<'_>> {
    let interval = |at: Time| at.0.as_second() / interval_seconds.max(1).cast_signed();
    let mut regions = BTreeMap::<&str, Vec<&StoredProbe>>::new();
    for probe in probes {
        regions.entry(&probe.record.region).or_default().push(probe);
    }
    let rows = regions.into_iter().filter_map(|(region, mut probes)| {
        let age = |probe: &StoredProbe| (interval(now) - interval(probe.record.at)).max(0) as usize;
        probes.retain(|probe| age(probe) < STRIP_INTERVALS as usize);
        probes.sort_by_key(|probe| probe.record.at);
        let mut cells = vec![None::<&StoredProbe>; age(probes.first()?) + 1];
        // A missed slot is shown only if no other agent of the region probed.
        let rank = |probe: &StoredProbe| {
            let is_missed = probe.record.outcome.is_none();
            (
                is_missed,
                probe.state().tone != Tone::Down,
                !is_slow(probe),
                probe.state().tone,
            )
        };
        for probe in &probes {
            let cell = &mut cells[age(probe)];
            if cell.is_none_or(|other| rank(probe) <= rank(other)) {
                *cell = Some(probe);
            }
        }
        cells.reverse();
        // Like probe success, these counts omit confirmations, which run because of a failure.
        let ran = probes
            .iter()
            .filter(|it| it.record.outcome.is_some() && !it.record.confirmation);
        let ok = ran.clone().filter(|it| !it.is_failure()).count();
        let slow = match ran.clone().filter(|probe| is_slow(probe)).count() {
            0 => String::new(),
            count => format!(", {} slow", count.grouped()),
        };
        Some(StripRow {
            region,
            cells,
            latest: probes.last()?,
            summary: format!("{} of {} OK{slow}", ok.grouped(), ran.count().grouped()),
        })
    });
    let mut rows: Vec<_> = rows.collect();
    if rows.len() > MAX_STRIP_REGIONS {
        rows.sort_by_key(|row| {
            !row.cells
                .iter()
                .flatten()
                .any(|probe| probe.is_failure() || is_slow(probe))
        });
        rows.truncate(MAX_STRIP_REGIONS);
    }
    rows
}

impl MonitorPage<'_> {
    pub(super) fn strip(&self) -> Vec<StripRow<'_>> {
        let probes = self.probes.unwrap_or_default();
        let is_slow = |probe: &StoredProbe| self.is_slow(probe);
        strip(
            probes.recent,
            probes.interval_seconds,
            self.frame.now,
            is_slow,
        )
    }

    /// Returns whether a probe succeeded, but is slow by what is usual for its agent now.
    pub(super) fn is_slow(&self, probe: &StoredProbe) -> bool {
        let limit = self.usual_probe(probe).map(|usual| usual.slow_from_ms);
        let took = probe.record.total_ms.filter(|_| probe.has_succeeded());
        took.zip(limit).is_some_and(|(took, limit)| took >= limit)
    }

    /// Returns the state of a probe. What is usual now says nothing about one from before the strip.
    pub(super) fn probe_state(&self, probe: &StoredProbe) -> State {
        let interval = self.probes.unwrap_or_default().interval_seconds;
        let age = self.frame.now.0.duration_since(probe.record.at.0).as_secs();
        let is_recent = age <= (interval * u64::from(STRIP_INTERVALS)).cast_signed();

        if is_recent && self.is_slow(probe) {
            Tone::Degraded.named("Slow")
        } else {
            probe.state()
        }
    }

    /// Returns the URL of a list of probes in the page's period.
    pub(super) fn list_url(&self, only_failures: bool, until: &str) -> String {
        let filter = if only_failures {
            "&probes=failures"
        } else {
            "&tab=probes"
        };
        let name = if until.is_empty() { "" } else { "&until=" };
        let (path, period) = (self.path(), self.period.query());
        format!("{path}?{period}{filter}{name}{until}#probes")
    }

    /// Returns the URL of another page of the same list.
    pub(super) fn page_url(&self, until: &str) -> String {
        self.list_url(self.probes.is_some_and(|it| it.only_failures), until)
    }

    /// Returns the URL that opens a recent probe. It may be outside a fixed period.
    pub(super) fn probe_url(&self, probe: &StoredProbe) -> String {
        let period = Some(self.period).filter(|it| it.is_rolling() && !it.is_named("1h"));
        let period = period.map(|it| it.query() + "&").unwrap_or_default();
        format!("{}?{period}probe={}#probes", self.path(), probe.key)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn probe(region: &str, second: u64, kind: &str) -> StoredProbe {
        let at = Time::from_unix_ms(second * 1000);
        let outcome = match kind {
            "missed" => json!(null),
            _ => json!({ "kind": kind, "step": "ping", "phase": "wait", "reason": "server_5xx" }),
        };
        let record = json!({
            "at": at, "received_at": at, "agent": "a", "region": region, "provider": "p",
            "slot": 1, "confirmation": false, "outcome": outcome, "phases": [],
        });
        StoredProbe {
            key: second.to_string(),
            record: serde_json::from_value(record).unwrap(),
            http_status: Some(500),
            address: String::new(),
            tool: String::new(),
            phases_us: ByPhase::default(),
        }
    }

    #[test]
    fn slow_probe_outranks_a_success_but_not_a_failure() {
        let probes = [(5980, "ok"), (5981, "ok"), (5990, "ok"), (5991, "failed")];
        let probes = probes.map(|(second, kind)| probe("eu", second, kind));
        let is_slow = |probe: &StoredProbe| probe.key.ends_with('0');

        let rows = strip(&probes, 10, Time::from_unix_ms(5_995_000), is_slow);
        let keys = rows[0].cells.iter().flatten().map(|probe| &probe.key);
        assert_eq!(Vec::from_iter(keys), ["5980", "5991"]);
        assert_eq!(rows[0].summary, "3 of 4 OK, 2 slow");
    }

    #[test]
    fn strip_has_the_worst_probe_of_each_interval_and_shows_gaps() {
        let mut confirmation = probe("eu", 5962, "failed");
        confirmation.record.confirmation = true;
        let probes = [
            probe("eu", 1000, "ok"),
            confirmation,
            probe("eu", 5960, "ok"),
            probe("eu", 5963, "failed"),
            probe("eu", 5967, "ok"),
            probe("eu", 5981, "ok"),
            probe("eu", 5985, "missed"),
            probe("us", 6004, "missed"),
            probe("ap", 1000, "failed"),
        ];
        let rows = strip(&probes, 10, Time::from_unix_ms(6_005_000), |_| false);
        let drawn = rows.iter().map(|row| {
            let keys = row.cells.iter().map(|it| it.map_or("-", |it| &it.key));
            format!(
                "{}: {}; {}",
                row.region,
                Vec::from_iter(keys).join(" "),
                row.summary
            )
        });
        let expected = ["eu: 5963 - 5981 - -; 3 of 4 OK", "us: 6004; 0 of 0 OK"];
        assert_eq!(Vec::from_iter(drawn), expected);
    }
}
