//! The facts that a result can change without an evaluation.

use serde::{Deserialize, Serialize};
use verdict::{
    Evaluator, Ms, has_lost_route, is_recovering, may_have_relapsed, overdue_evidence,
    unserved_since, was_never_allowed, was_never_supported,
};

/// What an evaluator reports besides its verdict. Every result compares these with the published
/// ones, so each must be cheap to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signals {
    /// See [`verdict::overdue_evidence`].
    #[serde(rename = "awaited", default, skip_serializing_if = "Option::is_none")]
    pub(crate) overdue: Option<Ms>,
    /// See [`verdict::unserved_since`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unserved_since: Option<Ms>,
    /// See [`verdict::has_lost_route`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_lost_route: bool,
    /// See [`verdict::may_have_relapsed`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_have_relapsed: bool,
    /// See [`verdict::is_recovering`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_recovering: bool,
    /// See [`verdict::was_never_allowed`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_never_allowed: bool,
    /// See [`verdict::was_never_supported`]. Replicas up to release 0.10.0 do not send it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_never_supported: bool,
}

impl Signals {
    pub(crate) const NONE: Self = Self {
        overdue: None,
        unserved_since: None,
        has_lost_route: false,
        may_have_relapsed: false,
        is_recovering: false,
        was_never_allowed: false,
        was_never_supported: false,
    };

    pub(crate) fn of(evaluator: &Evaluator) -> Self {
        Self {
            overdue: overdue_evidence(evaluator),
            unserved_since: unserved_since(evaluator),
            has_lost_route: has_lost_route(evaluator),
            may_have_relapsed: may_have_relapsed(evaluator),
            is_recovering: is_recovering(evaluator),
            was_never_allowed: was_never_allowed(evaluator),
            was_never_supported: was_never_supported(evaluator),
        }
    }
}
