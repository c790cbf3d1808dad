//! How long a bad address decides the verdict, and what is remembered meanwhile.

use super::*;

/// `A` answers with an HTTP error during the fault. Each result comes with a request to both addresses.
fn failing_gateway(plan: impl Fn(usize, Ms) -> Behavior + 'static) -> World {
    let mut world = World::every(30 * SECOND, 3, plan);
    world.addresses = Box::new(|_, seen| AddressReport {
        address: Some(if seen.outcome.reason() == Some(Reason::Upstream5xx) {
            A
        } else {
            B
        }),
        attempts: Vec::from([A, B].map(|address| Attempt {
            address,
            kind: AttemptKind::Request,
            error: (address == A && FAULT.contains(&seen.began)).then_some(Reason::Upstream5xx),
            began: seen.began,
        })),
        dns: None,
    });
    world
}

#[test]
fn an_address_that_has_failed_probes_keeps_its_verdict_through_a_restart_and_maintenance() {
    let mut world = failing_gateway(|agent, now| {
        if agent == 2 && (FAULT.start..12 * MINUTE).contains(&now) {
            Behavior::Unavailable
        } else {
            Behavior::Healthy
        }
    });

    world.run(20 * MINUTE);
    restart::restart_from_baselines(&mut world);
    for (minute, is_on) in [(24, true), (26, false)] {
        world.run(minute * MINUTE);
        world.evaluator.handle_maintenance(is_on, world.now);
    }
    world.run(FAULT.end + MINUTE);

    let named = (Verdict::Partial, Some("edge:192.0.2.1"));
    let verdicts = world.verdicts();
    assert!(verdicts.ends_with(&[named, UP]), "{verdicts:?}");
    assert_eq!(
        verdicts.iter().filter(|verdict| **verdict == UP).count(),
        2,
        "{verdicts:?}"
    );
}

#[test]
fn a_fault_that_comes_with_the_repair_of_an_address_gets_its_verdict() {
    for (later, verdict) in [
        (Behavior::ToolFails, Verdict::Outage),
        (Behavior::Denied, Verdict::AuthWalled),
    ] {
        let mut world = failing_gateway(move |agent, now| match now {
            _ if now >= FAULT.end => later,
            _ if now >= FAULT.start && agent == 2 => Behavior::Unavailable,
            _ => Behavior::Healthy,
        });
        world.run(FAULT.end + 2 * MINUTE);
        assert_eq!(
            world.evaluator.standing().verdict,
            verdict,
            "{:?}",
            world.verdicts()
        );
    }
}

#[test]
fn an_outage_ends_although_its_probes_also_tried_an_address_that_stays_dead() {
    let outage = 20 * MINUTE..23 * MINUTE;
    let (start, end) = (outage.start, outage.end);
    let mut world = fleet(
        3,
        |_, _| vec![A, SIX],
        move |_, address, now| address == SIX || (start..end).contains(&now),
    );
    let mut checks = world.addresses;
    world.addresses = Box::new(move |agent, seen| {
        let mut report = checks(agent, seen);
        if outage.contains(&seen.began) {
            report.attempts.extend([A, SIX].map(|address| Attempt {
                address,
                kind: AttemptKind::Probe,
                error: Some(Reason::TcpRefused),
                began: seen.began,
            }));
        }
        report
    });

    world.run(end + 2 * MINUTE);
    assert_eq!(
        (world.pages(), world.evaluator.standing().verdict),
        (1, Verdict::Up)
    );
}

#[test]
fn addresses_that_alternate_with_their_checks_are_both_remembered() {
    let mut world = World::every(MINUTE, 1, |_, _| Behavior::Healthy);
    // A probe uses `A`, so `B` is checked. The next probe uses `B`, and brings that check.
    world.addresses = Box::new(|_, seen| {
        let uses_b = seen.began / MINUTE % 2 == 1;
        let check = Attempt {
            address: B,
            kind: AttemptKind::Handshake,
            error: None,
            began: seen.began,
        };
        AddressReport {
            address: Some(if uses_b { B } else { A }),
            attempts: Vec::from_iter(uses_b.then_some(check)),
            dns: None,
        }
    });

    world.run(5 * MINUTE);
    assert_eq!(crate::addresses(&world.evaluator).len(), 2);
}
