//! Evaluates a JSONPath query depth first, so that it stores no intermediate values and can stop early.

use std::borrow::Cow;

use serde_json::Value;

use super::compare;
use super::syntax::{Expression, Operand, Query, Segment, Selector};
use crate::expect::budget::{Meter, OverLimit};

/// The reason why a walk ends early.
enum Stop {
    /// The visitor needs no more values.
    Done,
    OverLimit(OverLimit),
}

impl From<OverLimit> for Stop {
    fn from(limit: OverLimit) -> Self {
        Self::OverLimit(limit)
    }
}

/// Receives each selected value in order.
type Visitor<'a, 'v> = &'a mut dyn FnMut(&'v Value) -> Result<(), Stop>;

/// Evaluates queries on one document.
pub(super) struct Evaluator<'v, 'm> {
    /// `None` if the document has no tree, so that a filter cannot read `$`.
    document: Option<&'v Value>,
    meter: &'m Meter,
}

impl<'v, 'm> Evaluator<'v, 'm> {
    pub(super) const fn new(document: Option<&'v Value>, meter: &'m Meter) -> Self {
        Self { document, meter }
    }

    /// Returns the first value that `segments` select from `start`.
    pub(super) fn first(
        &self,
        segments: &[Segment],
        start: &'v Value,
    ) -> Result<Option<&'v Value>, OverLimit> {
        let mut first = None;
        self.for_each(segments, start, &mut |value| {
            first = Some(value);
            Err(Stop::Done)
        })?;
        Ok(first)
    }

    /// Returns all the values that `segments` select from `start`.
    pub(super) fn all(
        &self,
        segments: &[Segment],
        start: &'v Value,
    ) -> Result<Vec<&'v Value>, OverLimit> {
        let mut values = Vec::new();
        self.for_each(segments, start, &mut |value| {
            values.push(value);
            Ok(())
        })?;
        Ok(values)
    }

    fn for_each(
        &self,
        segments: &[Segment],
        start: &'v Value,
        visit: Visitor<'_, 'v>,
    ) -> Result<(), OverLimit> {
        match self.walk(segments, start, visit) {
            Ok(()) | Err(Stop::Done) => Ok(()),
            Err(Stop::OverLimit(limit)) => Err(limit),
        }
    }

    fn walk(
        &self,
        segments: &[Segment],
        value: &'v Value,
        visit: Visitor<'_, 'v>,
    ) -> Result<(), Stop> {
        let Some((segment, later)) = segments.split_first() else {
            self.meter.charge_step()?;
            return visit(value);
        };

        for selector in &segment.selectors {
            self.meter.charge_step()?;
            self.select(selector, value, &mut |child| self.walk(later, child, visit))?;
        }
        if segment.is_descendant {
            for_each_child(value, &mut |child| self.walk(segments, child, visit))?;
        }
        Ok(())
    }

    fn select(
        &self,
        selector: &Selector,
        value: &'v Value,
        visit: Visitor<'_, 'v>,
    ) -> Result<(), Stop> {
        let items = value.as_array().map_or(&[][..], Vec::as_slice);
        match selector {
            Selector::Name(name) => {
                self.meter.charge_text(name)?;
                value.get(name).map_or(Ok(()), visit)
            }
            Selector::Wildcard => for_each_child(value, visit),
            Selector::Index(index) => item_at(items, *index).map_or(Ok(()), visit),
            Selector::Slice(slice) => {
                let mut indexes = slice.indexes(items.len());
                indexes.try_for_each(|index| visit(&items[index]))
            }
            Selector::Filter(condition) => for_each_child(value, &mut |child| {
                if self.test(condition, child)? {
                    visit(child)?;
                }
                Ok(())
            }),
        }
    }

    fn test(&self, expression: &Expression, current: &'v Value) -> Result<bool, OverLimit> {
        self.meter.charge_step()?;
        match expression {
            Expression::Or(terms) => self.has_term(terms, true, current),
            Expression::And(terms) => Ok(!self.has_term(terms, false, current)?),
            Expression::Not(negated) => Ok(!self.test(negated, current)?),
            Expression::Exists(query) => {
                let first = self.first(&query.segments, self.start(query, current)?)?;
                Ok(first.is_some())
            }
            Expression::Comparison(comparison) => {
                let (left, operator, right) = &**comparison;
                let left = self.operand(left, current)?;
                let right = self.operand(right, current)?;
                compare::holds(left.as_deref(), *operator, right.as_deref(), self.meter)
            }
        }
    }

    /// Returns whether any term has the value `wanted`.
    fn has_term(
        &self,
        terms: &[Expression],
        wanted: bool,
        current: &'v Value,
    ) -> Result<bool, OverLimit> {
        for term in terms {
            if self.test(term, current)? == wanted {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the value of an operand (RFC 9535 §2.4).
    fn operand<'a>(
        &self,
        operand: &'a Operand,
        current: &'v Value,
    ) -> Result<Option<Cow<'a, Value>>, OverLimit>
    where
        'v: 'a,
    {
        let number = |count: usize| Some(Cow::Owned(Value::from(count)));
        Ok(match operand {
            Operand::Literal(value) => Some(Cow::Borrowed(value)),
            Operand::Value(query) => match self.count(query, current)? {
                (1, only) => only.map(Cow::Borrowed),
                _ => None,
            },
            Operand::Count(query) => number(self.count(query, current)?.0),
            Operand::Length(inner) => {
                self.meter.charge_step()?;
                match self.operand(inner, current)?.as_deref() {
                    Some(Value::String(text)) => {
                        self.meter.charge_text(text)?;
                        number(text.chars().count())
                    }
                    Some(Value::Array(items)) => number(items.len()),
                    Some(Value::Object(members)) => number(members.len()),
                    Some(Value::Null | Value::Bool(_) | Value::Number(_)) | None => None,
                }
            }
        })
    }

    /// Returns the number of values that a query selects, and the last of them.
    fn count(
        &self,
        query: &Query,
        current: &'v Value,
    ) -> Result<(usize, Option<&'v Value>), OverLimit> {
        let (mut count, mut last) = (0, None);
        let start = self.start(query, current)?;
        self.for_each(&query.segments, start, &mut |value| {
            count += 1;
            last = Some(value);
            Ok(())
        })?;
        Ok((count, last))
    }

    fn start(&self, query: &Query, current: &'v Value) -> Result<&'v Value, OverLimit> {
        if query.is_relative {
            Ok(current)
        } else {
            self.document.ok_or(OverLimit::JsonValues)
        }
    }
}

fn for_each_child<'v>(value: &'v Value, visit: Visitor<'_, 'v>) -> Result<(), Stop> {
    match value {
        Value::Array(items) => items.iter().try_for_each(visit),
        Value::Object(members) => members.values().try_for_each(visit),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

/// Returns an item. A negative index counts from the end.
fn item_at(items: &[Value], index: i64) -> Option<&Value> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    if index < 0 {
        items.get(items.len().checked_sub(distance)?)
    } else {
        items.get(distance)
    }
}
