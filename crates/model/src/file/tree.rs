//! Parses TOML, JSON or YAML into a tree with bounded memory use.
//!
//! Neither YAML aliases nor deep nesting can grow the tree beyond its budget.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;

use input::text::{describe_lookalike, is_invisible};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Number;

use super::json::{self, Dialect};
use super::problem::Position;
use super::{Format, MAX_DEPTH, toml, yaml};
use crate::fields::{self, Map, Node};

/// Memory budget of the tree. It is several times what a legitimate file of the maximum size needs.
pub(super) const MAX_TREE_BYTES: usize = 64 << 20;
/// Estimated memory overhead of a value and of a map, excluding strings.
pub(super) const VALUE_BYTES: usize = size_of::<Node>();
pub(super) const MAP_BYTES: usize = 640;

/// A syntax error or an exceeded limit.
pub(crate) struct ParseError {
    pub(super) position: Option<Position>,
    pub(super) detail: String,
}

impl From<ParseError> for fields::Error {
    fn from(ParseError { position, detail }: ParseError) -> Self {
        Self::syntax(match position {
            Some(Position { line, column }) => format!("{detail} at line {line} column {column}"),
            None => detail,
        })
    }
}

/// Parses a file in the given format.
pub(super) fn read(text: &str, format: Format) -> Result<Node, ParseError> {
    read_within(text, format, &yaml::FILE_LIMITS)
}

/// Parses the YAML in a request, which may expand far less than a file.
pub(crate) fn read_yaml_request(text: &str) -> Result<Node, ParseError> {
    read_within(text, Format::Yaml, &yaml::REQUEST_LIMITS)
}

fn read_within(text: &str, format: Format, limits: &yaml::Limits) -> Result<Node, ParseError> {
    let mut text = Cow::from(input::text::without_mark(text));
    if text.contains('\r') {
        // Multi-line strings and line numbers must not depend on the platform that saved the file.
        let lines: Vec<&str> = text.split('\n').map(|l| l.trim_end_matches('\r')).collect();
        text = lines.join("\n").replace('\r', "\n").into();
    }
    if format == Format::Json && text.trim().is_empty() {
        return Ok(Node::Null);
    }
    if text.trim_start().starts_with("```") {
        return Err(ParseError {
            position: None,
            detail: "starts with a Markdown code fence; remove the lines with ```".to_owned(),
        });
    }
    let remaining = Cell::new(MAX_TREE_BYTES);
    let root = Seed::new(&remaining, None);
    let result = match format {
        Format::Toml => toml::read(&text, root),
        Format::Json => json::read(&text, Dialect::File),
        Format::Yaml => yaml::read(&text, root, limits),
    };
    result.map_err(|error| with_lookalike(error, &text))
}

/// Adds the likely cause to a syntax error if its line has a character that only looks like syntax.
fn with_lookalike(mut error: ParseError, text: &str) -> ParseError {
    let lookalike = |number: u64| {
        let line = text
            .lines()
            .nth(usize::try_from(number).ok()?.checked_sub(1)?)?;
        Some((number, line.chars().find_map(describe_lookalike)?))
    };
    // A parser often notices the problem one line later.
    let number = error.position.map_or(0, |at| at.line);
    let found = lookalike(number).or_else(|| lookalike(number.saturating_sub(1)));
    if let Some((number, name)) = found {
        error.detail += &format!("; line {number} contains {name}, so retype it in plain text");
    }
    error
}

/// Returns whether a key starts with a no-break space. YAML takes such indentation as part of the key,
/// which moves the key to another map.
pub(crate) fn looks_indented(key: &str) -> bool {
    key.starts_with(|c: char| c.is_whitespace() && is_invisible(c))
}

pub(super) fn sanitize(message: &str) -> String {
    crate::text::line(message, 300)
}

/// Deserializes one value and charges it to the remaining budget.
#[derive(Clone, Copy)]
pub(super) struct Seed<'a> {
    remaining: &'a Cell<usize>,
    /// For JSON, the spellings of the numbers that have not been visited yet.
    numbers: Option<&'a RefCell<VecDeque<Box<str>>>>,
    depth: usize,
    pub(super) max_depth: usize,
}

impl<'a> Seed<'a> {
    pub(super) const fn new(
        remaining: &'a Cell<usize>,
        numbers: Option<&'a RefCell<VecDeque<Box<str>>>>,
    ) -> Self {
        Self {
            remaining,
            numbers,
            depth: 0,
            max_depth: MAX_DEPTH,
        }
    }

    pub(super) fn charge(self, bytes: usize) -> Result<(), String> {
        let remaining = self.remaining.get().checked_sub(bytes);
        let problem = "the file contains too much data; split it into several files";
        self.remaining.set(remaining.ok_or(problem)?);
        Ok(())
    }

    pub(super) fn descend(self) -> Result<Self, String> {
        if self.depth >= self.max_depth {
            return Err(format!(
                "nested deeper than the limit of {} levels",
                self.max_depth
            ));
        }
        Ok(Self {
            depth: self.depth + 1,
            ..self
        })
    }

    fn value<E: Error>(self, value: Node) -> Result<Node, E> {
        self.charge(VALUE_BYTES).map_err(E::custom)?;
        Ok(value)
    }

    fn number<E: Error>(self, number: Number) -> Result<Node, E> {
        let written = self.numbers.and_then(|all| all.borrow_mut().pop_front());
        self.value(Node::Number(number, written))
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Node, D::Error> {
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Node, E> {
        self.value(Node::Bool(value, None))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Node, E> {
        self.number(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Node, E> {
        self.number(value.into())
    }

    /// Rounds an integer that exceeds 64 bits, as JSON does.
    fn visit_i128<E: Error>(self, value: i128) -> Result<Node, E> {
        self.visit_f64(value as f64)
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Node, E> {
        self.visit_f64(value as f64)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Node, E> {
        let number = Number::from_f64(value);
        self.number(number.ok_or_else(|| E::custom("a number must be finite"))?)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Node, E> {
        self.charge(value.len()).map_err(E::custom)?;
        self.value(Node::Text(value.to_owned()))
    }

    fn visit_unit<E: Error>(self) -> Result<Node, E> {
        self.value(Node::Null)
    }

    fn visit_none<E: Error>(self) -> Result<Node, E> {
        self.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, input: D) -> Result<Node, D::Error> {
        self.deserialize(input)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Node, A::Error> {
        let inner = self.descend().map_err(Error::custom)?;
        let mut list = Vec::new();
        while let Some(value) = input.next_element_seed(inner)? {
            list.push(value);
        }
        self.value(Node::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Node, A::Error> {
        let inner = self.descend().map_err(Error::custom)?;
        self.charge(MAP_BYTES).map_err(Error::custom)?;
        let is_yaml = self.numbers.is_none();
        let mut map = Map::new();
        while let Some(name) = input.next_key::<String>()? {
            if is_yaml && looks_indented(&name) {
                let problem = "the line is indented with no-break spaces; use plain spaces";
                return Err(Error::custom(problem));
            }
            self.charge(name.len() + VALUE_BYTES)
                .map_err(Error::custom)?;
            let value = input.next_value_seed(inner)?;
            let member = map.entry(name);
            member
                .and_modify(|node| *node = Node::Duplicate)
                .or_insert(value);
        }
        Ok(Node::Map(map))
    }
}
