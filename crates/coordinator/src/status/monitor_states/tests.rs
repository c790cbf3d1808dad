mod deadlines;
mod digest;
mod disagreement;
mod eras;
mod group;

use std::time::Duration;

use model::{MonitorDefinition, Reason, Step};
use verdict::Witness;

use super::*;

mod phases;
mod scan;
mod shared;
mod signals;
mod slow;
mod slowdowns;

struct Fixture {
    states: MonitorStates,
    now: Instant,
    started_us: u64,
}

fn fixture() -> Fixture {
    #[expect(
        clippy::disallowed_methods,
        reason = "any instant will do as the origin"
    )]
    let now = Instant::now();
    let states = MonitorStates::new(MonotonicClock::new(
        now,
        "2026-01-01T00:00:00Z".parse().unwrap(),
    ));
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let monitor = Monitor {
        id: "docs".parse().unwrap(),
        generation: 3,
        spec,
    };
    states.set(&monitor, now);
    let witness = |agent: &str| Witness {
        agent: agent.to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        ..Witness::default()
    };
    states.assign("docs", vec![witness("a"), witness("b")], now);
    for agent in ["a", "b"] {
        states.apply_hello(agent, &[], now);
    }
    Fixture {
        states,
        now,
        started_us: 0,
    }
}

fn refused() -> Outcome {
    Outcome::of_failure(model::Failure {
        step: Step::Discover,
        phase: model::Phase::Connect,
        reason: Reason::TcpRefused,
    })
}

fn identity(agent: &str) -> Identity {
    Identity {
        agent: agent.into(),
        region: "eu".into(),
        provider: "p".into(),
        is_private: false,
    }
}

impl Fixture {
    fn context<'a>(&self, identity: &'a Identity, is_live: bool) -> RecordContext<'a> {
        RecordContext {
            identity,
            boot_id: "boot",
            seq: self.started_us,
            received: self.now,
            observed: self.now,
            started_at: jiff::Timestamp::UNIX_EPOCH,
            is_live,
            is_replayed: false,
        }
    }

    fn record(&self, outcome: &Outcome) -> v1::ProbeOutcome {
        let mut record = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation: 3,
            started_at_us: self.started_us,
            total_us: 20_000,
            ..Default::default()
        };
        convert::outcome_into(outcome, &mut record);
        record
    }

    fn reports(&mut self, agent: &str, outcome: &Outcome) {
        self.started_us += 1;
        self.now += Duration::from_secs(5);
        let identity = identity(agent);
        let context = self.context(&identity, true);
        self.states
            .apply_outcome(&context, &self.record(outcome))
            .unwrap();
        if matches!(outcome, Outcome::Failed(_)) {
            let attestation = v1::Attestation {
                monitor_id: "docs".into(),
                of_seq: self.started_us,
                ..Default::default()
            };
            self.states
                .apply_attestation(&context, &attestation)
                .unwrap();
        }
    }

    fn region(&self) -> RegionView {
        let view = self.states.view("docs", self.now).unwrap();
        view.regions.into_iter().next().unwrap()
    }

    fn state(&self) -> (RegionState, Option<&'static str>) {
        let region = self.region();
        (region.state, region.reason)
    }

    fn counted(&self) -> (u64, u64) {
        let mut counts = (0, 0);
        self.states.for_each_region(self.now, |row| {
            let count = |results: &region::Results| results.values().map(|c| c.count).sum::<u64>();
            counts.0 += count(row.counters.results());
            counts.1 += count(row.counters.confirmations());
        });
        counts
    }
}

/// An agent that was offline uploads its failed self-tests only after it has recovered.
#[test]
fn late_self_test_does_not_mark_the_agent_faulty() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    let offline = |of_seq| v1::Attestation {
        monitor_id: "docs".into(),
        of_seq,
        canaries_asked: 0b111,
        ..Default::default()
    };
    let identity = identity("a");
    let apply = |fixture: &Fixture, test: v1::Attestation| {
        let context = fixture.context(&identity, true);
        fixture.states.apply_attestation(&context, &test).unwrap();
        fixture.states.fault("a").0
    };
    assert_eq!(apply(&fixture, offline(999)), None);
    fixture.started_us += 1;
    fixture.now += Duration::from_secs(5);
    let record = fixture.record(&refused());
    let context = fixture.context(&identity, true);
    fixture.states.apply_outcome(&context, &record).unwrap();
    let fault = apply(&fixture, offline(context.seq));
    assert_eq!(fault, Some(model::verdict::Fault::SelfTest));
}

