//! The syntax tree of a JSONPath query, with the terms of RFC 9535.

use serde_json::Value;

use crate::expect::large_text::Key;

/// Selects children of a value, or of a value and all its descendants (§2.5).
pub(super) struct Segment {
    pub(super) is_descendant: bool,
    pub(super) selectors: Vec<Selector>,
}

/// Selects children of one value (§2.3).
pub(super) enum Selector {
    Name(String),
    Wildcard,
    Index(i64),
    Slice(Slice),
    Filter(Expression),
}

/// A range of an array's items (§2.3.4).
pub(super) struct Slice {
    pub(super) start: Option<i64>,
    pub(super) end: Option<i64>,
    pub(super) step: i64,
}

/// A filter's condition on one child (§2.3.5).
pub(super) enum Expression {
    Or(Vec<Self>),
    And(Vec<Self>),
    Not(Box<Self>),
    Exists(Query),
    Comparison(Box<(Operand, Operator, Operand)>),
}

/// A query inside a filter.
pub(super) struct Query {
    /// Whether it starts at the child that is tested (`@`), instead of the document (`$`).
    pub(super) is_relative: bool,
    pub(super) segments: Vec<Segment>,
}

/// An expression that has one value or none.
pub(super) enum Operand {
    Literal(Value),
    /// A singular query, or `value()` of any query.
    Value(Query),
    Length(Box<Self>),
    Count(Query),
}

#[derive(Clone, Copy)]
pub(super) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Segment {
    /// Returns the name or the index, if the segment is only that.
    pub(super) fn key(&self) -> Option<Key> {
        match &self.selectors[..] {
            [Selector::Name(name)] if !self.is_descendant => Some(Key::Name(name.clone())),
            [Selector::Index(index)] if !self.is_descendant => Some(Key::Index(*index)),
            _ => None,
        }
    }

    /// Returns whether the segment descends or filters.
    pub(super) fn searches(&self) -> bool {
        let is_filter = |selector: &Selector| matches!(selector, Selector::Filter(_));
        self.is_descendant || self.selectors.iter().any(is_filter)
    }
}

impl Query {
    /// Returns whether the query selects at most one value from any document.
    pub(super) fn is_singular(&self) -> bool {
        self.segments.iter().all(|segment| segment.key().is_some())
    }
}

impl Slice {
    /// Returns the selected indexes of an array, in order (§2.3.4.2.2).
    pub(super) fn indexes(&self, length: usize) -> impl Iterator<Item = usize> {
        let length = i64::try_from(length).unwrap_or(i64::MAX);
        let step = self.step;
        let (lowest, highest) = if step < 0 {
            (-1, length - 1)
        } else {
            (0, length)
        };
        let bound = |index: i64| {
            let from_start = if index < 0 { length + index } else { index };
            from_start.clamp(lowest, highest)
        };
        let (first, last) = if step < 0 {
            (highest, lowest)
        } else {
            (lowest, highest)
        };

        let start = self.start.map_or(first, bound);
        let end = self.end.map_or(last, bound);
        std::iter::successors(Some(start), move |index| index.checked_add(step))
            .take_while(move |index| (step > 0 && *index < end) || (step < 0 && *index > end))
            .filter_map(|index| usize::try_from(index).ok())
    }
}
