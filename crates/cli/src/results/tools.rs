//! What a probe learned about the server's tools and their results.

use mcp::Listing;
use model::expect::Assertion;
use model::{ErrorResult, ResultPreview, Step, ToolChoice, slow_call};
use probe::{CallResults, Survey};
use schemars::JsonSchema;
use serde::Serialize;

/// The details that the user asked for.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Shown {
    pub(crate) tools: bool,
    pub(crate) results: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
pub(crate) struct ToolDetails {
    /// The result of `--list-tools`. Absent if the whole list could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listed_tools: Option<Vec<ListedTool>>,
    /// The result of `--show-result`, for each call that returned one without `isError`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) call_results: Option<Vec<ShownResult>>,
    /// Whether `--list-tools` has no list to show.
    #[serde(skip)]
    pub(crate) is_list_missing: bool,
    /// Present if the server works and has tools, but none was called.
    #[serde(skip)]
    pub(crate) suggestions: Option<Vec<ToolChoice>>,
    #[serde(skip)]
    pub(crate) errors: Vec<ErrorResult>,
    /// A sentence about a call that is too slow to repeat in every probe.
    #[serde(skip)]
    pub(crate) slow_call: Option<String>,
}

/// A tool that the server lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct ListedTool {
    /// Name of the tool.
    pub(crate) name: String,
    /// Whether the server marks it with `readOnlyHint`.
    pub(crate) read_only: bool,
    /// The names of its required arguments.
    pub(crate) required: Vec<String>,
}

/// The result of a tool call.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct ShownResult {
    /// Name of the tool.
    pub(crate) tool: String,
    /// The start of the result, with secrets masked.
    pub(crate) text: String,
    /// Assertions that the result meets, strictest first.
    pub(crate) offers: Vec<Offer>,
}

/// An assertion that can be added to a call.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Offer {
    /// The words that follow "The result", such as `has status equal to "ok"`.
    pub(crate) label: String,
    /// The value for `--assert`.
    pub(crate) assertion: Assertion,
}

impl ToolDetails {
    pub(crate) fn new(survey: &Survey, results: &CallResults, shown: Shown) -> Self {
        let mut details = Self {
            errors: results.errors().to_vec(),
            slow_call: slow_call(&survey.report),
            ..Self::default()
        };
        if shown.results {
            details.call_results = Some(results.previews().into_iter().map(Into::into).collect());
        }

        let Some(Listing::Whole { tools, .. }) = &survey.listing else {
            details.is_list_missing = shown.tools;
            return details;
        };
        if shown.tools {
            let choices = tools.iter().filter_map(ToolChoice::of);
            details.listed_tools = Some(choices.map(Into::into).collect());
        }

        let report = &survey.report;
        let has_called = report.steps.iter().any(|step| step.step == Step::ToolsCall);
        if !has_called && !tools.is_empty() && report.outcome.reason().is_none() {
            details.suggestions = Some(ToolChoice::suggest(tools));
        }
        details
    }
}

impl From<ToolChoice> for ListedTool {
    fn from(choice: ToolChoice) -> Self {
        Self {
            name: choice.name,
            read_only: choice.is_read_only,
            required: choice.required,
        }
    }
}

impl From<ResultPreview> for ShownResult {
    fn from(preview: ResultPreview) -> Self {
        let offers = preview.offers.into_iter().map(|offer| Offer {
            label: offer.label,
            assertion: offer.assertion,
        });
        Self {
            tool: preview.tool,
            text: preview.text,
            offers: offers.collect(),
        }
    }
}
