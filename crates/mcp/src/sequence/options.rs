//! The settings of a sequence that the released [`crate::Plan`] cannot hold.

use model::MonitorOptions;

use super::Sequence;
use super::reads::Read;

/// What a sequence does in addition to its plan.
#[derive(Debug, Clone, Default)]
pub struct PlanOptions {
    /// The resources and prompts to fetch.
    pub reads: Vec<Read>,
    /// Whether a result that is plainly an error fails the probe.
    pub fails_on_error_result: bool,
}

impl PlanOptions {
    /// The options of a sequence that follows only its plan.
    pub const NONE: &Self = &Self {
        reads: Vec::new(),
        fails_on_error_result: false,
    };

    /// Returns the options of a monitor's probes.
    #[must_use]
    pub fn of(options: &MonitorOptions) -> Self {
        Self {
            reads: Read::all(options),
            fails_on_error_result: options.fail_on_error_result,
        }
    }

    /// Applies the options to a sequence that has just been created.
    pub fn apply(&self, sequence: &mut Sequence) {
        sequence.reads.clone_from(&self.reads);
        sequence.fails_on_error_result = self.fails_on_error_result;
    }
}
