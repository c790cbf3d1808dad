//! Tests with too few eligible witnesses or too few canaries.

use super::*;

#[test]
fn one_strict_witness_gives_unknown_and_two_give_a_weak_quorum() {
    let mut one = World::new(2, broken(&[0, 1], Behavior::Refused));
    one.evaluator.set_strict(true);
    one.run(300 * SECOND);
    // Both agents are in one region, so they count as one witness.
    let reasons: Vec<_> = one
        .log
        .iter()
        .map(|c| (c.verdict, c.reason.as_deref()))
        .collect();
    assert_eq!(reasons, [(Verdict::Unknown, Some("too_few_witnesses"))]);
    assert!(
        one.log[0]
            .why
            .contains("1 independent agent, and a verdict needs 2.")
    );

    let mut two = World::new(4, broken(&[0, 1, 2, 3], Behavior::Refused));
    two.run(300 * SECOND);
    let actual: Vec<_> = two
        .log
        .iter()
        .map(|c| (c.verdict, c.flags.clone()))
        .collect();
    let weak = vec![Flag::WeakQuorum];
    let expected = [Verdict::Up, Verdict::Outage, Verdict::Up];
    assert_eq!(actual, expected.map(|verdict| (verdict, weak.clone())));
}

#[test]
fn outage_without_canaries_requires_accept_weak() {
    let mut world = World::new(8, broken(ALL, Behavior::Refused)).without_canaries();
    world.run(400 * SECOND);
    let actual: Vec<_> = world
        .log
        .iter()
        .map(|c| (c.verdict, c.reason.as_deref()))
        .collect();
    let expected = [
        (Verdict::Up, None),
        (Verdict::Unknown, Some("weakly_attested")),
        (Verdict::Up, None),
    ];
    assert_eq!(actual, expected);
    assert!(
        world.log[1].why.contains("accept_weak"),
        "{}",
        world.log[1].why
    );
    let mut accepting = World::new(8, broken(ALL, Behavior::Refused)).without_canaries();
    accepting.evaluator.policy.accept_weak = true;
    accepting.run(400 * SECOND);
    assert_eq!(accepting.log[1].verdict, Verdict::Outage);
    assert_eq!(accepting.log[1].flags, [Flag::WeaklyAttested]);
}

/// All agents stop reporting, which must never cause an outage.
#[test]
fn silence_gives_unknown() {
    let mut world = World::new(8, broken(ALL, Behavior::Dead));
    world.run(400 * SECOND);
    let actual: Vec<_> = world
        .log
        .iter()
        .map(|c| (c.verdict, c.reason.as_deref()))
        .collect();
    let silent = (Verdict::Unknown, Some("witnesses_silent"));
    assert_eq!(actual, [(Verdict::Up, None), silent, (Verdict::Up, None)]);
}

/// One of three agents is gone and its version is unknown. The version of the other two must not
/// count as a shared fault.
#[test]
fn missing_agent_does_not_reduce_independence_of_the_others() {
    let mut world = World::new(3, |agent, now| match now / SECOND {
        60.. if agent == 2 => Behavior::Dead,
        400.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    let witness = |(n, version): (usize, Option<&str>)| Witness {
        agent: names()[n].clone(),
        region: format!("region-{n}"),
        provider: format!("provider-{n}"),
        version: version.map(str::to_owned),
        ..Witness::default()
    };
    let three = [(0, Some("1")), (1, Some("1")), (2, None)];
    world.evaluator.assign(three.map(witness).to_vec(), 0);
    world.run(600 * SECOND);
    let actual: Vec<Verdict> = world.log.iter().map(|c| c.verdict).collect();
    assert_eq!(actual, [Verdict::Up, Verdict::Outage], "{:#?}", world.log);
}

/// The policy requires four witnesses, and two agents already run a newer version.
#[test]
fn larger_quorum_is_met_while_agents_are_upgraded() {
    let mut world = World::new(8, broken(ALL, Behavior::Refused));
    world.evaluator.policy.quorum = Some(4);
    let witness = |(n, (region, provider)): (usize, &(&str, &str))| Witness {
        agent: names()[n].clone(),
        region: (*region).to_owned(),
        provider: (*provider).to_owned(),
        version: Some(if n % 4 == 0 { "2" } else { "1" }.to_owned()),
        ..Witness::default()
    };
    let all = RING.iter().enumerate().map(witness);
    world.evaluator.assign(all.collect(), 0);
    world.run(400 * SECOND);
    let actual: Vec<Verdict> = world.log.iter().map(|c| c.verdict).collect();
    let expected = [Verdict::Up, Verdict::Outage, Verdict::Up];
    assert_eq!(actual, expected, "{:#?}", world.log);
}

/// Creates a simulation in which the agents in `on_transit` share a transit.
fn sharing(
    agents: usize,
    on_transit: &[usize],
    plan: impl Fn(usize, Ms) -> Behavior + 'static,
) -> World {
    let mut world = World::new(agents, plan);
    let witness = |(n, (region, provider)): (usize, &(&str, &str))| Witness {
        agent: names()[n].clone(),
        region: (*region).to_owned(),
        provider: (*provider).to_owned(),
        transit: on_transit.contains(&n).then(|| "t".to_owned()),
        ..Witness::default()
    };
    let all = RING.iter().take(agents).enumerate().map(witness);
    world.evaluator.assign(all.collect(), 0);
    world
}

/// Of the two agents outside the transit, one succeeds and the other is down.
#[test]
fn transit_failure_is_not_an_outage_while_a_witness_is_down() {
    let mut world = sharing(8, &[0, 1, 2, 3, 4, 6], |agent, now| match now / SECOND {
        60.. if agent == 7 => Behavior::Dead,
        400.. if agent != 5 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(900 * SECOND);
    let is_out = |c: &Transition| c.verdict == Verdict::Outage;
    assert!(!world.log.iter().any(is_out), "{:#?}", world.log);
}

/// Two independent agents out of four are sufficient, even while the other two are down.
#[test]
fn quorum_does_not_grow_when_agents_are_down() {
    let mut world = World::new(4, |agent, now| match now / SECOND {
        60.. if agent % 2 == 1 => Behavior::Dead,
        400.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    let witness = |n: usize| Witness {
        agent: names()[n].clone(),
        region: format!("region-{n}"),
        provider: format!("provider-{n}"),
        resolver: (n < 2).then(|| "r".to_owned()),
        ..Witness::default()
    };
    world.evaluator.assign((0..4).map(witness).collect(), 0);
    world.run(900 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Outage);
}

#[test]
fn agents_without_a_route_do_not_delay_an_outage() {
    const OUTAGE: Ms = 600 * SECOND;
    for unrouted in [2, 4, 6] {
        let plan = move |agent: usize, now: Ms| match now {
            _ if agent < unrouted => Behavior::Unrouted,
            ..OUTAGE => Behavior::Healthy,
            _ => Behavior::Refused,
        };
        let mut world = World::new(8, Box::new(plan));
        world.run(OUTAGE);
        assert_eq!(world.log.last().unwrap().verdict, Verdict::Up, "{unrouted}");

        world.run(OUTAGE + 40 * SECOND);
        assert_eq!(
            world.log.last().unwrap().verdict,
            Verdict::Outage,
            "{unrouted}"
        );
    }
}
