//! The error for an invalid field, worded for users.

use std::fmt;

use serde::de::{Expected, Unexpected};

use crate::file::without_value;
use crate::text::line;

/// Maximum number of field names that an error lists.
const MAX_LISTED_FIELDS: usize = 16;

/// An invalid field, or a syntax error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The names and indexes that lead to the field, from the outermost.
    path: Vec<String>,
    detail: String,
    kind: Kind,
    /// The name of an unknown field, and the valid names.
    unknown: Option<Box<(String, Vec<&'static str>)>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The text is not JSON.
    Syntax,
    /// The message does not include the field's value.
    Field,
    /// The message may quote the field's value.
    Quoting,
}

impl Error {
    /// Creates an error whose `detail` does not include the field's value.
    pub(crate) fn new(detail: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            detail: detail.into(),
            kind: Kind::Field,
            unknown: None,
        }
    }

    pub(crate) fn syntax(detail: String) -> Self {
        Self {
            kind: Kind::Syntax,
            ..Self::new(detail)
        }
    }

    pub(super) fn wrong_type(expected: &str, found: Unexpected<'_>) -> Self {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "documents have no other types"
        )]
        let found = match found {
            Unexpected::Bool(_) => "a boolean",
            Unexpected::Unsigned(_) | Unexpected::Signed(_) | Unexpected::Float(_) => "a number",
            Unexpected::Str(_) => "text",
            Unexpected::Seq => "a list",
            Unexpected::Map => "a map",
            _ => "no value",
        };
        Self::new(format!("invalid type: expected {expected}, found {found}"))
    }

    /// Adds to the names that an error about an unknown field lists or suggests.
    #[must_use]
    fn with_valid_fields(mut self, names: &[&'static str]) -> Self {
        if let Some((given, known)) = self.unknown.as_deref_mut() {
            known.extend(names);
            let is_near = input::suggest::nearest(given, known).is_some();
            let hint = if is_near || (1..=MAX_LISTED_FIELDS).contains(&known.len()) {
                input::suggest::hint(given, known, "fields")
            } else {
                "remove it, or look up the valid fields in the reference".to_owned()
            };
            self.detail = format!("unknown field `{}`; {hint}", line(given, 64));
        }
        self
    }

    /// Prepends a name or an index to the path.
    pub(super) fn within(mut self, segment: String) -> Self {
        self.path.insert(0, segment);
        self
    }

    /// Returns whether the input could not be parsed at all.
    #[must_use]
    pub fn is_syntax(&self) -> bool {
        self.kind == Kind::Syntax
    }

    /// Returns whether the message may include the field's value.
    pub(crate) fn quotes_value(&self) -> bool {
        self.kind == Kind::Quoting
    }

    /// Returns the problem and the fix, without the path.
    #[must_use]
    pub fn detail(&self) -> &str {
        &self.detail
    }

    /// Returns the path as a JSON Pointer (RFC 6901), such as `/calls/1/name`.
    #[must_use]
    pub fn pointer(&self) -> String {
        let pointer: String = self
            .path
            .iter()
            .map(|s| crate::file::pointer_to(s))
            .collect();
        line(&pointer, 200)
    }

    /// Returns the path as a settings file spells it, such as `calls.1.name`.
    #[must_use]
    pub fn dotted_path(&self) -> String {
        let names: Vec<String> = self.path.iter().map(|name| without_value(name)).collect();
        line(&names.join("."), 200)
    }

    /// Formats the error for the table `setting` of a settings file.
    #[must_use]
    pub fn in_setting(&self, setting: &str) -> String {
        let dot = if self.path.is_empty() { "" } else { "." };
        format!("{setting}{dot}{}: {}", self.dotted_path(), self.detail)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{}: ", self.pointer())?;
        }
        f.write_str(&self.detail)
    }
}

impl std::error::Error for Error {}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self {
            kind: Kind::Quoting,
            ..Self::new(line(&message.to_string(), 400))
        }
    }

    // The decoder checks types itself. These three are reached only from values that serde has
    // buffered, where `Expected` may be the name of a Rust type.
    fn invalid_type(found: Unexpected<'_>, _: &dyn Expected) -> Self {
        Self::wrong_type("another kind of value", found)
    }

    fn invalid_value(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        Self::new("the value is out of range")
    }

    fn invalid_length(_: usize, _: &dyn Expected) -> Self {
        Self::new("the list has the wrong number of items")
    }

    fn unknown_variant(given: &str, known: &'static [&'static str]) -> Self {
        let hint = input::suggest::hint(given, known, "values");
        Self::new(format!("unknown value; {hint}"))
    }

    fn unknown_field(given: &str, known: &'static [&'static str]) -> Self {
        Self {
            unknown: Some(Box::new((without_value(given), Vec::new()))),
            ..Self::new("")
        }
        .with_valid_fields(known)
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new(format!("missing field `{name}`"))
    }
}
