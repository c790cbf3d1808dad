//! The result of one rule for a widget.

use model::WidgetState;

pub(super) const PRIVATE: &str =
    "users cannot reach the asset's address; build the widget with its public https URL";

/// A fault, or the reason why something was not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) state: WidgetState,
    pub(super) problem: String,
    pub(super) is_transient: bool,
    /// Whether it is about the response of an origin other than the server's.
    pub(super) is_external: bool,
}

impl Finding {
    pub(super) fn broken(problem: impl Into<String>) -> Self {
        Self {
            state: WidgetState::Broken,
            problem: problem.into(),
            is_transient: false,
            is_external: false,
        }
    }

    pub(super) fn transient(problem: String) -> Self {
        Self {
            is_transient: true,
            ..Self::broken(problem)
        }
    }

    pub(super) fn unchecked(problem: impl Into<String>) -> Self {
        Self {
            state: WidgetState::Unchecked,
            ..Self::broken(problem)
        }
    }

    pub(super) fn note(problem: impl Into<String>) -> Self {
        Self {
            state: WidgetState::Ok,
            ..Self::broken(problem)
        }
    }

    pub(super) fn over_limit() -> Self {
        Self::note(
            "assets beyond the check's limits were not requested; bundle them into fewer files",
        )
    }
}
