//! Tracks the usual duration of each tool's calls, to name the tool behind a slowdown.
//!
//! Each agent has its own baselines, because a call includes the agent's round trip.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api_types::ToolLatency;
use rpc::v1;
use serde::{Deserialize, Serialize};
use verdict::{FindingList, Ms, Symptom};

use super::{MonitorEntry, MonitorStates};
use crate::base::clock::unix_ms;
use crate::base::latencies::{MAX_TIMED_TOOLS, tool_times};

/// A rise must reach this duration, and this share of the usual one.
const MIN_RISE_MS: f64 = 250.0;
const MIN_RISE_SHARE: f64 = 0.25;
/// A tool is not blamed if the rest of the probe has risen by this share of the tool's rise.
const MAX_SHARED_RISE: f64 = 0.25;
/// The usual duration starts as the mean of this many probes.
const SETTLING_PROBES: u8 = 16;
/// The time constants with which it then rises and falls, which are those of the verdict's baseline.
const RISE_TIME_MS: u32 = 72 * 3_600_000;
const FALL_TIME_MS: u32 = 12 * 3_600_000;

/// A duration and its baseline.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Gauge {
    /// Newest first.
    recent_us: [u32; 3],
    probes: u8,
    usual_ms: Option<f64>,
}

impl Gauge {
    fn record(&mut self, us: u32, interval: Ms) {
        self.recent_us.rotate_right(1);
        self.recent_us[0] = us.max(1);
        self.probes = self.probes.saturating_add(1);
        if usize::from(self.probes) < self.recent_us.len() {
            return;
        }

        let current = self.current_ms();
        let usual = self.usual_ms.unwrap_or(current);
        let weight = if self.probes <= SETTLING_PROBES && !self.is_high() {
            1.0 / f64::from(self.probes - 2)
        } else {
            let time = if current > usual {
                RISE_TIME_MS
            } else {
                FALL_TIME_MS
            };
            (f64::from(u32::try_from(interval).unwrap_or(time)) / f64::from(time)).min(0.1)
        };
        self.usual_ms = Some(usual * (current / usual).powf(weight));
    }

    /// Returns the median of the recent probes, or the latest while there are too few.
    fn current_ms(&self) -> f64 {
        let mut sorted = self.recent_us;
        sorted.sort_unstable();
        let us = if sorted[0] == 0 {
            self.recent_us[0]
        } else {
            sorted[1]
        };
        f64::from(us) / 1000.0
    }

    fn rise_ms(&self) -> f64 {
        self.usual_ms.map_or(0.0, |usual| self.current_ms() - usual)
    }

    fn is_high(&self) -> bool {
        self.usual_ms
            .is_some_and(|usual| self.rise_ms() >= MIN_RISE_MS.max(usual * MIN_RISE_SHARE))
    }
}

/// One agent's calls.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct AgentCalls {
    /// The Unix time of the latest probe.
    at: Ms,
    tools: Vec<(String, Gauge)>,
    /// The probe without its calls.
    rest: Gauge,
    /// One bit for each recent probe that lost packets, newest lowest.
    losses: u8,
}

impl AgentCalls {
    fn blames(&self, tool: &Gauge) -> bool {
        let is_general =
            self.tools.len() > 1 && self.tools.iter().all(|(_, gauge)| gauge.is_high());
        let is_lossy = (self.losses & 0b111).count_ones() > 1;
        let is_shared = self.rest.rise_ms() >= tool.rise_ms() * MAX_SHARED_RISE;
        tool.is_high() && !is_general && !is_lossy && !is_shared
    }
}

/// One monitor's calls, by agent.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ToolBaselines(BTreeMap<String, AgentCalls>);

