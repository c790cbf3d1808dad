//! Everything that the API and the gates read about one monitor, as one value that a replica can
//! send to another.

mod addresses;
pub(crate) mod encoding;
mod latest_probes;
mod releases;
mod slowdown;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use api_types::network_findings::{AddressStatus, NetworkFinding};
use api_types::rollout::Rollout;
use api_types::status::{self as wire, Latency, PreviousProtocol, RegionStatus, Twin};
use api_types::{PhasePercentiles, RegionPhases, SlowRegion, Time, ToolLatency};
use assessment::rollout_of;
use model::{MonitorId, Outcome};
use serde::{Deserialize, Serialize};
use verdict::evaluator::CurrentVerdict;
use verdict::transition::Share;
use verdict::{AddressView, Finding, Ms, ProbedPath, UsualLatency, Witness};

use super::failures::Example;
use super::monitor_states::{
    FailingPart, LastProbe, MonitorStates, Percentiles, RegionView, TwinState,
};
use super::probe_facts::ProbeFacts;

/// Names the monitor whose detail is requested.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct DetailRequest {
    pub(crate) monitor: MonitorId,
    /// The twin to compare the monitor with, if the reader needs the comparison.
    pub(crate) twin: Option<MonitorId>,
    /// Whether the reader needs [`MonitorDetail::failures`], which can be large.
    #[serde(default)]
    pub(crate) with_failures: bool,
    /// Whether to omit the costly parts: latencies, probes, witnesses, the contract and the present
    /// evidence.
    pub(crate) is_brief: bool,
}

/// A snapshot of one monitor.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MonitorDetail {
    #[serde(with = "encoding::VerdictFields")]
    pub(crate) verdict: CurrentVerdict,
    pub(crate) share: Option<Share>,
    /// Where a regional fault is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) place: Option<String>,
    /// The regions that get different versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version_rollout: Option<Rollout>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) network_findings: Vec<NetworkFinding>,
    /// Empty in a brief detail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) addresses: Vec<AddressStatus>,
    /// Empty in a brief detail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) probed_paths: Vec<ProbedPath>,
    /// In milliseconds, by agent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) usual_round_trips: BTreeMap<String, u16>,
    /// By agent. Empty in a brief detail.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) usual_latencies: BTreeMap<String, UsualLatency>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) slow_regions: BTreeMap<String, SlowRegion>,
    /// Since when a failure is suspected, and how many independent agents see it.
    pub(crate) suspicion: Option<(Ms, u32)>,
    pub(crate) independent: u32,
    /// Includes the agents that have departed.
    pub(crate) independent_assigned: u32,
    pub(crate) quorum: u32,
    pub(crate) regions: Vec<RegionStatus>,
    /// By region. Replicas of 0.10.0 send and expect this and `p90_ms` beside `regions`.
    phases: BTreeMap<String, RegionPhases>,
    p90_ms: BTreeMap<String, f64>,
    /// Empty in a brief detail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tool_latency: Vec<ToolLatency>,
    /// The agents that are assigned to the monitor.
    #[serde(with = "encoding::witnesses")]
    pub(crate) witnesses: Vec<Witness>,
    /// Each agent's latest probe of the monitor's current generation.
    pub(crate) last_probes: BTreeMap<String, LatestProbe>,
    /// `None` if the monitor does not watch its contract.
    #[serde(with = "encoding::contract_state")]
    pub(crate) contract: Option<contract::Standing>,
    /// The finding about the tool list that degrades the monitor.
    #[serde(default)]
    tool_violation: Option<String>,
    /// The comparison with the requested twin, and its explanation for users.
    pub(crate) twin: Option<(Twin, Option<String>)>,
    /// What a monitor that names this one as its twin is compared with.
    pub(crate) as_twin: TwinState,
    /// Empty unless they were requested.
    pub(crate) failures: Vec<Example>,
}

/// The parts of an agent's latest probe that warnings and gates use.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LatestProbe {
    pub(crate) outcome: Outcome,
    pub(crate) detail: Option<String>,
    /// When the probe started. It is serialised as an age.
    #[serde(with = "encoding::age")]
    pub(crate) observed: Instant,
    pub(crate) server_version: Option<String>,
    failing_part: FailingPart,
    facts: ProbeFacts,
}

