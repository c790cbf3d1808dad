//! Finds the part of a document that a path needs.

use std::borrow::Cow;

use serde_json::Value;

use super::JsonPath;
use super::select::Evaluator;
use super::syntax::Segment;
use crate::expect::budget::{Meter, OverLimit};
use crate::expect::large_text::LargeText;
use crate::json;

/// A document that paths read.
#[derive(Clone, Copy)]
pub(in crate::expect) enum Json<'a, 't> {
    Tree(&'a Value),
    Text(&'a LargeText<'t>),
}

/// Where a path's leading names and indices lead. A tree is its own scope for every path.
pub(in crate::expect) enum Scope<'a> {
    Tree(Subtree<'a>),
    /// A name or an index selects nothing in this text.
    Missing(&'a str),
    /// The whole path selects this array or object, which is too large for a tree.
    Large(&'a str),
}

/// A tree, and the rest of a path that starts there.
pub(in crate::expect) struct Subtree<'a> {
    /// Borrowed if it is the whole document.
    start: Cow<'a, Value>,
    segments: Vec<Segment>,
}

impl<'a, 't: 'a> Json<'a, 't> {
    /// Returns the scope of a path. `held` is the [size](Subtree::size) of another scope that is in use.
    pub(in crate::expect) fn scope(
        self,
        path: &JsonPath,
        held: u32,
        meter: &Meter,
    ) -> Result<Scope<'a>, OverLimit> {
        let mut segments = path.segments();
        let text = match self {
            Self::Text(text) => text,
            Self::Tree(tree) => {
                let start = Cow::Borrowed(tree);
                return Ok(Scope::Tree(Subtree { start, segments }));
            }
        };

        let keys = Vec::from_iter(segments.iter().map_while(Segment::key));
        let segments = segments.split_off(keys.len());
        let mut part = text.root;
        for key in keys {
            match text.child(part, key, meter)? {
                Some(child) => part = child,
                None => return Ok(Scope::Missing(part)),
            }
        }

        match text.parse(part, held, meter)?.map(Cow::Owned) {
            Some(start) => Ok(Scope::Tree(Subtree { start, segments })),
            None if segments.is_empty() => Ok(Scope::Large(part)),
            None => Err(OverLimit::JsonValues),
        }
    }

    /// Returns whether a path selects any value.
    pub(in crate::expect) fn has(self, path: &JsonPath, meter: &Meter) -> Result<bool, OverLimit> {
        Ok(match self.scope(path, 0, meter)? {
            Scope::Tree(tree) => tree.first(meter)?.is_some(),
            Scope::Missing(_) => false,
            Scope::Large(_) => true,
        })
    }
}

impl Subtree<'_> {
    /// Returns all the selected values.
    pub(in crate::expect) fn all(&self, meter: &Meter) -> Result<Vec<&Value>, OverLimit> {
        self.evaluator(meter).all(&self.segments, &self.start)
    }

    /// Returns the first selected value, without looking for others.
    pub(in crate::expect) fn first(&self, meter: &Meter) -> Result<Option<&Value>, OverLimit> {
        self.evaluator(meter).first(&self.segments, &self.start)
    }

    /// Returns the value of the longest start of the path that selects one. Returns the whole tree for a
    /// path that searches, or if the meter runs out.
    pub(in crate::expect) fn enclosing(&self, meter: &Meter) -> &Value {
        let tree: &Value = &self.start;
        if self.segments.iter().any(Segment::searches) {
            return tree;
        }

        let evaluator = self.evaluator(meter);
        let mut ends = (1..self.segments.len()).rev();
        let found = ends.find_map(|end| evaluator.first(&self.segments[..end], tree).transpose());
        found.and_then(Result::ok).unwrap_or(tree)
    }

    /// Returns the memory that this scope adds to its document, in the units of [`json::BUDGET`].
    pub(in crate::expect) fn size(&self) -> u32 {
        match &self.start {
            Cow::Borrowed(_) => 0,
            Cow::Owned(part) => json::weight(part).0,
        }
    }

    const fn evaluator<'m>(&self, meter: &'m Meter) -> Evaluator<'_, 'm> {
        match &self.start {
            Cow::Borrowed(document) => Evaluator::new(Some(*document), meter),
            Cow::Owned(_) => Evaluator::new(None, meter),
        }
    }
}