impl ToolBaselines {
    /// Adds a successful scheduled probe that started at the Unix time `at`.
    pub(super) fn record(
        &mut self,
        agent: &str,
        timing: &v1::ProbeTiming,
        total_us: u64,
        at: Ms,
        interval: Ms,
    ) {
        self.0
            .retain(|_, calls| at.saturating_sub(calls.at) < RISE_TIME_MS.into());
        let calls = self.0.entry(agent.to_owned()).or_default();
        calls.at = at;
        calls.losses = (calls.losses << 1) | u8::from(timing.retransmits.unwrap_or(0) > 0);

        let mut rest = u32::try_from(total_us).unwrap_or(u32::MAX);
        for (tool, us) in tool_times(timing) {
            rest = rest.saturating_sub(us);
            let known = calls.tools.iter().position(|(name, _)| *name == tool);
            let index = known.unwrap_or(calls.tools.len());
            if known.is_none() && index < MAX_TIMED_TOOLS {
                calls.tools.push((tool, Gauge::default()));
            }
            if let Some((_, gauge)) = calls.tools.get_mut(index) {
                gauge.record(us, interval);
            }
        }
        calls.rest.record(rest, interval);
    }

    /// Returns each tool's latency for the agents that `is_selected` accepts by name and latest probe.
    fn latencies(&self, is_selected: impl Fn(&String, Ms) -> bool) -> Vec<ToolLatency> {
        let mut tools = BTreeMap::<&String, Vec<(bool, &Gauge)>>::new();
        for (_, calls) in self
            .0
            .iter()
            .filter(|(agent, calls)| is_selected(agent, calls.at))
        {
            for (tool, gauge) in &calls.tools {
                tools
                    .entry(tool)
                    .or_default()
                    .push((calls.blames(gauge), gauge));
            }
        }

        let latencies = tools.into_iter().map(|(tool, mut agents)| {
            let slow = 2 * agents.iter().filter(|(blames, _)| *blames).count() >= agents.len();
            agents.retain(|(blames, _)| *blames || !slow);
            agents.sort_by(|(_, first), (_, second)| {
                first.current_ms().total_cmp(&second.current_ms())
            });
            let (_, median) = agents[agents.len() / 2];
            ToolLatency {
                tool: tool.clone(),
                current_ms: median.current_ms(),
                usual_ms: median.usual_ms.map(|ms| (ms * 10.0).round() / 10.0),
                slow,
            }
        });
        latencies.collect()
    }

    /// Adds the slow tools to the summaries of the findings that they can cause.
    pub(super) fn annotate(&self, findings: &mut FindingList, entry: &MonitorEntry) {
        let published = entry
            .published
            .as_ref()
            .and_then(|summary| summary.network.as_ref());
        for finding in &mut findings.open {
            if !matches!(finding.symptom, Symptom::SlowServer | Symptom::OverLimit) {
                continue;
            }

            let tools = self.latencies(|agent, _| finding.agents.contains(agent));
            let Some(sentences) = ToolLatency::describe_slow(&tools) else {
                continue;
            };
            let start = std::mem::take(&mut finding.summary);
            finding.summary = format!("{start}. {sentences}");

            // New figures after every probe would cause a new summary and checkpoint each time.
            let before = published.and_then(|network| network.findings.get(finding.symptom));
            let wording = |summary: &str| summary.replace(|c: char| c.is_ascii_digit(), "");
            if let Some(before) = before
                && before.summary.starts_with(&start)
                && wording(&before.summary) == wording(&finding.summary)
            {
                finding.summary.clone_from(&before.summary);
            }
        }
    }
}

impl MonitorStates {
    /// Returns the latency of each tool that a monitor has called recently.
    pub(crate) fn tool_latency(&self, monitor: &str) -> Vec<ToolLatency> {
        let state = self.lock();
        let (Some(baselines), Some(entry)) = (
            state.tool_baselines.get(monitor),
            state.monitors.get(monitor),
        ) else {
            return Vec::new();
        };

        let oldest =
            unix_ms(telemetry::clock::wall()).saturating_sub(entry.evaluator.policy().ttl());
        baselines.latencies(|_, at| at >= oldest)
    }
}
