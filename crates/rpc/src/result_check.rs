//! Carries the errors in tool results in an outcome record.

use model::{ErrorResult, MAX_ERROR_RESULTS, MAX_QUOTE_CHARS, mask, text};

use crate::limits::{MAX_NAME_BYTES, MAX_TEXT_BYTES};
use crate::v1;

/// What a success counts as for a decision that depends on a result that was not checked.
pub const NOT_CHECKED: model::Outcome = model::Outcome::Inconclusive {
    reason: model::Reason::BudgetExceeded,
};

/// Encodes the errors that a probe found.
#[must_use]
pub fn result_check(errors: &[ErrorResult]) -> v1::ResultCheck {
    let errors = errors.iter().map(|error| v1::ErrorResult {
        tool: error.tool.clone(),
        quote: error.quote[..error.quote.floor_char_boundary(MAX_TEXT_BYTES)].to_owned(),
        assertion_json: error
            .assertion
            .as_ref()
            .and_then(|assertion| serde_json::to_string(assertion).ok())
            .filter(|json| json.len() <= MAX_TEXT_BYTES)
            .unwrap_or_default(),
    });
    v1::ResultCheck {
        errors: errors.collect(),
    }
}

/// Returns the errors in a check, escaped and within their limits.
#[must_use]
pub fn error_results(check: &v1::ResultCheck) -> Vec<ErrorResult> {
    let errors = check
        .errors
        .iter()
        .take(MAX_ERROR_RESULTS)
        .map(|error| ErrorResult {
            tool: text::line(&error.tool, MAX_NAME_BYTES),
            quote: text::line(&error.quote, MAX_QUOTE_CHARS),
            assertion: serde_json::from_str(&text::line(&error.assertion_json, MAX_TEXT_BYTES))
                .ok(),
        });
    errors.collect()
}

/// Masks the server's secrets in a check, and removes an assertion that has one.
pub(crate) fn mask_quotes(check: &mut v1::ResultCheck) {
    for error in &mut check.errors {
        mask::in_place(&mut error.quote);
        if mask::is_in(&error.assertion_json) {
            error.assertion_json.clear();
        }
    }
}

/// Removes what the server sent from a check.
pub fn omit_quotes(check: &mut v1::ResultCheck) {
    for error in &mut check.errors {
        error.quote.clear();
        error.assertion_json.clear();
    }
}
