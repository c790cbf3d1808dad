//! Agents that see something other than the rest, or nothing at all.

use super::long_running::{THREE, TWO, noise, with_panel};
use super::*;
use Behavior::{Dead, Denied, Hangs, Healthy, Limited, Refused, Unavailable};

/// Blocks the first agent from 60 s on. From 400 to 700 s, it sees `own` and the others see `others`.
fn blocked(fleet: &[(&str, &str)], block: Behavior, [own, others]: [Behavior; 2]) -> World {
    let mut world = with_panel(fleet, 30 * SECOND, move |agent, now| {
        match (agent, now / SECOND) {
            (0, 400..700) => own,
            (0, 60..1000) => block,
            (_, 400..700) => others,
            _ => Healthy,
        }
    });
    world.run(1400 * SECOND);
    assert_eq!(world.verdicts().last(), Some(&UP));
    world
}

#[test]
fn the_others_decide_as_a_smaller_fleet() {
    for fleet in [TWO, THREE, &RING] {
        for block in [Denied, Limited, Hangs, Unavailable] {
            for (fault, verdict) in [
                (Unavailable, Verdict::Outage),
                (Denied, Verdict::AuthWalled),
            ] {
                let world = blocked(fleet, block, [block, fault]);
                let at = |seconds| {
                    world
                        .log
                        .iter()
                        .rfind(|it| it.at <= seconds * SECOND)
                        .unwrap()
                        .verdict
                };
                let usual = if block == Limited {
                    Verdict::Up
                } else {
                    Verdict::Regional
                };
                assert_eq!(
                    [399, 470, 699, 800].map(at),
                    [usual, verdict, verdict, usual],
                    "{fleet:?} {block:?}"
                );
            }
        }
    }
}

#[test]
fn blocked_agent_alone_decides_only_if_its_error_changes() {
    for block in [Denied, Hangs, Unavailable] {
        let world = blocked(TWO, block, [block, Dead]);
        let rules: Vec<_> = world.log.iter().map(|it| &it.evidence.rule).collect();
        assert_eq!(rules, ["6", "4", "2g", "4", "6"], "{block:?}");
    }
    assert_eq!(blocked(TWO, Denied, [Refused, Dead]).pages(), 1);
}

#[test]
fn one_agent_does_not_outvote_nine() {
    let fleet = [&RING[..], &[("af", "e"), ("oc", "f")]].concat();
    let is_missed = |seed: &usize| {
        let seed = *seed;
        let mut world = with_panel(
            &fleet,
            [10, 30, 60][seed % 3] * SECOND,
            move |agent, now| {
                let fails = agent != seed % 10
                    && now > 120 * SECOND
                    && noise(now, 64 * seed + agent, 100) < 93;
                if fails { Hangs } else { Healthy }
            },
        );
        world.evaluator.policy.timeout = 30 * SECOND;
        if seed % 2 == 1 {
            world.edge = |agent| Some(format!("edge-{}", agent / 2));
        }
        world.run(420 * SECOND);
        world.pages() != 1
    };
    assert_eq!(Vec::from_iter((0..30).filter(is_missed)), [0; 0]);
}

#[test]
fn up_ends_with_the_last_vote() {
    for agents in [1, 2, 8] {
        let mut world = World::new(agents, broken(ALL, Dead));
        while world.now < 170 * SECOND {
            world.run(world.now + SECOND);
            let regions = world.evaluator.regions(&world.mesh, world.now - 50);
            let is_unseen = regions.iter().all(|it| it.state == RegionState::Unknown);
            assert!(
                !is_unseen || world.evaluator.current.verdict == Verdict::Unknown,
                "{agents} at {}",
                world.now
            );
        }
    }
}

#[test]
fn regions_await_results_after_an_edit() {
    let mut world = World::new(2, |_, _| Healthy);
    world.run(60 * SECOND);
    world.evaluator.handle_policy(policy(), world.now);
    assert_eq!(
        world.evaluator.regions(&world.mesh, world.now)[0].reason,
        Some("no_result")
    );
}

#[test]
fn panel_can_shrink_while_every_probe_is_rate_limited() {
    let World {
        mut evaluator,
        mut mesh,
        ..
    } = World::new(8, |_, _| Healthy);
    for seq in 0..24 {
        let (agent, began) = (&names()[seq as usize % 8], seq * 2 * SECOND);
        if seq == 8 {
            evaluator.assign(evaluator.panel().witnesses()[1..].to_vec(), began);
        }
        mesh.handle_heard(agent, began);
        let outcome = failed(Step::Initialize, Reason::RateLimited);
        evaluator.handle_outcome(
            agent,
            &ProbeResult {
                began,
                seq,
                outcome,
                http_status: Some(429),
                ..ProbeResult::default()
            },
            &mesh,
            began,
        );
        evaluator.handle_attestation(agent, seq, Attested::Full, &mesh, began);
    }
    assert_eq!(evaluator.current.evidence.rule, "4b");
}

#[test]
fn outage_that_spreads_in_steps_pages_despite_one_cache() {
    let fleet = [THREE, &[("sa", "d"), ("af", "e")]].concat();
    let mut world = with_panel(&fleet, INTERVAL, |agent, now| match (agent, now / SECOND) {
        (0, 60..) | (1..4, 120..) => Refused,
        _ => Healthy,
    });
    world.run(180 * SECOND);
    assert_eq!(world.pages(), 1, "{:?}", world.verdicts());
}

