//! Follows one running gate: which probes are its evidence, when they have arrived, and what ends it.

pub(super) mod arrival;
mod deploy;
mod excuses;
mod monitor;
mod probes;
mod report;
mod tools;
mod uploads;

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::gate_evidence::Decision;
use model::monitor::GateSpec;
use model::{WidgetReport, WidgetState};
use serde::{Deserialize, Serialize};

use super::baseline::Baseline;
use super::findings::Tally;
use super::handover::{Fault, Predecessor};
use super::harms::Harms;
use super::history::History;
use super::observation::{AgentState, Observation};
use super::queue::QueuedProbe;
use super::unix_ms;
use super::widgets::WidgetChecks;
use crate::{Gate, Ms};

/// A longer time between two ticks means that the coordinator stood still.
const MAX_TICK_GAP: Ms = 15_000;

/// A running gate. Serialise it, and call [`Self::resume`] after reading it back.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Watch {
    /// The gate as the API shows it.
    pub gate: api_types::gates::Gate,
    /// The statistics. The caller passes the results of conditions to them.
    pub core: Gate,
    /// When the deploy happened, or else when the gate started.
    pub deployed_ms: Ms,
    /// The p95 of each agent in the baseline. `None` until it has been read.
    baseline: Option<BTreeMap<String, Duration>>,
    /// Whether the gate has seen the contract without any breaking change. Releases up to 0.9.0 then
    /// blame the deploy for every such change, so an accepted one must not set this.
    was_compatible: bool,
    #[serde(default)]
    tally: Tally,
    #[serde(default)]
    tools: tools::Tools,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    predecessor: Option<Predecessor>,
    #[serde(default)]
    arrival: arrival::Arrival,
    #[serde(default)]
    repair: excuses::Repair,
    /// Whether the latest gate of the same release did not promote it.
    #[serde(default)]
    is_retry: bool,
    /// Whether harms are ignored. Only releases up to 0.4.0 set it, for a server that had one before the deploy.
    #[serde(default, alias = "had_broken_era")]
    had_partial_fault: bool,
    #[serde(default)]
    harms: Harms,
    #[serde(default, skip_serializing_if = "WidgetChecks::is_empty")]
    widgets: WidgetChecks,
    /// Whether the pipeline has yet to report the result of its deploy.
    #[serde(default)]
    awaits_deploy: bool,
    #[serde(default)]
    deployer: Option<deploy::Deployer>,
    /// When the wait for the deploy times out, if the request limits it.
    #[serde(default)]
    deploy_deadline: Option<Ms>,
    /// Whether neither the pipeline nor the server's version shows that the rollout has finished.
    #[serde(default)]
    is_rollout_unconfirmed: bool,
    /// The agents that lost their connection during an earlier gate, and so still probe at its rate.
    #[serde(default)]
    stranded_agents: Vec<String>,
    /// Probes that have arrived and are not counted yet, in the order of arrival.
    queue: Vec<QueuedProbe>,
    /// The highest ID of a marker when the gate started. Release 0.2.0 did not store it.
    #[serde(default)]
    known_marker: Option<u64>,
    /// The version that each agent sees, and the start of the first probe known to have seen it.
    #[serde(default)]
    versions: BTreeMap<String, (String, Ms)>,
    /// The end of a time whose evidence may still be with the agents.
    #[serde(skip)]
    gap_end: Option<Ms>,
    #[serde(skip)]
    ticked: Option<Ms>,
}

impl Watch {
    /// Starts a gate from [`History::new_gate`], once it has its ID. `rules` must be valid.
    #[must_use]
    pub fn start(
        gate: api_types::gates::Gate,
        deployed_ms: Ms,
        mut rules: GateSpec,
        history: &History,
        seen: &Observation,
    ) -> Self {
        if let Some(check) = &mut rules.history {
            check
                .monitor
                .take_if(|named| named.as_str() == gate.monitor);
        }
        let started = unix_ms(gate.started_at);
        let mut watch = Self {
            core: Gate::new(rules, gate.expect_version.clone(), started),
            gate,
            deployed_ms,
            baseline: None,
            was_compatible: false,
            tally: Tally::default(),
            tools: tools::Tools::default(),
            predecessor: None,
            arrival: arrival::Arrival::default(),
            repair: excuses::Repair::default(),
            is_retry: false,
            had_partial_fault: false,
            harms: Harms::default(),
            widgets: WidgetChecks::default(),
            awaits_deploy: true,
            deployer: None,
            deploy_deadline: None,
            is_rollout_unconfirmed: false,
            stranded_agents: uploads::stranded_agents(seen, history, started),
            queue: Vec::new(),
            known_marker: Some(history.deploys.iter().map(|it| it.id).max().unwrap_or(0)),
            versions: BTreeMap::new(),
            gap_end: None,
            ticked: Some(started),
        };
        let marker = history.deploy(watch.gate.deploy);
        watch.tally.revision = marker.and_then(|marker| marker.revision.clone());
        watch.core.former_versions = history.former_versions(&watch.gate);
        watch.observe_deploy(seen, history, started);
        watch.observe_schedule(seen, started);
        watch.update_gate();
        watch
    }

