//! Tests that each kind of fault gets the right verdict, scope and explanation in time.

use super::*;

#[test]
fn each_fault_gets_the_expected_verdict() {
    let regional = |scope| vec![UP, (Verdict::Regional, Some(scope)), UP];
    let table: Vec<(&str, &'static [usize], Behavior, Vec<_>, usize)> = vec![
        ("nothing", &[], Behavior::Healthy, vec![UP], 0),
        (
            "the server",
            ALL,
            Behavior::Refused,
            vec![UP, (Verdict::Outage, Some("protocol")), UP],
            1,
        ),
        (
            "the server hangs",
            ALL,
            Behavior::Hangs,
            vec![UP, (Verdict::Outage, Some("protocol")), UP],
            1,
        ),
        (
            "a tool",
            ALL,
            Behavior::ToolFails,
            vec![UP, (Verdict::Outage, Some("tool lookup")), UP],
            1,
        ),
        (
            "the credential",
            ALL,
            Behavior::Denied,
            vec![UP, (Verdict::AuthWalled, Some("protocol")), UP],
            0,
        ),
        (
            "a rate limit",
            ALL,
            Behavior::Limited,
            vec![UP, (Verdict::RateLimited, Some("protocol")), UP],
            0,
        ),
        (
            "two agents' own network",
            &[5, 6],
            Behavior::Offline,
            vec![UP],
            0,
        ),
        ("an agent", &[3], Behavior::Dead, vec![UP], 0),
        (
            "one agent's path",
            &[0],
            Behavior::Refused,
            regional("region:eu or provider:a"),
            0,
        ),
        (
            "the server is slow",
            ALL,
            Behavior::Slow,
            vec![UP, (Verdict::Degraded, None), UP],
            0,
        ),
    ];
    for (name, affected, behavior, expected, pages) in table {
        let mut world = World::new(8, broken(affected, behavior));
        world.run(400 * SECOND);
        assert_eq!(world.verdicts(), expected, "{name}: {:#?}", world.log);
        assert_eq!(world.pages(), pages, "{name}");
        assert!(world.evaluator.suspected_since().is_none(), "{name}");
    }
}

/// The scope may be ambiguous until the second agent has failed for long enough.
#[test]
fn scope_names_the_region_or_provider_that_failing_agents_share() {
    let table: [(&[usize], &str); 2] = [(&[0, 1], "region:eu"), (&[3, 4], "provider:c")];
    for (affected, scope) in table {
        for behavior in [Behavior::Refused, Behavior::Hangs] {
            let mut world = World::new(8, broken(affected, behavior));
            world.run(170 * SECOND);
            let last = world.verdicts().last().copied();
            assert_eq!(last, Some((Verdict::Regional, Some(scope))));
            assert_eq!(world.pages(), 0);
            let why = &world.log.last().unwrap().why;
            assert!(
                why.contains(&format!("Likely cause: {}.", scope.replace(':', " "))),
                "{why}"
            );
            let actual = world.log.len();
            world.run(400 * SECOND);
            assert_eq!(
                world.verdicts()[actual..],
                [UP],
                "the scope must not change during recovery"
            );
        }
    }
}

/// Only one of a region's two agents recovers. The scope changes after a delay.
#[test]
fn scope_shrinks_after_a_delay() {
    let plan = |agent: usize, now: Ms| match now / SECOND {
        60..120 if agent < 2 => Behavior::Refused,
        120.. if agent == 0 => Behavior::Refused,
        _ => Behavior::Healthy,
    };
    let mut world = World::new(8, plan);
    world.run(300 * SECOND);
    let regional = |scope| (Verdict::Regional, Some(scope));
    let last = world.log.last().unwrap();
    assert_eq!(
        world.verdicts()[1..].last(),
        Some(&regional("region:eu or provider:a"))
    );
    assert!(last.at >= 150 * SECOND, "{}", last.at);
    assert_eq!(
        world
            .verdicts()
            .iter()
            .filter(|actual| **actual == regional("region:eu"))
            .count(),
        1
    );
}

