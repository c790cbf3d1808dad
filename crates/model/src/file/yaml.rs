//! Parses YAML 1.2.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::granit_parser::{Scanner, StrInput, TokenType};
use serde_saphyr::{Error, TagPolicy};

use super::problem::Position;
use super::tree::{MAX_TREE_BYTES, ParseError, Seed, VALUE_BYTES, sanitize};
use super::{MAX_DEPTH, MAX_MONITOR_BYTES};
use crate::fields::Node;

/// Maximum number of events that aliases may replay: about a dozen values per monitor in a file
/// with the maximum number of monitors.
const MAX_YAML_REPLAYED: usize = 240_000;

/// YAML's standard tags, written with one `!` instead of two.
const SHORT_TAGS: &[&str] = &[
    "!binary",
    "!bool",
    "!float",
    "!int",
    "!map",
    "!null",
    "!seq",
    "!str",
    "!timestamp",
];

/// How large a document may be with its aliases expanded. The parser stops at the first excess.
pub(super) struct Limits {
    /// Maximum number of keys and values.
    nodes: usize,
    /// Maximum total size of the scalars.
    text_bytes: usize,
    /// Whether to ignore unknown tags. Each alias copies its tags, and no limit counts those copies.
    tag_policy: TagPolicy,
}

/// As much as fits in the memory budget.
pub(super) const FILE_LIMITS: Limits = Limits {
    nodes: MAX_TREE_BYTES / VALUE_BYTES,
    text_bytes: MAX_TREE_BYTES,
    tag_policy: TagPolicy::Accept,
};

/// As much as the API accepts as JSON, where a value takes at least two bytes. The text has a margin
/// for defaults and for merged values that are overridden.
pub(super) const REQUEST_LIMITS: Limits = Limits {
    nodes: MAX_MONITOR_BYTES / 2,
    text_bytes: 2 * MAX_MONITOR_BYTES,
    tag_policy: TagPolicy::RejectUnsupported,
};

/// Parses `text` within `limits` and those of `root`.
pub(super) fn read(text: &str, root: Seed<'_>, limits: &Limits) -> Result<Node, ParseError> {
    let text = &*with_standard_tags(text);
    let mut node = deserialize(text, root, limits)?;
    // The library gives either the value of a scalar or its spelling, so the spellings need a
    // second pass. That pass would fail at a scalar with a tag such as `!!int`.
    if has_literal(&node) {
        let is_type = |tag: &str| ["!!bool", "!!float", "!!int"].contains(&tag);
        let untagged = replace_tags(text, |tag| is_type(tag).then(String::new));
        let _ = deserialize(&untagged, Spelling(&mut node), limits);
    }
    Ok(node)
}

/// Respells tags such as `!binary`, which Ruby writes for `!!binary`. The library would ignore them,
/// and so read another value.
fn with_standard_tags(text: &str) -> Cow<'_, str> {
    replace_tags(text, |tag| {
        SHORT_TAGS.contains(&tag).then(|| format!("!{tag}"))
    })
}

fn replace_tags(text: &str, replacement: impl Fn(&str) -> Option<String>) -> Cow<'_, str> {
    if !text.contains('!') {
        return text.into();
    }
    let mut replaced = String::new();
    let mut copied = 0;
    for token in Scanner::new(StrInput::new(text)).map_while(Result::ok) {
        if let (span, TokenType::Tag { .. }) = token.into_parts()
            && let Some(tag) = span.byte_range()
            && let Some(new) = replacement(&text[tag.clone()])
        {
            replaced += &text[copied..tag.start];
            replaced += &new;
            copied = tag.end;
        }
    }
    (replaced + &text[copied..]).into()
}

fn deserialize<T, S>(text: &str, seed: S, limits: &Limits) -> Result<T, ParseError>
where
    S: for<'de> DeserializeSeed<'de, Value = T>,
{
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            flow_nesting_limit: MAX_DEPTH,
            max_documents: 1,
            max_nodes: limits.nodes,
            max_events: 2 * FILE_LIMITS.nodes,
            max_total_scalar_bytes: limits.text_bytes,
            max_recorded_anchor_events: MAX_YAML_REPLAYED,
            // All monitors may share one anchor with defaults. The other limits bound its
            // expansion.
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: MAX_YAML_REPLAYED,
            max_replay_stack_depth: 8,
        },
        // In YAML 1.2, `no` is a string and not a boolean.
        strict_booleans: true,
        // Nor is `0XFF` a number.
        lowercase_radix_prefixes_only: true,
        tag_policy: limits.tag_policy,
        with_snippet: false,
    };
    let result = serde_saphyr::with_deserializer_from_str_with_options(text, options, |input| {
        seed.deserialize(input)
    });
    result.map_err(|error| {
        let error = error.without_snippet();
        ParseError {
            position: error.location().map(|at| Position {
                line: at.line(),
                column: at.column(),
            }),
            detail: sanitize(&describe(error, limits)),
        }
    })
}

