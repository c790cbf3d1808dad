//! Evaluates a list of assertions within a probe's budget.

use serde_json::Value;

use super::budget::{Meter, OverLimit, PathBudget};
use super::condition::Conditions;
use super::path::Json;
use super::result_json::ResultJson;
use super::{Assertion, words};

/// The outcome of a list of assertions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Checked {
    /// Every assertion holds.
    Passed,
    /// Describes the first violation.
    Failed(String),
    /// Names the first assertion that exceeds a limit. The others hold or exceed one too.
    NotChecked(String),
}

/// Evaluates assertions on a tool's result.
#[must_use]
pub fn check_result(assertions: &[Assertion], result: &Value, budget: &mut PathBudget) -> Checked {
    let json = ResultJson::new(result);
    check(assertions, budget, |conditions, meter| {
        conditions.violation_in_result(&json, meter)
    })
}

/// Evaluates assertions on the JSON of a health endpoint. Both kinds of path read all of it.
#[must_use]
pub fn check_body(assertions: &[Assertion], body: &Value, budget: &mut PathBudget) -> Checked {
    check(assertions, budget, |conditions, meter| {
        conditions.violation(Json::Tree(body), meter)
    })
}

fn check(
    assertions: &[Assertion],
    budget: &mut PathBudget,
    find_violation: impl Fn(&Conditions<'_>, &Meter) -> Result<Option<String>, OverLimit>,
) -> Checked {
    let mut not_checked = None;
    for (index, assertion) in assertions.iter().enumerate() {
        let conditions = assertion.conditions();
        match budget.run(|meter| find_violation(&conditions, meter)) {
            Ok(None) => {}
            Ok(Some(violation)) => return Checked::Failed(violation),
            Err(limit) => not_checked = not_checked.or(Some((index + 1, limit))),
        }
    }

    not_checked.map_or(Checked::Passed, |(number, limit)| {
        Checked::NotChecked(words::not_checked(number, limit))
    })
}

#[cfg(test)]
mod tests;
