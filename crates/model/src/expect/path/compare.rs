//! Compares JSON values (RFC 9535 §2.3.5.2.2).

use serde_json::Value;

use super::syntax::Operator;
use crate::expect::budget::{Meter, OverLimit};

/// Applies an operator. An operand is `None` if its query selects nothing.
pub(super) fn holds(
    left: Option<&Value>,
    operator: Operator,
    right: Option<&Value>,
    meter: &Meter,
) -> Result<bool, OverLimit> {
    let is_equal = || match (left, right) {
        (Some(left), Some(right)) => equal(left, right, meter),
        _ => Ok(left.is_none() && right.is_none()),
    };

    // The RFC lets two absent values satisfy `<=` and `>=`. Up to release 0.8.0 they do not, and a
    // stored filter such as `@.used >= @.limit` must not begin to select rows that lack both.
    let is_present = left.is_some();

    Ok(match operator {
        Operator::Equal => is_equal()?,
        Operator::NotEqual => !is_equal()?,
        Operator::Less => less(left, right, meter)?,
        Operator::LessOrEqual => less(left, right, meter)? || (is_present && is_equal()?),
        Operator::Greater => less(right, left, meter)?,
        Operator::GreaterOrEqual => less(right, left, meter)? || (is_present && is_equal()?),
    })
}

fn less(left: Option<&Value>, right: Option<&Value>, meter: &Meter) -> Result<bool, OverLimit> {
    match (left, right) {
        (Some(Value::Number(left)), Some(Value::Number(right))) => {
            Ok(left.as_f64() < right.as_f64())
        }
        (Some(Value::String(left)), Some(Value::String(right))) => {
            meter.charge_text(shorter(left, right))?;
            Ok(left < right)
        }
        _ => Ok(false),
    }
}

/// Returns whether two values are equal. Numbers such as 1 and 1.0 are.
pub(in crate::expect) fn equal(
    left: &Value,
    right: &Value,
    meter: &Meter,
) -> Result<bool, OverLimit> {
    meter.charge_step()?;
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => Ok(left.as_f64() == right.as_f64()),
        (Value::String(left), Value::String(right)) => {
            meter.charge_text(shorter(left, right))?;
            Ok(left == right)
        }
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            for (item, other) in left.iter().zip(right) {
                if !equal(item, other, meter)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Value::Object(left), Value::Object(right)) if left.len() == right.len() => {
            for (name, member) in left {
                meter.charge_text(name)?;
                match right.get(name) {
                    Some(other) if equal(member, other, meter)? => {}
                    Some(_) | None => return Ok(false),
                }
            }
            Ok(true)
        }
        // Values of different types or lengths are rejected without reading them.
        _ => Ok(left == right),
    }
}

fn shorter<'a>(left: &'a str, right: &'a str) -> &'a str {
    std::cmp::min_by_key(left, right, |text| text.len())
}
