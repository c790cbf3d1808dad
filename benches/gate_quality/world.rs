//! A simulated server and its agents. The noise is assumed, not measured.

use std::ops::Range;
use std::time::Duration;

use deploy_gate::{Agent, ProbeResult};
use fastrand::Rng;

use super::scenarios::{Fault, Scenario};

/// How long a simulated deploy is observed, in seconds: the default warm-up and timeout.
const HORIZON: u64 = 630;
/// Number of probes in an agent's baseline: one a minute for three hours.
const BASELINE_PROBES: usize = 180;
/// The 90th percentile of the standard normal distribution.
const Z_90: f64 = 1.2816;

/// The network path of one agent.
struct Path {
    /// Median duration of a probe, in seconds.
    median: f64,
    /// The seconds in which the path drops half of the connections and doubles the latency.
    trouble: Range<f64>,
}

/// One run of a scenario.
pub(crate) struct World {
    pub(crate) agents: Vec<Agent>,
    faults: &'static [Fault],
    rng: Rng,
    paths: Vec<Path>,
    /// Share of probes that fail without any fault.
    background_errors: f64,
    /// Logarithm of the server's load factor in each 5 s. All agents share it.
    load: Vec<f64>,
}

pub(crate) fn normal(rng: &mut Rng) -> f64 {
    let radius = (-2.0 * (1.0 - rng.f64()).ln()).sqrt();
    radius * (std::f64::consts::TAU * rng.f64()).cos()
}

impl World {
    pub(crate) fn new(scenario: &Scenario, seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed).fork();
        let mut level = 0.08 * normal(&mut rng);
        let mut drift = || {
            level = 0.9 * level + 0.035 * normal(&mut rng);
            level
        };
        let mut world = Self {
            load: (0..=HORIZON / 5).map(|_| drift()).collect(),
            background_errors: 0.0005 * 10f64.powf(rng.f64()),
            agents: Vec::new(),
            paths: Vec::new(),
            faults: scenario.faults,
            rng,
        };
        let has = |is_fault: fn(&Fault) -> bool| scenario.faults.iter().any(is_fault);
        let is_cluster = has(|f| matches!(f, Fault::OneCluster));
        let numbers = if has(|f| matches!(f, Fault::OneAgent)) {
            (0..1).step_by(1)
        } else if is_cluster || has(|f| matches!(f, Fault::ThreeAgents)) {
            (0..6).step_by(2)
        } else {
            (0..8).step_by(1)
        };
        numbers.for_each(|n| world.add_agent(n));
        if is_cluster {
            // The agents share a network path, and with it its trouble.
            let (first, trouble) = (world.agents[0].clone(), world.paths[0].trouble.clone());
            for (agent, path) in world.agents.iter_mut().zip(&mut world.paths) {
                agent.region.clone_from(&first.region);
                agent.provider.clone_from(&first.provider);
                path.trouble = trouble.clone();
            }
        }
        world
    }

    /// Adds agent `n` of eight. Each of the four regions has two of the four providers.
    fn add_agent(&mut self, n: usize) {
        let median = 0.08 + 0.17 * self.rng.f64();
        // Each path has 10 to 60 s of trouble once an hour.
        let start = 3600.0 * self.rng.f64() - 60.0;
        let trouble = start..start + 10.0 + 50.0 * self.rng.f64();
        let mut sample = || {
            let load = 0.08 * normal(&mut self.rng);
            median * self.noise(load).0
        };
        let mut baseline: Vec<f64> = (0..BASELINE_PROBES).map(|_| sample()).collect();
        baseline.sort_by(f64::total_cmp);
        let p95 = baseline[BASELINE_PROBES * 95 / 100 - 1];
        self.paths.push(Path { median, trouble });
        self.agents.push(Agent {
            name: n.to_string(),
            region: format!("region-{}", n / 2),
            provider: format!("provider-{}", (n / 2 + n % 2) % 4),
            baseline_p95: Some(Duration::from_secs_f64(p95)),
        });
    }

    /// Returns a factor on the median latency, and whether it is in the slowest tenth.
    fn noise(&mut self, load: f64) -> (f64, bool) {
        let z = normal(&mut self.rng);
        let mut factor = (load + 0.25 * z).exp();
        if self.faults.iter().any(|f| matches!(f, Fault::HeavyTail)) && self.rng.f64() < 0.1 {
            factor *= (1.0 - self.rng.f64()).powf(-1.0 / 1.5).min(40.0);
        }
        (factor, z > Z_90)
    }

    /// Returns when an agent's probe starts within each interval, in seconds.
    pub(crate) fn offset(&self, agent: usize, interval: u64) -> f64 {
        interval as f64 * agent as f64 / self.agents.len() as f64
    }

    /// Runs a probe of the agent with this index, `second` after the deploy.
    pub(crate) fn probe(&mut self, agent: usize, second: f64) -> ProbeResult {
        let (factor, is_tail) = self.noise(self.load[(second / 5.0) as usize]);
        let mut latency = self.paths[agent].median * factor;
        let (mut server, mut network) =
            (self.background_errors / 2.0, self.background_errors / 2.0);
        let in_first_region = self.agents[agent].region == self.agents[0].region;
        let mut has_trouble = self.paths[agent].trouble.contains(&second);
        for fault in self.faults {
            match *fault {
                // A broken proxy on the agent's host can look like either kind of error.
                Fault::SickAgent if agent == 0 => (server, network) = (0.25, 0.25),
                Fault::RegionalNetwork => has_trouble |= in_first_region,
                Fault::Errors(share) => server += share,
                Fault::RegionalErrors(share) if in_first_region => server += share,
                Fault::Slower(factor) => latency *= factor,
                Fault::SlowTail if is_tail => latency *= 2.0,
                Fault::ColdStart(seconds) => {
                    latency *= 1.0 + 3.0 * (1.0 - second / seconds).max(0.0)
                }
                Fault::RollingRestart
                    if (30.0..155.0).contains(&second) && (second - 30.0) % 60.0 < 5.0 =>
                {
                    server += 1.0 / 3.0;
                }
                Fault::SickAgent
                | Fault::RegionalErrors(_)
                | Fault::SlowTail
                | Fault::RollingRestart
                | Fault::HeavyTail
                | Fault::OneAgent
                | Fault::OneCluster
                | Fault::ThreeAgents => {}
            }
        }
        if has_trouble {
            network += 0.5;
            latency *= 2.0;
        }
        match self.rng.f64() {
            draw if draw < network => ProbeResult::NetworkError,
            draw if draw < network + server => ProbeResult::ServerError,
            _ => ProbeResult::Ok(Duration::from_secs_f64(latency)),
        }
    }
}
