//! The records of a simulated agent. They have the fields that a real agent fills in for a modern
//! server with tools over HTTPS.

use std::ops::Range;

use rpc::v1::record::Kind;
use rpc::v1::{self, Phase, Step};

use crate::fixture::{PROTOCOL_VERSION, SERVER_NAME, SERVER_VERSION};
use crate::workload::{Outage, Workload, monitor_name};

/// Number of canaries, which all respond. It equals the real agent's default.
pub(crate) const CANARIES: usize = 5;
pub(crate) const CANARY_MASK: u64 = (1 << CANARIES) - 1;
const SERVER_ADDRESS: &str = "192.0.2.1";
/// The start of the year 2100, so that no certificate is about to expire.
const CERTIFICATE_EXPIRY: i64 = 4_102_444_800;

/// A latency series: its step, its phase, whether the connection was warm, and its lowest latency
/// in microseconds.
type Series = (Step, Phase, bool, u64);

/// The series of one probe.
pub(crate) static SERIES: [Series; 12] = [
    (Step::Probe, Phase::Unspecified, false, 150_000),
    (Step::Discover, Phase::Dns, false, 5000),
    (Step::Discover, Phase::Connect, false, 25_000),
    (Step::Discover, Phase::Tls, false, 30_000),
    (Step::Discover, Phase::Send, false, 100),
    (Step::Discover, Phase::Wait, false, 45_000),
    (Step::Discover, Phase::Receive, false, 200),
    (Step::Discover, Phase::Unspecified, false, 45_300),
    (Step::ToolsList, Phase::Send, true, 100),
    (Step::ToolsList, Phase::Wait, true, 44_000),
    (Step::ToolsList, Phase::Receive, true, 600),
    (Step::ToolsList, Phase::Unspecified, false, 44_700),
];

/// A record in a compact form, so that a large backlog fits into memory.
pub(crate) struct Entry {
    pub(crate) monitor: u32,
    pub(crate) generation: u64,
    pub(crate) content: Content,
}

pub(crate) enum Content {
    Outcome(Outcome),
    Attestation {
        of_seq: u64,
    },
    /// The windows of these series, in one record.
    Windows {
        series: &'static [Series],
        samples: u8,
        seqs: Range<u64>,
    },
    ToolListSeen {
        at_us: u64,
    },
    ToolList,
}

pub(crate) struct Outcome {
    pub(crate) cause: Cause,
    pub(crate) ended_at_us: u64,
    pub(crate) failure: Option<Outage>,
    pub(crate) has_responder: bool,
}

pub(crate) enum Cause {
    Slot(u64),
    Confirmation(Box<v1::ConfirmationRequest>),
}

impl Entry {
    /// Returns `true` for the outcome of a scheduled probe.
    pub(crate) const fn is_result(&self) -> bool {
        matches!(&self.content, Content::Outcome(outcome) if matches!(outcome.cause, Cause::Slot(_)))
    }

    pub(crate) fn record(&self, workload: &Workload) -> v1::Record {
        let monitor_id = monitor_name(self.monitor);
        let kind = match &self.content {
            Content::Outcome(outcome) => {
                Kind::Outcome(outcome.message(monitor_id, self.generation))
            }
            Content::Attestation { of_seq } => Kind::Attestation(v1::Attestation {
                monitor_id,
                of_seq: *of_seq,
                canaries_asked: CANARY_MASK,
                canaries_ok: CANARY_MASK,
                ..Default::default()
            }),
            Content::Windows {
                series,
                samples,
                seqs,
            } => {
                let windows = series
                    .iter()
                    .map(|series| window(&monitor_id, series, *samples, seqs));
                Kind::Window(rpc::combine_windows(windows).swap_remove(0))
            }
            Content::ToolListSeen { at_us } => Kind::SurfaceSeen(v1::SurfaceSeen {
                monitor_id,
                generation: self.generation,
                seen_at_us: *at_us,
                fingerprint: workload.tool_list(self.monitor).fingerprint.clone(),
                tools: workload.tool_list(self.monitor).tools,
                is_sendable: true,
                era: "modern".to_owned(),
                protocol_version: PROTOCOL_VERSION.to_owned(),
                server_name: SERVER_NAME.to_owned(),
                server_version: SERVER_VERSION.to_owned(),
                ..Default::default()
            }),
            Content::ToolList => Kind::SurfacePart(v1::SurfacePart {
                monitor_id,
                fingerprint: workload.tool_list(self.monitor).fingerprint.clone(),
                part: 0,
                parts: 1,
                data: workload.tool_list(self.monitor).compressed.clone(),
            }),
        };
        v1::Record {
            kind: Some(kind),
            other_boot_id: String::new(),
        }
    }
}

