//! The findings about a target's addresses. They name no region.

use model::{Reason, phrase};

use super::{agents_of, may_start};
use crate::Ms;
use crate::address::DnsFacts;
use crate::agent_set::AgentSet;
use crate::finding::{Finding, FindingList, Symptom};
use crate::stages::evidence::{AddressResults, DnsAnswers};
use crate::stages::view::View;
use crate::transition::address_split::list;

/// How long a DNS answer must last to start a finding.
const MIN_ANSWER_AGE: Ms = 60_000;

/// Returns the findings that follow those in `before`.
pub(super) fn next(view: &View, before: &FindingList) -> Vec<Finding> {
    let mut rest = Vec::from_iter(view.addresses.all.iter().filter(|entry| entry.is_bad()));
    let mut findings = Vec::new();
    for symptom in [Symptom::Ipv4Broken, Symptom::Ipv6Broken] {
        let is_in_family =
            |entry: &AddressResults| entry.address.is_ipv4() == (symptom == Symptom::Ipv4Broken);
        let bad = Vec::from_iter(rest.iter().copied().filter(|entry| is_in_family(entry)));
        if is_family_broken(view, &bad, is_in_family, before.get(symptom).is_some()) {
            // An address that already has a warning keeps it until it works.
            let named = before
                .get(Symptom::BadAddress)
                .map_or(&[][..], |finding| &finding.addresses);
            rest.retain(|entry| !is_in_family(entry) || named.contains(&entry.address));
            findings.extend(of_bad_addresses(view, symptom, &bad, before.get(symptom)));
        }
    }
    findings.extend(of_bad_addresses(
        view,
        Symptom::BadAddress,
        &rest,
        before.get(Symptom::BadAddress),
    ));
    if view.dns.is_required {
        for symptom in [Symptom::NoIpv4, Symptom::PrivateAddress] {
            findings.extend(of_dns(view, symptom, before.get(symptom)));
        }
    } else if view.dns.has_ipv4_worked {
        let open = before.get(Symptom::NoIpv4);
        // The verdict already names the lost record if an agent depends on it.
        if open.is_some() || !misses_address(view) {
            findings.extend(of_dns(view, Symptom::NoIpv4, open));
        }
    }
    findings.retain(|finding| may_start(view) || before.get(finding.symptom).is_some());
    findings.sort_by_key(|finding| finding.symptom);
    findings
}

/// Returns whether an agent that votes has found no address that it can use.
fn misses_address(view: &View) -> bool {
    let missing = view.set_of(|index| {
        let vote = view.ballots.protocol_vote(index);
        let reason = vote.observation.error().map(|(_, reason)| reason);
        vote.is_fresh(view.policy.ttl(), view.now)
            && matches!(reason, Some(Reason::DnsNoData | Reason::TcpUnreachable))
    });
    !missing.without(view.faulty()).is_empty()
}

/// Returns whether only the other family has worked since the `bad` addresses of one began to fail.
fn is_family_broken(
    view: &View,
    bad: &[&AddressResults],
    is_in_family: impl Fn(&AddressResults) -> bool,
    was_broken: bool,
) -> bool {
    let troubles = || bad.iter().filter_map(|entry| entry.trouble.as_deref());
    let since = troubles().map(|trouble| trouble.since).max();
    let works = |entry: &&AddressResults| {
        !entry.is_bad() && entry.unopposed().is_none() && entry.succeeded_at > since
    };
    let (own, other): (Vec<_>, Vec<_>) = view
        .addresses
        .all
        .iter()
        .filter(works)
        .partition(|entry| is_in_family(entry));
    if was_broken {
        // Addresses recover one by one, and a replaced one takes minutes to expire.
        let back_at = own.iter().filter_map(|entry| entry.working_since).min();
        back_at.is_none_or(|at| troubles().all(|trouble| !trouble.has_outlasted(at)))
    } else {
        own.is_empty() && !other.is_empty()
    }
}

