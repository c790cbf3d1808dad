//! Buffers traced probes until they are pushed over OTLP.

use model::{Outcome, Phase, Step, TraceId};
use push::otlp::Traced;
use rpc::{convert, v1};

use super::Operations;
use crate::status::monitor_states::RecordContext;

/// Maximum number of probes between two collections. This allows for several hundred per second.
const MAX_BUFFERED: usize = 10_000;
/// Maximum number of steps in one trace. No real probe has this many.
const MAX_STEPS: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Traces {
    is_enabled: bool,
    waiting: Vec<Traced>,
    /// Number of spans that were dropped because the buffer was full.
    lost: u64,
}

impl Operations {
    /// Starts buffering traces. Call this if a push target receives them.
    pub(crate) fn enable_traces(&self) {
        self.lock().traces.is_enabled = true;
    }

    /// Buffers a probe if it has a trace ID and traces are enabled.
    pub(crate) fn record_trace(&self, context: &RecordContext<'_>, outcome: &v1::ProbeOutcome) {
        let Some(trace) = TraceId::read(&outcome.trace_id) else {
            return;
        };
        let mut state = self.lock();
        let state = &mut *state;
        let server = state.servers.get(&outcome.monitor_id);
        // The start time of a probe from an earlier agent process is unknown.
        let is_enabled = state.traces.is_enabled && context.is_live && !context.is_replayed;
        let (Some(server), true) = (server, is_enabled) else {
            return;
        };
        let Ok(found) = convert::outcome_from(outcome) else {
            return;
        };
        let identity = context.identity;
        let traced = Traced {
            trace,
            agent: identity.agent.clone(),
            region: identity.region.clone(),
            provider: identity.provider.clone(),
            monitor: outcome.monitor_id.clone(),
            server: server.clone(),
            version: model::text::line(&outcome.protocol_version, 16),
            began_us: u64::try_from(context.started_at.as_microsecond()).unwrap_or_default(),
            total_us: outcome.total_us,
            steps: steps(outcome.detail.as_ref()),
            failure: match found {
                Outcome::Failed(failure) => Some(failure),
                Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => None,
            },
        };
        if state.traces.waiting.len() < MAX_BUFFERED {
            state.traces.waiting.push(traced);
        } else {
            state.traces.lost += traced.spans();
        }
    }

    /// Returns the traces and the number of dropped spans since the last call.
    pub(crate) fn take_traces(&self) -> (Vec<Traced>, u64) {
        let traces = &mut self.lock().traces;
        let waiting = std::mem::take(&mut traces.waiting);
        (waiting, std::mem::take(&mut traces.lost))
    }
}

/// Groups timings by step. Phases are in order, so a new step begins where that order restarts.
fn steps(detail: Option<&v1::OutcomeDetail>) -> Vec<(Step, Vec<(Phase, u64)>)> {
    let mut steps: Vec<(Step, Vec<(Phase, u64)>)> = Vec::new();
    for timing in detail.into_iter().flat_map(|detail| &detail.steps) {
        let (Ok(step), Ok(phase)) = (
            convert::step_from(timing.step),
            convert::phase_from(timing.phase),
        ) else {
            continue;
        };
        let spent = (phase, timing.us);
        let running = steps.last_mut().filter(|(last, phases)| {
            *last == step && phases.last().is_some_and(|(before, _)| *before < phase)
        });
        if let Some((_, phases)) = running {
            phases.push(spent);
        } else if steps.len() < MAX_STEPS {
            steps.push((step, vec![spent]));
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separates_repeated_calls_of_the_same_step() {
        let timing = |step: v1::Step, phase: v1::Phase, us| v1::StepTiming {
            step: step.into(),
            phase: phase.into(),
            us,
        };
        let (call, close) = (v1::Step::ToolsCall, v1::Step::Close);
        let detail = v1::OutcomeDetail {
            steps: vec![
                timing(call, v1::Phase::Send, 1),
                timing(call, v1::Phase::Wait, 2),
                timing(call, v1::Phase::Send, 3),
                timing(close, v1::Phase::Wait, 4),
            ],
            ..v1::OutcomeDetail::default()
        };
        let expected = [
            (Step::ToolsCall, vec![(Phase::Send, 1), (Phase::Wait, 2)]),
            (Step::ToolsCall, vec![(Phase::Send, 3)]),
            (Step::Close, vec![(Phase::Wait, 4)]),
        ];
        assert_eq!(steps(Some(&detail)), expected);
    }
}