#[test]
fn outage_starts_and_ends_within_seconds() {
    for (behavior, limit) in [(Behavior::Refused, 16), (Behavior::Hangs, 22)] {
        let mut world = World::new(8, broken(ALL, behavior));
        world.run(400 * SECOND);
        let time_of = |n: usize| world.log[n].at;
        assert!(
            time_of(1) - 60 * SECOND <= limit * SECOND,
            "{behavior:?}: {}",
            time_of(1)
        );
        assert!(
            time_of(2) - 180 * SECOND <= 10 * SECOND,
            "{behavior:?}: {}",
            time_of(2)
        );
        let evidence = &world.log[1].evidence;
        assert!(evidence.independent_failing >= 3 && evidence.quorum == 3);
    }
}

/// The explanation states what fails, for how many witnesses, and what else could cause it.
#[test]
fn outage_has_an_explanation() {
    let table = [
        (
            Behavior::Refused,
            "The target is failing for 4 independent agents (connection refused)",
        ),
        (
            Behavior::ToolFails,
            "Tool `lookup` is failing for 4 independent agents (error from the tool), \
             but the protocol works",
        ),
    ];
    for (behavior, why) in table {
        let mut world = World::new(8, broken(ALL, behavior));
        world.run(100 * SECOND);
        let actual = world.evaluator.view(&world.mesh, world.now);
        assert_eq!(crate::transition::sentence(&actual), why);
    }
}

#[test]
fn four_second_restart_is_not_an_outage() {
    let blip = |_: usize, now: Ms| {
        let is_down = (60 * SECOND..64 * SECOND).contains(&now);
        if is_down {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    };
    let mut world = World::new(8, blip);
    world.run(200 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
}

#[test]
fn reports_the_state_of_each_region() {
    let mut world = World::new(8, broken(&[0, 1, 5, 6], Behavior::Refused));
    world.plan = Box::new(|agent, now| match (agent, now / SECOND) {
        (0 | 1, 60..) => Behavior::Refused,
        (2, 60..) => Behavior::Denied,
        (3, 60..) => Behavior::Denied,
        (5 | 6, 60..) => Behavior::Offline,
        _ => Behavior::Healthy,
    });
    world.run(150 * SECOND);
    let views = world.evaluator.regions(&world.mesh, world.now);
    let seen: Vec<_> = views
        .iter()
        .map(|v| (v.region.as_str(), v.state, v.reason))
        .collect();
    assert_eq!(
        seen,
        [
            ("ap", RegionState::Ok, None),
            ("eu", RegionState::Failing, Some("tcp_refused")),
            ("sa", RegionState::Ok, None),
            ("us", RegionState::Blocked, Some("auth_token_rejected")),
        ]
    );
    assert!(views[1].since.is_some_and(|time| time >= 60 * SECOND));
}

#[test]
fn the_scope_is_certificate_only_if_no_other_check_would_degrade_the_target() {
    let certificate = Behavior::Violates(&[CheckId::NetCertExpiry]);
    let both = Behavior::Violates(&[CheckId::NetCertExpiry, CheckId::HttpSize]);
    let degraded = |scope| (Verdict::Degraded, scope);
    // All agents see the certificate at first. Then some of them change.
    for (agents, behavior, expected) in [
        (0, both, degraded(Some("certificate"))),
        (1, both, degraded(Some("certificate"))),
        (4, both, degraded(None)),
        (8, both, degraded(None)),
        (7, Behavior::Healthy, UP),
    ] {
        let mut world = World::new(8, move |agent, now| {
            if agent < agents && now >= 120 * SECOND {
                behavior
            } else {
                certificate
            }
        });
        world.run(400 * SECOND);
        assert_eq!(
            world.verdicts().last(),
            Some(&expected),
            "{agents} {behavior:?}"
        );
    }
}
