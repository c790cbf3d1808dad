//! Measures the verdict engine's CPU time per result and memory per monitor.

use std::io::Write as _;

use anyhow::Context as _;
use model::{Failure, Outcome, Phase, Reason, Step};
use verdict::{Evaluator, Mesh, Ms, Policy, ProbeResult, SelfTest, Witness, handle_result};

use super::measurements;

/// Number of agents assigned to each monitor.
const AGENTS: usize = 10;
const INTERVAL: Ms = 60_000;
/// The runs: number of monitors, and number of measured intervals.
const SIZES: [(usize, usize); 4] = [(1000, 50), (20_000, 5), (200_000, 1), (1_000_000, 1)];
/// In each interval, one in this many monitors has an outage.
const OUTAGE_ONE_IN: usize = 100;
/// In each interval, one in this many monitors fails for a single agent.
const LONE_FAILURE_ONE_IN: usize = 20;
/// Duration of every probe.
const PROBE_DURATION: Ms = 200;

/// The monitors' evaluators, their agents, and counters of the results fed to them.
struct Fleet {
    mesh: Mesh,
    agents: Vec<String>,
    names: Vec<String>,
    evaluators: Vec<Evaluator>,
    results: u64,
    failed: u64,
    confirmations: u64,
}

/// Runs the measurement for each size and prints a table.
pub(crate) fn run() -> anyhow::Result<()> {
    let mut out = std::io::stdout();
    writeln!(
        out,
        "| monitors × agents | results | failed | confirmations | CPU µs per result | results per CPU-second | KiB per monitor |"
    )?;
    writeln!(out, "|{}", "---|".repeat(7))?;
    let mut bytes_per_monitor = 0;
    for (monitors, rounds) in SIZES {
        let (needed, free) = (monitors as u64 * bytes_per_monitor, available()?);
        if needed > free / 10 * 9 {
            let gib = |bytes: u64| bytes >> 30;
            writeln!(
                out,
                "| {monitors} × {AGENTS} | skipped: needs {} GiB of memory, but {} GiB are free |",
                gib(needed),
                gib(free)
            )?;
            continue;
        }
        // The caller of the engine owns the names, so exclude them from the measurement.
        let names = (0..monitors).map(|n| format!("monitor-{n}")).collect();
        let before = resident()?;
        let mut fleet = Fleet::new(names);
        // Warm up: every agent reports once for every monitor.
        fleet.interval(0);
        bytes_per_monitor = resident()?.saturating_sub(before) / monitors as u64;
        let begun = cpu()?;
        (fleet.results, fleet.failed, fleet.confirmations) = (0, 0, 0);
        for round in 1..=rounds {
            fleet.interval(round);
        }
        let spent = cpu()?.saturating_sub(begun);
        let count = fleet.results;
        let micros = spent as f64 / 1000.0 / count as f64;
        writeln!(
            out,
            "| {monitors} × {AGENTS} | {count} | {:.1} % | {:.1} % | {micros:.2} | {:.0} | {:.1} |",
            100.0 * fleet.failed as f64 / count as f64,
            100.0 * fleet.confirmations as f64 / count as f64,
            1e6 / micros,
            bytes_per_monitor as f64 / 1024.0
        )?;
    }
    Ok(())
}

impl Fleet {
    fn new(names: Vec<String>) -> Self {
        let witness = |n: usize| Witness {
            agent: format!("agent-{n}"),
            region: format!("region-{}", n % 6),
            provider: format!("provider-{}", n % 5),
            ..Witness::default()
        };
        let mut mesh = Mesh::default();
        let panel: Vec<_> = (0..AGENTS).map(|n| mesh.share(witness(n))).collect();
        let evaluator = |_: &String| {
            let mut evaluator = Evaluator::new(Policy::new(INTERVAL, 10_000), 0);
            evaluator.assign(panel.clone(), 0);
            evaluator
        };
        Self {
            mesh,
            agents: panel.iter().map(|witness| witness.agent.clone()).collect(),
            evaluators: names.iter().map(evaluator).collect(),
            names,
            results: 0,
            failed: 0,
            confirmations: 0,
        }
    }

