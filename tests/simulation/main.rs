//! A deterministic simulation of agents and a coordinator under injected faults, in virtual time.
//! It checks that the delivery guarantees hold during faults and that all evidence arrives
//! afterwards.
//!
//! The simulation runs production code: the agent's spool, framing and state file (on an in-memory
//! disk), the lane senders and run tables of `delivery`, and the coordinator's ingestion and
//! verdict evaluation. `world.rs` simulates the network, disks, clocks and crashes, all derived
//! from one seed. `oracle.rs` checks the guarantees.
//!
//! There are two modes. In *safety* mode, faults never stop and no guarantee may be violated. In
//! *liveness* mode, faults stop, although one agent may stay down, and every record that was not
//! dropped must arrive.
//!
//! ```text
//! SIMULATION_SEEDS=77 make test CRATE=simulation      replay one seed
//! SIMULATION_SEEDS=40..60 make test CRATE=simulation  run a few other seeds
//! make simulate                                       run new seeds for a while
//! ```

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test fails if its setup fails, and simulate.sh reads the printed counts"
)]

mod agent;
mod coordinator;
mod network;
mod oracle;
mod record;
mod weather;
mod world;

use std::ops::Range;

use world::{Mode, Sabotage, Summary, World};

/// The seeds that `make test-long` runs, and the first of them, which `make test` runs.
const SEEDS: Range<u64> = 0..100;
const QUICK_SEEDS: Range<u64> = 0..3;
/// Seeds that once violated a guarantee: an agent was restored from a snapshot and restarted before
/// it reached the coordinator.
const REGRESSION_SEEDS: [u64; 5] = [2959, 12301, 12381, 12745, 13888];

/// Returns the seeds in `SIMULATION_SEEDS`, if it is set.
fn requested_seeds() -> Option<Range<u64>> {
    seeds_in("SIMULATION_SEEDS")
}

/// Returns the seeds in an environment variable, if it is set.
fn seeds_in(variable: &str) -> Option<Range<u64>> {
    let requested_seeds = std::env::var(variable).ok()?;
    let number = |text: &str| -> u64 { text.parse().expect("the seeds must be N or N..M") };
    Some(match requested_seeds.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&requested_seeds)..number(&requested_seeds) + 1,
    })
}

/// Runs the seeds in order. Fails at the first violation and prints the command that reproduces it.
fn run(mode: Mode, default_seeds: Range<u64>) {
    let mut all = Summary::default();
    let requested_seeds = requested_seeds();
    // The quick seeds are too few to contain every kind of event.
    let is_full = requested_seeds.is_none() && default_seeds != QUICK_SEEDS;
    let regressions = match (is_full, &requested_seeds) {
        (true, _) => &REGRESSION_SEEDS[..],
        (false, None) => &REGRESSION_SEEDS[..1],
        (false, Some(_)) => &[],
    };
    let seeds = requested_seeds.unwrap_or(default_seeds);
    for seed in seeds.chain(regressions.iter().copied()) {
        match World::new(seed, mode, None).run() {
            Ok(summary) => all.add(&summary),
            Err(violation) => panic!(
                "seed {seed}, {mode:?}: {violation}\n\
                 to reproduce: SIMULATION_SEEDS={seed} make test CRATE=simulation"
            ),
        }
    }
    println!("{mode:?}\t{all}");
    if is_full {
        // A simulation in which nothing happens would pass trivially.
        assert!(all.is_eventful(), "{all:?}");
    }
}

#[test]
fn guarantees_hold_during_faults() {
    run(Mode::Safety, QUICK_SEEDS);
}

#[test]
fn all_evidence_arrives_after_faults_end() {
    run(Mode::Liveness, QUICK_SEEDS);
}

#[test]
fn further_seeds_break_no_guarantee() {
    if requested_seeds().is_none() {
        run(Mode::Safety, QUICK_SEEDS.end..SEEDS.end);
        run(Mode::Liveness, QUICK_SEEDS.end..SEEDS.end);
    }
}

/// Checks that the simulation can fail: the default seeds must detect each deliberate bug.
#[test]
fn deliberate_bugs_are_detected() {
    let table = [
        (
            Sabotage::LosesAppliedRuns,
            Mode::Safety,
            "was counted twice",
        ),
        (
            Sabotage::AcknowledgesEarly,
            Mode::Safety,
            "was acknowledged but is not in the store",
        ),
        (
            Sabotage::LosesVerdicts,
            Mode::Liveness,
            "unexpected transition after",
        ),
    ];
    for (sabotage, mode, expected) in table {
        let mut seeds = SEEDS;
        let caught = seeds.find_map(|seed| {
            let violation = World::new(seed, mode, Some(sabotage)).run();
            Some((seed, violation.err()?))
        });
        let (seed, violation) = caught.unwrap_or_else(|| panic!("{sabotage:?} was not detected"));
        assert!(
            violation.contains(expected),
            "{sabotage:?}, seed {seed}: {violation}"
        );
        println!("{sabotage:?} was detected by seed {seed}: {violation}");
    }
}

/// Failures can only be reproduced if a seed always gives the same result.
#[test]
fn same_seed_gives_same_result() {
    for seed in [3, 4] {
        let run = || World::new(seed, Mode::Liveness, None).run().unwrap();
        assert_eq!(run(), run(), "seed {seed}");
    }
}
