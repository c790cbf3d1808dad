//! Rule `BadAddress`: bad addresses explain all failures, so neither a region nor chance is blamed.

use model::verdict::Verdict;

use super::backstop::MAX_DISAGREEMENT;
use super::{Memory, Proposal};
use crate::Ms;
use crate::agent_set::AgentSet;
use crate::labels::{RuleId, Scope, VerdictCause};
use crate::stages::evidence::{AddressResults, report_period};
use crate::stages::view::{Tally, View};
use crate::transition::address_split::AddressSplit;
use crate::types::PROTOCOL;

/// How long after the first failed probe began a regional fault waits for address checks.
const CHECK_TIMEOUT: Ms = 45_000;
/// If no probe has used a working address for this long, DNS no longer leads clients to it.
const ROTATION_PERIOD: Ms = 600_000;

/// Names the addresses that explain a proposal. Returns `None` to keep the verdict until checks arrive.
pub(super) fn refine(view: &View, proposal: Proposal, memory: &Memory) -> Option<Proposal> {
    if is_unnoticed(&proposal) {
        return Some(continued(view).unwrap_or(proposal));
    }
    let Some(used) = used_addresses(view, &proposal) else {
        return Some(proposal);
    };
    if proposal.verdict == Verdict::Outage
        && view.current.verdict != Verdict::Outage
        && is_rotating(view, &used)
        && !is_beyond_chance(view, &proposal, memory)
    {
        return Some(blame(&used, proposal));
    }
    if !matches!(proposal.rule, RuleId::Intermittent | RuleId::Persistent) {
        return Some(proposal);
    }

    // The rules remember failures for longer than their address takes to recover.
    let has_recovered = |entry: &AddressResults| {
        view.current.evidence.is_by(RuleId::BadAddress)
            && entry
                .trouble
                .as_ref()
                .is_none_or(|trouble| trouble.since < view.current.since)
            && entry.succeeded_at > entry.failed_at
    };
    if used
        .iter()
        .all(|entry| entry.is_blamed() || has_recovered(entry))
    {
        return Some(blame(&used, proposal));
    }

    let is_unchecked = |entry: &&AddressResults| {
        entry
            .unopposed()
            .is_some_and(|trouble| view.now < trouble.since + CHECK_TIMEOUT)
    };
    let awaits_checks =
        view.addresses.has_checks && view.current.is_faultless() && used.iter().all(is_unchecked);
    (!awaits_checks).then_some(proposal)
}

/// Returns whether a proposal reports nothing that a failing address would hide.
fn is_unnoticed(proposal: &Proposal) -> bool {
    let is_between_flaps =
        proposal.reason == Some(VerdictCause::Flapping) && proposal.scope.is_none();
    proposal.verdict == Verdict::Up || proposal.is_about_paths() || is_between_flaps
}

/// Returns the addresses of a proposal's failed probes, if all are known.
fn used_addresses<'a>(view: &View<'a>, proposal: &Proposal) -> Option<Vec<&'a AddressResults>> {
    if proposal.failing.is_empty()
        || proposal.level != PROTOCOL
        || proposal.reason.is_some_and(VerdictCause::is_refusal)
    {
        return None;
    }

    let entries = view.addresses.all.iter();
    let used =
        Vec::from_iter(entries.filter(|entry| entry.failed_probes.overlaps(proposal.failing)));
    let located = used
        .iter()
        .fold(AgentSet::NONE, |set, entry| set | entry.failed_probes);
    proposal.failing.is_subset(located).then_some(used)
}

/// Returns the addresses that work while all of `used` are to blame.
fn alternatives<'a>(view: &View<'a>, used: &[&AddressResults]) -> Vec<&'a AddressResults> {
    let works = |other: &&AddressResults| {
        used.iter().all(|entry| {
            entry.is_blamed()
                && entry
                    .trouble
                    .as_ref()
                    .is_some_and(|trouble| other.works_despite(trouble))
        })
    };
    view.addresses.all.iter().filter(works).collect()
}

