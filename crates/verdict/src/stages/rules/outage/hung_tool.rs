//! Declares an outage of a tool whose calls hang for as long as clients wait.
//!
//! Each such call takes a minute to fail, and only one confirmation may be open. Two failures from
//! every agent would therefore take minutes. A call that has hung for so long has shown as much as
//! a run of quick failures, and its handshake has shown that the agent's network works.

use model::verdict::Verdict;

use crate::agent_set::AgentSet;
use crate::labels::RuleId;
use crate::stages::rules::Proposal;
use crate::stages::rules::share::{LONG_RUN, hung_until, long_run_length};
use crate::stages::view::{LevelTally, Tally, View};
use crate::types::PROTOCOL;

pub(super) fn find(view: &View, tally: &Tally) -> Option<Proposal> {
    // A declared outage keeps its scope, and ends by the usual rules.
    if view.hang_time < LONG_RUN || view.current.verdict == Verdict::Outage {
        return None;
    }
    let mut tools = tally.levels.iter().enumerate().skip(PROTOCOL + 1);
    tools.find_map(|(index, level)| {
        let timed_out = |agent| view.ballots.votes(agent)[index].observation.is_timeout();
        let hung = level.fail & view.set_of(timed_out);
        let rule = rule_for(view, hung, level)?;
        has_lasted(view, index, hung, level)
            .then(|| Proposal::new(Verdict::Outage, rule).on(view, index, level.fail))
    })
}

/// Returns the rule by which these agents are enough: as a quorum, or as all agents of a single site.
fn rule_for(view: &View, hung: AgentSet, level: &LevelTally) -> Option<RuleId> {
    let is_small = view.allows_weak_evidence();
    if view.panel.independent_in(hung) >= view.quorum().max(2) {
        let is_attested = level.attested.overlaps(hung) || view.policy.accept_weak;
        return (is_attested || is_small).then_some(RuleId::Outage);
    }
    let is_whole_site =
        view.panel.usual() == 1 && hung.len() >= 2 && view.available().is_subset(hung);
    (is_small && is_whole_site).then_some(RuleId::WeakOutage)
}

fn has_lasted(view: &View, index: usize, hung: AgentSet, level: &LevelTally) -> bool {
    let (failures, since) = view.samples.level(index).affected.run;
    // A confirmation that is overdue counts before it has timed out.
    let has_open_call = hung_until(view, index, hung) >= since + view.hang_time;
    let least = if view.policy.can_confirm(index) { 3 } else { 2 };
    level.ok_since.is_empty()
        && !level.saw_ok
        && failures + u32::from(has_open_call) >= long_run_length(view, index).max(least)
        && view.now >= since + view.hang_time + view.span()
}
