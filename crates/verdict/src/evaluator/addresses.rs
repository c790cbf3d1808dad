//! Receives the results at each address, and returns the state of each.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::verdict::Verdict;
use model::{Class, Outcome, Reason};

use super::Evaluator;
use super::findings::finding_list;
use crate::address::{AddressState, AddressView, Attempt, AttemptKind, DnsFacts, ProbedPath};
use crate::agent_set::AgentSet;
use crate::finding::Symptom;
use crate::stages::evidence::{DnsAnswers, Measure, Trend};
use crate::{Mesh, Ms, ProbeResult};

/// What a result says about addresses.
#[derive(Debug, Clone, Default)]
pub struct AddressReport {
    /// The address that the probe connected to.
    pub address: Option<IpAddr>,
    /// The checks since the agent's previous result, and the addresses that the probe could not connect to.
    pub attempts: Vec<Attempt>,
    /// The probe's DNS answer.
    pub dns: Option<DnsFacts>,
}

/// Records a result's addresses. Call this before the evaluator gets its timing or the result itself.
pub(super) fn handle_addresses(
    evaluator: &mut Evaluator,
    agent: &str,
    seen: &ProbeResult,
    mesh: &Mesh,
    now: Ms,
) {
    let report = &seen.addresses;
    let Some(index) = evaluator.witnesses.panel.find(agent) else {
        return;
    };
    let is_listed = report
        .attempts
        .iter()
        .any(|attempt| attempt.kind == AttemptKind::Probe);
    let own = report.address.map(|address| Attempt {
        address,
        kind: AttemptKind::Probe,
        error: seen.outcome.reason(),
        began: seen.began,
    });
    let attempts = report.attempts.iter().copied().chain(own);
    evaluator.results.dns.has_ipv4_worked |= attempts
        .filter_map(about_address)
        .any(|attempt| attempt.address.is_ipv4() && attempt.error.is_none());
    if let Some(facts) = report.dns {
        handle_dns(evaluator, agent, facts, seen.began);
    }

    let results = &mut evaluator.results;
    let has_failed = matches!(seen.outcome, Outcome::Failed(_));
    let table = &mut results.by_address;
    // A healthy target with one address needs no table.
    if table.all.is_empty()
        && report.attempts.is_empty()
        && own
            .and_then(about_address)
            .is_none_or(|attempt| attempt.error.is_none())
        || now > seen.began + evaluator.policy.ttl()
    {
        return;
    }
    let had_trouble = table.has_trouble();
    if has_failed {
        table.begin_failed_probe(index);
    }
    let mut attempts = report.attempts.clone();
    if !is_listed {
        attempts.extend(own);
    }
    attempts.sort_by_key(|attempt| attempt.began);

    for attempt in attempts.into_iter().filter_map(about_address) {
        table.record(index, attempt, now);
    }
    if let Some(probe) = own.filter(|probe| probe.error.is_none()) {
        table.record_served(probe.address, probe.began);
    }
    match seen.outcome.reason() {
        // Agents run no checks during a pause.
        Some(reason) if reason == Reason::RateLimited || reason.class() == Class::Ours => {
            table.resume(now)
        }
        Some(reason) if reason.class() == Class::Network => {}
        Some(_) | None => table.expire(evaluator.policy.interval, now),
    }
    if had_trouble || table.has_trouble() {
        let faulty = evaluator.witnesses.faulty(&results.ballots, mesh);
        let voters = evaluator.witnesses.panel.agents().without(faulty);
        table.judge(&evaluator.witnesses.panel, voters, now);
        evaluator.timer.healthy_until = 0;
    } else if table.all.len() == 1 && !table.has_checks && evaluator.current.verdict == Verdict::Up
    {
        *table = Default::default();
    }
}

/// Records a DNS answer, unless it is one more ordinary answer for a name that has IPv4.
fn handle_dns(evaluator: &mut Evaluator, agent: &str, facts: DnsFacts, began: Ms) {
    let has_finding =
        finding_list(evaluator).is_some_and(|list| list.get(Symptom::NoIpv4).is_some());
    let dns = &mut evaluator.results.dns;
    if !has_finding {
        dns.release(began.saturating_sub(evaluator.policy.ttl()));
    }
    if has_finding || dns.is_required || facts.lacks_ipv4() || !dns.by_agent.is_empty() {
        dns.record(agent, facts, began);
    }
    if dns.matter() {
        evaluator.timer.healthy_until = 0;
    }
}

