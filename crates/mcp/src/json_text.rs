//! Stores a part of a server's message as text.
//!
//! A JSON tree can take a hundred times the size of its text, and [`model::json::BUDGET`] limits
//! only one message. Whatever a probe collects from several messages is therefore stored as text,
//! which the limits on response sizes cover.

use serde_json::Value;

/// A JSON value that is parsed again for each use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonText(Box<str>);

impl JsonText {
    /// Serialises a part of a parsed message.
    #[must_use]
    pub fn new(value: &Value) -> Self {
        Self(value.to_string().into())
    }

    /// Returns the value. It is within the parser's limits, because its whole message was.
    #[must_use]
    pub fn parse(&self) -> Value {
        model::json::parse(self.0.as_bytes()).unwrap_or_default()
    }
}