fn of_bad_addresses(
    view: &View,
    symptom: Symptom,
    bad: &[&AddressResults],
    before: Option<&Finding>,
) -> Option<Finding> {
    let troubles = || bad.iter().filter_map(|entry| entry.trouble.as_deref());
    let first = troubles().min_by_key(|trouble| trouble.since)?;
    let agents = troubles().fold(AgentSet::NONE, |set, trouble| set | trouble.failing());
    let is_critical = symptom == Symptom::Ipv4Broken && locks_clients_out(view, agents)
        || view.dns.is_required && before.is_some_and(|finding| finding.is_critical);
    let addresses = Vec::from_iter(bad.iter().map(|entry| entry.address));
    let is_harmful = troubles().any(|trouble| trouble.has_failed_client);
    let is_same = |finding: &&Finding| {
        finding.addresses == addresses
            && finding.is_critical == is_critical
            && finding.is_harmful == is_harmful
            && agents.is_subset(agents_of(view, finding))
    };
    if let Some(same) = before.filter(is_same) {
        return Some(same.clone());
    }
    let working = view
        .addresses
        .all
        .iter()
        .filter(|entry| entry.works_despite(first));
    let working = Vec::from_iter(working.map(|entry| entry.address));
    let mut finding = Finding::new(
        symptom,
        before.map_or(first.since, |finding| finding.since),
        view.panel,
        agents | before.map_or(AgentSet::NONE, |finding| agents_of(view, finding)),
        AgentSet::NONE,
    );
    finding.summary = format!(
        "The server fails at {} ({})",
        list(&addresses),
        phrase(first.error, None)
    );
    if !working.is_empty() {
        finding.summary += &format!(", but works at {}", list(&working));
    }
    if symptom == Symptom::Ipv4Broken {
        finding.summary += ". Clients without IPv6, such as Claude's connectors, cannot reach it";
    }
    Some(Finding {
        addresses,
        error: Some(first.error),
        is_critical,
        is_harmful,
        ..finding
    })
}

/// Returns whether `agents` show that a required client has lost the public IPv4 which it could use before.
fn locks_clients_out(view: &View, agents: AgentSet) -> bool {
    let voters = view.panel.agents().without(view.faulty());
    let is_quorum = agents.overlaps(voters)
        && view.panel.independent_in(agents & voters)
            >= view.quorum().min(view.panel.independent_in(voters));
    let mut answers = view.dns.by_agent.values();
    is_quorum
        && view.dns.is_required
        && view.dns.has_ipv4_worked
        && answers.any(|answer| answer.facts.has_public_ipv4)
}

fn has_symptom(answers: &DnsAnswers, facts: DnsFacts, symptom: Symptom) -> bool {
    if symptom == Symptom::NoIpv4 && answers.has_ipv4_worked {
        return facts.lacks_ipv4();
    }
    // Claude Code can use an entirely private name.
    match facts.private_address {
        Some(_) => {
            symptom == Symptom::PrivateAddress && (facts.has_public_ipv4 || facts.has_public_ipv6)
        }
        None => symptom == Symptom::NoIpv4 && facts.has_public_ipv6 && !facts.has_public_ipv4,
    }
}

fn of_dns(view: &View, symptom: Symptom, before: Option<&Finding>) -> Option<Finding> {
    let answers = view.dns;
    let answer = |index: usize| {
        answers
            .by_agent
            .get(&view.panel.witnesses()[index].agent)
            .filter(|answer| view.now < answer.latest + view.policy.ttl())
    };
    let answered = view.set_of(|index| answer(index).is_some());
    let affected = view.set_of(|index| {
        answer(index).is_some_and(|answer| has_symptom(answers, answer.facts, symptom))
    });
    let settled = view.set_of(|index| {
        answer(index).is_some_and(|answer| answer.latest >= answer.since + MIN_ANSWER_AGE)
    });
    // One agent's resolver may have answers of its own.
    let is_agreed = |agents| agents == answered || view.panel.matched(agents) >= 2;
    if let Some(before) = before {
        // After an edit, probes may succeed without resolving the name.
        if answers.by_agent.is_empty()
            && !view.awaits_results()
            && view.ballots.any_vote(|vote| vote.observation.is_ok())
        {
            return None;
        }
        let has_ended = !(settled.without(affected) & agents_of(view, before)).is_empty()
            || !answered.is_empty() && affected.is_empty() && settled == answered;
        return (!has_ended || is_agreed(affected)).then(|| before.clone());
    }
    if !affected.overlaps(settled) || !is_agreed(affected) {
        return None;
    }
    let first = view
        .panel
        .members_of(affected)
        .filter_map(|(index, _)| answer(index))
        .min_by_key(|answer| answer.since)?;
    let private_address = if symptom == Symptom::PrivateAddress {
        first.facts.private_address
    } else {
        None
    };
    Some(Finding {
        addresses: Vec::from_iter(private_address),
        summary: match private_address {
            Some(address) => format!(
                "The host name also resolves to {address}, and Claude's connectors reject a name with any address that is not public"
            ),
            None if answers.has_ipv4_worked => {
                "The host name has lost its A record. Clients without IPv6, such as Claude's connectors, cannot reach it"
                    .to_owned()
            }
            None => "The host name has only IPv6 addresses, and Claude's connectors use only IPv4"
                .to_owned(),
        },
        ..Finding::new(symptom, first.since, view.panel, affected, AgentSet::NONE)
    })
}
