//! What a working tool can need that the probe cannot do.

use crate::Reason;

crate::closed_words! {
    /// Why the probe could not complete a call. The server has not failed.
    pub enum CallLimit ("call limit") {
        /// The tool asks its user for input, and the monitor has no answer.
        Input = "user_input",
        /// The tool needs an extension or a client capability, such as tasks or sampling.
        Extension = "extension",
        /// The result exceeds the probe's size limit.
        Size = "result_size",
    }
}

impl CallLimit {
    /// Returns the reason with which the call's step ends.
    #[must_use]
    pub const fn reason(self) -> Reason {
        match self {
            Self::Input => Reason::McpInputRequired,
            Self::Extension => Reason::McpCapabilityRequired,
            Self::Size => Reason::BudgetExceeded,
        }
    }

    /// Returns what follows the tool's name in a sentence.
    #[must_use]
    pub const fn predicate(self) -> &'static str {
        match self {
            Self::Input => "asks for input",
            Self::Extension => "needs an extension that the probe lacks",
            Self::Size => "returns more than the probe reads",
        }
    }

    /// Returns a fix that works in both eras.
    #[must_use]
    pub const fn fix(self) -> &'static str {
        match self {
            Self::Input => "call a tool that needs no input",
            Self::Extension => "call a tool that works without it",
            Self::Size => "use arguments that give a smaller result, or call another tool",
        }
    }
}
