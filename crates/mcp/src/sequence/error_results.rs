//! Decides whether a result that is plainly an error, without `isError`, fails the probe.

use std::collections::BTreeSet;

use model::expect::Assertion;
use model::{CheckId, Checked, MonitorDefinition, Reason, demands_content, quote_result};

use super::Sequence;
use crate::Findings;
use crate::call_result::{CallResult, PlainError};
use crate::reply::Fault;

/// Which errors in results fail a probe.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ErrorRule {
    /// None does.
    #[default]
    Never,
    /// Every error does, even one that an assertion expects.
    Always,
    /// Every error does, unless the result is only degraded or the call's assertions accept it.
    Unexcused,
    /// Like [`Self::Unexcused`], only for the calls at these positions of the plan.
    UnexcusedIn(BTreeSet<usize>),
}

impl ErrorRule {
    /// Returns the rule that a monitor asks for.
    #[must_use]
    pub fn of(definition: &MonitorDefinition) -> Self {
        if definition.always_fails_on_error_result() {
            Self::Always
        } else if definition.watches_results() {
            Self::Unexcused
        } else {
            Self::Never
        }
    }

    fn covers(&self, position: usize) -> bool {
        match self {
            Self::Never => false,
            Self::Always | Self::Unexcused => true,
            Self::UnexcusedIn(positions) => positions.contains(&position),
        }
    }
}

/// What the results of a probe's calls were. Each list has positions in the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JudgedCalls {
    /// The calls whose result was no error, and failed no assertion.
    pub sound: Vec<usize>,
    /// The calls whose result was an error that nothing excuses.
    pub erring: Vec<usize>,
}

/// Returns what the results of the calls were.
#[must_use]
pub fn judged_calls(findings: &Findings) -> JudgedCalls {
    findings.judged_calls.clone()
}

impl Sequence {
    /// Records what the current call's result is, and returns the fault if it fails the probe.
    /// `checked` is the result of the call's assertions.
    pub(super) fn judge_result(
        &mut self,
        result: &CallResult,
        checked: &Checked,
    ) -> Result<(), Fault> {
        let position = self.next_call;
        let has_failed_assertion = matches!(checked, Checked::Failed(_));
        let Some(error) = result.error() else {
            if !has_failed_assertion {
                self.findings.judged_calls.sound.push(position);
            }
            return Ok(());
        };

        let fault = || {
            let detail = format!("the result is an error: \"{}\"", quote_result(&error.text));
            Fault::new(Reason::ToolError, CheckId::CallIsError, detail)
        };
        // The probe could not complete this call, so the error does not show that the tool has broken.
        if super::call_limits::named_in(&fault().detail).is_some() {
            return Err(fault());
        }

        if self.plan.error_rule != ErrorRule::Always {
            let assertions = &self.plan.calls[position].expect.assertions;
            // An assertion that fails the probe describes the problem itself.
            let is_reported = has_failed_assertion
                && self.plan.severity(CheckId::CallExpected) == model::Severity::Fail;
            if is_reported || is_excused(result, &error, assertions, has_failed_assertion) {
                return Ok(());
            }
            self.findings.judged_calls.erring.push(position);
        }
        if !self.plan.error_rule.covers(position) {
            return Ok(());
        }

        Err(fault())
    }
}

/// Returns whether a result may serve users although it reads like an error.
fn is_excused(
    result: &CallResult,
    error: &PlainError,
    assertions: &[Assertion],
    has_failed_assertion: bool,
) -> bool {
    let has_required_content = !has_failed_assertion && assertions.iter().any(demands_content);
    error.is_degraded || result.is_expected_error || has_required_content
}