/// Rewrites a `serde_saphyr` error for users. Removes the position, which is reported separately,
/// and references to the library's options.
fn describe(error: &Error, limits: &Limits) -> String {
    const TOO_COMPLEX: &str = "is nested too deeply or expands too many YAML aliases; reduce the \
        nesting or replace aliases with their values";
    let error = error.original_error();
    match error.budget_breach() {
        Some(BudgetBreach::Nodes { .. } | BudgetBreach::ScalarBytes { .. }) => {
            return format!(
                "exceeds the limit of {} KiB of text or {} values once its YAML aliases are \
                 expanded; use fewer aliases or shorter values",
                limits.text_bytes >> 10,
                limits.nodes
            );
        }
        Some(BudgetBreach::Documents { .. }) => {
            return "contains more than one YAML document; use one file per document".to_owned();
        }
        Some(_) => return TOO_COMPLEX.to_owned(),
        None => {}
    }
    if matches!(
        error,
        Error::AliasReplayLimitExceeded { .. } | Error::AliasReplayStackDepthExceeded { .. }
    ) {
        return TOO_COMPLEX.to_owned();
    }
    if matches!(
        error,
        Error::UnsupportedTag { .. } | Error::TagNotAllowed { .. }
    ) {
        return "has an unknown YAML tag; remove the tag, or quote the text that starts with `!`"
            .to_owned();
    }
    if matches!(error, Error::NonFiniteFloat { .. }) {
        return "a number must be finite; if the value is text, put it in quotes".to_owned();
    }
    let message = error.to_string();
    let cut_markers = [
        ", set DuplicateKeyPolicy",
        " rejected by the configured",
        " at line ",
        " (defined at",
    ];
    let end = cut_markers.iter().filter_map(|end| message.find(end)).min();
    message[..end.unwrap_or(message.len())].to_owned()
}

fn has_literal(node: &Node) -> bool {
    match node {
        Node::Bool(..) | Node::Number(..) => true,
        Node::List(items) => items.iter().any(has_literal),
        Node::Map(map) => map.values().any(has_literal),
        Node::Null | Node::Text(_) | Node::Duplicate => false,
    }
}

/// Records the spellings of the numbers and booleans in a value that was already parsed.
struct Spelling<'a>(&'a mut Node);

impl<'de> DeserializeSeed<'de> for Spelling<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        match self.0 {
            Node::Bool(_, written) => {
                *written = Some(String::deserialize(input)?.into());
                Ok(())
            }
            Node::Number(number, written) => {
                let text = String::deserialize(input)?;
                let has_separators = text.contains('_') && !text.contains(['.', 'e', 'E']);
                if number.is_f64() && (has_separators || text.contains(['x', 'o', 'b'])) {
                    // An integer such as `0xFFFFFFFFFFFFFFFFF` is an ID, which rounding would destroy.
                    *self.0 = Node::Text(text);
                } else {
                    *written = Some(text.into());
                }
                Ok(())
            }
            Node::List(_) | Node::Map(_) => input.deserialize_any(self),
            Node::Null | Node::Text(_) | Node::Duplicate => {
                IgnoredAny::deserialize(input).map(drop)
            }
        }
    }
}

impl<'de> Visitor<'de> for Spelling<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a map")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<(), A::Error> {
        if let Node::List(items) = self.0 {
            for item in items {
                input.next_element_seed(Spelling(item))?;
            }
        }
        input.next_element::<IgnoredAny>().map(drop)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<(), A::Error> {
        let Node::Map(map) = self.0 else {
            return Ok(());
        };
        while let Some(name) = input.next_key::<String>()? {
            input.next_value_seed(Spelling(map.get_mut(&name).unwrap_or(&mut Node::Null)))?;
        }
        Ok(())
    }
}
