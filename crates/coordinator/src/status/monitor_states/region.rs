//! One region of one monitor: its counters, latencies and each agent's latest probe.

use std::collections::BTreeSet;
use std::time::Instant;

use api_types::ByPhase;
use model::report::Cryptography;
use model::{Outcome, Phase, RegionState, Step};
use rpc::v1;
use verdict::Ms;
use window::{Buckets, Latencies, Samples};

use super::counters::{Exemplars, ProbeCounter, ProbeExemplar};
use super::probes::{LastProbe, Probes};
use super::recent::{Percentiles, PhaseStatistic, Recent};
use super::{SmallMap, reason_label};
use crate::base::latencies::{
    Measured, ParsedWindow, connection_times, has_latency, has_only_connection_times,
};

/// Probe counts by outcome and reason.
pub(crate) type Results = SmallMap<(&'static str, &'static str), ProbeCounter>;

/// The counters and latest probes of one region of one monitor.
#[derive(Debug, Default)]
pub(crate) struct Region {
    /// When counting started, in milliseconds on the coordinator's clock.
    since: Ms,
    pub(super) probes: Probes,
    results: Results,
    confirmations: Results,
    missed: SmallMap<&'static str, u64>,
    duration: Buckets,
    phases: SmallMap<(Step, Phase), Buckets>,
    exemplars: Exemplars,
    recent: Recent,
}

/// A snapshot of one region, for the API.
#[derive(Debug, Clone)]
pub(crate) struct RegionView {
    pub(crate) name: String,
    pub(crate) state: RegionState,
    /// The failure reason, or the reason why the state is unknown.
    pub(crate) reason: Option<&'static str>,
    pub(crate) since: Option<Ms>,
    pub(crate) last_probe_at: Option<jiff::Timestamp>,
    pub(crate) percentiles: Option<Percentiles>,
    pub(crate) certificate_expires_at: Option<jiff::Timestamp>,
    pub(crate) cryptography: BTreeSet<Cryptography>,
    pub(crate) last_probes: Vec<(String, LastProbe)>,
}

impl Region {
    /// Creates a region whose counters start at `now`.
    pub(crate) fn new(now: Ms) -> Self {
        Self {
            since: now,
            ..Self::default()
        }
    }

