//! Writes 30 days of synthetic probe results to the store, as if the agents had uploaded them.

use std::f64::consts::TAU;
use std::ops::Range;

use model::{Failure, Monitor, Outcome, Phase, Reason, Step};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{Batch, Provenance, Store as _};
use support::processes::wall_ms;

use crate::company::{AGENTS, Agent, DAY, EPISODES, FASTER_DOCS_AGE, HOUR, MINUTE, SERVERS, SLOS};
use crate::site::Site;

/// The share of probes that fail outside incidents.
const BACKGROUND_ERRORS: f64 = 0.0001;
/// A spool epoch that the store does not issue to the real agents.
const SPOOL_EPOCH: u64 = u32::MAX as u64;

/// Generates the results of one monitor.
struct Generator {
    monitor: Monitor,
    /// The server's time per request, in milliseconds.
    work_ms: u64,
    /// The time from which ages are counted.
    now_ms: u64,
    random: fastrand::Rng,
    next_seq: u64,
}

pub(crate) async fn write(site: &Site) {
    let (store, end) = (site.store(), wall_ms());
    for (seed, (name, _, work_ms)) in (0..).zip(SERVERS) {
        let monitor = store
            .monitor(&name.parse().unwrap())
            .await
            .unwrap()
            .unwrap();
        let lane = monitor.id.lane();
        let fence = store.take_shard(lane).await.unwrap();
        let mut generator = Generator {
            monitor,
            work_ms,
            now_ms: site.now_ms,
            random: fastrand::Rng::with_seed(seed),
            next_seq: seed << 32,
        };
        for hour in (end - 30 * DAY) / HOUR..=end / HOUR {
            let period = hour * HOUR..end.min((hour + 1) * HOUR - 1);
            for (index, agent) in (0..).zip(&AGENTS) {
                let batch = Batch {
                    provenance: provenance(agent, period.end),
                    lane,
                    applied: Default::default(),
                    records: generator.records(agent, index, period.clone()),
                };
                if !batch.records.is_empty() {
                    store.append(fence, batch).await.unwrap();
                }
            }
        }
    }
}

/// The agent's clock counts microseconds since the Unix epoch.
fn provenance(agent: &Agent, at_ms: u64) -> Provenance {
    Provenance {
        agent: agent.name.into(),
        region: agent.region.into(),
        provider: agent.provider.into(),
        spool_epoch: SPOOL_EPOCH,
        boot_id: "seed".into(),
        sent_at_us: at_ms * 1000,
        received_at_ms: at_ms,
    }
}

fn timing(agent: &Agent, [dns, connect, tls, discover, list]: [u32; 5]) -> v1::ProbeTiming {
    let round_trip = 2000 * agent.delay_ms as u32;
    v1::ProbeTiming {
        dns_us: Some(dns),
        connect_us: Some(connect),
        tls_us: Some(tls),
        round_trip_us: Some(round_trip),
        network_us: Some(2 * round_trip),
        server_us: Some(discover + list - 2 * round_trip),
        retransmits: Some(0),
        out_of_order: Some(0),
        address: vec![192, 0, 2, 1],
        calls: Vec::new(),
        method: 1,
    }
}

impl Generator {
    /// Returns the time between an agent's probes. Older periods are sampled sparsely, because the
    /// full month would be four million results.
    fn spacing(&self, at_ms: u64) -> u64 {
        let has_slo = SLOS
            .iter()
            .any(|(name, _)| *name == self.monitor.id.as_str());
        match self.now_ms.saturating_sub(at_ms) {
            age if age < 2 * HOUR => MINUTE,
            age if age < DAY + HOUR || has_slo => 10 * MINUTE,
            _ => HOUR,
        }
    }

