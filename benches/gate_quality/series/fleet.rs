//! The agents of a series, and their probes. The noise is that of a single deploy, plus a daily cycle.

use std::f64::consts::TAU;
use std::time::Duration;

use deploy_gate::{AgentState, Ms};
use fastrand::Rng;
use model::{Failure, Outcome, Phase, Reason, Step};

use super::server::{Defect, Server};
use crate::gate_quality::world::normal;

const HOUR: Ms = 3_600_000;
/// The most by which the latency rises above, and falls below, its daily mean.
const MAX_DAILY_AMPLITUDE: f64 = 0.2;

#[derive(Debug, Clone)]
pub(super) struct Probe {
    pub(super) agent: usize,
    pub(super) started: Ms,
    pub(super) outcome: Outcome,
    pub(super) took: Duration,
    pub(super) version: Option<String>,
    /// `None` if the probe did not get the tool list.
    pub(super) lacks_tool: Option<bool>,
}

/// The network path of one agent.
#[derive(Debug)]
struct Path {
    /// Median duration of a probe, in seconds.
    median: f64,
    /// The offset and the length of the path's trouble in each hour.
    trouble: (Ms, Ms),
}

#[derive(Debug)]
pub(super) struct Fleet {
    pub(super) agents: Vec<AgentState>,
    paths: Vec<Path>,
    rng: Rng,
    background_errors: f64,
    daily_amplitude: f64,
    /// Logarithm of the server's load factor, and when it was drawn.
    load: (f64, Ms),
}

impl Fleet {
    /// Creates two, three or eight agents.
    pub(super) fn new(mut rng: Rng) -> Self {
        let numbers: &[usize] = match rng.u8(..3) {
            0 => &[0, 2],
            1 => &[0, 2, 4],
            _ => &[0, 1, 2, 3, 4, 5, 6, 7],
        };
        let agent = |number: &usize| AgentState {
            name: number.to_string(),
            region: format!("region-{}", number / 2),
            provider: format!("provider-{}", (number / 2 + number % 2) % 4),
            is_connected: true,
            may_vote: true,
            absent_since: None,
            server_version: None,
        };
        let path = |_| Path {
            median: 0.08 + 0.17 * rng.f64(),
            trouble: (rng.u64(..HOUR), rng.u64(10_000..60_000)),
        };

        Self {
            agents: numbers.iter().map(agent).collect(),
            paths: numbers.iter().map(path).collect(),
            background_errors: 0.0005 * 10f64.powf(rng.f64()),
            daily_amplitude: MAX_DAILY_AMPLITUDE * rng.f64(),
            load: (0.0, 0),
            rng,
        }
    }

    /// Runs a probe whose three requests can each reach another release.
    pub(super) fn probe(&mut self, agent: usize, server: &Server, started: Ms) -> Probe {
        let (offset, length) = self.paths[agent].trouble;
        let has_trouble = (started + offset) % HOUR < length;
        let seconds = self.paths[agent].median * self.latency_factor(started, has_trouble);
        let mut probe = Probe {
            agent,
            started,
            outcome: Outcome::Ok,
            took: Duration::from_secs_f64(seconds),
            version: None,
            lacks_tool: None,
        };

        let network_errors = self.background_errors / 2.0 + if has_trouble { 0.5 } else { 0.0 };
        let reason = if self.rng.f64() < network_errors {
            Some(Reason::TcpTimeout)
        } else {
            self.send_requests(server, &mut probe).err()
        };
        if let Some(reason) = reason {
            probe.outcome = Outcome::of_failure(Failure {
                step: Step::ToolsList,
                phase: Phase::Wait,
                reason,
            });
        }
        probe
    }

    fn send_requests(&mut self, server: &Server, probe: &mut Probe) -> Result<(), Reason> {
        let started = probe.started;
        let mut route = || {
            let release = server.route(started, &mut self.rng);
            if release.defect == Some(Defect::Dead) {
                return Err(Reason::Upstream5xx);
            }
            Ok(release)
        };

        probe.version = Some(route()?.reported_version.clone());
        probe.lacks_tool = Some(route()?.defect == Some(Defect::RemovesTool));

        let mut errors = self.background_errors / 2.0;
        match route()?.defect {
            Some(Defect::Slow(factor)) => probe.took = probe.took.mul_f64(factor),
            Some(Defect::Failing(share)) => errors += share,
            Some(Defect::Dead | Defect::RemovesTool) | None => {}
        }
        if self.rng.f64() < errors {
            return Err(Reason::Server5xx);
        }
        Ok(())
    }

    fn latency_factor(&mut self, now: Ms, has_trouble: bool) -> f64 {
        // The load keeps 90% of its deviation in 5 s.
        let (level, drawn_at) = self.load;
        let kept = 0.9f64.powf(now.saturating_sub(drawn_at) as f64 / 5000.0);
        let level = kept * level + 0.08 * (1.0 - kept * kept).sqrt() * normal(&mut self.rng);
        self.load = (level, now);

        let daily = 1.0 + self.daily_amplitude * (TAU * now as f64 / (24 * HOUR) as f64).sin();
        let trouble = if has_trouble { 2.0 } else { 1.0 };
        daily * trouble * (level + 0.25 * normal(&mut self.rng)).exp()
    }
}