    /// Returns a copy without the recent latencies, which are large.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn clone_for_metrics(&self) -> Self {
        Self {
            since: self.since,
            probes: self.probes.clone(),
            results: self.results.clone(),
            confirmations: self.confirmations.clone(),
            missed: self.missed.clone(),
            duration: self.duration.clone(),
            phases: self.phases.clone(),
            exemplars: self.exemplars.clone(),
            recent: Recent::default(),
        }
    }

    /// Counts an outcome. The ledger ensures that each is counted only once. Confirmations are
    /// counted separately, because they run after failures and would inflate the failure rate.
    pub(crate) fn count(
        &mut self,
        outcome: &Outcome,
        is_confirmation: bool,
        now: Ms,
        began: Option<Ms>,
    ) {
        let counts = if is_confirmation {
            &mut self.confirmations
        } else {
            &mut self.results
        };
        // An exemplar of an `ok` probe would be of no use.
        let began = began.filter(|_| *outcome != Outcome::Ok);
        let count = counts.get_or_default((outcome.as_str(), reason_label(outcome)));
        count.add(now, began);
    }

    /// Adds the duration of an `ok` or `degraded` probe to the percentiles and exemplars. Another
    /// probe adds only its lookup, connection and handshake, for the phase gauges.
    pub(crate) fn sample(
        &mut self,
        outcome: &Outcome,
        total_us: u64,
        phases_us: ByPhase<u64>,
        observed: Instant,
        began: Ms,
    ) {
        if has_only_connection_times(outcome) {
            self.recent.add_failure(phases_us, observed);
        }
        if !has_latency(outcome) {
            return;
        }

        let us = total_us.max(1);
        self.exemplars.add(ProbeExemplar {
            us,
            started_at: began,
        });
        self.recent.add(us, phases_us, observed);
    }

    /// Returns `true` if this agent process has reported a probe that started at or after
    /// `started_us`.
    pub(crate) fn has_probe_since(&self, agent: &str, boot_id: &str, started_us: u64) -> bool {
        let mut probes = self.probes.iter();
        probes.any(|probe| *probe.agent == *agent && probe.is_since(boot_id, started_us))
    }

    /// Returns the agents that have a latest probe.
    pub(super) fn agents(&self) -> impl Iterator<Item = &str> {
        self.probes.iter().map(|probe| &*probe.agent)
    }

    /// Returns the address at which an agent's latest probe failed.
    pub(super) fn failed_address(&self, agent: &str) -> Option<std::net::IpAddr> {
        let probe = self.probes.iter().find(|probe| *probe.agent == *agent)?;
        probe.to_last_probe().facts.failed_address
    }

    /// Returns whether an agent's latest probe has failed since a change in DNS.
    pub(super) fn has_address_change(&self) -> bool {
        let mut probes = self.probes.iter();
        probes.any(|probe| probe.to_last_probe().facts.address_change.is_some())
    }

    /// Returns the name of each agent and a copy of its latest probe.
    pub(crate) fn last_probes(&self) -> impl Iterator<Item = (String, LastProbe)> {
        let probes = self.probes.iter();
        probes.map(|probe| (probe.agent.to_string(), probe.to_last_probe()))
    }

    /// Deletes the latest probes. Call this when the monitor's generation changes.
    pub(crate) fn clear_last_probes(&mut self) {
        self.probes = Probes::default();
    }

    pub(crate) fn count_missed(&mut self, reason: &'static str) {
        *self.missed.get_or_default(reason) += 1;
    }

    /// Adds the latencies of whole probes and of their phases to the histograms.
    pub(super) fn add_windows(&mut self, windows: &[ParsedWindow]) {
        for window in windows {
            let series = match window.measured {
                Measured::Probe => None,
                Measured::Phase(step, phase) => Some((step, phase)),
                Measured::Operation(_) => continue,
            };
            self.buckets(series).add(&window.samples, window.sum_us);
        }
    }

    /// Adds the connection phases that an unsuccessful probe completed to their histograms.
    pub(super) fn add_connection_times(&mut self, record: &v1::ProbeOutcome, outcome: &Outcome) {
        for (series, us) in connection_times(record, outcome) {
            if let Ok(samples) = Samples::read(&Latencies::Sparse(vec![us])) {
                self.buckets(Some(series)).add(&samples, us);
            }
        }
    }

    /// Returns the histogram of one phase of one step, or of whole probes if `series` is `None`.
    pub(crate) fn buckets(&mut self, series: Option<(Step, Phase)>) -> &mut Buckets {
        match series {
            Some(series) => self.phases.get_or_default(series),
            None => &mut self.duration,
        }
    }

    /// Returns when counting started.
    pub(crate) const fn created_at(&self) -> Ms {
        self.since
    }

    pub(crate) const fn exemplars(&self) -> &Exemplars {
        &self.exemplars
    }

    pub(crate) const fn results(&self) -> &Results {
        &self.results
    }

    pub(crate) const fn confirmations(&self) -> &Results {
        &self.confirmations
    }

    pub(crate) const fn missed(&self) -> &SmallMap<&'static str, u64> {
        &self.missed
    }

    pub(crate) const fn duration(&self) -> &Buckets {
        &self.duration
    }

    pub(crate) const fn phases(&self) -> &SmallMap<(Step, Phase), Buckets> {
        &self.phases
    }

    /// Returns a current statistic of each phase in microseconds. While all agents fail, only the
    /// phases that their latest probes completed have one.
    pub(crate) fn recent_phases(&self, statistic: PhaseStatistic) -> ByPhase<u64> {
        let agents = self.probes.iter().count();
        if agents > 0 && !self.probes.iter().any(|probe| has_latency(&probe.outcome)) {
            return self.recent.phases_of_failures(statistic, agents);
        }
        self.recent.phases(statistic)
    }

    /// Returns a snapshot that combines this region with the evaluator's view of it.
    pub(crate) fn view(&self, evaluated: verdict::RegionView, now: Instant) -> RegionView {
        RegionView {
            name: evaluated.region,
            state: evaluated.state,
            reason: evaluated.reason,
            since: evaluated.since,
            last_probe_at: self.probes.iter().map(|probe| probe.started_at).max(),
            percentiles: self.recent.percentiles(now),
            certificate_expires_at: self.certificate_expires_at(),
            cryptography: self.cryptography(),
            last_probes: self.last_probes().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A legacy server behind TLS has about twelve series. The latencies vary by a factor of three.
    #[test]
    fn region_stays_small_after_two_hours_of_probes() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut region = Region::new(0);
        let start = tokio::time::Instant::now().into_std();
        let steps = [Step::Initialize, Step::ToolsList].into_iter();
        let phases = steps.flat_map(|step| Phase::ALL.iter().map(move |phase| (step, *phase)));
        let series: Vec<_> = phases.map(Some).chain([None]).collect();
        for minute in 0..120 {
            let us = random.u64(20_000..60_000);
            region.count(&Outcome::Ok, false, 0, Some(0));
            region.sample(
                &Outcome::Ok,
                us,
                [Some(us / 5); 5],
                start + Duration::from_secs(60 * minute),
                0,
            );
            let samples = Samples::read(&Latencies::Sparse(vec![us])).unwrap();
            for series in &series {
                region.buckets(*series).add(&samples, us);
            }
        }
        assert_eq!(region.phases.len(), 12);
        let histograms = region.phases.values().chain([&region.duration]);
        let bytes = size_of::<Region>()
            + region.results.len() * size_of::<((&str, &str), ProbeCounter)>()
            + region.phases.len() * size_of::<((Step, Phase), Buckets)>()
            + histograms.map(Buckets::heap_bytes).sum::<usize>()
            + 3 * size_of::<ProbeExemplar>()
            + region.recent.heap_bytes();
        assert!(bytes <= 2700, "{bytes}");
    }
}
