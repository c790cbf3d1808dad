//! Runs the real gate, or a fixed rule, on a simulated deploy.

use std::time::Duration;

use api_types::gate_evidence::Decision;
use deploy_gate::{Gate, Probe, ProbeResult};
use model::monitor::GateSpec;

use super::world::World;

/// A decision, and the time from the deploy until it was made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcome {
    pub(crate) decision: Decision,
    pub(crate) seconds: u64,
}

/// Runs a gate with the default rules. It receives no verdicts, so only its statistics decide.
pub(crate) fn gate(mut world: World) -> Outcome {
    let mut gate = Gate::new(GateSpec::default(), None, 0);
    let agents = world.agents.clone();
    agents
        .iter()
        .for_each(|agent| gate.add_agent(agent.clone()));
    deploy_gate::set_fleet(&mut gate, &agents, false);
    let mut seconds = 0;
    while gate.is_running() {
        for (n, agent) in agents.iter().enumerate() {
            let at = seconds as f64 + world.offset(n, 5);
            let (started, result) = ((at * 1000.0) as u64, world.probe(n, at));
            let probe = Probe {
                started,
                result,
                version: None,
            };
            gate.handle_probe(&agent.name, probe, started);
        }
        seconds += 5;
        gate.advance(seconds * 1000);
    }
    Outcome {
        decision: gate.decision(),
        seconds,
    }
}

/// Applies "errors above 5% over 2 minutes, or p95 above 500 ms over 5 minutes" every 30 s, for as
/// long as a gate takes to promote. Agents probe every `interval` seconds.
pub(crate) fn fixed_rule(mut world: World, interval: u64) -> Outcome {
    const WARMUP: u64 = 30;
    const END: u64 = WARMUP + 300;
    let mut probes = Vec::new();
    for start in (0..END).step_by(interval as usize) {
        for agent in 0..world.agents.len() {
            let at = start as f64 + world.offset(agent, interval);
            probes.push((at, world.probe(agent, at)));
        }
    }
    let exceeds = |end: u64, window: u64, is_bad: fn(ProbeResult) -> Option<bool>| {
        let span = end.saturating_sub(window) as f64..end as f64;
        let within = probes.iter().filter(|(at, _)| span.contains(at));
        let results: Vec<bool> = within.filter_map(|(_, result)| is_bad(*result)).collect();
        end >= WARMUP + window && results.iter().filter(|bad| **bad).count() * 20 > results.len()
    };
    let failed = |result| Some(!matches!(result, ProbeResult::Ok(_)));
    let slow = |result| match result {
        ProbeResult::Ok(took) => Some(took > Duration::from_millis(500)),
        ProbeResult::ServerError | ProbeResult::NetworkError | ProbeResult::Uncounted => None,
    };
    let mut checks = (WARMUP..=END).step_by(30);
    match checks.find(|end| exceeds(*end, 120, failed) || exceeds(*end, 300, slow)) {
        Some(seconds) => Outcome {
            decision: Decision::Rollback,
            seconds,
        },
        None => Outcome {
            decision: Decision::Promote,
            seconds: END,
        },
    }
}
