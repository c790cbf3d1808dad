//! Divides a monitor's time by phase, and its failures by reason.

use model::{Phase, Step};

use super::MonitorPage;
use crate::format::ratio;
use crate::state::{State, Tone};

/// The CSS class and name of each group of phases, in the order in which they run. The phases
/// of a request alone do not separate the network's time from the server's.
pub(crate) const PHASES: [(&str, &str); 4] = [
    ("dns", "DNS"),
    ("connect", "Connect"),
    ("tls", "TLS"),
    ("server", "Network and server"),
];

/// Returns the index of a phase's group in [`PHASES`].
pub(crate) const fn phase_group(phase: Phase) -> usize {
    match phase {
        Phase::Dns => 0,
        Phase::Connect => 1,
        Phase::Tls => 2,
        Phase::Send | Phase::Wait | Phase::Receive => 3,
    }
}

/// The time that an average probe spends in one group of phases.
pub(super) struct PhaseShare {
    pub(super) name: &'static str,
    pub(super) mean_ms: f64,
    pub(super) share: f64,
}

/// The probes that had one outcome and reason.
pub(super) struct ReasonShare<'a> {
    pub(super) outcome: State,
    pub(super) reason: &'a str,
    pub(super) count: u64,
    /// The share of all scheduled probes.
    pub(super) share: Option<f64>,
    /// The count relative to the most frequent reason.
    pub(super) relative: Option<f64>,
}

impl MonitorPage<'_> {
    /// Returns the mean time per probe in each group. Means add up, unlike percentiles.
    pub(super) fn phases(&self) -> Vec<PhaseShare> {
        let total = &self.history.total;
        let mut sums = [0.0; PHASES.len()];
        // The time to obtain a token is not attributed to the target.
        for part in total
            .phases
            .iter()
            .filter(|part| part.step != Step::Authorize)
        {
            if let Some(phase) = part.phase.known() {
                sums[phase_group(*phase)] += part.latency.mean_ms * part.latency.samples as f64;
            }
        }
        let all: f64 = sums.iter().sum();
        let Some(latency) = total.latency.as_ref().filter(|_| all > 0.0) else {
            return Vec::new();
        };
        let shares = PHASES
            .into_iter()
            .zip(sums)
            .map(|((_, name), sum)| PhaseShare {
                name,
                mean_ms: latency.mean_ms * sum / all,
                share: sum / all,
            });
        shares.collect()
    }

    /// Returns the eight most frequent results other than `ok`.
    pub(super) fn reasons(&self) -> Vec<ReasonShare<'_>> {
        let results = &self.history.total.results;
        let all = results.iter().map(|result| result.count).sum();
        let mut problems: Vec<_> = results
            .iter()
            .filter(|result| result.outcome != "ok")
            .collect();
        problems.sort_by_key(|result| std::cmp::Reverse(result.count));
        let shares = problems.iter().take(8).map(|result| ReasonShare {
            outcome: match result.outcome.as_str() {
                "failed" => Tone::Down.named("Failed"),
                "degraded" => Tone::Degraded.named("Degraded"),
                "missed" => Tone::Unknown.named("Missed"),
                _ => Tone::Unknown.named("Inconclusive"),
            },
            reason: result.reason.as_deref().unwrap_or_default(),
            count: result.count,
            share: ratio(result.count, all),
            relative: ratio(result.count, problems[0].count),
        });
        shares.collect()
    }
}
