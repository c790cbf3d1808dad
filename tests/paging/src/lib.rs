//! Checks the promises about alerts against the real cores, in virtual time.
//!
//! A [`History`] is a setup and a list of steps. [`run`] plays it: modelled agents probe modelled
//! targets, the real cores react, and modelled destinations, pipelines and visitors receive the
//! real requests, gate decisions and status page. The oracle compares these with the injected
//! truth. `docs/design/paging-simulation.md` describes the method.
//!
//! A [`Table`] plays each fault beside each distraction in the same world, and compares the result
//! with that of the fault alone.
//!
//! The oracle shares no code with Parallax's crates.

mod agents;
mod coordinator;
mod destinations;
mod eras;
mod flaws;
mod generate;
mod history;
mod hosts;
mod oracle;
mod pairs;
mod public;
mod shrink;
#[cfg(test)]
mod tests;
mod truth;
mod world;

pub use generate::{FIRST_SEED_WITH_FLAWS, generate};
pub use history::{
    Channel, Destination, Flaw, History, Login, Pipeline, Receiver, Route, Setup, Slo, Step, Target,
};
pub use oracle::{Promise, Violation};
pub use pairs::{Finding, Pair, Table, blind_spots_table};
pub use shrink::shrink;
pub use world::{Report, digest, messages, run, trace};

/// Milliseconds since the Unix epoch, or a duration in milliseconds.
type Ms = u64;

const SECOND: Ms = 1000;
const MINUTE: Ms = 60 * SECOND;

/// The time at which every history starts.
const START: Ms = 1_800_000_000 * SECOND;
