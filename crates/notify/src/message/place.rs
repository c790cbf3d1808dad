//! The facts about a fault's place: affected and unaffected agents, the phase, and the trace.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::{Incident, IncidentKind, WitnessState};
use assessment::internal::{Assessment, Part, affected_places, regional_sides, unaffected_places};
use model::verdict::Verdict;

use super::Message;
use crate::context::{Context, is_about_path};
use crate::text::list;

/// An agent that had no result when evidence of this age was taken has probably reported since.
const MAX_EVIDENCE_AGE_SECS: i64 = 120;
/// Maximum number of places in a fact.
const MAX_PLACES: usize = 8;
/// Maximum length of the summary of traces, which can name eight IPv6 addresses.
const MAX_TRACE: usize = 700;

pub(super) fn describe(message: &mut Message, incident: &Incident, context: &Context, now: Time) {
    // The evidence is that of one member, and others may fail from elsewhere.
    let sides = regional_sides(incident).filter(|sides| {
        incident
            .regions
            .iter()
            .all(|region| sides.affected.iter().any(|it| it.region == region))
    });
    let reached = other_regions(incident, WitnessState::Ok);
    let (affected, unaffected) = match &sides {
        Some(sides) => (affected_places(sides), unaffected_places(sides)),
        None => (incident.regions.clone(), reached.clone()),
    };
    if is_about_path(incident) {
        // The figures already name the places that are normal.
        message.fact("Affected from", &*list(&affected, MAX_PLACES));
    } else if !affected.is_empty() && incident.kind != IncidentKind::Contract {
        message.fact("Failing from", &*list(&affected, MAX_PLACES));
        message.fact("Still reachable from", &*list(&unaffected, MAX_PLACES));
        // Without this, a region that has not voted yet would seem to work.
        let is_recent = incident
            .evidence
            .as_ref()
            .is_some_and(|it| now.0.as_second() < it.at.0.as_second() + MAX_EVIDENCE_AGE_SECS);
        let mut silent = other_regions(incident, WitnessState::Abstaining);
        silent.retain(|region| is_recent && !reached.contains(region));
        message.fact("No result from", &*list(&silent, MAX_PLACES));
        if sides.is_some() || is_server_down(incident) {
            message.fact("Address", &*addresses(incident, context));
        }
        message.fact(
            "Phase",
            sides.and(incident.reason.as_deref()).and_then(phase),
        );
    }
    message.fact_within(
        MAX_TRACE,
        "Trace",
        context.trace.as_deref().unwrap_or_default(),
    );
}

/// Returns whether the whole server is down. Its address says nothing about a tool or a login.
fn is_server_down(incident: &Incident) -> bool {
    let (reason, scope) = (incident.reason.as_deref(), incident.scope.as_deref());
    let evidence = incident.evidence.as_ref();
    evidence.is_some_and(|evidence| evidence.verdict == Verdict::Outage)
        && Assessment::of_verdict(Verdict::Outage, reason, scope, false).part == Part::Whole
}

/// Lists the addresses at which probes failed for the incident's reason.
fn addresses(incident: &Incident, context: &Context) -> String {
    let has_recovered = |agent: &str| {
        let mut witnesses = incident.evidence.iter().flat_map(|it| &it.witnesses);
        witnesses.any(|it| it.agent == agent && it.state == WitnessState::Ok)
    };
    let failures = context
        .failures
        .iter()
        .filter(|it| Some(it.reason.to_string()) == incident.reason && !has_recovered(&it.agent));
    let named = failures.filter_map(|failure| {
        let (address, agent) = (failure.address?, &failure.agent);
        Some(if incident.monitors.len() > 1 {
            format!("{address} ({} from {agent})", failure.monitor)
        } else {
            format!("{address} (from {agent})")
        })
    });
    Vec::from_iter(BTreeSet::from_iter(named)).join(", ")
}

/// Names the phase of a reason that occurs before the first request. Its code starts with its layer.
fn phase(code: &str) -> Option<&'static str> {
    match code.split_once('_')?.0 {
        "dns" => Some("DNS lookup"),
        "tcp" => Some("TCP connection"),
        "tls" => Some("TLS handshake"),
        _ => None,
    }
}

/// Returns the regions in which an agent has this state and none fails.
fn other_regions(incident: &Incident, state: WitnessState) -> Vec<String> {
    let witnesses = incident.evidence.iter().flat_map(|it| &it.witnesses);
    let regions = witnesses
        .filter(|it| it.state == state)
        .map(|it| it.region.clone());
    Vec::from_iter(BTreeSet::from_iter(
        regions.filter(|it| !it.is_empty() && !incident.regions.contains(it)),
    ))
}