/// Returns an attempt without an error that is not the address's, or `None` if it shows nothing.
fn about_address(attempt: Attempt) -> Option<Attempt> {
    match attempt.error.map(|reason| reason.class()) {
        None | Some(Class::Network | Class::Http | Class::Protocol) => Some(attempt),
        Some(Class::Tool | Class::Contract | Class::Refused) => Some(Attempt {
            error: None,
            ..attempt
        }),
        Some(Class::Ours) => None,
    }
}

/// Sets whether a client that the monitor requires needs public IPv4, and a name without other addresses.
pub fn require_public_ipv4(evaluator: &mut Evaluator, is_required: bool) {
    let dns = &mut evaluator.results.dns;
    if dns.is_required != is_required {
        *dns = DnsAnswers {
            is_required,
            ..DnsAnswers::default()
        };
        evaluator.timer.healthy_until = 0;
        evaluator.note_edit_in_findings();
    }
}

/// Returns the state of each address that agents have recently tried.
#[must_use]
pub fn addresses(evaluator: &Evaluator) -> Vec<AddressView> {
    let (results, panel) = (&evaluator.results, evaluator.panel());
    if results.by_address.all.is_empty() {
        return probed_addresses(evaluator);
    }
    let views = results.by_address.all.iter().map(|entry| {
        let trouble = entry.trouble.as_deref();
        AddressView {
            address: entry.address,
            state: match trouble {
                None => AddressState::Ok,
                Some(trouble) if trouble.is_bad => AddressState::Bad,
                Some(_) => AddressState::Suspect,
            },
            reason: trouble.map(|trouble| trouble.error),
            since: trouble.map(|trouble| trouble.since),
            ok: panel.names(entry.ok),
            failing: panel.names(trouble.map_or(AgentSet::NONE, |trouble| trouble.failing())),
        }
    });
    views.collect()
}

/// Like [`addresses`], and also lists the agents that cannot connect. No check reports those if the name
/// has a single address. `tried` returns the address of an agent's latest probe, if that failed.
#[must_use]
pub fn addresses_with_unreached(
    evaluator: &Evaluator,
    tried: impl Fn(&str) -> Option<IpAddr>,
) -> Vec<AddressView> {
    let mut views = addresses(evaluator);
    let panel = evaluator.panel();
    for (index, witness) in
        panel.members_of(panel.agents().without(evaluator.witnesses.last_faulty()))
    {
        let vote = evaluator.results.ballots.protocol_vote(index);
        let agent = &witness.agent;
        let Some((step, reason)) = vote.observation.error() else {
            continue;
        };
        let Some(address) = tried(agent) else {
            continue;
        };
        if reason.class() != Class::Network || step == model::Step::Authorize {
            continue;
        }

        let known = views.iter().position(|view| view.address == address);
        let position = known.unwrap_or(views.len());
        if known.is_none() {
            views.push(AddressView {
                address,
                state: AddressState::Suspect,
                reason: None,
                since: None,
                ok: Vec::new(),
                failing: Vec::new(),
            });
        }

        let view = &mut views[position];
        if view.state == AddressState::Ok {
            view.state = AddressState::Suspect;
        }
        view.reason.get_or_insert(reason);
        view.since.get_or_insert(vote.first_fail());
        view.ok.retain(|name| name != agent);
        if !view.failing.contains(agent) {
            view.failing.push(agent.clone());
        }
    }

    views.sort_by_key(|view| view.address);
    views
}

/// Returns the addresses of the agents' latest probes that succeeded.
fn probed_addresses(evaluator: &Evaluator) -> Vec<AddressView> {
    let mut agents = BTreeMap::<IpAddr, AgentSet>::new();
    for index in 0..evaluator.results.paths.len() {
        if let Some(address) = evaluator.results.addresses[index].current
            && !evaluator.results.ballots[index].is_failing
        {
            *agents.entry(address).or_default() |= AgentSet::only(index);
        }
    }
    let view = |(address, ok)| AddressView {
        address,
        state: AddressState::Ok,
        reason: None,
        since: None,
        ok: evaluator.panel().names(ok),
        failing: Vec::new(),
    };
    agents.into_iter().map(view).collect()
}

/// Returns the path of each agent that has reported an address.
#[must_use]
pub fn probed_paths(evaluator: &Evaluator) -> Vec<ProbedPath> {
    let results = &evaluator.results;
    let paths = results
        .paths
        .iter()
        .enumerate()
        .filter_map(|(index, path)| {
            let is_steady = !results.ballots[index].is_failing
                && path.trend(Measure::SharedRoundTrip) == Trend::Normal
                && path.trend(Measure::Loss) < Trend::Rising;
            Some(ProbedPath {
                agent: evaluator.panel().witnesses().get(index)?.agent.clone(),
                address: results.addresses[index].current?,
                steady_ms: is_steady.then(|| path.round_trip.normal()),
            })
        });
    paths.collect()
}