impl Outcome {
    fn message(&self, monitor_id: String, generation: u64) -> v1::ProbeOutcome {
        let mut message = match self.failure {
            Some(Outage::Small | Outage::Doubled) => refused(),
            Some(Outage::Large) => error_page(),
            None => succeeded(self.has_responder),
        };
        (message.monitor_id, message.generation) = (monitor_id, generation);
        message.started_at_us = self.ended_at_us.saturating_sub(message.total_us);
        match &self.cause {
            Cause::Slot(slot) => message.slot = *slot,
            Cause::Confirmation(request) => {
                message.confirmation_id.clone_from(&request.confirmation_id);
                message.confirmed_calls = request.with_calls;
            }
        }
        message
    }
}

fn window(monitor: &str, series: &Series, samples: u8, seqs: &Range<u64>) -> v1::LatencyWindow {
    let (step, phase, warm, lowest) = *series;
    let sparse_us: Vec<u64> = (0..samples).map(|_| latency(lowest)).collect();
    v1::LatencyWindow {
        monitor_id: monitor.to_owned(),
        step: step.into(),
        phase: phase.into(),
        warm,
        first_seq: seqs.start,
        end_seq: seqs.end,
        sum_us: sparse_us.iter().sum(),
        count: samples.into(),
        sparse_us,
        ..Default::default()
    }
}

fn succeeded(has_responder: bool) -> v1::ProbeOutcome {
    let part = |lowest| latency(lowest).try_into().ok();
    v1::ProbeOutcome {
        kind: v1::OutcomeKind::Ok.into(),
        depth: Step::ToolsList.into(),
        total_us: latency(SERIES[0].3),
        timing: Some(v1::ProbeTiming {
            dns_us: part(200),
            connect_us: part(800),
            tls_us: part(1500),
            round_trip_us: part(700),
            network_us: part(1400),
            server_us: part(1000),
            retransmits: Some(0),
            out_of_order: Some(0),
            address: vec![192, 0, 2, 1],
            calls: Vec::new(),
            method: 1,
        }),
        era: "modern".to_owned(),
        protocol_version: PROTOCOL_VERSION.to_owned(),
        answerer: has_responder.then(|| v1::Answerer {
            server_name: SERVER_NAME.to_owned(),
            server_version: SERVER_VERSION.to_owned(),
            address: SERVER_ADDRESS.to_owned(),
            transport: "streamable_http".to_owned(),
            certificate_ends_at: CERTIFICATE_EXPIRY,
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn refused() -> v1::ProbeOutcome {
    let steps = [(Phase::Dns, 200), (Phase::Connect, 800)].map(|(phase, us)| v1::StepTiming {
        step: Step::Discover.into(),
        phase: phase.into(),
        us,
    });
    v1::ProbeOutcome {
        kind: v1::OutcomeKind::Failed.into(),
        reason: v1::Reason::TcpRefused.into(),
        failed_step: Step::Discover.into(),
        failed_phase: Phase::Connect.into(),
        depth: Step::Discover.into(),
        total_us: steps.iter().map(|step| step.us).sum(),
        detail: Some(v1::OutcomeDetail {
            steps: steps.into(),
            text: format!("tcp_refused during discover: {SERVER_ADDRESS}:443: connection refused"),
            ..Default::default()
        }),
        answerer: Some(v1::Answerer::default()),
        ..Default::default()
    }
}

fn error_page() -> v1::ProbeOutcome {
    let body = "The service is unavailable now. ".repeat(128);
    let response = serde_json::json!({"headers": {}, "excerpt": body[..200], "body": body});
    v1::ProbeOutcome {
        reason: v1::Reason::Upstream5xx.into(),
        failed_phase: Phase::Wait.into(),
        detail: Some(v1::OutcomeDetail {
            response_json: response.to_string(),
            http_status: 503,
            text: "the server returned HTTP 503".to_owned(),
            ..Default::default()
        }),
        ..refused()
    }
}

/// Returns a latency between `lowest` and twice that, so that samples fill many histogram buckets.
pub(crate) fn latency(lowest: u64) -> u64 {
    fastrand::u64(lowest..2 * lowest)
}
