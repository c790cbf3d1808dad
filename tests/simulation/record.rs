//! A simulation of months in the life of a monitor, which checks every figure about its past.
//!
//! `script.rs` generates a history from a seed, and `mesh.rs` plays it on a whole coordinator in
//! virtual time. `surfaces.rs` then reads the reports, the status page, past statuses and the SLO.
//! `oracle.rs` compares them with what `truth.rs` derives from the script.
//!
//! `RECORD_SEEDS=7` replays one seed, and `RECORD_SEEDS=0..200` runs a range.

#![allow(
    clippy::cast_precision_loss,
    reason = "counts and durations are far below 2^52"
)]

mod agent;
mod mesh;
mod oracle;
mod script;
mod surfaces;
mod truth;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use mesh::Mesh;
use oracle::{Kind, Violation};
use script::{Mode, Script, timestamp};
use surfaces::Surfaces;
use telemetry::clock::SimulatedClock;
use truth::Truth;

/// Plays one history, and returns what the coordinator gets wrong about it.
fn simulate(script: &Arc<Script>) -> Vec<Violation> {
    let clock = Arc::new(OnceLock::<SimulatedClock>::new());
    let blocking_clock = Arc::clone(&clock);
    // The coordinator opens a UDP socket for peer checks. It stays idle, as no agent has an address.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .on_thread_start(move || blocking_clock.wait().install())
        .build();
    fastrand::seed(script.seed);
    runtime.unwrap().block_on(async {
        let start = timestamp(script.visits[0].span.start);
        clock.get_or_init(|| SimulatedClock::new(start)).install();
        let truth = Truth::new(script);
        let mesh = Mesh::play(script).await;
        let surfaces = Surfaces::read(&mesh, script, &truth).await;
        let probes = mesh.finish().await;
        oracle::check(script, &truth, &probes, &surfaces)
    })
}

/// Runs the seeds, prints each wrong history, and then counts the wrong histories by kind.
fn run(mode: Mode, default_seeds: Range<u64>) {
    let seeds = crate::seeds_in("RECORD_SEEDS").unwrap_or(default_seeds);
    let mut wrong_seeds = Vec::new();
    let mut counts = BTreeMap::<Kind, usize>::new();
    for seed in seeds.clone() {
        let script = Arc::new(Script::new(seed, mode));
        // The simulated clock belongs to a thread, and a panic must name its seed.
        let violations = std::thread::scope(|scope| scope.spawn(|| simulate(&script)).join());
        let violations = violations.unwrap_or_else(|_| panic!("cannot play {script}"));
        if violations.is_empty() {
            continue;
        }
        wrong_seeds.push(seed);
        print!("{script}");
        for violation in &violations {
            println!("  ! {violation}");
        }
        let kinds: BTreeSet<_> = violations.iter().map(|violation| violation.kind).collect();
        for kind in kinds {
            *counts.entry(kind).or_default() += 1;
        }
    }
    println!(
        "{} of {} histories are wrong",
        wrong_seeds.len(),
        seeds.count()
    );
    for (kind, count) in counts {
        println!("{count:>6} {kind:?}");
    }
    assert!(
        wrong_seeds.is_empty(),
        "replay one of {wrong_seeds:?} with RECORD_SEEDS"
    );
}

#[test]
fn undisturbed_histories_are_recorded_correctly() {
    run(Mode::Undisturbed, 0..1);
}

#[test]
fn histories_are_recorded_correctly() {
    run(Mode::Everything, 0..3);
}

/// Seed 610 fails: a regional verdict stays while all agents stop for a minute.
#[test]
fn histories_are_recorded_correctly_at_full_size() {
    run(Mode::Everything, 0..1000);
}
