//! The result of a run: one report, plus a summary if there was a series of probes.

use std::time::Duration;

use model::client::ClientReport;
use model::{Outcome, Report, ToolReview, WidgetReport};
use schemars::JsonSchema;
use serde::Serialize;

use super::Location;
use crate::human::Circumstances;
use crate::results::{End, LoadSummary, RepeatSummary, ToolDetails, WaitSummary};

/// The output of `parallax probe --output json`: the report of one probe, plus a summary if several
/// probes ran. Within a `schema_version`, fields are only added.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Document {
    /// The report that determines the exit status: the last probe of `--wait` (after a pass, the last
    /// that made every call), the last unhealthy probe of `--repeat`, or the initial probe of `--for`.
    #[serde(flatten)]
    pub(crate) report: Report,
    /// Whether each family of clients would work with the server, according to that report.
    #[serde(default)]
    clients: Vec<ClientReport>,
    /// The size of the tool list, and its known problems in applications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tool_review: Option<ToolReview>,
    #[serde(flatten)]
    pub(crate) tools: ToolDetails,
    /// The result of `--widgets`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) widgets: Option<WidgetReport>,
    /// Whether the tools name widgets, but `--widgets` was not given.
    #[serde(skip)]
    pub(crate) has_unchecked_widgets: bool,
    #[serde(skip)]
    pub(crate) circumstances: Circumstances,
    /// How long the server's quota needs until it allows another probe.
    #[serde(skip)]
    pub(crate) quota_pause: Option<Duration>,
    /// Summary of `--wait`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait: Option<WaitSummary>,
    /// Summary of `--repeat`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) repeat: Option<RepeatSummary>,
    /// Summary of the load test (`--for`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) load: Option<LoadSummary>,
}

impl Document {
    /// Creates the document for a single probe.
    pub(crate) fn new(report: Report) -> Self {
        Self {
            clients: report.clients(),
            report,
            tool_review: None,
            tools: ToolDetails::default(),
            widgets: None,
            has_unchecked_widgets: false,
            quota_pause: None,
            circumstances: Circumstances::default(),
            wait: None,
            repeat: None,
            load: None,
        }
    }
}

/// A result document with the settings needed to render it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Run {
    pub(crate) document: Document,
    /// The exit status, one of [`crate::exit`].
    pub(crate) code: u8,
    /// Whether `--fail-on degraded` was given.
    pub(crate) fail_on_degraded: bool,
    /// The file and line that findings are attached to.
    pub(crate) location: Option<Location>,
}

impl Run {
    /// Returns the verdict as one word. It follows the exit status, because a load test or a wait
    /// can fail even if its last probe succeeded.
    pub(crate) fn result_keyword(&self) -> &'static str {
        match &self.document.report.outcome {
            Outcome::Degraded { .. } if self.code == crate::exit::HEALTHY => "degraded",
            _ if self.code == crate::exit::HEALTHY => "healthy",
            _ if self.code == crate::exit::INTERRUPTED => "interrupted",
            Outcome::Inconclusive { .. } => "inconclusive",
            Outcome::Degraded { .. } => "degraded",
            Outcome::Ok | Outcome::Failed(_) => "unhealthy",
        }
    }

    /// Returns the verdict, the target and the summary as one line, without a newline.
    pub(crate) fn line(&self) -> String {
        let report = &self.document.report;
        let mut line = format!(
            "{}: {}: {}",
            self.result_keyword(),
            report.url,
            report.summary
        );
        for more in self.series_sentences() {
            line.push_str("; ");
            line.push_str(&more);
        }
        line
    }

    /// Returns one sentence for each series summary in the document.
    pub(crate) fn series_sentences(&self) -> Vec<String> {
        let document = &self.document;
        let wait = document.wait.as_ref().map(WaitSummary::sentence);
        let repeat = document.repeat.as_ref().map(RepeatSummary::sentence);
        let load = document.load.as_ref().map(LoadSummary::sentence);
        [wait, repeat, load].into_iter().flatten().collect()
    }

    /// Returns `true` if the wait timed out while the server was healthy, but not yet enough times
    /// in a row.
    pub(crate) fn missed_consecutive(&self) -> bool {
        let wait = self.document.wait.as_ref();
        self.code == crate::exit::TIMEOUT
            && wait.is_some_and(|wait| wait.end == End::TimeUp && wait.streak > 0)
    }
}
