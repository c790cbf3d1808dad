//! Tests of flap detection and its precedence over other verdicts.

use super::*;
use crate::agent_set::AgentSet;

fn secs(seconds: u64) -> Ms {
    seconds * SECOND
}

/// Returns whether the target is down: for `down` seconds every two minutes, between 60 s and
/// `until`.
fn flapping(down: u64, until: u64) -> impl Fn(Ms) -> bool {
    move |now| (secs(60)..secs(until)).contains(&now) && now % secs(120) < secs(down)
}

/// A hanging probe started before the previous flap ended.
#[test]
fn hanging_probe_does_not_make_flaps_overlap() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    let evaluator = &mut world.evaluator;
    let tally = |fail| Tally {
        eligible: AgentSet::first_n(8),
        levels: vec![LevelTally {
            fail,
            ..LevelTally::default()
        }],
        slow: AgentSet::NONE,
    };
    let (step, reason) = (Step::Initialize, Reason::TcpTimeout);
    for agent in 0..8 {
        evaluator
            .results
            .record_sample(agent, 0, Observation::Fail { step, reason }, secs(100), 0);
    }
    evaluator
        .results
        .samples
        .weigh(AgentSet::first_n(8), AgentSet::NONE, |_, _, _| false);
    for (wave, from, to) in [(100, 100, 130), (95, 140, 150), (145, 160, 170)] {
        for (fail, now) in [
            (AgentSet::first_n(8), secs(from)),
            (AgentSet::NONE, secs(to)),
        ] {
            let (mut view, wave) = (view!(evaluator, &world.mesh, now), secs(wave));
            view.onset = Some(Onset { began: wave, wave });
            evaluator.memory.flaps.track(&view, &tally(fail));
        }
    }
    let known: Vec<(Ms, Ms)> = evaluator.flaps().map(|flap| (flap.from, flap.to)).collect();
    let disjoint = [(100, 130), (130, 150), (150, 170)].map(|(from, to)| (secs(from), secs(to)));
    assert_eq!(known, disjoint);
    assert_eq!(evaluator.memory.flaps.period(secs(171)), Some(secs(30)));
}

#[test]
fn persistent_fault_takes_precedence_over_flapping() {
    let table = [
        (2, Behavior::Refused, (Verdict::Regional, Some("region:eu"))),
        (
            8,
            Behavior::Limited,
            (Verdict::RateLimited, Some("protocol")),
        ),
    ];
    for (hit, behavior, expected) in table {
        let is_down = flapping(6, 490);
        let mut world = World::new(8, move |agent, now| match now {
            _ if is_down(now) => Behavior::Refused,
            now if now >= secs(520) && agent < hit => behavior,
            _ => Behavior::Healthy,
        });
        world.run(secs(510));
        let actual = world.evaluator.standing().reason.as_deref();
        assert_eq!(actual, Some("flapping"), "{behavior:?}");
        world.run(secs(600));
        let standing = world.evaluator.standing();
        assert_eq!((standing.verdict, standing.scope.as_deref()), expected);
    }
}

#[test]
fn flapping_explanation_states_whether_there_were_outages() {
    for (down, words) in [
        (6, "and recovers each time before an outage is declared"),
        (30, "and some of the failures are outages"),
    ] {
        let is_down = flapping(down, 490);
        let mut world = World::new(8, move |_, now| {
            if is_down(now) {
                Behavior::Refused
            } else {
                Behavior::Healthy
            }
        });
        world.run(secs(600));
        let last = world.log.last().expect("there is a transition");
        assert_eq!(last.reason.as_deref(), Some("flapping"));
        assert!(last.why.ends_with(words), "{}", last.why);
    }
}