/// Returns whether DNS also leads clients to an address that works, so that all probes fail only by chance.
fn is_rotating(view: &View, used: &[&AddressResults]) -> bool {
    let is_within = |at: Option<Ms>, period: Ms| at.is_some_and(|at| view.now < at + period);
    let is_in_rotation = |entry: &AddressResults| {
        is_within(entry.served_at, ROTATION_PERIOD)
            && is_within(entry.answered_at, report_period(view.policy.interval))
    };
    // A new address may have displaced the working one for good.
    let is_displaced = |other: &AddressResults| {
        let new = used.iter().filter(|entry| entry.succeeded_at.is_none());
        new.filter_map(|entry| entry.trouble.as_ref())
            .any(|trouble| other.served_at < Some(trouble.since + MAX_DISAGREEMENT))
    };

    view.policy.rule.is_none()
        && alternatives(view, used)
            .into_iter()
            .any(|other| is_in_rotation(other) && !is_displaced(other))
}

/// Returns whether several resolvers have led their agents to a failure for too long. A single resolver
/// often keeps one order for that time.
fn is_beyond_chance(view: &View, proposal: &Proposal, memory: &Memory) -> bool {
    let is_long_ago = |since: Ms| view.now >= since + MAX_DISAGREEMENT;
    let is_stuck = view.set_of(|index| {
        let vote = view.ballots.protocol_vote(index);
        vote.observation.is_fail() && is_long_ago(vote.first_fail())
    });
    let has_lasted =
        memory.unserved.since().is_some_and(is_long_ago) || proposal.failing.is_subset(is_stuck);
    has_lasted && view.panel.independent_in(view.available()) > 1
}

/// Continues a fault while its address fails, although the latest probes have used another.
fn continued(view: &View) -> Option<Proposal> {
    let is_known = view.current.evidence.is_by(RuleId::BadAddress)
        || view.current.verdict == Verdict::Outage && view.current.evidence.level == PROTOCOL;
    let continues = |entry: &&AddressResults| {
        entry
            .trouble
            .as_ref()
            .is_some_and(|trouble| trouble.has_failed_client && (is_known || trouble.is_bad))
            && entry.keeps_failing(view.policy.interval, view.now)
    };
    if view.policy.rule.is_some() {
        return None;
    }

    let failing = Vec::from_iter(view.addresses.all.iter().filter(continues));
    let proposal = Proposal {
        failing: failing
            .iter()
            .map(|entry| entry.failed_probes)
            .reduce(|all, agents| all | agents)?,
        ..Proposal::new(Verdict::Partial, RuleId::BadAddress)
    };
    Some(blame(&failing, proposal))
}

fn blame(addresses: &[&AddressResults], proposal: Proposal) -> Proposal {
    Proposal {
        verdict: Verdict::Partial,
        rule: RuleId::BadAddress,
        scope: Some(Scope::Edges(
            addresses
                .iter()
                .map(|entry| entry.address.to_string())
                .collect(),
        )),
        reason: addresses
            .iter()
            .find_map(|entry| Some(VerdictCause::Reason(entry.trouble.as_ref()?.error))),
        period: None,
        ..proposal
    }
}

/// Returns whether the addresses that the verdict blames work again or have left DNS, and no probe fails.
pub(crate) fn has_ended(view: &View, tally: &Tally) -> bool {
    let mut used = view
        .addresses
        .all
        .iter()
        .filter(|entry| !entry.failed_probes.is_empty());

    view.current.evidence.is_by(RuleId::BadAddress)
        && tally
            .levels
            .iter()
            .all(|level| (level.fail | level.denied | level.limited).is_empty())
        && used.all(|entry| {
            entry.succeeded_at > entry.failed_at
                || !entry.has_fresh_failure(view.policy.interval, view.now)
        })
}

/// Returns the addresses that explain an outage or a verdict of this rule, and those that work.
pub(crate) fn split(view: &View, proposal: &Proposal) -> Option<AddressSplit> {
    if proposal.verdict != Verdict::Outage && proposal.rule != RuleId::BadAddress {
        return None;
    }

    let used = used_addresses(view, proposal)?;
    let [working, failing] = [alternatives(view, &used), used]
        .map(|entries| Vec::from_iter(entries.iter().map(|entry| entry.address)));
    (!working.is_empty()).then_some(AddressSplit { failing, working })
}

/// Returns whether an outage has spread to an address that its transition reported as working.
pub(crate) fn has_spread(view: &View) -> bool {
    let mut failing = view
        .addresses
        .all
        .iter()
        .filter(|entry| entry.trouble.is_some());

    view.current.verdict == Verdict::Outage
        && view
            .current
            .evidence
            .explanations
            .addresses
            .as_ref()
            .is_some_and(|split| failing.any(|entry| split.working.contains(&entry.address)))
}
