//! Copies of monitors for metrics. A copy contains only the [`Part`] that its reader asked for.

use std::collections::BTreeSet;

use api_types::ByPhase;
use model::contract::ChangeClass;
use model::report::Cryptography;
use model::verdict::Verdict;
use model::{Phase, RegionState, Step, ToolReview};
use verdict::{Ms, Symptom};
use window::Buckets;

use super::monitor_states::{Exemplars, PhaseStatistic, ProbeCounter, Region, ServerProtocol};

/// The part of each monitor that a scan copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// The verdict and the size.
    Verdict,
    Labels,
    Tools,
    Results,
    Confirmations,
    Missed,
    /// The state and the certificate expiry of each region.
    States,
    Protocols,
    Cryptography,
    Duration,
    Phases,
    RecentPhases(PhaseStatistic),
}

/// A copy of one monitor. The fields outside the requested [`Part`] are empty.
#[derive(Debug, Clone, Default)]
pub(crate) struct MonitorRow {
    pub(crate) name: String,
    pub(crate) verdict: Option<VerdictRow>,
    pub(crate) size: Size,
    pub(crate) labels: Vec<(String, String)>,
    /// `None` if the monitor does not watch its contract.
    pub(crate) tools: Option<ToolsRow>,
    pub(crate) regions: Vec<Row>,
}

/// A monitor's verdict and the strength of its evidence.
#[derive(Debug, Clone)]
pub(crate) struct VerdictRow {
    pub(crate) verdict: Verdict,
    pub(crate) is_paused: bool,
    /// Whether the verdict is an outage of one tool while the rest of the server works.
    pub(crate) is_tool_outage: bool,
    /// Whether the verdict is an outage without a quorum or without a full self-test.
    pub(crate) is_weak_outage: bool,
    /// The failure reason, or why the verdict is `degraded` or `unknown`. It is from a fixed list.
    pub(crate) reason: Option<String>,
    /// Where the fault is, if it affects only some agents.
    pub(crate) place: Option<String>,
    /// The symptom and the place of each open network finding.
    pub(crate) network_findings: Vec<(Symptom, String)>,
    /// Number of independent agents that see a suspected failure, if there is one.
    pub(crate) suspecting: Option<u32>,
    /// The share of probes that fail, if the verdict is about a target that fails only some.
    pub(crate) failing_share: Option<f64>,
    pub(crate) independent: u32,
    pub(crate) quorum: u32,
}

/// The numbers that determine how many series a monitor has, summed over its regions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Size {
    pub(crate) regions: usize,
    /// Counters of scheduled probes.
    pub(crate) results: usize,
    /// Counters of confirmations and of missed probes.
    pub(crate) other_counters: usize,
    /// Phase histograms.
    pub(crate) phases: usize,
    /// Findings about its tool lists.
    pub(crate) findings: usize,
}

impl Size {
    pub(crate) fn with(self, region: &Region) -> Self {
        let other_counters = region.confirmations().len() + region.missed().len();
        Self {
            regions: self.regions + 1,
            results: self.results + region.results().len(),
            other_counters: self.other_counters + other_counters,
            phases: self.phases + region.phases().len(),
            ..self
        }
    }
}

/// A monitor's tool list and its drift from the pinned contract.
#[derive(Debug, Clone)]
pub(crate) struct ToolsRow {
    /// Number of tools, by region.
    pub(crate) tools: Vec<(String, u32)>,
    pub(crate) changes: u64,
    /// The most severe difference. `Some(None)` if the difference is not classified yet.
    pub(crate) drift: Option<Option<ChangeClass>>,
    /// The reviews of the lists that agents see.
    pub(crate) reviews: Vec<std::sync::Arc<ToolReview>>,
}

/// Probe counts with their outcome and reason.
pub(crate) type Counters = Vec<((&'static str, &'static str), ProbeCounter)>;

/// A copy of one region of a monitor.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) region: String,
    pub(crate) state: RegionState,
    /// When counting started.
    pub(crate) since: Ms,
    pub(crate) results: Counters,
    pub(crate) confirmations: Counters,
    pub(crate) missed: Vec<(&'static str, u64)>,
    pub(crate) duration: Buckets,
    pub(crate) exemplars: Exemplars,
    pub(crate) phases: Vec<((Step, Phase), Buckets)>,
    /// In microseconds, in the order of [`api_types::REGION_PHASES`].
    pub(crate) recent_phases: ByPhase<u64>,
    pub(crate) protocols: BTreeSet<ServerProtocol>,
    pub(crate) cryptography: BTreeSet<Cryptography>,
    pub(crate) certificate_expires_at: Option<jiff::Timestamp>,
    /// In seconds.
    pub(crate) certificate_lifetime: Option<u32>,
}

impl Row {
    /// Copies the given parts of a region.
    pub(crate) fn of(name: &str, state: RegionState, region: &Region, parts: &[Part]) -> Self {
        let mut row = Self {
            region: name.to_owned(),
            state,
            since: region.created_at(),
            results: Vec::new(),
            confirmations: Vec::new(),
            missed: Vec::new(),
            duration: Buckets::default(),
            exemplars: Exemplars::default(),
            phases: Vec::new(),
            recent_phases: ByPhase::default(),
            protocols: BTreeSet::new(),
            cryptography: BTreeSet::new(),
            certificate_expires_at: None,
            certificate_lifetime: None,
        };
        for part in parts {
            match part {
                Part::Results => row.results = pairs(region.results().iter()),
                Part::Confirmations => row.confirmations = pairs(region.confirmations().iter()),
                Part::Missed => row.missed = pairs(region.missed().iter()),
                // Without a current result, the certificate may have been renewed unseen.
                Part::States if state != RegionState::Unknown => {
                    row.certificate_expires_at = region.certificate_expires_at();
                    row.certificate_lifetime = region.certificate_lifetime();
                }
                Part::Protocols => row.protocols = region.protocols(),
                Part::Cryptography => row.cryptography = region.cryptography(),
                Part::Duration => {
                    row.duration.clone_from(region.duration());
                    row.exemplars.clone_from(region.exemplars());
                }
                Part::Phases => row.phases = pairs(region.phases().iter()),
                Part::RecentPhases(statistic) if state != RegionState::Unknown => {
                    row.recent_phases = region.recent_phases(*statistic);
                }
                Part::States
                | Part::RecentPhases(_)
                | Part::Verdict
                | Part::Labels
                | Part::Tools => {}
            }
        }
        row
    }
}

/// Copies the entries of a map.
pub(super) fn pairs<'a, K: Clone + 'a, V: Clone + 'a>(
    entries: impl Iterator<Item = (&'a K, &'a V)>,
) -> Vec<(K, V)> {
    let copies = entries.map(|(key, value)| (key.clone(), value.clone()));
    copies.collect()
}
