//! The latest probe of each agent in one region of one monitor.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Instant;

use model::{Outcome, WidgetReport};
use rpc::{v1, working_era};
use smallvec::SmallVec;

use super::RecordContext;
use super::interner::Interner;
use super::responder::Responder;
use crate::status::probe_facts::ProbeFacts;

/// Maximum number of agents tracked per region and monitor. A region normally has only a few.
const MAX_AGENTS: usize = 64;

/// The protocol that a target used before it changed to its current one.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct PreviousProtocol {
    pub(crate) era: String,
    pub(crate) protocol_version: String,
    /// Start time of the first probe that saw the new protocol.
    pub(crate) until: jiff::Timestamp,
}

/// What a probe shows about a fault that affects only logins or one protocol era.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct FailingPart {
    /// The host of the authorization server at which the login fails.
    pub(crate) issuer: Option<String>,
    /// The era that works while the other one fails.
    pub(crate) working_era: Option<model::Era>,
}

impl FailingPart {
    fn of(record: &v1::ProbeOutcome) -> Option<Box<Self>> {
        let issuer = Some(&record.failing_issuer).filter(|it| !it.is_empty());
        let part = Self {
            issuer: issuer.map(|it| model::text::line(it, 260)),
            working_era: working_era(record),
        };
        (part != Self::default()).then(|| Box::new(part))
    }
}

/// A copy of the latest probe of one agent.
#[derive(Debug, Clone)]
pub(crate) struct LastProbe {
    /// The probe's outcome, which may be `inconclusive`.
    pub(crate) outcome: Outcome,
    pub(crate) started_at: jiff::Timestamp,
    /// The probe's start time on the coordinator's monotonic clock.
    pub(crate) observed: Instant,
    /// The duration of the latest scheduled probe that succeeded, in microseconds.
    pub(crate) latency_us: Option<NonZeroU32>,
    pub(crate) era: String,
    pub(crate) protocol_version: String,
    pub(crate) previous_protocol: Option<PreviousProtocol>,
    pub(crate) detail: Option<String>,
    pub(crate) facts: ProbeFacts,
    pub(crate) failing_part: FailingPart,
    /// The server that responded. Carried over from an earlier probe if the record names none.
    pub(crate) responder: Option<Responder>,
}

/// The protocol of a probe, and what earlier probes showed about it.
#[derive(Debug, PartialEq, Eq, Hash, Default)]
pub(super) struct Protocol {
    era: String,
    version: String,
    /// The era and version that were last negotiated, in this probe or an earlier one.
    pub(super) negotiated: Option<(String, String)>,
    previous: Option<PreviousProtocol>,
}

impl Protocol {
    /// Returns the protocol after the agent's next probe. It changes when the server is upgraded or
    /// another server responds.
    fn followed_by(&self, record: &v1::ProbeOutcome, started_at: jiff::Timestamp) -> Self {
        let era = model::text::line(&record.era, 16);
        let version = model::text::line(&record.protocol_version, 16);
        let negotiated = (!version.is_empty()).then(|| (era.clone(), version.clone()));
        let is_changed = negotiated.is_some() && negotiated != self.negotiated;
        let replaced = self.negotiated.clone().filter(|_| is_changed);
        let previous = replaced.map(|(era, protocol_version)| PreviousProtocol {
            era,
            protocol_version,
            until: started_at,
        });
        Self {
            era,
            version,
            negotiated: negotiated.or_else(|| self.negotiated.clone()),
            previous: previous.or_else(|| self.previous.clone()),
        }
    }
}

/// The values that the probes of all monitors share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The names of regions, agents and agent processes.
    pub(super) names: Interner<str>,
    protocols: Interner<Protocol>,
}

/// The stored form of a [`LastProbe`].
#[derive(Debug, Clone)]
pub(super) struct Probe {
    pub(super) agent: Arc<str>,
    pub(super) outcome: Outcome,
    pub(super) started_at: jiff::Timestamp,
    pub(super) observed: Instant,
    latency_us: Option<NonZeroU32>,
    pub(super) protocol: Arc<Protocol>,
    detail: Option<Box<str>>,
    facts: Option<Box<ProbeFacts>>,
    failing_part: Option<Box<FailingPart>>,
    pub(super) widgets: Option<Box<WidgetReport>>,
    pub(super) responder: Option<Arc<Responder>>,
    /// Start time of the probe that reported `responder`, on the agent process's clock.
    responder_at_us: Option<u64>,
    /// Identifies the agent process. `started_at_us` is on that process's clock, so it only orders
    /// probes that have the same ID.
    boot_id: Arc<str>,
    started_at_us: u64,
}

impl Probe {
    /// Returns the state before an agent's first probe.
    fn empty(context: &RecordContext<'_>, shared: &mut Shared) -> Self {
        Self {
            agent: shared.names.share(context.identity.agent.as_str()),
            outcome: Outcome::Ok,
            started_at: context.started_at,
            observed: context.observed,
            latency_us: None,
            protocol: shared.protocols.share(Protocol::default()),
            detail: None,
            facts: None,
            failing_part: None,
            widgets: None,
            responder: None,
            responder_at_us: None,
            boot_id: shared.names.share(context.boot_id),
            started_at_us: 0,
        }
    }