/// A successful probe's record omits the responder if it is unchanged, and records can arrive late.
#[test]
fn responder_is_kept_until_a_newer_record_replaces_it() {
    let mut fixture = fixture();
    let named = |fixture: &Fixture, at: u64, version: &str| {
        let mut record = fixture.record(&Outcome::Ok);
        record.started_at_us = at;
        record.answerer = Some(v1::Answerer {
            server_name: "docs".into(),
            server_version: version.into(),
            ..Default::default()
        });
        let identity = identity("a");
        let context = fixture.context(&identity, true);
        fixture.states.apply_outcome(&context, &record).unwrap();
        let (_, probe) = fixture.region().last_probes.remove(0);
        probe.responder.unwrap().server.unwrap().version
    };
    fixture.started_us = 10;
    assert_eq!(named(&fixture, 10, "1.4"), "1.4");
    fixture.started_us = 20;
    fixture.reports("a", &Outcome::Ok);
    let (_, probe) = fixture.region().last_probes.remove(0);
    assert_eq!(probe.responder.unwrap().server.unwrap().version, "1.4");
    assert_eq!(named(&fixture, 15, "1.5"), "1.5", "newer than the first");
    assert_eq!(named(&fixture, 12, "1.3"), "1.5", "older than the last");
}

/// A probe that fails before it negotiates a version does not count as a change.
#[test]
fn protocol_change_records_the_previous_protocol() {
    let mut fixture = fixture();
    let mut before = Vec::new();
    for (era, version) in [
        ("legacy", "2025-11-25"),
        ("", ""),
        ("legacy", "2025-11-25"),
        ("modern", "2026-07-28"),
        ("", ""),
    ] {
        fixture.started_us += 1;
        let mut record = fixture.record(&Outcome::Ok);
        (record.era, record.protocol_version) = (era.into(), version.into());
        let identity = identity("a");
        let context = fixture.context(&identity, true);
        fixture.states.apply_outcome(&context, &record).unwrap();
        let (_, probe) = fixture.region().last_probes.remove(0);
        before.push(
            probe
                .previous_protocol
                .map(|before| (before.era, before.protocol_version)),
        );
    }
    let legacy = Some(("legacy".to_owned(), "2025-11-25".to_owned()));
    assert_eq!(before, [None, None, None, legacy.clone(), legacy]);
}

/// If only some of the agents fail twice in a row, the region is degraded.
#[test]
fn a_region_fails_when_all_its_agents_fail_twice() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    fixture.reports("b", &Outcome::Ok);
    assert_eq!(fixture.state(), (RegionState::Ok, None));
    fixture.reports("a", &refused());
    fixture.reports("a", &refused());
    assert_eq!(
        fixture.state(),
        (RegionState::Degraded, Some("tcp_refused"))
    );
    fixture.reports("b", &refused());
    assert_eq!(
        fixture.state(),
        (RegionState::Degraded, Some("tcp_refused"))
    );
    fixture.reports("b", &refused());
    assert_eq!(fixture.state(), (RegionState::Failing, Some("tcp_refused")));
    let since = fixture.region().since.unwrap();
    fixture.reports("b", &refused());
    let now = fixture.region().since;
    assert_eq!(
        now,
        Some(since),
        "`since` is the time of the change, not of the last probe"
    );
    fixture.reports("a", &Outcome::Ok);
    assert_eq!(fixture.state().0, RegionState::Degraded);
}

#[test]
fn inconclusive_and_expired_results_give_an_unknown_state() {
    let mut fixture = fixture();
    assert_eq!(
        fixture.states.view("docs", fixture.now).unwrap().regions[0].reason,
        Some("no_result")
    );
    let trouble = Outcome::Inconclusive {
        reason: Reason::ProberInternal,
    };
    fixture.reports("b", &trouble);
    assert_eq!(fixture.state(), (RegionState::Unknown, Some("agent_fault")));
    fixture.reports("a", &Outcome::Ok);
    assert_eq!(
        fixture.state().0,
        RegionState::Ok,
        "b is not eligible to vote"
    );
    fixture.now += Duration::from_secs(60 + 30 + 11);
    assert_eq!(fixture.state().0, RegionState::Unknown);
}

#[test]
fn stale_evidence_is_counted_but_does_not_change_the_state() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    let identity = identity("a");
    let mut old = fixture.record(&refused());
    old.generation = 2;
    old.started_at_us = 99;
    fixture
        .states
        .apply_outcome(&fixture.context(&identity, true), &old)
        .unwrap();
    assert_eq!(fixture.state().0, RegionState::Ok, "earlier generation");
    old.generation = 3;
    fixture
        .states
        .apply_outcome(&fixture.context(&identity, false), &old)
        .unwrap();
    assert_eq!(fixture.state().0, RegionState::Ok, "earlier agent process");
    old.started_at_us = 1;
    fixture
        .states
        .apply_outcome(&fixture.context(&identity, true), &old)
        .unwrap();
    assert_eq!(
        fixture.state().0,
        RegionState::Ok,
        "not newer than the latest probe"
    );
    assert_eq!(fixture.counted(), (4, 0));
}

