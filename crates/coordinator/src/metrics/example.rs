//! Example metrics that contain every metric family and every value of the enumerated labels. The
//! metrics reference is generated from them.

use std::time::Duration;

use api_types::agents::Disagreement;
use api_types::health::ReplicaHealth;
use contract::review as review_tools;
use model::credential::{CredentialState, WallState};
use model::report::{Cryptography, KeyExchange, KeyType, SignatureType};
use model::verdict::Verdict;
use model::{
    Era, Failure, Outcome, Phase, Reason, RegionState, Revision, Step, ToolReview, Transport,
};
use rpc::v1::PeerPath;
use telemetry::exposition::Format;
use verdict::{Ms, Symptom};
use window::{Latencies, Samples};

use super::MetricsDetail;
use super::control_plane::{ControlValues, MonitorValues};
use super::data_plane::DataValues;
use super::scrape::Scrape;
use crate::access::callers::{Access, AccessOptions};
use crate::credentials::Credentials;
use crate::diagnostics::on_demand::OnDemand;
use crate::diagnostics::traceroute::Traceroutes;
use crate::fleet::connections::{AgentCounters, AgentView, Identity};
use crate::fleet::peering::Path;
use crate::ingest::admission::Admission;
use crate::status::monitor_rows::{MonitorRow, Part, Row, ToolsRow, VerdictRow};
use crate::status::monitor_states::{PhaseStatistic, Region, ServerProtocol};

const DOCS: &str = "docs";
/// An arbitrary time in November 2023.
const START_MS: Ms = 1_700_000_000_000;

/// Returns the example metrics in the protobuf format of `/metrics`: length-delimited
/// `io.prometheus.client.MetricFamily` messages.
///
/// # Errors
/// Returns an error if encoding fails, which is not expected to happen.
pub fn metrics() -> anyhow::Result<Vec<u8>> {
    let (monitor, mut body) = (monitor()?, Vec::new());
    let scrape = scrape(MetricsDetail::Full)?;
    scrape.encode(
        &|_| Box::new(std::iter::once(monitor.clone())),
        Format::Protobuf,
        &mut body,
    )?;
    Ok(body)
}

fn identity(agent: &str) -> Identity {
    Identity {
        agent: agent.to_owned(),
        region: "eu".to_owned(),
        provider: "a".to_owned(),
        is_private: false,
    }
}

/// Returns a scrape with the example values that do not come from the monitor states.
pub(super) fn scrape(detail: MetricsDetail) -> anyhow::Result<Scrape> {
    let docs: model::MonitorId = DOCS.parse()?;
    let control = ControlValues {
        certificate_expires_at: Some(1_800_000_000_000),
        backed_up_at: Some(1_790_000_000_000),
        detail,
        notifications: super::notifications::Values::example(),
        deploys: super::deploys::Values::example(),
        slos: super::slos::Values::example(),
        incidents: super::incidents::Values::example(),
        agents: vec![agent()],
        faults: vec![None],
        disagreements: vec![Some(Disagreement {
            ratio: 0.0,
            compared: 1,
        })],
        on_demand: OnDemand::default().counts(),
        traces: Traceroutes::default().counts(),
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
        api_rejections: Access::new(AccessOptions::example()).shed_counts(),
        directory_ok: Some(true),
        ..ControlValues::default()
    };
    let monitors = MonitorValues {
        loads: vec![(docs.clone(), 1.0, Duration::from_secs(60), false)],
        credentials: vec![(
            docs,
            Some(0),
            Some(CredentialState::Ok),
            Some(WallState::Healthy),
        )],
        objectives: [(DOCS.to_owned(), 99.9)].into(),
        critical: ["availability", "drill", "manual", "mesh", "slo"]
            .map(|kind| (DOCS.to_owned(), [kind, "protocol"]))
            .into(),
        warnings: super::warnings::example(DOCS),
    };
    let data = DataValues {
        targets: vec![push::View {
            oldest_ms: START_MS,
            ..push::Standing::default().view("mimir", push::Protocol::RemoteWrite)
        }],
        lag: Some(Duration::ZERO),
        process: telemetry::process::measures(),
        refused: Admission::default().rejection_counts(),
        store_ok: true,
        gauges: super::replica::gauges(&ReplicaHealth::default()),
        ..DataValues::default()
    };
    Ok(Scrape {
        detail,
        max_series: 1_000_000,
        buckets: super::LatencyBuckets::Auto,
        omissions: std::sync::Arc::default(),
        started: START_MS,
        data,
        control: Some((control, monitors)),
    })
}

/// Returns a monitor with all of its parts.
pub(super) fn monitor() -> anyhow::Result<MonitorRow> {
    Ok(MonitorRow {
        name: DOCS.to_owned(),
        verdict: Some(VerdictRow {
            place: Some("region:eu".to_owned()),
            network_findings: Symptom::ALL
                .map(|symptom| (symptom, "region:eu".to_owned()))
                .into(),
            verdict: Verdict::Up,
            is_paused: false,
            is_tool_outage: false,
            is_weak_outage: false,
            reason: None,
            suspecting: None,
            failing_share: Some(0.3),
            independent: 1,
            quorum: 1,
        }),
        labels: vec![("team".into(), "a".into())],
        tools: Some(ToolsRow {
            tools: vec![("eu".to_owned(), 1)],
            changes: 0,
            drift: None,
            reviews: vec![tool_review().into()],
        }),
        regions: vec![row()?],
        ..MonitorRow::default()
    })
}

fn tool_review() -> ToolReview {
    let tool = serde_json::json!({ "name": "search.all" });
    let list = contract::Surface::new([&tool], None);
    list.map(|it| review_tools(&it, tokens::estimate))
        .unwrap_or_default()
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
    region.sample(&Outcome::Ok, 20_000, [Some(4000); 5], now, START_MS + 250);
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
    let parts = [
        Part::Results,
        Part::Confirmations,
        Part::Missed,
        Part::Duration,
        Part::Phases,
        Part::RecentPhases(PhaseStatistic::Median),
    ];
    let cryptography = Cryptography {
        key_exchange: Some(KeyExchange::X25519MlKem768),
        key: KeyType::P384,
        signature: SignatureType::EcdsaSha384,
    };
    Ok(Row {
        cryptography: [cryptography].into(),
        protocols: eras.into_iter().map(protocols).collect(),
        certificate_expires_at: Some(jiff::Timestamp::UNIX_EPOCH),
        certificate_lifetime: Some(90 * 86_400),
        ..Row::of("eu", RegionState::Ok, &region, &parts)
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
