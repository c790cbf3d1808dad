//! Example metrics that contain every metric family and every value of the enumerated labels. The
//! metrics reference is generated from them.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::agents::Disagreement;
use model::credential::{CredentialState, WallState};
use model::verdict::Verdict;
use model::{Era, Failure, Outcome, Phase, Reason, RegionState, Revision, Step, Transport};
use prost::Message;
use rpc::v1::PeerPath;
use verdict::Ms;
use window::{Latencies, Samples};

use super::rows::Row;
use super::{Histograms, Snapshot, families};
use crate::access::callers::{Access, AccessOptions};
use crate::credentials::Credentials;
use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Traceroutes;
use crate::fleet::connections::{AgentCounters, AgentView, Identity};
use crate::fleet::peering::Path;
use crate::ingest::admission::Admission;
use crate::status::monitor_states::{
    Region, RegionRow, ServerProtocol, ToolsSummary, VerdictSummary,
};

const DOCS: &str = "docs";
/// An arbitrary time in November 2023.
const START_MS: Ms = 1_700_000_000_000;

/// Returns the example metrics in the protobuf format of `/metrics`: length-delimited
/// `io.prometheus.client.MetricFamily` messages.
///
/// # Errors
/// Returns an error if encoding fails, which is not expected to happen.
pub fn metrics() -> anyhow::Result<Vec<u8>> {
    let families = families::of(full_snapshot()?)?;
    let encoded = families.iter().map(Message::encode_length_delimited_to_vec);
    Ok(encoded.collect::<Vec<_>>().concat())
}

fn identity(agent: &str) -> Identity {
    Identity {
        agent: agent.to_owned(),
        region: "eu".to_owned(),
        provider: "a".to_owned(),
        is_private: false,
    }
}

pub(super) fn full_snapshot() -> anyhow::Result<Snapshot> {
    let docs: model::MonitorId = DOCS.parse()?;
    Ok(Snapshot {
        histograms: Histograms::Native,
        notifications: super::notifications::Values::example(),
        deploys: super::deploys::Values::example(),
        slos: super::slos::Values::example(),
        incidents: super::incidents::Values::example(),
        rows: vec![row()?],
        agents: vec![agent()],
        faults: vec![None],
        disagreements: vec![Some(Disagreement {
            ratio: 0.0,
            compared: 1,
        })],
        monitors: vec![(
            DOCS.to_owned(),
            BTreeMap::from([("team".into(), "a".into())]),
        )],
        verdicts: vec![VerdictSummary {
            monitor: DOCS.to_owned(),
            verdict: Verdict::Up,
            is_tool_outage: false,
            reason: None,
            is_weak_outage: false,
            suspicion: None,
            independent: 1,
            quorum: 1,
        }],
        tools: vec![ToolsSummary {
            monitor: DOCS.to_owned(),
            tools: BTreeMap::from([("eu".to_owned(), 1)]),
            changes: 0,
            drift: None,
        }],
        on_demand: OnDemand::default().counts(),
        traces: Traceroutes::default().counts(),
        loads: vec![(docs.clone(), 1.0, Duration::from_secs(60), false)],
        credentials: vec![(
            docs,
            Some(0),
            Some(CredentialState::Ok),
            Some(WallState::Healthy),
        )],
        token_requests: Credentials::default().token_request_counts(),
        peers: vec![Path {
            agent: identity("eu-1"),
            peer: identity("us-1"),
            measurement: PeerPath {
                rtt_us: 1,
                judged: 1,
                ..PeerPath::default()
            },
        }],
        targets: vec![push::View {
            oldest_ms: START_MS,
            ..push::Standing::default().view("mimir", push::Protocol::RemoteWrite)
        }],
        api_rejections: Access::new(AccessOptions::example()).shed_counts(),
        unexported: [("all", 0), ("phases", 0)],
        lag: Some(Duration::ZERO),
        process: telemetry::process::measures(),
        refused: Admission::default().rejection_counts(),
        store_ok: true,
        directory_ok: Some(true),
        ..Snapshot::default()
    })
}

fn row() -> anyhow::Result<Row> {
    let mut region = Region::new(START_MS);
    let started_at = Some(START_MS + 250);
    let failure = |reason: &Reason| {
        Outcome::of_failure(Failure {
            step: Step::ToolsList,
            phase: Phase::Wait,
            reason: *reason,
        })
    };
    let good = [Outcome::Ok, Outcome::Degraded { checks: Vec::new() }];
    for outcome in good.into_iter().chain(Reason::ALL.iter().map(failure)) {
        region.count(&outcome, false, START_MS, started_at);
        region.count(&outcome, true, START_MS, started_at);
    }
    for reason in ["overrun", "busy", "absent", "held"] {
        region.count_missed(reason);
    }
    let now = tokio::time::Instant::now().into_std();
    region.sample(&Outcome::Ok, 20_000, now, START_MS + 250);
    let steps = Step::ALL.iter().map(|step| (*step, Phase::Wait));
    let phases = Phase::ALL.iter().map(|phase| (Step::Ping, *phase));
    let samples = Samples::read(&Latencies::Sparse(vec![20_000]))?;
    for series in steps.chain(phases).map(Some).chain([None]) {
        region.buckets(series).add(&samples, 20_000);
    }
    let protocols = |(era, transport)| ServerProtocol {
        era,
        revision: Revision::V2024_11_05,
        transport: Some(transport),
    };
    let eras = [
        (Era::Legacy, Transport::HttpSse),
        (Era::Modern, Transport::StreamableHttp),
    ];
    let row = RegionRow {
        monitor: DOCS.to_owned(),
        region: "eu".to_owned(),
        state: RegionState::Ok,
        counters: region,
    };
    Ok(Row {
        protocols: eras.into_iter().map(protocols).collect(),
        certificate_expires_at: Some(jiff::Timestamp::UNIX_EPOCH),
        ..Row::of(&row, true)
    })
}

fn agent() -> AgentView {
    AgentView {
        id: "eu-1".to_owned(),
        region: "eu".to_owned(),
        provider: "a".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        network: None,
        resolver: None,
        connected: true,
        has_reported: true,
        heard_at: 0.0,
        clock_offset_seconds: Some(0.0),
        spool_records: 0,
        spool_bytes: 0,
        dropped_records: 0,
        counters: Some(AgentCounters {
            dropped_records: 0,
            late_probes: 0,
        }),
        gap_records: Some(0),
        spool_in_memory: false,
        scheduler_lag_seconds: 0.0,
    }
}
