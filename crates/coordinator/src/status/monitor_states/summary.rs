//! Summaries of the verdicts of all monitors.

use model::verdict::{Flag, Verdict};
use verdict::Suspicion;

use super::MonitorStates;

/// The `rule` in the evidence of an outage that no quorum has confirmed.
const RULE_WITHOUT_QUORUM: &str = "1b";

/// A summary of one monitor's verdict, for metrics and upgrade advice.
#[derive(Debug)]
pub(crate) struct VerdictSummary {
    pub(crate) monitor: String,
    pub(crate) verdict: Verdict,
    /// Whether the verdict is an outage of one tool while the rest of the server works.
    pub(crate) is_tool_outage: bool,
    /// The failure reason, or why the verdict is `degraded` or `unknown`. It is from a fixed list.
    pub(crate) reason: Option<String>,
    /// Whether the verdict is an outage without a quorum or without a full self-test.
    pub(crate) is_weak_outage: bool,
    pub(crate) suspicion: Option<Suspicion>,
    pub(crate) independent: u32,
    pub(crate) quorum: u32,
}

impl MonitorStates {
    /// Returns a summary for each monitor, in name order.
    pub(crate) fn verdict_summaries(&self) -> Vec<VerdictSummary> {
        let summaries = self.scan(|monitor, entry, _| {
            let evaluator = &entry.evaluator;
            let standing = evaluator.standing();
            let is_tool_outage = standing.verdict == Verdict::Outage && standing.evidence.level > 0;
            let is_weak = standing.evidence.rule == RULE_WITHOUT_QUORUM
                || standing.flags.contains(&Flag::WeaklyAttested);
            VerdictSummary {
                monitor: monitor.to_owned(),
                verdict: standing.verdict,
                is_tool_outage,
                reason: standing.reason.clone(),
                is_weak_outage: standing.verdict == Verdict::Outage && is_weak,
                suspicion: evaluator.suspicion(),
                independent: evaluator.panel().usual(),
                quorum: evaluator.quorum(),
            }
        });
        summaries.collect()
    }
}
