//! The key figures of a monitor.

use api_types::slos::SloStatus;
use api_types::{Time, observed_words};

use super::MonitorPage;
use crate::charts::Histogram;
use crate::format::{Moment as _, Number as _};
use crate::slos::has_too_few_probes;
use crate::state::{State, Tone};

/// The share of time without an outage, as a status page counts it.
#[derive(Debug, Clone, Copy)]
pub struct Uptime {
    /// In the page's period. `None` if the state was never known.
    pub percent: Option<f64>,
    /// The share of that period in which the state is known.
    pub observed_percent: f64,
    /// In the last 30 days, if nearly all of them were observed.
    pub month_percent: Option<f64>,
}

impl MonitorPage<'_> {
    /// Returns the uptime in the page's period, and the line below it.
    pub(super) fn uptime_figure(&self) -> Option<(String, String)> {
        let uptime = self.uptime?;
        let shown = |percent: Option<f64>| percent.map(|percent| percent / 100.0).probe_success();

        let mut notes = vec![self.period.words()];
        if uptime.observed_percent < 99.0 {
            notes.push(observed_words(uptime.observed_percent));
        }
        if !self.period.is_named("30d") && uptime.month_percent.is_some() {
            notes.push(format!("{} in 30d", shown(uptime.month_percent)));
        }
        Some((shown(uptime.percent), notes.join(", ")))
    }
}

impl MonitorPage<'_> {
    /// Returns p50, p95 and p99 over the whole range.
    pub(super) fn percentiles(&self) -> [String; 3] {
        let all = Histogram::merged(self.histograms);
        [50, 95, 99].map(|percent| all.percentile(percent).ms())
    }

    pub(super) fn probe_count(&self) -> u64 {
        let results = self.history.total.results.iter();
        results
            .filter(|count| count.outcome != "missed")
            .map(|count| count.count)
            .sum()
    }

    /// Returns the number of refused probes, if there are any. Not all of them lower the probe success.
    pub(super) fn refused_count(&self) -> Option<u64> {
        let refused = self.history.total.results.iter().filter(|count| {
            let reason = count
                .reason
                .as_ref()
                .and_then(|code| code.parse::<model::Reason>().ok());
            count.outcome != "missed"
                && reason.is_some_and(|reason| reason.class() == model::Class::Refused)
        });
        Some(refused.map(|count| count.count).sum()).filter(|sum| *sum > 0)
    }

    /// Returns the SLO with the least budget left, preferably among those with enough probes.
    pub(super) fn tightest_slo(&self) -> Option<&SloStatus> {
        let left = |slo: &SloStatus| slo.figures.budget_remaining.unwrap_or(f64::INFINITY);
        self.slos.iter().min_by(|a, b| {
            let by_sample = has_too_few_probes(a).cmp(&has_too_few_probes(b));
            by_sample.then(left(a).total_cmp(&left(b)))
        })
    }

    /// Returns the earliest expiry of a server certificate, and the time that is left.
    pub(super) fn certificate(&self) -> Option<(Time, State)> {
        let regions = self.status.regions.iter();
        let expiry = regions
            .filter_map(|region| region.certificate_ends_at)
            .min()?;
        let state = match expiry.0.as_second() - self.frame.now.0.as_second() {
            ..=0 => Tone::Down.named("Expired"),
            1..604_800 => Tone::Warn.named(self.frame.now.until(&expiry)),
            seconds => Tone::Up.named((seconds / 86_400).of("day")),
        };
        Some((expiry, state))
    }
}
