//! The network paths from a monitor's agents to its target, as a picture and as a table.

mod graph;
mod routes;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use api_types::incidents::{Incident, IncidentWitness, WitnessState};
use api_types::network_findings::{AddressStatus, NetworkFinding};
use api_types::routes::Routes;
use api_types::status::{Status, TraceComparison};
use api_types::{Delay, Time, added_delay};
use askama::Template;
use askama::filters::HtmlSafe;
use model::trace::{Hop, Trace, TraceEnd};
use model::verdict::Verdict;

use crate::Frame;
use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{State, Stateful as _, Tone};
use graph::{Graph, Kind};

/// Returns where a fault is in words, such as `provider aws and agent us-1`.
pub(crate) fn place(status: &Status) -> Option<String> {
    // The scope is less precise.
    let scope = status
        .place
        .as_ref()
        .or(status.scope.as_ref())
        .filter(|_| !status.paused)?;
    matches!(scope.split_once(':')?.0, "region" | "provider" | "agent")
        .then(|| scope.replace(':', " ").replace(" + ", " and "))
}

/// Returns the state of an affected agent, if the reason is a finding about its path.
fn path_state(reason: Option<&str>) -> Option<State> {
    match reason? {
        "latency" | "new_baseline" => Some(Tone::Degraded.named("Slow")),
        "loss" => Some(Tone::Warn.named("Lossy")),
        _ => None,
    }
}

fn affected_state(reason: Option<&str>) -> State {
    path_state(reason).unwrap_or_else(|| WitnessState::Failing.shown())
}

/// Returns the state of one of the target's addresses.
pub(crate) fn address_state(address: &AddressStatus) -> State {
    match address.state.as_str() {
        "ok" => WitnessState::Ok.shown(),
        "suspect" => Tone::Warn.named("Suspect"),
        "bad" => Tone::Down.named("Bad"),
        _ => Tone::Unknown.named("Unknown"),
    }
}

/// Returns the state of the agents or addresses that a finding names.
pub(crate) fn finding_state(finding: &NetworkFinding) -> State {
    match finding.symptom.as_str() {
        "loss" => Tone::Warn.named("Lossy"),
        "slow_network" | "slow_server" | "over_limit" => Tone::Degraded.named("Slow"),
        "bad_address" | "ipv4_broken" | "ipv6_broken" => Tone::Warn.named("Failing"),
        "no_ipv4" | "private_address" => Tone::Warn.named("DNS"),
        _ => Tone::Warn.named("Affected"),
    }
}

/// Returns whether an incident affects only some agents, or the network paths of all.
pub(crate) fn is_regional(incident: &Incident) -> bool {
    let verdict = incident.evidence.as_ref().and_then(|it| it.verdict.known());
    matches!(verdict, Some(Verdict::Regional | Verdict::Partial))
        || incident.scope.is_some() && path_state(incident.reason.as_deref()).is_some()
}

/// One agent's path.
struct Path<'a> {
    agent: &'a str,
    region: &'a str,
    /// Empty if it is not known.
    provider: &'a str,
    state: State,
    trace: Option<&'a Trace>,
    /// The address that the agent's probes use, if that is known.
    address: Option<IpAddr>,
    /// Whether the agent had the fault when it ran the trace.
    is_affected: bool,
    /// The network finding that gives the agent its state.
    cause: Option<&'a NetworkFinding>,
    delay: Option<Delay>,
    /// When `trace` ran, if that is known.
    at: Option<Time>,
    usual: Option<(Time, &'a Trace)>,
    /// The first hop at which `trace` leaves the usual route.
    changed_hop: Option<u8>,
    /// Whether this row only draws the usual route of the agent above it.
    is_usual: bool,
}

impl<'a> Path<'a> {
    const fn new(agent: &'a str, region: &'a str, provider: &'a str, state: State) -> Self {
        Self {
            agent,
            region,
            provider,
            state,
            trace: None,
            address: None,
            is_affected: false,
            cause: None,
            delay: None,
            at: None,
            usual: None,
            changed_hop: None,
            is_usual: false,
        }
    }

    /// Sets the trace, and finds its slow part if the agent's network is slow.
    fn set_trace(&mut self, trace: Option<&'a Trace>, is_affected: bool, reason: Option<&str>) {
        let is_slow = self.cause.map_or(reason == Some("latency"), |finding| {
            finding.symptom == "slow_network"
        });
        self.trace = trace;
        self.is_affected = is_affected;
        self.delay = if is_affected && is_slow {
            trace.and_then(|trace| added_delay(trace, self.usual.map(|(_, usual)| usual)))
        } else {
            None
        };
    }

