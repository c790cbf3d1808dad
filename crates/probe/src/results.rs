//! Gives access to the results of a probe's calls, only without their secrets.

use mcp::CallResult;
use model::expect::Assertion;
use model::response::url_secrets;
use model::{
    CheckId, ErrorResult, MAX_ERROR_RESULTS, MAX_QUOTE_CHARS, Report, ResultPreview, Severity,
    TargetUrl, mask, text,
};
use serde_json::{Value, json};

use crate::redact::{MIN_SECRET_LEN, Scrubber, Sent};
use crate::response::scrubbed;

const MAX_PREVIEW_BYTES: usize = 1000;
const MAX_PREVIEW_LINES: usize = 20;
/// How much of a result is searched for secrets. This is well beyond what is shown.
const MAX_SEARCHED_BYTES: usize = 4 << 10;

/// The results of the calls that returned one without `isError`. Redaction is costly, so it happens
/// only when a result is shown.
#[derive(Clone, Default)]
pub struct CallResults {
    calls: Vec<CallResult>,
    secrets: Vec<String>,
    header_values: Vec<String>,
    arguments: Vec<Value>,
    errors: Vec<ErrorResult>,
}

impl std::fmt::Debug for CallResults {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallResults").finish_non_exhaustive()
    }
}

impl CallResults {
    pub(crate) fn new(
        calls: Vec<CallResult>,
        url: &TargetUrl,
        secrets: &[String],
        header_values: &[String],
        arguments: &[Value],
    ) -> Self {
        if calls.is_empty() {
            return Self::default();
        }

        let in_url = url_secrets(url)
            .into_iter()
            .filter(|secret| secret.len() >= MIN_SECRET_LEN);
        let mut results = Self {
            calls,
            secrets: secrets.iter().cloned().chain(in_url).collect(),
            header_values: header_values.to_vec(),
            arguments: arguments.to_vec(),
            errors: Vec::new(),
        };
        let errors = results.calls.iter().filter_map(|call| results.error(call));
        results.errors = errors.take(MAX_ERROR_RESULTS).collect();
        results
    }

    /// Returns the number of results.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.calls.len()
    }

    /// Returns the first results that are plainly errors.
    #[must_use]
    pub fn errors(&self) -> &[ErrorResult] {
        &self.errors
    }

    /// Returns the start of each result, in the order of the calls. The server's own secrets stay,
    /// because the user has asked to see the result.
    #[must_use]
    pub fn previews(&self) -> Vec<ResultPreview> {
        self.with_scrubber(|scrubber| {
            self.calls
                .iter()
                .map(|call| preview(call, scrubber))
                .collect()
        })
    }

    /// Adds a note about the errors. The outcome is already decided, so no severity can change it.
    pub(crate) fn add_note(&self, report: &mut Report) {
        let check = report
            .checks
            .iter_mut()
            .find(|check| check.id == CheckId::CallIsError && check.passed);
        if let Some(check) = check
            && !self.errors.is_empty()
        {
            check.passed = false;
            check.severity = Severity::Note;
            check.detail =
                Some(Vec::from_iter(self.errors.iter().map(ErrorResult::sentence)).join("; "));
        }
    }

    fn error(&self, call: &CallResult) -> Option<ErrorResult> {
        let error = call.plain_error()?;
        Some(self.with_scrubber(|scrubber| {
            let (quote, _) = scrubbed(&mask::start(&error.text), MAX_SEARCHED_BYTES, scrubber);
            let quote = Vec::from_iter(quote.split_whitespace()).join(" ");
            ErrorResult {
                tool: call.tool.clone(),
                quote: text::line(&quote, MAX_QUOTE_CHARS),
                assertion: error.assertion.filter(|assertion| {
                    is_printable(assertion, scrubber) && !has_secret(assertion)
                }),
            }
        }))
    }

    fn with_scrubber<T>(&self, redact: impl FnOnce(&Scrubber<'_>) -> T) -> T {
        let sent = Sent::new(self.header_values.clone(), &self.arguments);
        let secrets = [self.secrets.as_slice(), &sent.credentials, &sent.keys].concat();
        redact(&Scrubber::new(&secrets).with_values(&sent))
    }
}

fn preview(call: &CallResult, scrubber: &Scrubber<'_>) -> ResultPreview {
    let (redacted, is_cut) = scrubbed(&call.text(), MAX_SEARCHED_BYTES, scrubber);
    let start = &redacted[..redacted.floor_char_boundary(MAX_PREVIEW_BYTES)];
    let lines = start.lines().take(MAX_PREVIEW_LINES);
    let mut shown =
        Vec::from_iter(lines.map(|line| text::line(line, MAX_PREVIEW_BYTES))).join("\n");
    if is_cut || start.len() < redacted.len() || start.lines().count() > MAX_PREVIEW_LINES {
        shown.push('…');
    }

    let mut offers = call.offers();
    offers.retain(|offer| is_printable(&offer.assertion, scrubber));
    ResultPreview {
        tool: call.tool.clone(),
        text: shown,
        offers,
    }
}

fn has_secret(assertion: &Assertion) -> bool {
    mask::is_in(&json!(assertion).to_string())
}

/// Returns whether an assertion needs neither redaction nor escaping, which would change its meaning.
fn is_printable(assertion: &Assertion, scrubber: &Scrubber<'_>) -> bool {
    let json = json!(assertion).to_string();
    let (redacted, _) = scrubbed(&json, MAX_SEARCHED_BYTES, scrubber);
    text::line(&redacted, MAX_PREVIEW_BYTES) == json
}
