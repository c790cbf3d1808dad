//! The parts of an evaluation. Each owns its state, uses only those before it, and cannot see the
//! evaluator. `tests/repo/layers.rs` enforces that.
//!
//! 1. [`evidence`]: what the agents have reported.
//! 2. [`witnesses`]: whose reports count, and how many a verdict needs.
//! 3. [`view`]: both of these and the current verdict, read-only, for all later stages.
//! 4. [`findings`]: which paths are slow or lossy, whatever the verdict is.
//! 5. [`rules`]: which verdict the evidence supports.
//! 6. [`transitions`]: whether that is a change, and whether it pages.
//! 7. [`confirmations`]: whom to ask for more evidence, within a budget.
//! 8. [`reports`]: the report to the mesh, and the state of each region.

pub(crate) mod confirmations;
pub(crate) mod evidence;
pub(crate) mod findings;
pub(crate) mod reports;
pub(crate) mod rules;
pub(crate) mod transitions;
pub(crate) mod view;
pub(crate) mod witnesses;
