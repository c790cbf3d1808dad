//! The agents that take part in a gate, and their probes.

use std::collections::VecDeque;
use std::time::Duration;

use api_types::GateLatency;
use model::monitor::GateSpec;
use serde::{Deserialize, Serialize};

use crate::excuse::Symptoms;
use crate::statistics::{Count, p95};
use crate::{Ms, ms};

/// Default for `p95_factor`.
const DEFAULT_P95_FACTOR: f64 = 1.3;
/// A slow probe exceeds the baseline by at least this much. Smaller differences are jitter.
const MIN_SLOWDOWN: Duration = Duration::from_millis(20);
/// Maximum number of an agent's probes that wait for a round. Older ones are dropped.
const MAX_QUEUED: usize = 4;
/// Number of an agent's latest durations from which its p95 is reported.
const MAX_DURATIONS: usize = 256;
/// Number of an agent's probes that a rollback test skips after a bad one. Trouble on one network
/// path comes in bursts, which would otherwise count as independent evidence.
const SKIP_AFTER_BAD: u8 = 2;

/// An agent that probes the gated monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// Name of the agent.
    pub name: String,
    /// Region of the agent.
    pub region: String,
    /// Network provider of the agent.
    pub provider: String,
    /// The p95 of the agent's successful probes in the baseline. `None` if it has fewer than
    /// [`MIN_BASELINE_PROBES`](crate::MIN_BASELINE_PROBES).
    pub baseline_p95: Option<Duration>,
}

/// One scheduled probe.
#[derive(Debug, Clone, Copy)]
pub struct Probe<'a> {
    /// When the probe started.
    pub started: Ms,
    /// The result.
    pub result: ProbeResult,
    /// The version that the server reported.
    pub version: Option<&'a str>,
}

/// The result of a probe, as far as a gate is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeResult {
    /// The probe succeeded after this time.
    Ok(Duration),
    /// The server returned an error or an invalid response.
    ServerError,
    /// The connection failed or timed out, which the network may have caused.
    NetworkError,
    /// The result is not a vote, because the probe was refused or inconclusive. Too many such probes
    /// prevent a promotion.
    Uncounted,
}

/// A counted probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Sample {
    Fast,
    Slow,
    /// A success of an agent without a latency limit.
    Untimed,
    ServerError,
    NetworkError,
}

/// What a test looks for in a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    Failed,
    Slow,
    ServerError,
}

impl Sample {
    /// Returns whether the probe has the symptom, or `None` if it cannot show that.
    pub(crate) fn has(self, symptom: Symptom) -> Option<bool> {
        match symptom {
            Symptom::Failed => Some(matches!(self, Self::ServerError | Self::NetworkError)),
            Symptom::ServerError => Some(self == Self::ServerError),
            Symptom::Slow => matches!(self, Self::Fast | Self::Slow).then_some(self == Self::Slow),
        }
    }
}

/// The failed and the slow probes of an agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) failed: Count,
    pub(crate) slow: Count,
    #[serde(default)]
    pub(crate) refused: u64,
}

impl Tally {
    /// Returns the refused probes among all probes.
    pub(crate) const fn refusals(&self) -> Count {
        Count {
            probes: self.failed.probes + self.refused,
            bad: self.refused,
        }
    }

    pub(crate) fn add(&mut self, sample: Sample) {
        self.failed.add(sample.has(Symptom::Failed) == Some(true));
        if let Some(is_slow) = sample.has(Symptom::Slow) {
            self.slow.add(is_slow);
        }
    }
}

/// The probes of an agent that count towards a promotion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Candidate {
    pub(crate) all: Tally,
    /// Omits the two probes after each network error. The test of a region rests on one agent, so
    /// a single burst of trouble on its path would otherwise block the promotion.
    pub(crate) spaced: Tally,
    skips: u8,
}

impl Candidate {
    pub(crate) fn add(&mut self, sample: Sample) {
        self.all.add(sample);
        if self.skips > 0 {
            self.skips -= 1;
            return;
        }
        self.spaced.add(sample);
        if sample == Sample::NetworkError {
            self.skips = SKIP_AFTER_BAD;
        }
    }
}

/// An agent and its probes since the warm-up.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Participant {
    pub(crate) agent: Agent,
    /// The duration above which a probe is slow.
    pub(crate) slow_after: Option<Duration>,
    /// All counted probes.
    pub(crate) seen: Tally,
    /// Omits the successes of other versions than the expected one.
    pub(crate) candidate: Candidate,
    /// When the latest counted probe ended.
    pub(crate) counted_at: Option<Ms>,
    /// The duration of the latest counted probe. `None` if it failed.
    #[serde(default)]
    pub(crate) last_success: Option<Ms>,
    /// When the latest probe started. Agents upload in order, so the earlier ones have arrived too.
    #[serde(default)]
    pub(crate) heard_until: Option<Ms>,
    /// Whether the latest probe was not counted.
    #[serde(default)]
    pub(crate) is_uncounted: bool,
    /// The durations of the latest successes.
    #[serde(default)]
    durations: VecDeque<Ms>,
    queue: VecDeque<Sample>,
    /// Number of probes still to skip, by [`Symptom`].
    skips: [u8; 3],
}