impl MonitorDetail {
    /// Removes the regions, and returns them with all their percentiles.
    pub(crate) fn take_regions(&mut self) -> Vec<RegionStatus> {
        for region in &mut self.regions {
            region.phases = self.phases.remove(&region.region).unwrap_or_default();
            if let Some(latency) = &mut region.latency {
                latency.p90_ms = self.p90_ms.remove(&region.region);
            }
        }
        std::mem::take(&mut self.regions)
    }

    /// Reads a monitor that this process evaluates. Returns `None` if there is no such monitor.
    pub(crate) fn read(
        states: &MonitorStates,
        request: &DetailRequest,
        now: Instant,
    ) -> Option<Self> {
        let (monitor, twin) = (request.monitor.as_str(), request.twin.as_ref());
        let mut view = states.snapshot(monitor, request.is_brief, now)?;
        let twin = twin.map(|twin| states.twin(twin, &view.verdict, now));
        let since = states.wall_since(monitor, view.verdict.since);
        states.clock.export_verdict(&mut view.verdict);
        view.verdict.since = since;
        let regions = view.regions.iter_mut().flat_map(|it| &mut it.since);
        let starts = view.findings.iter_mut().map(|finding| &mut finding.since);
        let starts = starts.chain(
            view.addresses
                .iter_mut()
                .flat_map(|address| &mut address.since),
        );
        for at in regions.chain(starts).chain(&mut view.as_twin.answered_at) {
            *at = states.clock.wall(*at);
        }
        let probes = view.regions.iter().flat_map(|region| &region.last_probes);
        let mut probes: Vec<_> = probes.collect();
        // An agent that was enrolled again in another region also has an older probe.
        probes.sort_by_key(|(_, probe)| probe.observed);
        let probes = BTreeMap::from_iter(probes.into_iter().map(|(agent, probe)| (agent, probe)));
        let findings = view.findings.into_iter();
        let mut detail = Self {
            network_findings: findings
                .map(|finding| network_finding(finding, &probes))
                .collect(),
            addresses: view.addresses.into_iter().map(address_status).collect(),
            last_probes: probes
                .into_iter()
                .map(|(agent, probe)| (agent.clone(), LatestProbe::of(probe)))
                .collect(),
            probed_paths: Vec::new(),
            tool_latency: Vec::new(),
            witnesses: Vec::new(),
            usual_round_trips: BTreeMap::new(),
            usual_latencies: BTreeMap::new(),
            slow_regions: states.slow_regions(monitor, now)?,
            contract: None,
            tool_violation: None,
            twin,
            share: view.share,
            place: view.place,
            version_rollout: view
                .rollout
                .map(|found| rollout_of(found, |at| states.clock.wall(at))),
            suspicion: view
                .suspicion
                .map(|it| (states.clock.wall(it.since), it.failing)),
            independent: view.independent,
            independent_assigned: view.independent_assigned,
            quorum: view.quorum,
            as_twin: view.as_twin,
            failures: Vec::new(),
            phases: view.regions.iter().filter_map(phases).collect(),
            p90_ms: view.regions.iter().filter_map(p90_ms).collect(),
            regions: region_statuses(view.regions),
            verdict: view.verdict,
        };
        if !request.is_brief {
            detail.read_costly_parts(states, monitor)?;
        }
        if request.with_failures {
            detail.failures = states.failures(monitor);
        }
        Some(detail)
    }

    fn read_costly_parts(&mut self, states: &MonitorStates, monitor: &str) -> Option<()> {
        self.witnesses = states.witnesses(monitor)?;
        self.usual_round_trips = states.usual_round_trips(monitor)?;
        self.usual_latencies = states.usual_latencies(monitor)?;
        self.probed_paths = states.probed_paths(monitor)?;
        self.tool_latency = states.tool_latency(monitor);
        self.contract = states.contract(monitor);
        self.tool_violation = states.tool_violation(monitor);
        Some(())
    }
}

/// Returns the detail for each request, in order. Yields to other tasks between monitors.
pub(crate) async fn answer(
    states: &MonitorStates,
    requests: &[DetailRequest],
) -> Vec<Option<MonitorDetail>> {
    let mut details = Vec::with_capacity(requests.len());
    for request in requests {
        if details.len() % 16 == 15 {
            tokio::task::yield_now().await;
        }
        let now = tokio::time::Instant::now().into_std();
        details.push(MonitorDetail::read(states, request, now));
    }
    details
}

