//! What a probe reports about the results of its tool calls. All text is untrusted, and has no secrets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::expect::{Assertion, CallExpect};

/// The reason of the warning about an [`ErrorResult`].
pub const ERROR_RESULT: &str = "error_result";
/// Maximum length of [`ErrorResult::quote`], in characters.
pub const MAX_QUOTE_CHARS: usize = 300;
/// Maximum number of error results that are reported for one probe.
pub const MAX_ERROR_RESULTS: usize = 3;
/// The path of the text of a result's first block.
pub const TEXT_PATH: &str = "$.content[0].text";
/// Maximum length of a quote in the description of a failed probe, in characters.
const MAX_FAILURE_QUOTE_CHARS: usize = 160;

/// Returns the start of a result in one line, without the server's secrets. The probe's report
/// redacts the user's secrets later.
#[must_use]
pub fn quote_result(text: &str) -> String {
    let text = crate::mask::start(text.trim_start());
    let words = Vec::from_iter(text.split_whitespace().take(MAX_FAILURE_QUOTE_CHARS));
    crate::text::line(&words.join(" "), MAX_FAILURE_QUOTE_CHARS)
}

/// Returns whether a member of an object with this name can describe an error.
#[must_use]
pub fn describes_error(name: &str) -> bool {
    const PARTS: [&str; 7] = [
        "status", "error", "message", "msg", "detail", "reason", "cause",
    ];
    let name = name.to_ascii_lowercase();
    PARTS.iter().any(|part| name.contains(part))
}

/// Returns a result's text if its structured content only repeats it as `{"result": TEXT}`. The Python
/// SDK does that for every tool that returns a string.
#[must_use]
pub fn wrapped_text(result: &Value) -> Option<&str> {
    let members = result["structuredContent"].as_object()?;
    let text = members.get("result")?.as_str()?;
    (members.len() == 1 && result["content"][0]["text"] == text).then_some(text)
}

/// Returns whether the user has said what a call's result must be.
#[must_use]
pub const fn has_assertion(expect: &CallExpect) -> bool {
    expect.schema.is_some() || !expect.assertions.is_empty()
}

/// A tool's result that is plainly an error, although it does not set `isError`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorResult {
    /// Name of the tool.
    pub tool: String,
    /// The start of the result. Empty if the monitor has `capture_response: false`.
    pub quote: String,
    /// An assertion that this result fails. Absent if only a working result can show what to assert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertion: Option<Assertion>,
}

impl ErrorResult {
    /// Names the tool and quotes its result, without a full stop.
    #[must_use]
    pub fn sentence(&self) -> String {
        let problem = format!("{} returns an error without isError", self.tool);
        if self.quote.is_empty() {
            return problem;
        }
        format!("{problem}: “{}”", self.quote)
    }
}

/// The start of a result, for the person who asked for the probe. It must not be logged or stored.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ResultPreview {
    /// Name of the tool.
    pub tool: String,
    /// Printable lines.
    pub text: String,
    /// Assertions on the result's status or shape. There are none for an error, or for plain text.
    pub offers: Vec<AssertionOffer>,
}

impl std::fmt::Debug for ResultPreview {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ResultPreview").finish_non_exhaustive()
    }
}

/// An assertion that a user can add to a call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AssertionOffer {
    /// The words that follow "The result", such as `has status equal to "ok"`.
    pub label: String,
    /// The assertion.
    pub assertion: Assertion,
}
