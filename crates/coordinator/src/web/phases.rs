//! Reads each region's phases over time from the raw evidence. Rollups do not separate the network's
//! time from the server's.

use std::collections::BTreeMap;

use api_types::history::History;
use api_types::{ByPhase, REGION_PHASES, Time, ToolHistory};
use model::{MonitorId, Outcome};
use pages::{PhaseHistory, RegionHistory, UsualProbe};
use store::{PIECE_MS, StoreError};
use verdict::UsualLatency;
use window::Fold;

use super::failure::Failure;
use super::round_trips::RoundTrips;
use super::visit::Visit;
use crate::base::clock::unix_ms;
use crate::base::latencies::has_latency;
use crate::history::probes::{StoredProbe, read_newest};
use crate::history::tools::{ToolDurations, ToolReader};
use crate::state::AppState;

/// Number of records after which the read stops. A monitor with four agents writes about 7,000 a day.
const BUDGET: usize = 25_000;

/// The probes of one region in one step of the chart.
#[derive(Default)]
struct Point {
    phases: [Fold; REGION_PHASES.len()],
    failed: u64,
}

impl Point {
    fn add(&mut self, probe: &StoredProbe<'_>) {
        self.failed += u64::from(matches!(probe.outcome, Outcome::Failed(_)));
        for (all, us) in self.phases.iter_mut().zip(probe.phases_us) {
            if let Some(us) = us.filter(|_| has_latency(&probe.outcome)) {
                all.add_value(us.max(1), 1);
            }
        }
    }
}

/// The sum of each phase in microseconds, and its number of probes.
#[derive(Default)]
struct Totals([(u64, u32); REGION_PHASES.len()]);

impl Totals {
    fn add(&mut self, probe: &StoredProbe<'_>) {
        for ((sum, count), us) in self.0.iter_mut().zip(probe.phases_us) {
            if let Some(us) = us
                && has_latency(&probe.outcome)
            {
                *sum += us;
                *count += 1;
            }
        }
    }

    fn means_ms(&self) -> ByPhase<f64> {
        self.0.map(|(sum, count)| {
            let mean = u32::try_from(sum.checked_div(count.into())?).ok()?;
            Some(f64::from(mean) / 1000.0)
        })
    }
}

/// Returns the position in [`REGION_PHASES`] of the phase that the query selects.
pub(super) fn chosen(visit: &Visit) -> Result<Option<usize>, Failure> {
    let name = visit.query.get("phase");
    let position = REGION_PHASES.iter().position(|it| *it == name);
    if position.is_none() && !name.is_empty() {
        let known = REGION_PHASES.join(", ");
        return Err(Failure::bad_request(format!(
            "phase: must be one of {known}"
        )));
    }
    Ok(position)
}

fn usual_probe((agent, usual): (String, UsualLatency)) -> (String, UsualProbe) {
    let probe = UsualProbe {
        total_ms: usual.total_ms.into(),
        slow_from_ms: usual.slow_from_ms.into(),
        phases_ms: usual.phases_ms.map(|ms| ms.map(f64::from)),
    };
    (agent, probe)
}

/// Returns the median of each phase and region, each agent's round trips and each tool's latency, with the period
/// and the steps of `history`.
pub(super) async fn load(
    state: &AppState,
    monitor: &MonitorId,
    history: &History,
    visible_from: u64,
) -> Result<PhaseHistory, StoreError> {
    let retention = u64::from(state.evidence.rollups.retention.evidence_hours) * PIECE_MS;
    let oldest = unix_ms(telemetry::clock::wall()).saturating_sub(retention);
    let (from, step) = (unix_ms(history.from.0), history.step_seconds.max(1) * 1000);
    let mut regions = BTreeMap::<String, BTreeMap<u64, Point>>::new();
    let mut round_trips = RoundTrips::default();
    let mut totals = Totals::default();
    let mut calls = ToolDurations::default();
    let add = |probe: StoredProbe<'_>| {
        totals.add(&probe);
        calls.add(&probe);
        let points = regions.entry(probe.from.region.clone()).or_default();
        let at = probe.at_ms - (probe.at_ms - from) % step;
        points.entry(at).or_default().add(&probe);
        round_trips.add(Time::from_unix_ms(at), &probe);
    };
    let range = from.max(oldest).max(visible_from)..unix_ms(history.to.0);
    let since = read_newest(&state.store, monitor, range, BUDGET, add).await?;
    let phases = std::array::from_fn(|phase| {
        let point = |(at, point): (&u64, &Point)| {
            let median = point.phases[phase]
                .quantile(0.5)
                .map(|us| us as f64 / 1000.0);
            (Time::from_unix_ms(*at), (median, point.failed))
        };
        Vec::from_iter(regions.iter().map(|(region, points)| RegionHistory {
            region: region.clone(),
            points: points.iter().map(point).collect(),
        }))
    });

    calls.since = since;
    let reader = ToolReader {
        store: &state.store,
        monitor,
        visible_from,
        retention_hours: state.evidence.rollups.retention.evidence_hours,
    };
    let tools = if calls.is_empty() && from >= oldest {
        ToolHistory::default()
    } else {
        reader.compare(from..unix_ms(history.to.0), &calls).await?
    };

    let detail = state.monitors.status.detail(monitor, None).await;
    let (usual_round_trips, usual_latencies) = detail
        .ok()
        .flatten()
        .map(|detail| (detail.usual_round_trips, detail.usual_latencies))
        .unwrap_or_default();

    Ok(PhaseHistory {
        usual: usual_latencies.into_iter().map(usual_probe).collect(),
        means: totals.means_ms(),
        tools,
        round_trips: round_trips.finish(&usual_round_trips),
        since: Time::from_unix_ms(since),
        phases,
    })
}