/// Confirmations run after failures, so counting them with other probes would inflate the rate.
#[test]
fn confirmations_change_the_state_and_are_counted_separately() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    fixture.reports("a", &refused());
    let identity = identity("a");
    fixture.started_us += 1;
    let mut confirmed = fixture.record(&Outcome::Ok);
    confirmed.confirmation_id = "c1".into();
    fixture
        .states
        .apply_outcome(&fixture.context(&identity, true), &confirmed)
        .unwrap();
    assert_eq!(fixture.state().0, RegionState::Ok);
    assert_eq!(fixture.counted(), (2, 1));
    assert_eq!(fixture.region().percentiles.unwrap().samples, 1);
}

#[test]
fn changing_a_monitor_clears_results_and_removing_it_clears_everything() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    let mut spec = MonitorDefinition::new("https://b/mcp".parse().unwrap());
    spec.regions = vec!["us".into()];
    let monitor = Monitor {
        id: "docs".parse().unwrap(),
        generation: 4,
        spec,
    };
    fixture.states.set(&monitor, fixture.now);
    fixture.states.assign("docs", Vec::new(), fixture.now);
    let view = fixture.states.view("docs", fixture.now).unwrap();
    let regions: Vec<_> = view
        .regions
        .iter()
        .map(|r| (r.name.as_str(), r.state))
        .collect();
    assert_eq!(regions, [("us", RegionState::Unknown)]);
    fixture.states.remove("docs");
    assert!(fixture.states.view("docs", fixture.now).is_none());
    assert_eq!(fixture.states.len(), 0);
}

#[test]
fn invalid_records_are_rejected_with_the_field_name() {
    let fixture = fixture();
    let identity = identity("a");
    let context = fixture.context(&identity, true);
    let mut record = fixture.record(&Outcome::Ok);
    record.monitor_id = "../x".into();
    let error = fixture.states.apply_outcome(&context, &record).unwrap_err();
    assert_eq!(error.field, "monitor_id");
    let mut record = fixture.record(&Outcome::Ok);
    record.confirmation_id = "x".repeat(65);
    let error = fixture.states.apply_outcome(&context, &record).unwrap_err();
    assert_eq!(error.field, "confirmation_id");
    let window = v1::LatencyWindow {
        monitor_id: "docs".into(),
        step: v1::Step::Probe.into(),
        count: 3,
        sparse_us: vec![5],
        ..Default::default()
    };
    let error = fixture
        .states
        .apply_window(context.identity, window, fixture.now)
        .unwrap_err();
    assert_eq!(error.field, "count");
}

#[test]
fn percentiles_report_their_window_and_sample_count() {
    let mut fixture = fixture();
    for _ in 0..10 {
        fixture.reports("a", &Outcome::Ok);
        fixture.now += Duration::from_secs(55);
    }
    let percentiles = fixture.region().percentiles.unwrap();
    assert_eq!(
        (percentiles.samples, percentiles.window),
        (10, Duration::from_secs(595))
    );
    assert!(percentiles.p50_us.abs_diff(20_000) < 20);
    fixture.now += Duration::from_secs(7200);
    assert_eq!(fixture.region().percentiles, None);
}

#[test]
fn inconclusive_or_cancelled_probe_does_not_end_a_failure_streak() {
    let mut fixture = fixture();
    let because = |reason| Outcome::Inconclusive { reason };
    fixture.reports("a", &refused());
    fixture.reports("a", &because(Reason::ProberInternal));
    fixture.reports("a", &refused());
    assert_eq!(fixture.state(), (RegionState::Failing, Some("tcp_refused")));
    fixture.reports("a", &because(Reason::Cancelled));
    assert_eq!(
        fixture.state().0,
        RegionState::Failing,
        "the previous result stays in effect"
    );
}

#[test]
fn state_start_time_resets_after_a_silence() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    let first = fixture.region().since;
    fixture.now += Duration::from_secs(3600);
    fixture.states.handle_timeout(fixture.now);
    let silent = fixture.region();
    assert_eq!(silent.state, RegionState::Unknown);
    assert!(silent.since > first);
    let identity = identity("a");
    fixture.states.record_activity(&identity.agent, fixture.now);
    fixture.reports("a", &Outcome::Ok);
    assert!(
        fixture.region().since > silent.since,
        "{:?}",
        fixture.region()
    );
}

