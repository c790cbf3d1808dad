//! `--wait`: probes until the server is healthy enough times in a row, the time limit passes, or a
//! result shows that waiting cannot help.

use std::time::Duration;

use clap::Args;
use model::Period;

use crate::results::{Change, End, Observation, WaitSummary};

/// Maximum number of result changes that are recorded. More than this means the server is flapping.
const MAX_CHANGES: usize = 100;
/// The healthy results in a row that a server needs once it has failed after a success. One that fails
/// half of its probes has such a run once in a million tries.
const AFTER_RELAPSE: u32 = 20;
/// The probes at the start of a run that call every tool. Later ones call only those that are safe to repeat.
const COMPLETE_PROBES: u32 = 3;
/// Default pause between the end of one probe and the start of the next.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);

/// Options of `parallax probe` for waiting until a deployment is healthy.
#[derive(Debug, Args)]
#[command(next_help_heading = "Waiting")]
pub(crate) struct WaitArgs {
    /// Probe until the server is healthy, for at most this long. Stops early on a failure that
    /// waiting cannot fix: a rejected credential, a permanent redirect or a blocked address
    #[arg(long, value_name = "TIME", help_heading = None)]
    pub(crate) wait: Option<Period>,
    /// Pause between probes [default: 2s with --wait, none with --repeat]
    #[arg(long, value_name = "TIME")]
    pub(crate) interval: Option<Period>,
    /// Number of consecutive healthy results required. It becomes at least 20 if a failure follows a
    /// success
    #[arg(long, value_name = "N", default_value = "1", requires = "wait",
        value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) consecutive: u32,
}

/// The action to take after a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Stop(End),
    Pause(Duration),
}

/// The state of a wait. Callers pass in the elapsed time, so it needs no clock.
#[derive(Debug)]
pub(super) struct Tally {
    limit: Duration,
    interval: Duration,
    /// When the latest healthy result of the current run arrived.
    healthy_at: Option<Duration>,
    pub(super) summary: WaitSummary,
}

impl Tally {
    pub(super) const fn new(limit: Duration, interval: Duration, consecutive: u32) -> Self {
        Self {
            limit,
            interval,
            healthy_at: None,
            summary: WaitSummary {
                end: End::TimeUp,
                attempts: 0,
                elapsed_us: 0,
                streak: 0,
                consecutive,
                has_relapsed: false,
                partial_attempts: 0,
                refused_pause_seconds: None,
                changes: Vec::new(),
            },
        }
    }

    /// Returns whether the next probe calls every tool.
    pub(super) const fn is_next_complete(&self) -> bool {
        self.summary.streak < COMPLETE_PROBES
    }

    /// Records a result that arrived `elapsed` after the wait started, and decides what to do next.
    pub(super) fn observe(&mut self, observation: Observation, elapsed: Duration) -> Next {
        let summary = &mut self.summary;
        summary.attempts += 1;
        summary.elapsed_us = micros(elapsed);
        if observation.is_healthy {
            summary.streak += 1;
            self.healthy_at = Some(elapsed);
        } else if !observation.is_postponed && self.healthy_at.take().is_some() {
            (summary.streak, summary.has_relapsed) = (0, true);
            summary.consecutive = summary.consecutive.max(AFTER_RELAPSE);
        }
        let next = self.next(&observation, elapsed);
        let summary = &mut self.summary;
        let result = observation.result;
        let is_new = summary
            .changes
            .last()
            .is_none_or(|last| last.result != result);
        if is_new && summary.changes.len() < MAX_CHANGES {
            summary.changes.push(Change {
                attempt: summary.attempts,
                at_us: summary.elapsed_us,
                result,
            });
        }
        if let Next::Stop(end) = next {
            self.summary.end = end;
            let is_limited = observation.is_healthy || observation.is_postponed;
            let pause = observation
                .retry_after
                .filter(|_| end == End::TimeUp && is_limited);
            self.summary.refused_pause_seconds = pause.map(|pause| pause.as_secs());
        }
        next
    }

    fn next(&self, observation: &Observation, elapsed: Duration) -> Next {
        if observation.is_interrupted {
            return Next::Stop(End::Interrupted);
        }
        if self.summary.streak >= self.summary.consecutive {
            return Next::Stop(End::Healthy);
        }
        if !observation.is_recoverable {
            return Next::Stop(End::Unrecoverable);
        }
        self.pause(observation.retry_after, elapsed)
    }

    /// Returns the pause before the next probe, which is at least `retry_after`. Stops if the pause
    /// would pass the time limit. A run that has begun may finish, unless it stalls for that long.
    pub(super) fn pause(&self, retry_after: Option<Duration>, elapsed: Duration) -> Next {
        let pause = retry_after.unwrap_or_default().max(self.interval);
        let after_success = |at: Duration| at.saturating_add(self.limit.max(self.interval));
        let deadline = self.healthy_at.map_or(self.limit, after_success);
        if elapsed.saturating_add(pause) > deadline {
            return Next::Stop(End::TimeUp);
        }
        Next::Pause(pause)
    }
}

pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
