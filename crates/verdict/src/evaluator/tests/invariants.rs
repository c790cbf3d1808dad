//! Property tests of the evaluator's invariants, numbered I1 to I12. I9 concerns agents' clocks,
//! which this crate does not read, so it is covered by the recorded simulations instead.

use std::sync::Arc;

use super::*;
use crate::agent_set::AgentSet;
use crate::stages::rules::outage::{meets_outage_conditions, ongoing_outage};

/// Returns the time, verdict and reason of each transition, which contain no agent names.
fn transitions(world: &World) -> Vec<(Ms, Verdict, Option<String>)> {
    let changes = world.log.iter();
    changes
        .map(|c| (c.at, c.verdict, c.reason.clone()))
        .collect()
}

fn any_set() -> impl Strategy<Value = AgentSet> {
    (0..256_u64).prop_map(AgentSet::from_bits)
}

/// Generates a set that contains most agents, so that some of the cases are outages.
fn dense_set() -> impl Strategy<Value = AgentSet> {
    (any_set(), any_set()).prop_map(|(a, b)| a | b)
}

/// Generates a consistent tally, in which each agent has exactly one kind of vote.
fn any_level() -> impl Strategy<Value = LevelTally> {
    let fails = (dense_set(), dense_set(), any_set());
    let others = (any_set(), any_set(), any_set(), any_set());
    let rest = (any_set(), any_set(), any::<bool>(), 0..20_u64);
    (fails, others, rest).prop_map(|(fails, others, rest)| {
        let (fail, twice, attested) = fails;
        let (ok, since, again, steady) = others;
        let (denied, intermittent, saw_ok, span) = rest;
        let (ok, twice) = (ok & !fail, twice & fail);
        let since = ok & since;
        let denied = denied & !fail & !ok;
        LevelTally {
            fail,
            twice,
            attested: attested & fail,
            denied,
            limited: AgentSet::first_n(8) & !fail & !ok & !denied,
            ok,
            ok_since: since,
            ok_confirmed: again & since,
            ok_steady: steady & since,
            saw_ok,
            intermittent,
            span: (span + 2) * SECOND,
            ..LevelTally::default()
        }
    })
}

/// Generates a small or empty set.
fn sparse_set() -> impl Strategy<Value = AgentSet> {
    (any_set(), any_set(), any_set()).prop_map(|(a, b, c)| a & b & c)
}

/// Creates a simulation in which the agents in `first` use one edge and the rest another. The edges
/// of the agents in `unknown` are not recorded.
fn with_edges(first: AgentSet, unknown: AgentSet) -> World {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    for agent in (0..8_usize).filter(|agent| !unknown.contains(*agent)) {
        let edge = if first.contains(agent) { 1 } else { 2 };
        let seen = ProbeResult {
            edge: Some(format!("edge-{edge}")),
            ..ProbeResult::default()
        };
        world.evaluator.results.edges.record(agent, &seen, 0);
    }
    world
}