#[test]
fn evidence_does_not_recreate_an_excluded_region() {
    let fixture = fixture();
    let mut spec = MonitorDefinition::new("https://b/mcp".parse().unwrap());
    spec.regions = vec!["eu".into()];
    let monitor = Monitor {
        id: "docs".parse().unwrap(),
        generation: 4,
        spec,
    };
    fixture.states.set(&monitor, fixture.now);
    let record = v1::Missed {
        monitor_id: "docs".into(),
        slot: 1,
        reason: 1,
        ..Default::default()
    };
    let elsewhere = Identity {
        region: "us".into(),
        ..identity("c")
    };
    let context = fixture.context(&elsewhere, true);
    fixture.states.apply_missed(&context, &record).unwrap();
    assert_eq!(
        fixture
            .states
            .view("docs", fixture.now)
            .unwrap()
            .regions
            .len(),
        1
    );
    let empty = v1::Missed::default();
    assert!(fixture.states.apply_missed(&context, &empty).is_err());
}

/// A held slot marks a region as blocked if the agent was rate-limited and the region has no other
/// result. It has no effect if the agent paused on request, if an earlier agent process reported
/// it, or if the rate limit applied to another monitor of the origin.
#[test]
fn held_slot_blocks_a_region_only_if_the_agent_was_rate_limited() {
    let blocked = (RegionState::Blocked, Some("rate_limited"));
    let ok = (RegionState::Ok, None);
    let unknown = (RegionState::Unknown, Some("no_result"));
    let table = [
        (None, true, true, 7, blocked),
        (None, false, true, 7, unknown),
        (None, true, false, 7, unknown),
        // The agent does not report the time of the slot.
        (None, true, true, 0, unknown),
        (Some(Outcome::Ok), true, true, 7, ok),
    ];
    for (before, limited, is_live, missed_at_us, expected) in table {
        let mut fixture = fixture();
        for agent in ["a", "b"] {
            if let Some(before) = &before {
                fixture.reports(agent, before);
            }
        }
        for agent in ["a", "b"] {
            let record = v1::Missed {
                monitor_id: "docs".into(),
                slot: 1,
                reason: v1::MissedReason::Held.into(),
                missed_at_us,
                limited,
            };
            let identity = identity(agent);
            let context = fixture.context(&identity, is_live);
            fixture.states.apply_missed(&context, &record).unwrap();
        }
        assert_eq!(
            fixture.state(),
            expected,
            "{limited} {is_live} {missed_at_us}"
        );
    }
}

/// The interval changes how long votes last, discards none of them, and survives a spec change.
#[test]
fn vote_lifetime_follows_the_effective_interval() {
    let mut fixture = fixture();
    fixture.reports("a", &Outcome::Ok);
    let ttl = |fixture: &Fixture| {
        let view = fixture.states.view("docs", fixture.now).unwrap();
        view.verdict.evidence.ttl_ms
    };
    assert_eq!(ttl(&fixture), 100_000);
    fixture
        .states
        .set_interval("docs", Duration::from_secs(120), fixture.now);
    assert_eq!(ttl(&fixture), 160_000);
    assert_eq!(fixture.state().0, RegionState::Ok);
    let spec = MonitorDefinition::new("https://b/mcp".parse().unwrap());
    let monitor = Monitor {
        id: "docs".parse().unwrap(),
        generation: 4,
        spec,
    };
    fixture.states.set(&monitor, fixture.now);
    assert_eq!(ttl(&fixture), 160_000);
}

#[test]
fn region_is_unlisted_if_its_agent_moved_but_not_if_it_is_gone() {
    for (agent, expected) in [("a", &["jp"][..]), ("c", &["eu", "jp"])] {
        let mut fixture = fixture();
        fixture.reports("a", &Outcome::Ok);
        let witness = Witness {
            agent: agent.to_owned(),
            region: "jp".to_owned(),
            ..Witness::default()
        };
        fixture.states.assign("docs", vec![witness], fixture.now);
        let listed = || {
            let regions = fixture.states.view("docs", fixture.now).unwrap().regions;
            Vec::from_iter(regions.into_iter().map(|view| view.name))
        };
        assert_eq!(listed(), expected);
        let edited = Monitor {
            id: "docs".parse().unwrap(),
            generation: 4,
            spec: MonitorDefinition::new("https://b/mcp".parse().unwrap()),
        };
        fixture.states.set(&edited, fixture.now);
        assert_eq!(listed(), expected);
    }
}
