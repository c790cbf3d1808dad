//! The facts about a fault's place: affected and unaffected agents, the phase, and the trace.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::{Incident, IncidentKind, WitnessState};
use assessment::{Assessment, Part, affected_places, regional_sides, unaffected_places};
use model::verdict::Verdict;

use super::{Message, clock, has_verdict};
use crate::context::{Context, is_about_path};
use crate::text::list;

/// An agent that had no result when evidence of this age was taken has probably reported since.
const MAX_EVIDENCE_AGE_SECS: i64 = 120;
/// Maximum number of places in a fact.
const MAX_PLACES: usize = 8;
/// Maximum length of the summary of traces, which can name eight IPv6 addresses.
const MAX_TRACE: usize = 700;

/// Where a fault is seen, and where it is not.
struct Places {
    affected: Vec<String>,
    unaffected: Vec<String>,
    /// The regions without a result, which would otherwise seem to work.
    silent: Vec<String>,
    is_regional: bool,
}

impl Places {
    fn of(incident: &Incident, now: Time) -> Self {
        // The evidence is that of one member, and others may fail from elsewhere.
        let sides = regional_sides(incident).filter(|sides| {
            let is_affected =
                |region: &String| sides.affected.iter().any(|site| site.region == region);
            incident.regions.iter().all(is_affected)
        });
        let reached = other_regions(incident, WitnessState::Ok);
        let (affected, unaffected) = match &sides {
            Some(sides) => (affected_places(sides), unaffected_places(sides)),
            None => (incident.regions.clone(), reached.clone()),
        };

        let is_recent = incident.evidence.as_ref().is_some_and(|evidence| {
            now.0.as_second() < evidence.at.0.as_second() + MAX_EVIDENCE_AGE_SECS
        });
        let mut silent = other_regions(incident, WitnessState::Abstaining);
        silent.retain(|region| is_recent && !reached.contains(region));
        Self {
            affected,
            unaffected,
            silent,
            is_regional: sides.is_some(),
        }
    }

    fn add_others(&self, message: &mut Message) {
        message.fact("Still reachable from", &*list(&self.unaffected, MAX_PLACES));
        message.fact("No result from", &*list(&self.silent, MAX_PLACES));
    }
}

pub(super) fn describe(
    message: &mut Message,
    incident: &Incident,
    assessment: &Assessment,
    context: &Context,
    now: Time,
) {
    let places = Places::of(incident, now);
    let affected = list(&places.affected, MAX_PLACES);
    if is_about_path(incident) {
        // The figures already name the places that are normal.
        message.fact("Affected from", &*affected);
    } else if !affected.is_empty() && incident.kind != IncidentKind::Contract {
        message.fact("Failing from", &*affected);
        places.add_others(message);
        // An address says nothing about a tool or a login.
        let is_server_down =
            assessment.part == Part::Whole && has_verdict(incident, Verdict::Outage);
        if places.is_regional || is_server_down {
            message.fact("Address", &*addresses(incident, context));
        }
        let reason = incident.reason.as_deref().filter(|_| places.is_regional);
        message.fact("Phase", reason.and_then(phase));
    }
    add_trace(message, context);
}

/// Adds the place and the start in one line, and the other places.
pub(super) fn describe_briefly(
    message: &mut Message,
    incident: &Incident,
    context: &Context,
    now: Time,
) {
    let places = Places::of(incident, now);
    let since = clock(incident.since, context, now);
    if places.affected.is_empty() || incident.kind == IncidentKind::Contract {
        return message.fact("Since", &*since);
    }

    let is_everywhere = !places.is_regional
        && incident.evidence.as_ref().is_some_and(|evidence| {
            let mut witnesses = evidence.witnesses.iter();
            witnesses.all(|witness| incident.regions.contains(&witness.region))
        });
    let affected = match places.affected.len() {
        count @ 3.. if is_everywhere => format!("all {count} regions"),
        _ => list(&places.affected, MAX_PLACES),
    };
    message.fact("From", &*format!("{affected}, since {since}"));

    // The evidence of a rate limit is not renewed when it reaches the remaining agents.
    let is_limited = has_verdict(incident, Verdict::RateLimited);
    if !is_about_path(incident) && !is_limited {
        places.add_others(message);
        if places.is_regional {
            message.fact("Address", &*addresses(incident, context));
        }
    }
    if !context.is_trace_irrelevant {
        add_trace(message, context);
    }
}

fn add_trace(message: &mut Message, context: &Context) {
    let trace = context.trace.as_deref().unwrap_or_default();
    message.fact_within(MAX_TRACE, "Trace", trace);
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
