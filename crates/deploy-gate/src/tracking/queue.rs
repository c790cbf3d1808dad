//! Classifies probes, and holds a failure until its agent's self-test arrives.

use std::collections::BTreeSet;
use std::time::Duration;

use assessment::is_own_error;
use model::{Class, Outcome, Reason};
use serde::{Deserialize, Serialize};

use crate::{Ms, ProbeResult};

/// How long a failure waits for its agent's self-test before it is not counted.
const SELF_TEST_TIMEOUT: Ms = 10_000;

/// The stored form of a [`ProbeResult`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum QueuedResult {
    Ok(Duration),
    ServerError,
    NetworkError,
    Uncounted,
}

impl QueuedResult {
    /// Returns `None` for a probe that its agent cancelled, which says nothing about the server.
    pub(super) fn of(outcome: &Outcome, took: Duration) -> Option<Self> {
        Some(match outcome {
            Outcome::Ok | Outcome::Degraded { .. } => Self::Ok(took),
            Outcome::Inconclusive {
                reason: Reason::Cancelled,
            } => return None,
            Outcome::Inconclusive { .. } => Self::Uncounted,
            Outcome::Failed(failure) => match failure.class() {
                Class::Refused | Class::Ours => Self::Uncounted,
                _ if is_own_error(failure.reason) => Self::ServerError,
                Class::Network | Class::Http | Class::Protocol | Class::Tool | Class::Contract => {
                    Self::NetworkError
                }
            },
        })
    }
}

/// A probe that the gate has not counted yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct QueuedProbe {
    pub(super) agent: String,
    pub(super) seq: u64,
    pub(super) started_ms: Ms,
    pub(super) read_ms: Ms,
    pub(super) result: QueuedResult,
    pub(super) is_self_tested: bool,
    /// The version that the server reported to this probe, if the caller knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
}

impl QueuedProbe {
    /// Returns the result, or `None` while the self-test may still arrive.
    pub(super) fn result(&self, now: Ms) -> Option<ProbeResult> {
        let failure = match self.result {
            QueuedResult::Ok(duration) => return Some(ProbeResult::Ok(duration)),
            QueuedResult::Uncounted => return Some(ProbeResult::Uncounted),
            QueuedResult::ServerError => ProbeResult::ServerError,
            QueuedResult::NetworkError => ProbeResult::NetworkError,
        };
        if self.is_self_tested {
            return Some(failure);
        }
        (now.abs_diff(self.read_ms) > SELF_TEST_TIMEOUT).then_some(ProbeResult::Uncounted)
    }
}

/// Removes the probes that wait neither for their own self-test nor for that of an earlier probe,
/// and returns them in the order of their start.
pub(super) fn take_ready(queue: &mut Vec<QueuedProbe>, now: Ms) -> Vec<(QueuedProbe, ProbeResult)> {
    let (mut waiting, mut ready) = (BTreeSet::new(), Vec::new());
    for probe in std::mem::take(queue) {
        if let Some(result) = probe
            .result(now)
            .filter(|_| !waiting.contains(&probe.agent))
        {
            ready.push((probe, result));
        } else {
            waiting.insert(probe.agent.clone());
            queue.push(probe);
        }
    }
    ready.sort_by_key(|(probe, _)| probe.started_ms);
    ready
}
