//! Describes a slow server from its latest probes.

use api_types::ToolLatency;
use model::verdict::Verdict;
use verdict::transition::sentence;
use verdict::{VerdictCause, is_path_finding};

use super::MonitorDetail;

impl MonitorDetail {
    /// Returns whether the verdict is that the server is slow, as opposed to a path to it.
    pub(crate) fn is_slow_server(&self) -> bool {
        let current = &self.verdict;
        current.verdict == Verdict::Degraded
            && VerdictCause::of(current.reason.as_deref()) == Some(VerdictCause::Latency)
            && !is_path_finding(&current.evidence)
    }

    /// Explains the verdict of a slow server. Slow tools precede the other figures, because messages
    /// truncate them.
    pub(crate) fn describe_slowdown(&self) -> String {
        let why = sentence(&self.verdict);
        let Some(tools) = ToolLatency::describe_slow(&self.tool_latency) else {
            return why;
        };

        match &self.verdict.evidence.explanations.measurement {
            Some(figures) => why.replacen(figures, &format!("{tools}. {figures}"), 1),
            None => format!("{why}. {tools}"),
        }
    }
}
