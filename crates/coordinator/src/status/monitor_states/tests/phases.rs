//! A completed lookup, connection or handshake is timed, even if its probe fails.

use model::Phase::{self, Connect, Dns, Send, Tls, Wait};

use super::*;
use crate::status::monitor_states::recent::PhaseStatistic::{self, Median, P95};

/// Returns a probe whose first step went through `phases`. Each of them took `us`.
fn probe(fixture: &Fixture, outcome: &Outcome, phases: &[Phase], us: u16) -> v1::ProbeOutcome {
    let completed = |phase| (phases[..phases.len() - 1].contains(&phase)).then_some(us.into());
    let steps = phases.iter().map(|phase| v1::StepTiming {
        step: convert::step(Step::Discover).into(),
        phase: convert::phase(*phase).into(),
        us: us.into(),
    });

    let mut record = fixture.record(outcome);
    record.detail.get_or_insert_default().steps = steps.collect();
    let timing = record.timing.get_or_insert_default();
    timing.dns_us = completed(Dns);
    timing.connect_us = completed(Connect);
    timing.tls_us = completed(Tls);
    timing.network_us = completed(Send);
    timing.server_us = completed(Send);
    record
}

fn failed(step: Step, phase: Phase, reason: Reason) -> Outcome {
    Outcome::Failed(model::Failure {
        step,
        phase,
        reason,
    })
}

fn tool_error() -> Outcome {
    failed(Step::ToolsCall, Wait, Reason::ToolError)
}

const ALL: [Phase; 5] = [Dns, Connect, Tls, Send, Wait];

impl Fixture {
    /// Applies a probe a minute after the previous one.
    fn apply_probe(&mut self, agent: &str, mut record: v1::ProbeOutcome) {
        self.started_us += 1;
        self.now += Duration::from_secs(60);
        record.started_at_us = self.started_us;

        let identity = identity(agent);
        let context = self.context(&identity, true);
        self.states.apply_outcome(&context, &record).unwrap();
    }

    fn phase_gauges(&self, statistic: PhaseStatistic) -> [Option<u64>; 5] {
        let mut state = self.states.lock();
        let (_, region) = state.region("docs", "eu", 0).unwrap();
        region.recent_phases(statistic)
    }

    fn phase_counts(&self) -> Vec<(Phase, u64)> {
        let mut counts = Vec::new();
        self.states.for_each_region(self.now, |row| {
            assert_eq!(row.counters.duration().count(), 0);
            let phases = row.counters.phases().iter();
            counts.extend(phases.map(|((_, phase), buckets)| (*phase, buckets.count())));
        });
        counts.sort_unstable();
        counts
    }
}

#[test]
fn connections_are_timed_while_a_tool_fails() {
    let mut fixture = fixture();
    fixture.apply_probe("a", probe(&fixture, &Outcome::Ok, &ALL, 100));
    let before = fixture.region().percentiles.unwrap();
    for _ in 0..10 {
        fixture.apply_probe("a", probe(&fixture, &tool_error(), &ALL, 700));
    }

    let gauges = [Some(700), Some(700), Some(700), None, None];
    assert_eq!(fixture.phase_gauges(Median), gauges);
    assert_eq!(fixture.phase_gauges(P95), gauges);
    // The successful probe arrives in a latency window instead.
    assert_eq!(
        fixture.phase_counts(),
        [(Dns, 10), (Connect, 10), (Tls, 10)]
    );

    let after = fixture.region().percentiles.unwrap();
    assert_eq!((after.samples, after.phases_us), (1, before.phases_us));

    fixture.apply_probe("a", probe(&fixture, &Outcome::Ok, &ALL, 100));
    let gauges = [700, 700, 700, 100, 100].map(Some);
    assert_eq!(fixture.phase_gauges(Median), gauges);
}

#[test]
fn phase_that_did_not_complete_is_not_timed() {
    let mut fixture = fixture();
    fixture.apply_probe("a", probe(&fixture, &Outcome::Ok, &ALL, 100));
    let timeout = failed(Step::Discover, Tls, Reason::TlsTimeout);
    fixture.apply_probe("a", probe(&fixture, &timeout, &ALL[..3], 100));

    let gauges = [Some(100), Some(100), None, None, None];
    assert_eq!(fixture.phase_gauges(Median), gauges);
    assert_eq!(fixture.phase_gauges(P95), gauges);
    assert_eq!(fixture.phase_counts(), [(Dns, 1), (Connect, 1)]);

    // After a redirect, a step's time includes both a completed handshake and the failed one.
    fixture.apply_probe("a", probe(&fixture, &timeout, &ALL, 100));
    assert_eq!(fixture.phase_counts(), [(Dns, 2), (Connect, 2)]);

    // The outcome does not name a step that failed after the first one.
    fixture.apply_probe("a", probe(&fixture, &tool_error(), &ALL[..2], 100));
    assert_eq!(fixture.phase_counts(), [(Dns, 3), (Connect, 2)]);
}

#[test]
fn failing_agent_does_not_hide_the_phases_of_another() {
    let mut fixture = fixture();
    fixture.apply_probe("a", probe(&fixture, &Outcome::Ok, &ALL, 100));
    for _ in 0..10 {
        fixture.apply_probe("b", probe(&fixture, &refused(), &ALL[..2], 700));
    }

    let gauges = [700, 100, 100, 100, 100].map(Some);
    assert_eq!(fixture.phase_gauges(Median), gauges);
}

#[test]
fn confirmations_stalls_and_replays_add_no_phases() {
    let mut fixture = fixture();
    let mut confirmation = probe(&fixture, &tool_error(), &ALL, 100);
    confirmation.confirmation_id = "c-1".into();
    fixture.apply_probe("a", confirmation);
    let stalled = Outcome::Inconclusive {
        reason: Reason::ProberInternal,
    };
    fixture.apply_probe("a", probe(&fixture, &stalled, &ALL, 100));
    assert_eq!(fixture.phase_gauges(Median), [None; 5]);

    let identity = identity("b");
    let context = RecordContext {
        is_replayed: true,
        ..fixture.context(&identity, true)
    };
    let replayed = probe(&fixture, &tool_error(), &ALL, 100);
    fixture.states.apply_outcome(&context, &replayed).unwrap();
    assert_eq!(fixture.phase_counts(), []);
    assert_eq!(fixture.region().percentiles, None);
}