fn is_outage(world: &World, level: &LevelTally) -> bool {
    meets_outage_conditions(&view!(world.evaluator, &world.mesh, 0), level.fail, level)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1024))]

    /// I5: one more failure never ends an outage, and one more success never starts one. (With ten
    /// or more agents, one more success can show that the fault is not an edge's.)
    #[test]
    fn evidence_is_monotonic(
        level in any_level(),
        elsewhere in sparse_set(),
        unknown in sparse_set(),
        is_steady: bool,
        agent in 0..8_usize,
    ) {
        let world = with_edges(level.fail.without(elsewhere) | elsewhere.without(level.fail), unknown);
        let bit = AgentSet::only(agent);
        let reaches = |level: &LevelTally| LevelTally {
            fail: level.fail & !bit,
            twice: level.twice & !bit,
            attested: level.attested & !bit,
            denied: level.denied & !bit,
            limited: level.limited & !bit,
            ok: level.ok | bit,
            ok_since: level.ok_since | bit,
            ok_confirmed: level.ok_confirmed | bit,
            ok_steady: if is_steady { level.ok_steady | bit } else { level.ok_steady },
            ..*level
        };
        prop_assert!(is_outage(&world, &level) || !is_outage(&world, &reaches(&level)), "{level:?}");

        let mut out = World::new(8, |_, _| Behavior::Healthy);
        out.evaluator.current.verdict = Verdict::Outage;
        let fails = LevelTally {
            fail: level.fail | bit,
            ok: level.ok & !bit,
            ok_since: level.ok_since & !bit,
            ok_confirmed: level.ok_confirmed & !bit,
            ok_steady: level.ok_steady & !bit,
            limited: level.limited & !bit,
            denied: level.denied & !bit,
            ..level
        };
        let tally = |level: LevelTally| Tally { eligible: AgentSet::first_n(8), levels: vec![level], slow: AgentSet::NONE };
        let continues = |level: LevelTally| ongoing_outage(&view!(out.evaluator, &out.mesh, SECOND), &tally(level), &out.evaluator.memory).is_some();
        prop_assert!(!continues(level.clone()) || continues(fails), "{level:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// I2: silence never causes an outage. Two failing witnesses do not meet a quorum of three,
    /// however many other agents go down, until those have been silent for 5 minutes.
    #[test]
    fn silence_is_never_a_failure(dead in any_set(), from in 40..200_u64) {
        let plan = move |agent: usize, now: Ms| match now / SECOND {
            60.. if matches!(agent, 0 | 3) => Behavior::Refused,
            now if now >= from && dead.contains(agent) => Behavior::Dead,
            _ => Behavior::Healthy,
        };
        let mut world = World::new(8, plan);
        world.run((from + 280) * SECOND);
        let verdicts = world.verdicts();
        prop_assert!(verdicts.iter().all(|(v, _)| *v != Verdict::Outage), "{:#?}", world.log);
    }

    /// I3: unhealthy agents count neither as failing nor as succeeding. I4: with fewer than two
    /// witnesses for longer than the vote TTL, the verdict becomes `unknown`.
    #[test]
    fn unhealthy_agents_do_not_vote_and_no_votes_give_unknown(scenario in any_scenario()) {
        let mut world = World::new(8, scenario_plan(scenario, |_| true));
        world.run(200 * SECOND);
        for change in &world.log {
            let evidence = &change.evidence;
            let voters = evidence.failing.iter().map(|actual| &actual.agent).chain(&evidence.ok);
            let silent: Vec<&String> = evidence.abstaining.iter().map(|a| &a.agent).collect();
            for agent in voters {
                prop_assert!(!silent.contains(&agent) || change.verdict == Verdict::Outage, "{change:#?}");
            }
        }
        world.plan = Box::new(|_, _| Behavior::Dead);
        world.run(200 * SECOND + 2 * policy().ttl() + 60 * SECOND);
        prop_assert_eq!(world.evaluator.standing().verdict, Verdict::Unknown);
    }

    /// I8: a result that is older than the vote TTL changes nothing.
    #[test]
    fn expired_results_are_no_votes(scenario in any_scenario(), agent in 0..8_usize) {
        let mut world = World::new(8, scenario_plan(scenario, |_| true));
        world.run(150 * SECOND);
        // Only the record of late failures may change.
        let state = |it: &Evaluator| {
            format!("{:?}", (&it.results, &it.current, &it.transitions, &it.confirmations, &it.mesh_report))
        };
        let before = state(&world.evaluator);
        let late = ProbeResult {
            began: world.now - policy().ttl() - 1,
            seq: 1_000_000,
            took: 20,
            outcome: Outcome::of_failure(Failure {
                step: Step::Initialize,
                phase: Phase::Connect,
                reason: Reason::TcpRefused,
            }),
            ..ProbeResult::default()
        };
        world.evaluator.handle_outcome(&names()[agent], &late, &world.mesh, world.now);
        prop_assert_eq!(before, state(&world.evaluator));
    }

    /// I10: verdicts do not depend on the names of agents, regions or providers.
    #[test]
    fn verdicts_do_not_depend_on_names(scenario in any_scenario()) {
        let run = |renamed: bool| {
            let mut world = World::new(8, scenario_plan(scenario.clone(), |_| true));
            if renamed {
                // Reverse the alphabetical order of the names.
                let rename = |name: &str| name.bytes().map(|b| char::from(b'a' + b'z' - b.clamp(b'a', b'z'))).collect();
                let witness = |(n, w): (usize, &Arc<Witness>)| Witness {
                    agent: format!("z{}", 99 - n),
                    region: rename(&w.region),
                    provider: rename(&w.provider),
                    ..Witness::default()
                };
                let panel = world.evaluator.panel().witnesses().iter().enumerate().map(witness);
                let panel: Vec<Witness> = panel.collect();
                world.evaluator.assign(panel, 0);
            }
            world.run(400 * SECOND);
            transitions(&world)
        };
        prop_assert_eq!(run(false), run(true));
    }

    /// I11: canaries alone never change a verdict.
    #[test]
    fn canaries_alone_do_not_change_the_verdict(up in 0..6_usize) {
        let mut world = World::new(8, |_, _| Behavior::Healthy);
        world.run(60 * SECOND);
        world.canaries = up;
        world.run(300 * SECOND);
        prop_assert_eq!(world.verdicts(), [UP]);
    }

    /// I12: in any five minutes, confirmations do not exceed the scheduled probes plus eight per
    /// agent.
    #[test]
    fn confirmations_are_bounded(scenario in any_scenario()) {
        let mut world = World::new(8, scenario_plan(scenario, |_| true));
        world.run(560 * SECOND);
        let limit = 8 * 300 * SECOND / INTERVAL + 8 * 8;
        for from in &world.asked {
            let within = world.asked.iter().filter(|time| (*from..from + 300 * SECOND).contains(*time));
            prop_assert!(within.count() as u64 <= limit);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// I6: faults in one region and one provider never cause an outage.
    #[test]
    fn one_region_and_one_provider_never_cause_an_outage(scenario in any_scenario()) {
        // Region eu is agents 0 and 1. Provider d is agents 5 and 6.
        let mut world = World::new(8, scenario_plan(scenario, |agent| matches!(agent, 0 | 1 | 5 | 6)));
        world.run(560 * SECOND);
        let verdicts = world.verdicts();
        prop_assert!(verdicts.iter().all(|(v, _)| *v != Verdict::Outage), "{:#?}", world.log);
        prop_assert_eq!(verdicts.last().map(|(v, _)| *v), Some(Verdict::Up));
    }

    /// I1: every outage has a quorum. I7: the same evidence gives the same verdicts.
    #[test]
    fn outages_have_a_quorum_and_replays_are_deterministic(scenario in any_scenario()) {
        let run = |scenario| {
            let mut world = World::new(8, scenario_plan(scenario, |_| true));
            world.run(560 * SECOND); // until the last flip has left its window
            let standing = world.evaluator.standing();
            let last = (standing.verdict, standing.reason.clone());
            (world.log, last)
        };
        let (log, last) = run(scenario.clone());
        for change in log.iter().filter(|c| c.verdict == Verdict::Outage && c.previous != Verdict::Outage) {
            let evidence = &change.evidence;
            prop_assert!(evidence.independent_failing >= evidence.quorum);
            let faulty: Vec<_> = evidence.abstaining.iter().map(|a| &a.agent).collect();
            prop_assert!(evidence.failing.iter().all(|actual| !faulty.contains(&&actual.agent)));
        }
        // Three short failures of a quorum count as flapping, which outlasts the simulation.
        let is_flapping = last == (Verdict::Degraded, Some("flapping".to_owned()));
        prop_assert!(is_flapping || last.0 == Verdict::Up, "{:#?}", log);
        prop_assert_eq!((log, last), run(scenario));
    }
}