    /// Returns the outcomes of the agent with this `index`, followed by their latency windows.
    fn records(&mut self, agent: &Agent, index: u64, period: Range<u64>) -> Vec<(u64, Vec<u8>)> {
        let spacing = self.spacing(period.start);
        let first = period.start + spacing * index / AGENTS.len() as u64;
        let (mut kinds, mut timings) = (Vec::new(), Vec::new());
        for at_ms in (first..period.end).step_by(spacing as usize) {
            let (outcome, phases) = (self.outcome(agent, at_ms), self.phases(agent, at_ms));
            let mut record = v1::ProbeOutcome {
                monitor_id: self.monitor.id.to_string(),
                generation: self.monitor.generation,
                slot: at_ms / MINUTE,
                started_at_us: at_ms * 1000,
                total_us: phases.iter().map(|(_, _, us)| us).sum(),
                timing: Some(timing(agent, phases.map(|(_, _, us)| us as u32))),
                ..Default::default()
            };
            convert::outcome_into(&outcome, &mut record);
            kinds.push(Kind::Outcome(record));
            timings.extend((outcome == Outcome::Ok).then_some(phases));
        }
        let seqs = self.next_seq..self.next_seq + kinds.len() as u64;
        // One agent in each region is enough for the shares of the phases.
        for chunk in timings
            .chunks(window::MAX_SPARSE)
            .filter(|_| index.is_multiple_of(2))
        {
            for (series, (step, phase, _)) in chunk[0].into_iter().enumerate() {
                let sparse_us: Vec<u64> = chunk.iter().map(|phases| phases[series].2).collect();
                kinds.push(Kind::Window(v1::LatencyWindow {
                    monitor_id: self.monitor.id.to_string(),
                    step: convert::step(step).into(),
                    phase: convert::phase(phase).into(),
                    first_seq: seqs.start,
                    end_seq: seqs.end,
                    sum_us: sparse_us.iter().sum(),
                    count: sparse_us.len() as u64,
                    sparse_us,
                    ..Default::default()
                }));
            }
        }
        self.next_seq += kinds.len() as u64;
        let encode = |kind| {
            let kind = Some(kind);
            v1::Record {
                kind,
                ..Default::default()
            }
            .encode_to_vec()
        };
        (seqs.start..).zip(kinds.into_iter().map(encode)).collect()
    }

    fn outcome(&mut self, agent: &Agent, at_ms: u64) -> Outcome {
        let episode = EPISODES.iter().find(|episode| {
            let began = self.now_ms - episode.age;
            let is_during = (began..began + episode.duration).contains(&at_ms);
            is_during && episode.monitor == self.monitor.id.as_str() && episode.affects(agent)
        });
        // Recent results are all good, because the coordinator evaluates them when it starts.
        let is_stray = self.random.f64() < BACKGROUND_ERRORS && at_ms + HOUR < self.now_ms;
        // In an hourly sample, one failure would stand for sixty.
        let is_stray = is_stray && self.spacing(at_ms) < HOUR;
        let reason = match episode {
            Some(episode) => episode.reason(),
            None if is_stray => Reason::TcpTimeout,
            None => return Outcome::Ok,
        };
        let phase = if reason == Reason::TcpTimeout {
            Phase::Connect
        } else {
            Phase::Wait
        };
        let step = Step::Discover;
        Outcome::Failed(Failure {
            step,
            phase,
            reason,
        })
    }

    /// Returns the phases of a probe in microseconds. The server is slowest in the afternoon.
    fn phases(&mut self, agent: &Agent, at_ms: u64) -> [(Step, Phase, u64); 5] {
        let peak = (1.0 - (TAU * ((at_ms + 21 * HOUR) % DAY) as f64 / DAY as f64).cos()) / 2.0;
        let is_slower = self.monitor.id.as_str() == "docs" && at_ms < self.now_ms - FASTER_DOCS_AGE;
        let work =
            self.work_ms as f64 * (0.9 + 1.6 * peak * peak) * if is_slower { 1.9 } else { 1.0 };
        let round_trip = 2.0 * agent.delay_ms as f64;
        let mut us = |fixed: f64, tail: f64| {
            let exponential = -(1.0 - self.random.f64()).ln();
            ((fixed + tail * exponential) * 1000.0) as u64
        };
        [
            (Step::Discover, Phase::Dns, us(2.0, 3.0)),
            (Step::Discover, Phase::Connect, us(round_trip / 2.0, 1.0)),
            (Step::Discover, Phase::Tls, us(round_trip + 6.0, 2.0)),
            (
                Step::Discover,
                Phase::Wait,
                us(round_trip + work * 0.8, work * 0.25),
            ),
            (
                Step::ToolsList,
                Phase::Wait,
                us(round_trip + work * 0.8, work * 0.25),
            ),
        ]
    }
}
