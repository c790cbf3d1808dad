//! Reads parts of a JSON text that has too many values for a tree.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::Value;
use serde_json::value::RawValue;

use super::budget::{Meter, OverLimit};
use crate::json;

/// The budget that a part gets even if other trees have used theirs up, in the units of [`json::BUDGET`].
pub(super) const MIN_PART_BUDGET: u32 = 10_000;

/// Selects at most one child of a value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Name(String),
    /// A negative index counts from the end.
    Index(i64),
}

/// A text that is one complete JSON value.
pub(super) struct LargeText<'t> {
    pub(super) root: &'t str,
    budget: u32,
    /// The children that were looked up, by their parent's address. Paths often share their start.
    children: RefCell<BTreeMap<(usize, Key), Option<&'t str>>>,
}

impl<'t> LargeText<'t> {
    pub(super) fn new(text: &'t str, budget: u32) -> Self {
        Self {
            root: text.trim(),
            budget,
            children: RefCell::default(),
        }
    }

    /// Returns the text of a child of `parent`, which must be a part of this text.
    pub(super) fn child(
        &self,
        parent: &'t str,
        key: Key,
        meter: &Meter,
    ) -> Result<Option<&'t str>, OverLimit> {
        let id = (parent.as_ptr().addr(), key);
        if let Some(child) = self.children.borrow().get(&id) {
            return Ok(*child);
        }

        let child = match &id.1 {
            Key::Name(name) if parent.starts_with('{') => scan(parent, Member(name), meter)?,
            Key::Index(index) if parent.starts_with('[') => item(parent, *index, meter)?,
            Key::Name(_) | Key::Index(_) => None,
        };
        self.children.borrow_mut().insert(id, child);
        Ok(child)
    }

    /// Returns the tree of a part, or `None` if it does not fit beside trees of the size `held`.
    pub(super) fn parse(
        &self,
        part: &str,
        held: u32,
        meter: &Meter,
    ) -> Result<Option<Value>, OverLimit> {
        let budget = self.budget.saturating_sub(held).max(MIN_PART_BUDGET);
        meter.charge_parse(part)?;
        match json::parse_within(part.as_bytes(), budget) {
            Ok(tree) => Ok(Some(tree)),
            Err(json::Refused::TooLarge) => Ok(None),
            Err(json::Refused::Syntax) => Err(OverLimit::JsonValues),
        }
    }
}

/// Returns the JSON text that the tree of `text` would have, except for the order of members.
pub(super) fn compact(text: &str, meter: &Meter) -> Result<String, OverLimit> {
    meter.charge_parse(text)?;

    let mut compact = String::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let mut length = 1;
        if "[]{},:".contains(next) {
            compact.push(next);
        } else if !next.is_ascii_whitespace() {
            let mut scalars = serde_json::Deserializer::from_str(rest).into_iter::<Value>();
            let scalar = scalars.next().and_then(Result::ok);
            compact.push_str(&scalar.ok_or(OverLimit::JsonValues)?.to_string());
            length = scalars.byte_offset();
        }
        rest = &rest[length..];
    }
    Ok(compact)
}

fn item<'t>(array: &'t str, index: i64, meter: &Meter) -> Result<Option<&'t str>, OverLimit> {
    let distance = usize::try_from(index.unsigned_abs()).unwrap_or(usize::MAX);
    let position = if index < 0 {
        scan(array, Length, meter)?.checked_sub(distance)
    } else {
        Some(distance)
    };
    position.map_or(Ok(None), |position| scan(array, Item(position), meter))
}

/// Reads an array or an object once.
fn scan<'t, V: Visitor<'t>>(text: &'t str, visit: V, meter: &Meter) -> Result<V::Value, OverLimit> {
    meter.charge_text(text)?;
    let found = serde_json::Deserializer::from_str(text).deserialize_any(visit);
    found.map_err(|_| OverLimit::JsonValues)
}

/// Finds the last member with a name, which is the one that a tree keeps.
struct Member<'n>(&'n str);

#[derive(Deserialize)]
struct Name<'t>(#[serde(borrow)] Cow<'t, str>);

impl<'t> Visitor<'t> for Member<'_> {
    type Value = Option<&'t str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'t>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some((name, value)) = members.next_entry::<Name<'t>, &'t RawValue>()? {
            if name.0 == self.0 {
                found = Some(value.get());
            }
        }
        Ok(found)
    }
}

/// Finds the item at a position.
struct Item(usize);

impl<'t> Visitor<'t> for Item {
    type Value = Option<&'t str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'t>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        let mut position = 0;
        while let Some(item) = items.next_element::<&'t RawValue>()? {
            if position == self.0 {
                found = Some(item.get());
            }
            position += 1;
        }
        Ok(found)
    }
}

/// Counts an array's items.
struct Length;

impl<'t> Visitor<'t> for Length {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'t>>(self, mut items: A) -> Result<usize, A::Error> {
        let mut length = 0;
        while items.next_element::<IgnoredAny>()?.is_some() {
            length += 1;
        }
        Ok(length)
    }
}