/// After a restart, stored results are replayed before any agent has reconnected.
#[test]
fn flap_history_survives_a_restart() {
    let mut live = World::new(8, broken(ALL, Behavior::Refused));
    live.run(secs(100));
    let mut outage = live.log.last().expect("there is a transition").clone();
    assert_eq!(outage.verdict, Verdict::Outage);
    outage.at = secs(303);

    let mut evaluator = live.evaluator;
    let silent = Mesh::default();
    let witnesses = evaluator.panel().witnesses().to_vec();
    evaluator = Evaluator::new(policy(), 0);
    evaluator.assign(witnesses, 0);
    evaluator.begin_replay();
    let mut seq = 0;
    for (second, is_down) in [(60, true), (66, false), (180, true), (186, false)]
        .into_iter()
        .chain([(300, true), (306, false)])
    {
        for agent in names() {
            seq += 1;
            let refused = Outcome::of_failure(Failure {
                step: Step::Initialize,
                phase: Phase::Connect,
                reason: Reason::TcpRefused,
            });
            let seen = ProbeResult {
                began: secs(second),
                seq,
                took: 20,
                outcome: if is_down { refused } else { Outcome::Ok },
                ..ProbeResult::default()
            };
            evaluator.handle_outcome(&agent, &seen, &silent, secs(second));
            if is_down {
                evaluator.handle_attestation(&agent, seq, Attested::Full, &silent, secs(second));
            }
        }
    }
    evaluator.end_replay(&[outage], secs(310));
    let known: Vec<(Ms, bool)> = evaluator.flaps().map(|f| (f.from, f.was_outage)).collect();
    assert_eq!(
        known,
        [(secs(60), false), (secs(180), false), (secs(300), true)]
    );
    assert_eq!(evaluator.memory.flaps.period(secs(311)), Some(secs(120)));
}

#[test]
fn policy_change_resets_flaps_pauses_and_edges() {
    let is_down = flapping(6, 490);
    let mut world = World::new(8, move |_, now| match now {
        _ if is_down(now) => Behavior::Refused,
        now if now >= secs(480) => Behavior::Limited,
        _ => Behavior::Healthy,
    });
    world.edge = |agent| Some(format!("edge-{}", agent % 2));
    world.retry_after = Some(secs(200));
    world.run(secs(500));
    let evaluator = &mut world.evaluator;
    evaluator.transitions.shrinking_since = Some(0);
    assert!(
        evaluator.flaps().count() >= 3
            && evaluator.confirmations.backoff.probes_paused_until > world.now
    );
    assert!(
        evaluator
            .results
            .edges
            .failing(AgentSet::only(0), AgentSet::only(1))
            .is_some()
    );
    evaluator.handle_policy(policy(), world.now);
    assert_eq!(evaluator.flaps().count(), 0);
    assert_eq!(
        (
            evaluator.confirmations.backoff.probes_paused_until,
            evaluator.transitions.shrinking_since
        ),
        (0, None)
    );
    assert_eq!(
        evaluator
            .results
            .edges
            .failing(AgentSet::only(0), AgentSet::only(1)),
        None
    );
}

/// One of ten replicas is broken, so a tenth of every agent's probes fail.
#[test]
fn one_broken_replica_of_ten_causes_few_transitions() {
    for seed in 0..6_u64 {
        let mut world = World::every(60 * SECOND, 8, move |agent, now| {
            let mut hash = (now + seed) ^ (agent as u64) << 40;
            for _ in 0..3 {
                hash = (hash ^ (hash >> 31)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            }
            let is_affected = now >= 600 * SECOND && (hash >> 33).is_multiple_of(10);
            if is_affected {
                Behavior::Refused
            } else {
                Behavior::Healthy
            }
        });
        world.run(7800 * SECOND);
        // The number of agents that see the failures varies by chance.
        assert!(world.log.len() <= 14, "{:#?}", world.log);
    }
}

#[test]
fn flapping_ends_when_the_failing_agents_are_quarantined() {
    const FLAKY: [usize; 4] = [0, 3, 5, 6];
    let mut world = World::new(8, |agent, now| {
        let is_affected = FLAKY.contains(&agent) && now / (20 * SECOND) % 2 == 1;
        if is_affected {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    world.run(secs(600));
    for flaky in FLAKY {
        world
            .mesh
            .handle_quarantine(&names()[flaky], true, world.now);
    }
    world.run(secs(1000));
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}