    /// Returns what the trace found, in a few words.
    fn finding(&self) -> String {
        let Some(trace) = self.trace else {
            return "Not traced".to_owned();
        };
        let (what, after) = match (self.delay, trace.end) {
            (Some(delay), _) => (format!("+{}", delay.us.us()), delay.after),
            (None, end) => {
                let what = match end {
                    TraceEnd::Reached if self.is_affected && self.state.tone == Tone::Down => {
                        return "Packets arrive, but probes fail".to_owned();
                    }
                    TraceEnd::Reached => return "Reaches the target".to_owned(),
                    TraceEnd::Refused => return "The port is closed".to_owned(),
                    TraceEnd::Loop => return "Routing loop".to_owned(),
                    TraceEnd::Silent => "No response",
                    TraceEnd::Prohibited => "Blocked",
                    TraceEnd::Unreachable => "No route",
                };
                (what.to_owned(), trace.last_hop().map_or(0, |it| it.0))
            }
        };
        match after {
            0 => format!("{what} from the start"),
            _ => format!("{what} after hop {after}"),
        }
    }
}

/// Returns the addresses that responded for a hop, and its shortest round trip.
fn hop_text(hop: &Hop) -> String {
    let mut addresses = Vec::from_iter(hop.answers.iter().map(|it| it.address.to_string()));
    addresses.sort();
    addresses.dedup();
    let fastest = hop.answers.iter().map(|it| it.rtt_us).min();
    fastest.map_or_else(
        || "no response".to_owned(),
        |us| format!("{}, {}", addresses.join(" or "), us.us()),
    )
}

/// The card with the picture and the table.
#[derive(Template)]
#[template(path = "parts/paths.html")]
pub(crate) struct Paths<'a> {
    /// Traced paths come first, and then the most urgent.
    rows: Vec<Path<'a>>,
    graph: Graph,
    /// Only a monitor's page has the routes and a session.
    routes: Option<&'a Routes>,
    frame: Frame<'a>,
    comparison: Option<&'a TraceComparison>,
}

impl HtmlSafe for Paths<'_> {}

impl<'a> Paths<'a> {
    /// Returns the paths of an incident that has traces.
    pub(crate) fn of_incident(
        incident: &'a Incident,
        traces: Option<&'a TraceComparison>,
    ) -> Option<Self> {
        let (evidence, reason) = (incident.evidence.as_ref(), incident.reason.as_deref());
        let witnesses = evidence.into_iter().flat_map(|it| &it.witnesses);
        let rows =
            witnesses.map(|it| Path::new(&it.agent, &it.region, &it.provider, vote(it, reason)));
        let monitor = evidence.map_or("", |it| &it.monitor);
        Some(Self::new(monitor, rows.collect(), traces, reason)).filter(Self::has_content)
    }

    /// Returns the paths of a monitor's agents, with the traces of its verdict.
    pub(crate) fn of_status(status: &'a Status, findings: &'a [NetworkFinding]) -> Self {
        let (votes, reason) = (&status.witnesses, status.reason.as_deref());
        let findings = Vec::from_iter(
            findings
                .iter()
                .filter(|finding| !finding.is_about_addresses()),
        );
        let is_degraded = status.verdict == Verdict::Degraded;
        let failing = votes.failing.iter().map(|vote| {
            let state = if is_degraded {
                crate::state::of_verdict(status)
            } else {
                WitnessState::Failing.shown()
            };
            Path::new(&vote.agent, &vote.region, &vote.provider, state)
        });
        let mut rows = Vec::from_iter(failing);
        for region in &status.regions {
            for probe in &region.agents {
                if rows.iter().all(|it| it.agent != probe.agent) {
                    rows.push(Path::new(
                        &probe.agent,
                        &region.region,
                        "",
                        probe.outcome.shown(),
                    ));
                }
            }
        }
        for abstention in &votes.abstaining {
            let state = WitnessState::Abstaining.shown();
            match rows.iter_mut().find(|it| it.agent == abstention.agent) {
                Some(row) => row.state = state,
                None => rows.push(Path::new(&abstention.agent, "", "", state)),
            }
        }
        // A failure matters more than a finding, and an earlier finding more than a later one.
        let fails =
            |agent: &str| !is_degraded && votes.failing.iter().any(|vote| vote.agent == agent);
        for finding in findings.into_iter().rev() {
            for agent in finding.agents.iter().filter(|agent| !fails(agent)) {
                let (state, cause) = (finding_state(finding), Some(finding));
                match rows.iter_mut().find(|row| row.agent == agent) {
                    Some(row) => {
                        row.state = state;
                        row.cause = cause;
                    }
                    None => rows.push(Path {
                        cause,
                        ..Path::new(agent, "", "", state)
                    }),
                }
            }
        }
        Self::new(&status.monitor, rows, status.trace.as_ref(), reason)
    }

