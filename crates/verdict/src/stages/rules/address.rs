//! Rule 4c: bad addresses explain all failures, so neither a region nor chance is blamed.

use model::verdict::Verdict;

use super::Proposal;
use crate::Ms;
use crate::labels::{Cause, RuleId, Scope};
use crate::stages::evidence::AddressResults;
use crate::stages::view::View;

/// How long after the first failed probe began a regional fault waits for address checks.
const CHECK_TIMEOUT: Ms = 45_000;

/// Names the addresses in a proposal of rule 3 or 4. Returns `None` to keep the verdict until checks arrive.
pub(super) fn refine(view: &View, proposal: Proposal) -> Option<Proposal> {
    let is_about_failures = matches!(proposal.rule, RuleId::Intermittent | RuleId::Persistent)
        && proposal.failing != 0
        && !proposal.reason.is_some_and(Cause::is_refusal);
    let used = Vec::from_iter(
        view.addresses
            .all
            .iter()
            .filter(|it| it.failed_probes & proposal.failing != 0),
    );
    let located = used.iter().fold(0, |set, it| set | it.failed_probes);
    if !is_about_failures || proposal.level > 0 || proposal.failing & !located != 0 {
        return Some(proposal);
    }
    // The rules remember failures for longer than their address takes to recover.
    let has_recovered = |it: &AddressResults| {
        view.current.evidence.is_by(RuleId::BadAddress)
            && it
                .trouble
                .as_ref()
                .is_none_or(|it| it.since < view.current.since)
            && it.working_since.is_some()
    };
    if used.iter().all(|it| it.is_blamed() || has_recovered(it)) {
        return Some(Proposal {
            verdict: Verdict::Partial,
            rule: RuleId::BadAddress,
            scope: Some(Scope::Edges(
                used.iter().map(|it| it.address.to_string()).collect(),
            )),
            reason: used
                .iter()
                .find_map(|it| Some(Cause::Reason(it.trouble.as_ref()?.error))),
            period: None,
            ..proposal
        });
    }
    let is_unchecked = |it: &&AddressResults| {
        it.unopposed()
            .is_some_and(|trouble| view.now < trouble.since + CHECK_TIMEOUT)
    };
    let awaits_checks =
        view.addresses.has_checks && view.current.is_faultless() && used.iter().all(is_unchecked);
    (!awaits_checks).then_some(proposal)
}