    /// Returns `true` if this probe is from that agent process and started at or after
    /// `started_us`.
    pub(super) fn is_since(&self, boot_id: &str, started_us: u64) -> bool {
        *self.boot_id == *boot_id && self.started_at_us >= started_us
    }

    /// Replaces this probe with the agent's next one. An unchanged success allocates nothing.
    fn advance(&mut self, context: &RecordContext<'_>, report: Report<'_>, shared: &mut Shared) {
        let record = report.record;
        if *self.boot_id != *context.boot_id {
            (self.boot_id, self.responder_at_us) = (shared.names.share(context.boot_id), None);
        }
        if self.protocol.era != record.era || self.protocol.version != record.protocol_version {
            let protocol = self.protocol.followed_by(record, context.started_at);
            self.protocol = shared.protocols.share(protocol);
        }
        if let Some(mut responder) = report.responder {
            if let Some(known) = &self.responder {
                responder = Responder::inherit(responder, known);
            }
            (self.responder, self.responder_at_us) = (Some(responder), Some(record.started_at_us));
        }
        let detail = record.detail.as_ref().map(|detail| detail.text.as_str());
        let detail = detail.filter(|text| !text.is_empty());
        self.detail = detail.map(|text| model::text::line(text, 200).into());
        self.facts = ProbeFacts::of(record);
        self.failing_part = FailingPart::of(record);
        let check = record.widgets.as_ref();
        self.widgets = check
            .and_then(|check| WidgetReport::from_json(&check.report_json))
            .map(Box::new);
        // A confirmation sends fewer requests.
        if report.outcome.reason().is_none() && record.confirmation_id.is_empty() {
            self.latency_us = NonZeroU32::new(record.total_us.try_into().unwrap_or(u32::MAX));
        }
        self.outcome.clone_from(report.outcome);
        (self.started_at, self.observed) = (context.started_at, context.observed);
        self.started_at_us = record.started_at_us;
    }

    pub(super) fn to_last_probe(&self) -> LastProbe {
        LastProbe {
            outcome: self.outcome.clone(),
            started_at: self.started_at,
            observed: self.observed,
            latency_us: self.latency_us,
            era: self.protocol.era.clone(),
            protocol_version: self.protocol.version.clone(),
            previous_protocol: self.protocol.previous.clone(),
            detail: self.detail.as_deref().map(str::to_owned),
            facts: self.facts.as_deref().cloned().unwrap_or_default(),
            failing_part: self.failing_part.as_deref().cloned().unwrap_or_default(),
            responder: self.responder.as_deref().cloned(),
        }
    }
}

/// An outcome record with its parsed parts.
#[derive(Debug)]
pub(super) struct Report<'a> {
    pub(super) record: &'a v1::ProbeOutcome,
    pub(super) outcome: &'a Outcome,
    pub(super) responder: Option<Arc<Responder>>,
}

/// The latest probes in one region, ordered by agent.
#[derive(Debug, Clone, Default)]
pub(super) struct Probes(SmallVec<Probe, 1>);

impl Probes {
    pub(super) fn iter(&self) -> std::slice::Iter<'_, Probe> {
        self.0.iter()
    }

    /// Returns whether a probe that the same agent started later has already ended.
    pub(super) fn is_overtaken(&self, context: &RecordContext<'_>) -> bool {
        let mut probes = self.0.iter();
        probes.any(|it| it.observed > context.observed && *it.agent == *context.identity.agent)
    }

    /// Records an agent's probe, and returns it if it is now the agent's latest. Buffered results
    /// can arrive late, so probes from the same agent process are ordered by that process's clock.
    pub(super) fn record(
        &mut self,
        context: &RecordContext<'_>,
        report: Report<'_>,
        shared: &mut Shared,
    ) -> Option<&Probe> {
        let agent = context.identity.agent.as_str();
        let started_us = report.record.started_at_us;
        let position = self.0.iter().position(|probe| *probe.agent == *agent);
        if let Some(known) = position.map(|position| &mut self.0[position])
            && known.is_since(context.boot_id, started_us)
        {
            // Take the responder from a late probe, unless a newer one is known.
            if report.responder.is_some() && known.responder_at_us < Some(started_us) {
                (known.responder, known.responder_at_us) = (report.responder, Some(started_us));
            }
            return None;
        }
        if context.is_replayed && self.is_overtaken(context) {
            return None; // A later process of the agent has reported.
        }
        if report.outcome.reason() == Some(model::Reason::Cancelled) {
            return None; // The agent is stopping, so its previous result stays in effect.
        }
        let position = position.unwrap_or_else(|| self.insert(Probe::empty(context, shared)));
        let probe = &mut self.0[position];
        probe.advance(context, report, shared);
        Some(probe)
    }

    /// Adds a new agent and returns its position. Evicts the oldest probe if the region is full.
    fn insert(&mut self, probe: Probe) -> usize {
        if self.0.len() >= MAX_AGENTS
            && let Some(oldest) = (0..self.0.len()).min_by_key(|at| self.0[*at].observed)
        {
            self.0.remove(oldest);
        }
        let position = self.0.partition_point(|known| known.agent < probe.agent);
        self.0.reserve_exact(1);
        self.0.insert(position, probe);
        position
    }
}
