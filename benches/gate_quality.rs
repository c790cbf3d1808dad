//! Measures the decisions of the deploy gate on simulated deploys, beside a common fixed rule.
//!
//! ```text
//! gate-quality [RUNS [FIRST_SEED]]
//! gate-quality series [RUNS [FIRST_SEED]]
//! ```
//!
//! Prints a Markdown table, and exits with 1 if a scenario misses its target.

#![allow(clippy::print_stdout, reason = "the table is the output")]

mod gate_quality {
    pub(crate) mod deciders;
    pub(crate) mod scenarios;
    pub(crate) mod series;
    pub(crate) mod world;
}

use std::ops::Range;
use std::process::ExitCode;

use anyhow::Context as _;
use api_types::gate_evidence::Decision;
use gate_quality::deciders::{self, Outcome};
use gate_quality::scenarios::{SCENARIOS, Scenario, Target};
use gate_quality::series::{Practice, Rates};
use gate_quality::world::World;

fn main() -> anyhow::Result<ExitCode> {
    let mut arguments = std::env::args().skip(1).peekable();
    let is_series = arguments.next_if_eq("series").is_some();
    let mut number = |default| {
        let parsed = arguments
            .next()
            .map_or(Ok(default), |text| text.parse::<u64>());
        parsed.context("usage: gate-quality [series] [RUNS [FIRST_SEED]]")
    };
    let runs = number(if is_series { 200 } else { 4000 })?.max(1);
    let first = number(0)?;

    let seeds = first..first + runs;
    Ok(if is_series {
        print_series(&seeds)
    } else {
        print_single_deploys(&seeds)
    })
}

fn print_series(seeds: &Range<u64>) -> ExitCode {
    println!("| Rollout | Server's version | {} |", Rates::HEADINGS);
    println!("|---|---|---|---|---|---|");
    let mut all = Rates::default();
    for practice in Practice::all() {
        let rates = Rates::of(practice, seeds.clone());
        println!("| {practice} | {rates} |");
        all.merge(rates);
    }

    println!("| All | | {all} |");
    if all.meets_targets() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn print_single_deploys(seeds: &Range<u64>) -> ExitCode {
    println!(
        "| Scenario | Gate rolls back | Gate promotes | Fixed rule, 60 s | Fixed rule, 5 s | Target |"
    );
    println!("|---|---|---|---|---|---|");
    let mut status = ExitCode::SUCCESS;
    for scenario in SCENARIOS {
        let gate = Tally::of(scenario, seeds.clone(), deciders::gate);
        let fixed = |interval| {
            let decide = |world| deciders::fixed_rule(world, interval);
            Tally::of(scenario, seeds.clone(), decide).cell(Decision::Rollback)
        };
        let mut target = scenario.target.to_string();
        if !gate.meets(scenario.target) {
            target.push_str(" (missed)");
            status = ExitCode::FAILURE;
        }
        let (rollback, promote) = (gate.cell(Decision::Rollback), gate.cell(Decision::Promote));
        let (name, slow, fast) = (scenario.name, fixed(60), fixed(5));
        println!("| {name} | {rollback} | {promote} | {slow} | {fast} | {target} |");
    }
    status
}

/// The outcomes of all runs of one scenario.
struct Tally(Vec<Outcome>);

impl Tally {
    fn of(scenario: &Scenario, seeds: Range<u64>, decide: impl Fn(World) -> Outcome) -> Self {
        Self(
            seeds
                .map(|seed| decide(World::new(scenario, seed)))
                .collect(),
        )
    }

    /// Returns the percentage of runs with this decision, and their median time in seconds.
    fn rate(&self, decision: Decision) -> (f64, u64) {
        let matching = self.0.iter().filter(|outcome| outcome.decision == decision);
        let mut seconds: Vec<u64> = matching.map(|outcome| outcome.seconds).collect();
        seconds.sort_unstable();
        let median = seconds.get(seconds.len() / 2).copied().unwrap_or(0);
        (100.0 * seconds.len() as f64 / self.0.len() as f64, median)
    }

    fn cell(&self, decision: Decision) -> String {
        match self.rate(decision) {
            (0.0, _) => "0".to_owned(),
            (percent, seconds) => format!("{}%, {seconds} s", (percent * 100.0).round() / 100.0),
        }
    }

    fn meets(&self, target: Target) -> bool {
        let (rolled_back, median) = self.rate(Decision::Rollback);
        let (promoted, _) = self.rate(Decision::Promote);
        match target {
            Target::None => true,
            Target::Passes {
                max_rollback,
                min_promoted,
            } => rolled_back <= max_rollback && promoted >= min_promoted,
            Target::RollsBack { min, seconds } => rolled_back >= min && median <= seconds,
            Target::Blocks { max_promoted } => promoted <= max_promoted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gate_meets_every_target() {
        for scenario in SCENARIOS
            .iter()
            .filter(|s| !matches!(s.target, Target::None))
        {
            let tally = Tally::of(scenario, 0..500, deciders::gate);
            let (rollback, promote) = (
                tally.cell(Decision::Rollback),
                tally.cell(Decision::Promote),
            );
            assert!(
                tally.meets(scenario.target),
                "{}: rollback {rollback}, promote {promote}",
                scenario.name
            );
        }
    }
}
