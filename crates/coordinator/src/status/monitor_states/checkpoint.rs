//! Copies and restores what a monitor's recent evidence does not show.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use verdict::Baselines;

use super::shards::ShardStates;
use super::tool_latency::ToolBaselines;
use super::work::Work;
use super::{MonitorEntry, MonitorStates};

/// One monitor in the stored checkpoint of its shard.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MonitorCheckpoint {
    name: String,
    generation: u64,
    /// Releases up to 0.9.0 do not store it.
    #[serde(default)]
    work: Option<Work>,
    /// The interval after throttling, which only the leader can compute.
    interval_ms: u64,
    baselines: Baselines,
    /// Releases up to 0.6.0 do not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tools: Option<ToolBaselines>,
}

impl ShardStates<'_> {
    /// Copies the monitors.
    pub(crate) async fn checkpoint(&self) -> Vec<MonitorCheckpoint> {
        let copy = |entry: &MonitorEntry| MonitorCheckpoint {
            name: entry.name.to_string(),
            generation: entry.generation,
            work: entry.work,
            interval_ms: entry.evaluator.policy().interval,
            baselines: Baselines::of(&entry.evaluator, |at| self.states.clock.wall(at)),
            tools: None,
        };
        let mut monitors = self.map(copy).await;

        for monitor in &mut monitors {
            monitor.tools = self
                .states
                .lock()
                .tool_baselines
                .get(monitor.name.as_str())
                .cloned();
        }
        monitors
    }
}

impl MonitorStates {
    /// Returns the shards in which a slowdown has begun or ended since the previous call.
    pub(crate) fn take_outdated_checkpoints(&self) -> BTreeSet<u16> {
        std::mem::take(&mut self.lock().outdated_checkpoints)
    }

    /// Restores a monitor's interval, unless the scheduler has set it or the monitor was edited.
    pub(crate) fn restore_interval(&self, saved: &MonitorCheckpoint, now: Instant) {
        let is_needed =
            |it: &MonitorEntry| it.generation == saved.generation && it.interval.is_none();
        if self.lock().monitors.get(&saved.name).is_some_and(is_needed) {
            self.set_interval(&saved.name, Duration::from_millis(saved.interval_ms), now);
        }
    }

    /// Restores a monitor's baselines during its replay, unless an edit has given its probes other work.
    pub(crate) fn restore_baselines(&self, saved: MonitorCheckpoint, now: Instant) {
        let mut state = self.lock();
        let entry = state.monitors.get_mut(&saved.name);
        let has_same_work = |entry: &&mut MonitorEntry| {
            entry.generation == saved.generation || saved.work.is_some() && entry.work == saved.work
        };
        if let Some(entry) = entry.filter(has_same_work) {
            let (from_wall, now) = (|at| self.clock.monotonic(at), self.clock.ms(now));
            saved
                .baselines
                .restore(&mut entry.evaluator, from_wall, now);
            if let Some(tools) = saved.tools {
                state.tool_baselines.insert(saved.name.into(), tools);
            }
        }
    }
}