    fn new(
        monitor: &str,
        mut rows: Vec<Path<'a>>,
        comparison: Option<&'a TraceComparison>,
        reason: Option<&str>,
    ) -> Self {
        for traced in comparison.iter().flat_map(|it| &it.agents) {
            let index = rows.iter().position(|it| it.agent == traced.agent);
            let (state, cause) = match index.map(|index| rows.remove(index)) {
                Some(row) => (row.state, row.cause),
                None if traced.failing => (affected_state(reason), None),
                None => (WitnessState::Ok.shown(), None),
            };
            let mut row = Path::new(&traced.agent, &traced.region, &traced.provider, state);
            row.cause = cause;
            row.set_trace(traced.trace.known(), traced.failing, reason);
            rows.push(row);
        }
        let mut paths = Self {
            rows: Vec::new(),
            graph: Graph::default(),
            routes: None,
            frame: Frame::default(),
            comparison,
        };
        paths.lay_out(monitor, rows);
        paths
    }

    fn lay_out(&mut self, monitor: &str, mut agents: Vec<Path<'a>>) {
        agents.sort_by_key(|it| (it.trace.is_none(), it.state.tone, it.region, it.agent));
        let rows = agents.into_iter().flat_map(|row| {
            let usual = row.usual_row();
            std::iter::once(row).chain(usual)
        });
        self.rows = rows.collect();
        self.graph = Graph::new(monitor, &self.rows);
    }

    /// Leads each agent without a trace to the address that its probes use.
    pub(crate) fn add_addresses(&mut self, monitor: &str, addresses: &[AddressStatus]) {
        let traced = Vec::from_iter(
            self.rows
                .iter()
                .filter_map(|row| Some(row.trace?.target.ip())),
        );
        for row in &mut self.rows {
            let uses = |address: &&AddressStatus| {
                let agents = if row.state.tone == Tone::Down {
                    &address.failing
                } else {
                    &address.ok
                };
                agents.iter().any(|agent| agent == row.agent)
            };
            let own = addresses.iter().filter(uses).map(|used| used.address);
            row.address = own.min_by_key(|address| !traced.contains(address));
        }
        self.graph = Graph::new(monitor, &self.rows);
    }

    /// Returns whether a person should look at the paths. Otherwise the card is folded.
    fn needs_attention(&self) -> bool {
        // A person who has just asked for traces wants to see them.
        let is_fresh = |at: Time| self.frame.now.0.duration_since(at.0).as_mins() < 5;
        let is_notable =
            |row: &Path<'_>| row.state.tone <= Tone::Degraded || row.at.is_some_and(is_fresh);
        self.routes.is_none() || self.is_pending() || self.agents().any(is_notable)
    }

    /// Returns whether the card has a route to draw, or will soon have one.
    pub(crate) fn has_content(&self) -> bool {
        self.has_picture() || self.is_pending()
    }

    fn has_picture(&self) -> bool {
        self.rows.iter().any(|row| row.trace.is_some())
    }

    fn agents(&self) -> impl Iterator<Item = &Path<'a>> {
        self.rows.iter().filter(|row| !row.is_usual)
    }

    fn is_last_common(&self, hop: &Hop) -> bool {
        let common = self.comparison.and_then(|it| it.last_common_hop);
        hop.answers.iter().any(|it| Some(it.address) == common)
    }
}

/// Returns the state of a witness in an incident with the given reason.
pub(crate) fn vote(witness: &IncidentWitness, reason: Option<&str>) -> State {
    if witness.state == WitnessState::Failing {
        affected_state(reason)
    } else {
        witness.state.shown()
    }
}

/// Shortens an agent's name for a narrow screen. The end stays, because names often differ only there.
fn shortened(name: &str) -> String {
    match name.chars().count() {
        ..=13 => name.to_owned(),
        length => name
            .chars()
            .take(6)
            .chain(['…'])
            .chain(name.chars().skip(length - 5))
            .collect(),
    }
}
