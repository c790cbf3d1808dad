//! Parses YAML 1.2.

use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::problem::Position;
use super::tree::{MAX_TREE_BYTES, ParseError, Seed, VALUE_BYTES, sanitize};
use super::{MAX_DEPTH, MAX_MONITOR_BYTES};
use crate::fields::Node;

/// Maximum number of events that aliases may replay: about a dozen values per monitor in a file
/// with the maximum number of monitors.
const MAX_YAML_REPLAYED: usize = 240_000;

/// How large a document may be with its aliases expanded. The parser stops at the first excess.
pub(super) struct Limits {
    /// Maximum number of keys and values.
    nodes: usize,
    /// Maximum total size of the scalars.
    text_bytes: usize,
    /// Whether to ignore unknown tags. Each alias copies its tags, and no limit counts those copies.
    allows_unknown_tags: bool,
}

/// As much as fits in the memory budget.
pub(super) const FILE_LIMITS: Limits = Limits {
    nodes: MAX_TREE_BYTES / VALUE_BYTES,
    text_bytes: MAX_TREE_BYTES,
    allows_unknown_tags: true,
};

/// As much as the API accepts as JSON, where a value takes at least two bytes. The text has a margin
/// for defaults and for merged values that are overridden.
pub(super) const REQUEST_LIMITS: Limits = Limits {
    nodes: MAX_MONITOR_BYTES / 2,
    text_bytes: 2 * MAX_MONITOR_BYTES,
    allows_unknown_tags: false,
};

/// Parses `text` within `limits` and those of `root`.
pub(super) fn read(text: &str, root: Seed<'_>, limits: &Limits) -> Result<Node, ParseError> {
    let mut node = deserialize(text, root, limits)?;
    // The library gives either the value of a scalar or its spelling, so the spellings need a
    // second pass. That pass fails at a scalar with a tag such as `!!int`. The spellings after it
    // stay unknown, and `Node::written` does not guess them.
    if has_literal(&node) {
        let _ = deserialize(text, Spelling(&mut node), limits);
    }
    Ok(node)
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
        reject_unsupported_tags: !limits.allows_unknown_tags,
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
            detail: sanitize(&simplify_yaml_error(&error.to_string(), limits)),
        }
    })
}

/// Rewrites a `serde_saphyr` error for users. Removes the position, which is reported separately,
/// and references to the library's options.
fn simplify_yaml_error(message: &str, limits: &Limits) -> String {
    let breach = message
        .strip_prefix("budget breached: ")
        .unwrap_or_default();
    if breach.starts_with("Nodes") || breach.starts_with("ScalarBytes") {
        return format!(
            "exceeds the limit of {} KiB of text or {} values once its YAML aliases are expanded; \
             use fewer aliases or shorter values",
            limits.text_bytes >> 10,
            limits.nodes
        );
    }
    if message.starts_with("unsupported tag") {
        return "has an unknown YAML tag; remove the tag, or quote the text that starts with `!`"
            .to_owned();
    }
    if message.starts_with("budget breached: Documents") {
        return "contains more than one YAML document; use one file per document".to_owned();
    }
    if message.starts_with("budget breached") || message.contains("alias replay") {
        return "is nested too deeply or expands too many YAML aliases; reduce the nesting or \
            replace aliases with their values"
            .to_owned();
    }
    if message.starts_with("non-finite float") {
        return "a number must be finite; if the value is text, put it in quotes".to_owned();
    }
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
            Node::Bool(_, written) | Node::Number(_, written) => {
                *written = Some(String::deserialize(input)?.into());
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
