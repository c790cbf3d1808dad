//! Measures verdict quality. The benchmark replays scenarios through the verdict engine and through
//! the alerting rules of other tools, and scores the verdicts against the ground truth.
//!
//! ```text
//! verdict_quality [DIR] [--out OUT] [--only PREFIX] [--seeds FROM..TO] [--check] [--curve]
//!                 [--remarks] [--cost]
//! verdict_quality DIR --twice                 # check that replays are deterministic
//! verdict_quality DIR --differ VERDICTS       # compare with the verdicts of another engine
//! verdict_quality --soak STATE [--seconds N]  # estimate false pages per target and year
//! ```
//!
//! A recorded scenario consists of `NAME.jsonl.gz` (the events that a coordinator receives),
//! `NAME.oracle.jsonl.gz` (what a confirmation probe would find at any time) and
//! `NAME.labels.jsonl.gz` (the ground truth). Without `DIR`, scenarios are generated from seeds,
//! and `PARALLAX_SCENARIOS=DIR` adds recorded scenarios to them.

mod verdict_quality {
    pub(crate) mod baseline;
    pub(crate) mod bounds;
    pub(crate) mod clock;
    pub(crate) mod cost;
    pub(crate) mod differ;
    pub(crate) mod generate;
    pub(crate) mod measurements;
    pub(crate) mod options;
    pub(crate) mod random;
    pub(crate) mod read;
    pub(crate) mod replay;
    pub(crate) mod scenario;
    pub(crate) mod score;
    pub(crate) mod sim;
    pub(crate) mod soak;
    pub(crate) mod suite;
    pub(crate) mod table;
    pub(crate) mod twice;
}

use std::process::ExitCode;

use verdict_quality::options::{Options, Task};
use verdict_quality::{cost, differ, soak, suite, twice};

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse(std::env::args().skip(1))?;
    let is_good = match &options.task {
        Task::Score => suite::run(&options)?,
        Task::Twice => twice::run(&options)?,
        Task::Cost => cost::run().map(|()| true)?,
        Task::Differ(verdicts) => differ::run(&options, verdicts).map(|()| true)?,
        Task::Soak(folder, time) => soak::run(folder, *time).map(|()| true)?,
    };
    Ok(if is_good {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
