//! Fixed limits on the error rate or the p95 of all agents' probes over a sliding window.

use std::collections::VecDeque;

use api_types::gate_evidence::ConditionState;
use model::monitor::ThresholdSpec;
use serde::{Deserialize, Serialize};

use crate::agent::ProbeResult;
use crate::excuse::Symptoms;
use crate::statistics::{Count, Shares};
use crate::{Ms, ms, text};

/// Number of steps in which a window slides.
const BUCKETS: u64 = 60;

/// One threshold and the probes in its window.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Threshold {
    spec: ThresholdSpec,
    /// The start of each bucket that has probes, as time since the warm-up.
    buckets: VecDeque<(Ms, Count)>,
    /// When the first window began, as time since the warm-up.
    #[serde(default)]
    start: Ms,
    /// Whether a whole window has passed since then.
    is_full: bool,
}

impl Threshold {
    pub(crate) const fn new(spec: ThresholdSpec) -> Self {
        Self {
            spec,
            buckets: VecDeque::new(),
            start: 0,
            is_full: false,
        }
    }

    fn bucket_width(&self) -> Ms {
        (ms(self.spec.window.duration()) / BUCKETS).max(1)
    }

    /// Counts a probe that arrived `elapsed` after the warm-up.
    pub(crate) fn record(&mut self, result: ProbeResult, elapsed: Ms) {
        let is_bad = match (result, self.spec.p95) {
            (ProbeResult::Ok(took), Some(limit)) => took > limit.duration(),
            (ProbeResult::Ok(_), None) => false,
            (ProbeResult::ServerError | ProbeResult::NetworkError, None) => true,
            (ProbeResult::ServerError | ProbeResult::NetworkError, Some(_))
            | (ProbeResult::Uncounted, _) => return,
        };
        let start = elapsed - elapsed % self.bucket_width();
        if self.buckets.back().is_none_or(|(last, _)| *last < start) {
            self.buckets.push_back((start, Count::default()));
        }
        if let Some((_, count)) = self.buckets.back_mut() {
            count.add(is_bad);
        }
    }

    /// Moves the end of the window to `elapsed` after the warm-up.
    pub(crate) fn slide(&mut self, elapsed: Ms) {
        let Some(start) = elapsed.checked_sub(ms(self.spec.window.duration())) else {
            return;
        };
        self.is_full = start >= self.start;
        let width = self.bucket_width();
        self.buckets.retain(|(bucket, _)| bucket + width > start);
    }

    /// Begins the first window again at `elapsed` after the warm-up.
    pub(crate) fn restart(&mut self, elapsed: Ms) {
        *self = Self {
            start: elapsed,
            ..Self::new(self.spec)
        };
    }

    pub(crate) const fn tests(&self, symptoms: Symptoms) -> bool {
        if self.counts_errors() {
            symptoms.failed
        } else {
            symptoms.slow
        }
    }

    pub(crate) const fn counts_errors(&self) -> bool {
        self.spec.p95.is_none()
    }

    pub(crate) fn name(&self) -> String {
        let window = self.spec.window;
        match self.spec.p95 {
            Some(limit) => format!("p95 at most {limit} over {window}"),
            None => format!(
                "error rate at most {} over {window}",
                text::percent(self.limit())
            ),
        }
    }

    /// Returns the highest allowed share of bad probes. A p95 exceeds its limit if more than 5% of
    /// the probes do.
    fn limit(&self) -> f64 {
        self.spec.error_rate.unwrap_or(Shares::SLOW.acceptable)
    }

    fn count(&self) -> Count {
        self.buckets.iter().map(|(_, count)| *count).sum()
    }

    pub(crate) fn state(&self) -> ConditionState {
        let count = self.count();
        if !self.is_full || count.probes == 0 {
            ConditionState::NoData
        } else if count.share() > self.limit() {
            ConditionState::Failing
        } else {
            ConditionState::Passing
        }
    }

    pub(crate) fn detail(&self) -> String {
        if !self.is_full {
            return "the first window has not ended".to_owned();
        }
        let symptom = if self.spec.p95.is_some() {
            "took longer"
        } else {
            "failed"
        };
        text::share(self.count(), symptom, self.limit())
    }
}
