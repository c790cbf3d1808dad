//! A server's tool list and instructions in canonical form.

use serde_json::{Value, json};

use crate::limits::{MAX_DEPTH, MAX_SURFACE_BYTES, MAX_TOOLS};
use crate::{canonical, compression};

/// The reason why a tool list cannot be fingerprinted. The whole list is rejected, because a
/// fingerprint of only part of it would be misleading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ToolListError {
    /// The tool at this zero-based index is not an object with a string `name`.
    #[error("tools[{0}] is not an object with a string `name`")]
    Nameless(usize),
    /// The tool at this zero-based index is nested deeper than [`MAX_DEPTH`].
    #[error("tools[{0}] is nested deeper than {MAX_DEPTH} levels")]
    TooDeep(usize),
    /// The list has more than [`MAX_TOOLS`] tools, is larger than [`MAX_SURFACE_BYTES`] in
    /// canonical form, or costs more than [`KEPT_BUDGET`](model::json::KEPT_BUDGET) to parse.
    #[error(
        "the tool list is too large: it has more than {MAX_TOOLS} tools, more than {} \
         MiB, or too many JSON values",
        MAX_SURFACE_BYTES >> 20
    )]
    TooLarge,
}

/// A server's complete tool list and its instructions, in [`canonical`] form. This is everything
/// that a client's model reads about the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Surface {
    tools: Vec<Value>,
    instructions: Option<String>,
    fingerprint: String,
}

impl ToolListError {
    /// Returns the code for this error that is used on the wire and in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Nameless(_) => "nameless",
            Self::TooDeep(_) => "too_deep",
            Self::TooLarge => "too_large",
        }
    }

    /// Returns `text` as a static string if it is a code that [`Self::as_str`] can return.
    #[must_use]
    pub fn word(text: &str) -> Option<&'static str> {
        let all = [Self::Nameless(0), Self::TooDeep(0), Self::TooLarge];
        all.into_iter().map(Self::as_str).find(|word| *word == text)
    }
}

impl Surface {
    /// Canonicalizes the tools from a complete `tools/list`, in any order, together with the
    /// server's `instructions`.
    ///
    /// # Errors
    /// Fails if the list is too large, or if a tool is nested too deeply or has no name.
    pub fn new<'t>(
        tools: impl IntoIterator<Item = &'t Value>,
        instructions: Option<&str>,
    ) -> Result<Self, ToolListError> {
        let mut canonical = Vec::new();
        for (n, tool) in tools.into_iter().enumerate() {
            if n == MAX_TOOLS {
                return Err(ToolListError::TooLarge);
            }
            if !tool.get("name").is_some_and(Value::is_string) {
                return Err(ToolListError::Nameless(n));
            }
            if !is_within_depth(tool, MAX_DEPTH) {
                return Err(ToolListError::TooDeep(n));
            }
            canonical.push(canonical::tool(tool));
        }
        canonical.sort_by(|one, other| {
            let by_name = name(one).cmp(name(other));
            by_name.then_with(|| canonical::order(one, other))
        });
        let text = canonical_text(&canonical, instructions);
        if text.len() > MAX_SURFACE_BYTES {
            return Err(ToolListError::TooLarge);
        }
        Ok(Self {
            fingerprint: sha256(text.as_bytes()),
            tools: canonical,
            instructions: instructions.map(str::to_owned),
        })
    }

    /// Returns the tools in canonical form, sorted by name and then by content.
    #[must_use]
    pub fn tools(&self) -> &[Value] {
        &self.tools
    }

    /// Returns the canonical JSON from which the fingerprint is computed.
    pub(crate) fn text(&self) -> String {
        canonical_text(&self.tools, self.instructions())
    }

    /// Returns the server's instructions for models.
    #[must_use]
    pub fn instructions(&self) -> Option<&str> {
        self.instructions.as_deref()
    }

    /// Returns the fingerprint: `sha256:` followed by the hexadecimal SHA-256 of the canonical JSON
    /// (RFC 8785) of an object with `tools` and, if present, `instructions`.
    #[must_use]
    pub fn fingerprint(&self) -> &str {
        &self.fingerprint
    }
}

/// Returns the name of a tool that has already been validated.
pub(crate) fn name(tool: &Value) -> &str {
    tool["name"].as_str().unwrap_or_default()
}

fn canonical_text(tools: &[Value], instructions: Option<&str>) -> String {
    let mut document = json!({ "tools": tools });
    if let Some(instructions) = instructions {
        document["instructions"] = instructions.into();
    }
    canonical::text(&document)
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, bytes);
    // A SHA-256 digest always has the right length.
    compression::fingerprint_of(digest.as_ref()).unwrap_or_default()
}

fn is_within_depth(value: &Value, levels: usize) -> bool {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
        Value::Array(items) => {
            levels > 0 && items.iter().all(|item| is_within_depth(item, levels - 1))
        }
        Value::Object(members) => {
            levels > 0
                && members
                    .values()
                    .all(|item| is_within_depth(item, levels - 1))
        }
    }
}

#[cfg(test)]
mod tests;