    /// Returns whether [`Self::set_baseline`] must be called before the next tick.
    #[must_use]
    pub const fn needs_baseline(&self) -> bool {
        self.baseline.is_none()
    }

    /// Sets what the release is compared with.
    pub fn set_baseline(&mut self, baseline: Baseline) {
        let Baseline {
            usual, replaced, ..
        } = baseline;
        self.predecessor = replaced.map(|replaced| replaced.judge(&usual, self.core.spec()));
        self.tally.baseline = baseline.origin;
        self.is_retry = baseline.is_retry;
        self.tools.accepted = Some(baseline.tools);
        self.tools.replaced_lists = baseline.replaced_lists;

        self.arrival.outdated = baseline.outdated_versions;
        self.arrival.with_step = baseline.with_step;

        self.baseline = Some(usual.p95s);
        self.core.usual_errors = Some(usual.errors);
        self.core.usual_refusals = usual.refusals;
        self.harms.usual = usual.harms;
        self.widgets.set_baseline(&usual.widgets);
    }

    /// Returns whether [`Self::tick`] needs the marker with this ID and time.
    #[must_use]
    pub fn needs_marker(&self, id: u64, at: Ms) -> bool {
        self.gate.deploy == Some(id) || self.is_new_marker(id, at)
    }

    fn is_new_marker(&self, id: u64, at: Ms) -> bool {
        let is_later = || at > unix_ms(self.gate.started_at);
        self.known_marker.map_or_else(is_later, |known| id > known)
    }

    /// Records an agent's check of the widgets, which began at `began`. Set the baseline first.
    pub fn handle_widgets(&mut self, agent: &str, began: Ms, report: &WidgetReport) {
        self.widgets.update_former(began, report);

        let is_watched = self.core.armed_until.is_none_or(|until| began <= until);
        let is_excused = self.predecessor.as_ref().is_some_and(|predecessor| {
            predecessor.has(Fault::Widgets)
                && predecessor.owns(&report.server_version)
                && report
                    .items
                    .iter()
                    .any(|widget| widget.state == WidgetState::Broken)
        });
        if !self.awaits_deploy && began >= self.core.warmup_until && is_watched && !is_excused {
            self.widgets.add(agent, began, report);
        }
    }

    /// Discards an agent's check of the widgets, because its latest successful probe has no report.
    pub fn discard_widgets(&mut self, agent: &str) {
        self.widgets.remove(agent);
    }

    /// Reports that evidence could not arrive until `now`, as after a restart. The gate decides
    /// nothing until its agents have uploaded that time.
    pub fn resume(&mut self, now: Ms) {
        self.gap_end = Some(now);
    }

    /// Counts the queued probes and updates [`Self::gate`]. Call it at least every 15 s.
    ///
    /// `history` needs only the markers of [`Self::needs_marker`] and the later gates. Read it after
    /// the probes, so that those of a later release cannot count before its marker is seen.
    pub fn tick(&mut self, seen: &Observation, history: &History, now: Ms) {
        if self
            .ticked
            .replace(now)
            .is_some_and(|last| now > last + MAX_TICK_GAP)
        {
            self.resume(now);
        }
        if self.is_superseded(history) {
            self.core.interrupt("A later deploy has started.", now);
        }
        self.observe_deploy(seen, history, now);
        self.add_agents(seen);
        let awaited = self.awaited_agents(seen, now);
        if awaited.is_none() {
            let is_backlog = self.gap_end.take().is_some();
            self.count_probes(seen, is_backlog, now);
            self.observe_predecessor(now);
            self.observe_monitor(seen, now);
            self.observe_repair(seen, now);

            self.core.doubts.clear();
            self.observe_tools(seen, now);
            self.update_excuses(now);
            self.observe_eras(seen);
            self.await_arrival();
            self.observe_widgets(seen, now);
            self.observe_schedule(seen, now);
            self.observe_unheard_agents(seen, now);
            self.core.advance(now);
        }
        self.update_gate();

        if let Some(sentence) = awaited.filter(|_| self.gate.decision == Decision::Pending) {
            self.gate.evidence.missing = vec![sentence.clone()];
            self.gate.why = sentence;
        }
    }

    /// Returns whether another release has replaced the gate's. A gate without a marker adopts the
    /// first that describes its release.
    fn is_superseded(&mut self, history: &History) -> bool {
        let markers = history.deploys.iter();
        let mut new: Vec<_> = markers
            .filter(|it| self.is_new_marker(it.id, unix_ms(it.at)))
            .collect();
        new.sort_by_key(|marker| marker.id);
        for marker in new {
            if history.ends(marker, &self.gate) {
                return true;
            }
            if self.gate.decided_at.is_none() && History::describes(&self.gate, marker) {
                self.gate.deploy = Some(marker.id);
                let version = Some(marker.version.clone()).filter(|it| !it.is_empty());
                self.gate.version = self.gate.version.take().or(version);
            }
        }
        history.has_later_version(&self.gate) || history.has_later_rollout(&self.gate)
    }

    fn included<'a>(&self, seen: &'a Observation) -> Vec<&'a AgentState> {
        let is_included = |it: &&AgentState| !self.gate.excluded_agents.contains(&it.name);
        seen.agents.iter().filter(is_included).collect()
    }
}