    /// Simulates one interval: one result per agent and monitor, plus any confirmations.
    fn interval(&mut self, round: usize) {
        for agent in 0..AGENTS {
            let now = (round * AGENTS + agent) as Ms * INTERVAL / AGENTS as Ms + 1000;
            for monitor in 0..self.evaluators.len() {
                self.result(monitor, agent, round, None, now);
                self.advance(monitor, round, now, now + INTERVAL / AGENTS as Ms);
            }
        }
    }

    /// Advances one monitor's time to `until`, answering its confirmation requests.
    fn advance(&mut self, monitor: usize, round: usize, mut now: Ms, until: Ms) {
        loop {
            let evaluator = &mut self.evaluators[monitor];
            while evaluator.poll_transition().is_some() {}
            evaluator.tell(&self.names[monitor], &mut self.mesh);
            if let Some(ask) = evaluator.poll_ask() {
                let agent = self.agents.iter().position(|known| *known == ask.agent);
                self.confirmations += 1;
                self.result(
                    monitor,
                    agent.unwrap_or(0),
                    round,
                    Some(false),
                    now + PROBE_DURATION,
                );
                continue;
            }
            now = evaluator.poll_timeout().max(now + PROBE_DURATION);
            if now >= until {
                return;
            }
            evaluator.handle_timeout(&self.mesh, now);
        }
    }

    fn result(
        &mut self,
        monitor: usize,
        agent: usize,
        round: usize,
        confirms: Option<bool>,
        now: Ms,
    ) {
        let turn = monitor + round;
        let is_alone = turn % LONE_FAILURE_ONE_IN == 1 && agent == monitor % AGENTS;
        let is_failed = round > 0 && (turn.is_multiple_of(OUTAGE_ONE_IN) || is_alone);
        self.results += 1;
        self.failed += u64::from(is_failed);
        let failure = Failure {
            step: Step::Initialize,
            phase: Phase::Connect,
            reason: Reason::TcpRefused,
        };
        let seen = ProbeResult {
            began: now - PROBE_DURATION,
            seq: self.results,
            took: PROBE_DURATION,
            outcome: if is_failed {
                Outcome::of_failure(failure)
            } else {
                Outcome::Ok
            },
            confirms,
            ..ProbeResult::default()
        };
        let name = &self.agents[agent];
        let evaluator = &mut self.evaluators[monitor];
        self.mesh.handle_heard(name, now);
        let seq = seen.seq;
        let result = measurements::result(seen, Some(PROBE_DURATION / 10));
        handle_result(evaluator, &mut self.mesh, name, result, now);
        if is_failed {
            let test = SelfTest {
                asked: 0b1_1111,
                answered: 0b1_1111,
                ..SelfTest::default()
            };
            let attested = self.mesh.attest(name, &test, now);
            evaluator.handle_attestation(name, seq, attested, &self.mesh, now);
        }
    }
}

/// Returns the CPU time of this process in nanoseconds.
fn cpu() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/self/schedstat")?;
    let first = text
        .split_whitespace()
        .next()
        .context("schedstat is empty")?;
    Ok(first.parse()?)
}

/// Returns the resident memory of this process in bytes.
fn resident() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/self/statm")?;
    let pages = text.split_whitespace().nth(1).context("statm is empty")?;
    Ok(pages.parse::<u64>()? * 4096)
}

/// Returns the number of bytes that can be allocated without swapping.
fn available() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"));
    let kib = line.and_then(|line| line.split_whitespace().next());
    let kib: u64 = kib.context("/proc/meminfo has no MemAvailable")?.parse()?;
    Ok(kib * 1024)
}