#[test]
fn maintenance_does_not_repair_a_block() {
    for blocked in [&[0], &[1]] {
        let mut world = with_panel(TWO, INTERVAL, broken(blocked, Denied));
        for (end, is_declared) in [(100, true), (140, false), (175, false)] {
            world.run(end * SECOND);
            world.evaluator.handle_maintenance(is_declared, world.now);
        }
        let rules: Vec<_> = world.log.iter().map(|it| &it.evidence.rule).collect();
        assert_eq!(rules, ["6", "4", "0", "4"]);
    }
}

#[test]
fn results_queued_behind_a_stall_keep_the_verdict() {
    for stall in (20 * SECOND..50 * SECOND).step_by(500) {
        let mut world = World::new(8, |_, _| Healthy);
        world.run(60 * SECOND);
        let (evaluator, mut now) = (&mut world.evaluator, world.now + stall);
        evaluator.handle_timeout(&world.mesh, now);
        for began in (world.now..now).step_by(500) {
            let seen = ProbeResult {
                began,
                seq: began,
                outcome: Outcome::Ok,
                ..ProbeResult::default()
            };
            evaluator.handle_outcome("agent-0", &seen, &world.mesh, now);
            evaluator.handle_timeout(&world.mesh, now + 10);
            now += 10;
        }
        assert_eq!(
            evaluator.poll_transition().map(|it| it.verdict),
            None,
            "{stall}"
        );
    }
}

#[test]
fn outage_lists_the_singled_out_agents_as_failing_and_keeps_its_own_start() {
    let fleet = [THREE, &[("sa", "d")]].concat();
    for fault in [Hangs, Unavailable] {
        let mut world = with_panel(&fleet, 30 * SECOND, move |agent, now| {
            match (agent, now / SECOND) {
                (0, 60..) | (1, 240..) => Hangs,
                (_, 420..) => fault,
                _ => Healthy,
            }
        });
        world.run(700 * SECOND);

        let outages = world
            .log
            .iter()
            .filter(|change| change.verdict == Verdict::Outage);
        let [Transition { evidence, why, .. }] = Vec::from_iter(outages)[..] else {
            panic!("{:#?}", world.log);
        };
        assert_eq!((evidence.failing.len(), evidence.abstaining.len()), (4, 0));
        assert!(!why.contains("weak"), "{why}");
        assert_eq!(why.contains("for 2 of 4 agents"), fault != Hangs, "{why}");

        let latest = evidence
            .failing
            .iter()
            .map(|said| said.began)
            .max()
            .unwrap();
        assert!((420..450).contains(&((latest - evidence.span_ms) / SECOND)));
    }
}

#[test]
fn block_during_a_tool_failure_is_no_lockout_when_the_other_agent_stops() {
    for reason in [Reason::ToolError, Reason::Server5xx] {
        for (interval, stop) in [(30, 390), (30, 320), (60, 390), (120, 390)] {
            let World {
                mut evaluator,
                mut mesh,
                ..
            } = with_panel(TWO, interval * SECOND, |_, _| Healthy);
            let (agents, block) = (names(), 300 / interval * interval);
            for second in (0..1200).step_by(5) {
                let now = second * SECOND;
                let running = if second < stop { 2 } else { 1 };
                for (index, agent) in (0..running).zip(&agents) {
                    mesh.handle_heard(agent, now);
                    if second % interval != index * interval / 2 {
                        continue;
                    }
                    let mut seen = ProbeResult {
                        began: now,
                        seq: second,
                        outcome: Outcome::Ok,
                        ..ProbeResult::default()
                    };
                    if index == 0 && second >= block {
                        seen.outcome = failed(Step::Initialize, Reason::Forbidden);
                    } else if second >= 120 {
                        seen.outcome = failed(Step::ToolsCall, reason);
                        seen.tool = Behavior::ToolFails.failing_tool();
                    }
                    evaluator.handle_outcome(agent, &seen, &mesh, now);
                    evaluator.handle_attestation(agent, second, Attested::Full, &mesh, now);
                }
                mesh.handle_timeout(now);
                evaluator.handle_timeout(&mesh, now);
                assert_ne!(
                    evaluator.current.verdict,
                    Verdict::AuthWalled,
                    "{reason} {interval} {stop} at {second}"
                );
            }
            assert_eq!(
                evaluator.current.evidence.rule, "2g",
                "{reason} {interval} {stop}"
            );
        }
    }
}

#[test]
fn only_address_lists_the_agent_that_cannot_connect() {
    let address = std::net::IpAddr::from([192, 0, 2, 1]);
    let mut world = with_panel(THREE, INTERVAL, broken(&[0], Hangs));
    world.run(150 * SECOND);

    let views = crate::addresses_with_unreached(&world.evaluator, |_| Some(address));
    assert_eq!(views.len(), 1);
    assert_eq!(views[0].failing, ["agent-0"]);
    assert_eq!(views[0].reason, Some(Reason::TcpTimeout));
}
