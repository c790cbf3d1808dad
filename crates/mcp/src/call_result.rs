//! The start of a successful call's result, and what can be concluded from it.

mod error_json;
mod error_text;
mod json_start;
mod offers;
#[cfg(test)]
mod tests;

use std::io::Cursor;

use model::expect::Assertion;
use model::{demands_error, wrapped_text};
use serde_json::{Value, json};

use crate::Findings;

/// Maximum size of the text that is kept, and of the structured content. Errors are much shorter.
const MAX_BYTES: usize = 8 << 10;

/// The start of a result as it arrived. It may be private, and may contain credentials.
#[derive(Clone)]
pub struct CallResult {
    /// Name of the tool, escaped.
    pub tool: String,
    /// Whether an assertion of the call demands the error that the result reports.
    pub(crate) is_expected_error: bool,
    /// The text of each content block. Other blocks have their type instead.
    blocks: Vec<String>,
    /// Whether the last of the blocks is JSON that was cut.
    is_cut_json: bool,
    /// Whether the structured content only repeats the text.
    is_wrapped: bool,
    /// The JSON of `structuredContent`, or nothing.
    structured: String,
}

impl std::fmt::Debug for CallResult {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallResult").finish_non_exhaustive()
    }
}

/// The part of a result that is plainly an error.
#[derive(Debug)]
pub struct PlainError {
    /// The text, or those members of JSON that describe the error.
    pub text: String,
    /// An assertion that rejects this error and no working result.
    pub assertion: Option<Assertion>,
    /// The JSON member that reports the error. `None` for a text.
    member: Option<&'static str>,
    /// Whether the result calls itself only degraded.
    pub(crate) is_degraded: bool,
}

impl CallResult {
    pub(crate) fn new(tool: &str, assertions: &[Assertion], result: &Value) -> Self {
        let mut blocks = Vec::new();
        let mut room = MAX_BYTES;
        for block in result["content"].as_array().into_iter().flatten() {
            let text = match block["text"].as_str() {
                Some(text) => text[..text.ceil_char_boundary(room)].to_owned(),
                None => format!(
                    "({})",
                    model::text::line(block["type"].as_str().unwrap_or("?"), 16)
                ),
            };
            room = room.saturating_sub(text.len() + 1);
            blocks.push(text);
            if room == 0 {
                break;
            }
        }

        let last = result["content"][blocks.len().saturating_sub(1)]["text"].as_str();
        let is_json = |text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
        let mut call = Self {
            tool: model::text::line(tool, 128),
            is_expected_error: false,
            blocks,
            is_cut_json: room == 0 && last.is_some_and(is_json),
            is_wrapped: wrapped_text(result).is_some(),
            structured: result
                .get("structuredContent")
                .filter(|value| !value.is_null())
                .map(json_start)
                .unwrap_or_default(),
        };

        if !assertions.is_empty()
            && let Some(error) = call.error()
        {
            let is_demand = |assertion| demands_error(assertion, error.member);
            call.is_expected_error = assertions.iter().any(is_demand);
        }
        call
    }

    /// Returns the content, or else the structured content.
    #[must_use]
    pub fn text(&self) -> String {
        if self.blocks.is_empty() {
            return self.structured.clone();
        }
        self.blocks.join("\n")
    }

    /// Returns the error that the result reports, unless an assertion of the call demands it.
    #[must_use]
    pub fn plain_error(&self) -> Option<PlainError> {
        if self.is_expected_error {
            return None;
        }
        self.error()
    }

    /// Like [`Self::plain_error`], also for an error that is demanded.
    pub(crate) fn error(&self) -> Option<PlainError> {
        let structured = parse(&self.structured);
        if let Some(member) = error_json::find(&structured) {
            return Some(PlainError {
                text: error_json::excerpt(&structured),
                assertion: member.assertion_on_structure(),
                member: Some(member.name()),
                is_degraded: member.is_degraded(),
            });
        }

        // Several blocks are a list of items.
        let [text] = self.blocks.as_slice() else {
            return None;
        };
        let json = parse(text);
        if let Some(member) = error_json::find(&json) {
            return Some(PlainError {
                text: error_json::excerpt(&json),
                assertion: member.assertion_on_text(text),
                member: Some(member.name()),
                is_degraded: member.is_degraded(),
            });
        }

        if error_text::is_log_line(&self.tool, text) {
            return None;
        }
        Some(PlainError {
            assertion: does_not_start_with(error_text::opening(text)?),
            text: text.clone(),
            member: None,
            is_degraded: false,
        })
    }
}

/// Removes and returns the results of the calls that succeeded.
pub fn take_call_results(findings: &mut Findings) -> Vec<CallResult> {
    std::mem::take(&mut findings.call_results)
}

fn json_start(value: &Value) -> String {
    let mut buffer = Cursor::new([0; MAX_BYTES]);
    // A full buffer ends the work early.
    let _ = serde_json::to_writer(&mut buffer, value);
    String::from_utf8_lossy(buffer.get_ref())
        .trim_end_matches('\0')
        .to_owned()
}

/// Returns null unless the text is complete JSON.
fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

fn assertion(fields: Value) -> Option<Assertion> {
    serde_json::from_value(fields).ok()
}

/// Returns a JSONPath condition on a content block. Agents evaluate no regular expressions, but the
/// texts with a prefix form a range (RFC 9535 §2.3.5.2.2).
fn starts_with(prefix: &str) -> String {
    format!(
        "@.text >= {} && @.text < {}",
        json!(prefix),
        json!(format!("{prefix}~"))
    )
}

fn does_not_start_with(prefix: &str) -> Option<Assertion> {
    assertion(json!({ "path": format!("$.content[?{}]", starts_with(prefix)), "exists": false }))
}

/// Returns how `text` spells an object's member, if it has one with this name and value.
fn spelling(text: &str, name: &str, value: &str) -> Option<String> {
    [":", ": ", " : "]
        .into_iter()
        .map(|colon| format!("\"{name}\"{colon}{value}"))
        .find(|member| text.contains(member))
}