impl Participant {
    pub(crate) fn new(agent: Agent, spec: &GateSpec) -> Self {
        Self {
            slow_after: slow_limit(agent.baseline_p95, spec),
            agent,
            seen: Tally::default(),
            candidate: Candidate::default(),
            counted_at: None,
            last_success: None,
            heard_until: None,
            is_uncounted: false,
            durations: VecDeque::new(),
            queue: VecDeque::new(),
            skips: [0; 3],
        }
    }

    /// Counts a probe and queues it for the next round. Returns `None` if it does not count.
    pub(crate) fn record(&mut self, result: ProbeResult, started: Ms) -> Option<Sample> {
        self.heard_until = self.heard_until.max(Some(started));
        self.is_uncounted = result == ProbeResult::Uncounted;
        let sample = match (result, self.slow_after) {
            (ProbeResult::Ok(took), Some(limit)) if took > limit => Sample::Slow,
            (ProbeResult::Ok(_), Some(_)) => Sample::Fast,
            (ProbeResult::Ok(_), None) => Sample::Untimed,
            (ProbeResult::ServerError, _) => Sample::ServerError,
            (ProbeResult::NetworkError, _) => Sample::NetworkError,
            (ProbeResult::Uncounted, _) => return None,
        };
        self.last_success = match result {
            ProbeResult::Ok(took) => Some(ms(took)),
            ProbeResult::ServerError | ProbeResult::NetworkError | ProbeResult::Uncounted => None,
        };
        self.counted_at = Some(started.saturating_add(self.last_success.unwrap_or(0)));
        self.seen.add(sample);
        self.durations.extend(self.last_success);
        if self.durations.len() > MAX_DURATIONS {
            self.durations.pop_front();
        }
        if self.queue.len() == MAX_QUEUED {
            self.queue.pop_front();
        }
        self.queue.push_back(sample);
        Some(sample)
    }

    /// Returns the measurement and its limit, if the agent has both.
    pub(crate) fn latency(&self) -> Option<GateLatency> {
        let durations = self.durations.iter().copied().map(Duration::from_millis);
        Some(GateLatency {
            agent: self.agent.name.clone(),
            region: self.agent.region.clone(),
            limit_ms: ms(self.slow_after?),
            p95_ms: ms(p95(durations.collect())?),
            baseline_p95_ms: self.agent.baseline_p95.map(ms),
        })
    }

    /// Deletes what the probes so far have shown about failures or slowness.
    pub(crate) fn discard(&mut self, symptoms: Symptoms) {
        let Candidate { all, spaced, .. } = &mut self.candidate;
        for tally in [&mut self.seen, all, spaced] {
            if symptoms.failed {
                tally.failed = Count::default();
                tally.refused = 0;
            }
            if symptoms.slow {
                tally.slow = Count::default();
            }
        }

        if symptoms.slow {
            self.durations.clear();
        }
        self.queue.retain(|sample| match sample {
            Sample::ServerError | Sample::NetworkError => !symptoms.failed,
            Sample::Slow => !symptoms.slow,
            Sample::Fast | Sample::Untimed => true,
        });
    }

    pub(crate) fn add_refusal(&mut self) {
        let Candidate { all, spaced, .. } = &mut self.candidate;
        for tally in [&mut self.seen, all, spaced] {
            tally.refused += 1;
        }
    }

    /// Takes the agent's contribution to a round, by [`Symptom`]. A round has at most one probe of
    /// each agent, so the size of a bet never depends on the results that it is placed on.
    pub(crate) fn take_round(&mut self) -> [Count; 3] {
        let mut round = [Count::default(); 3];
        let Some(sample) = self.queue.pop_front() else {
            return round;
        };
        for symptom in [Symptom::Failed, Symptom::Slow, Symptom::ServerError] {
            let skips = &mut self.skips[symptom as usize];
            if *skips > 0 {
                *skips -= 1;
            } else if let Some(is_bad) = sample.has(symptom) {
                round[symptom as usize].add(is_bad);
                *skips = if is_bad { SKIP_AFTER_BAD } else { 0 };
            }
        }
        round
    }
}

/// Returns the duration above which an agent's probe is slow.
pub(crate) fn slow_limit(baseline_p95: Option<Duration>, spec: &GateSpec) -> Option<Duration> {
    let factor = spec.p95_factor.unwrap_or(DEFAULT_P95_FACTOR);
    let fixed = spec.max_p95.map(model::Period::duration);
    fixed.or_else(|| baseline_p95.map(|p95| limit_above(p95, factor)))
}

/// Returns the duration that the default rules call slow in comparison with `usual`.
pub(crate) fn default_slow_limit(usual: Duration) -> Duration {
    limit_above(usual, DEFAULT_P95_FACTOR)
}

fn limit_above(usual: Duration, factor: f64) -> Duration {
    usual.mul_f64(factor).max(usual + MIN_SLOWDOWN)
}

/// Returns whether two of the agents differ in both region and provider.
pub(crate) fn has_independent_pair<'a>(agents: impl Iterator<Item = &'a Agent> + Clone) -> bool {
    let differ = |a: &Agent, b: &Agent| a.region != b.region && a.provider != b.provider;
    let others = agents.clone();
    agents
        .into_iter()
        .any(|a| others.clone().any(|b| differ(a, b)))
}