impl LatestProbe {
    fn of(probe: &LastProbe) -> Self {
        let server = probe.responder.as_ref().and_then(|it| it.server.as_ref());
        Self {
            outcome: probe.outcome.clone(),
            detail: probe.detail.clone(),
            observed: probe.observed,
            failing_part: probe.failing_part.clone(),
            server_version: server.map(|server| server.version.clone()),
            facts: probe.facts.clone(),
        }
    }

    pub(crate) fn has_lost_route(&self) -> bool {
        self.facts.has_lost_route
    }
}

fn address_status(view: AddressView) -> AddressStatus {
    let mut status = AddressStatus::new(view.address, view.state.as_str().to_owned());
    status.reason = view.reason.map(|reason| reason.to_string());
    status.since = view.since.map(Time::from_unix_ms);
    status.ok = view.ok;
    status.failing = view.failing;
    status
}

/// Converts a finding for the API. One about paths gets the addresses from its agents' latest probes.
fn network_finding(finding: Finding, probes: &BTreeMap<&String, &LastProbe>) -> NetworkFinding {
    let address = |agent: &String| probes.get(agent)?.responder.as_ref()?.address;
    let addresses = BTreeSet::from_iter(finding.agents.iter().filter_map(address));
    let mut listed = NetworkFinding::new(
        finding.symptom.as_str().to_owned(),
        Time::from_unix_ms(finding.since),
        finding.place,
        finding.summary,
    );
    listed.agents = finding.agents;
    listed.addresses = finding.addresses;
    if listed.addresses.is_empty() && !finding.symptom.is_about_addresses() {
        listed.addresses.extend(addresses);
    }
    listed.current_ms = finding.current_ms;
    listed.usual_ms = finding.usual_ms;
    listed.affected_share = finding.affected_share;
    listed
}

fn region_statuses(views: Vec<RegionView>) -> Vec<RegionStatus> {
    let mut regions = Vec::from_iter(views.into_iter().map(region));
    wire::mark_differing_cryptography(&mut regions);
    regions
}

fn region(view: RegionView) -> RegionStatus {
    RegionStatus {
        region: view.name,
        state: view.state.into(),
        reason: view.reason.map(str::to_owned),
        since: view.since.map(Time::from_unix_ms),
        last_probe_at: view.last_probe_at.map(Time),
        latency: view.percentiles.map(latency),
        phases: RegionPhases::default(),
        certificate_ends_at: view.certificate_expires_at.map(Time),
        cryptography: view.cryptography.into_iter().map(Into::into).collect(),
        cryptography_differs: false,
        agents: view
            .last_probes
            .into_iter()
            .map(|(agent, probe)| last_probe(agent, probe))
            .collect(),
    }
}

fn last_probe(agent: String, probe: LastProbe) -> wire::LastProbe {
    let responder = probe.responder.unwrap_or_default();
    wire::LastProbe {
        agent,
        outcome: probe.outcome.into(),
        probe_at: probe.started_at.into(),
        latency_ms: probe.latency_us.map(|us| f64::from(us.get()) / 1000.0),
        era: probe.era,
        protocol_version: probe.protocol_version,
        spoke_before: probe.previous_protocol.map(|previous| PreviousProtocol {
            era: previous.era,
            protocol_version: previous.protocol_version,
            until: previous.until.into(),
        }),
        detail: probe.detail,
        server: responder.server,
        instance: responder.instance,
        edge: responder.edge.map(Into::into),
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds are only for display"
)]
fn millis(us: u64) -> f64 {
    us as f64 / 1000.0
}

fn phases(view: &RegionView) -> Option<(String, RegionPhases)> {
    let phases = view.percentiles?.phases_us.map(|us| {
        let [p50_ms, p90_ms, p95_ms, p99_ms] = us?.map(millis);
        Some(PhasePercentiles {
            p50_ms,
            p90_ms: Some(p90_ms),
            p95_ms,
            p99_ms,
        })
    });
    Some((view.name.clone(), phases.into()))
}

fn p90_ms(view: &RegionView) -> Option<(String, f64)> {
    Some((view.name.clone(), millis(view.percentiles?.p90_us)))
}

fn latency(percentiles: Percentiles) -> Latency {
    Latency {
        p50_ms: millis(percentiles.p50_us),
        p90_ms: None,
        p95_ms: millis(percentiles.p95_us),
        p99_ms: millis(percentiles.p99_us),
        samples: percentiles.samples,
        window_seconds: percentiles.window.as_secs(),
    }
}
