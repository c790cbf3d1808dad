//! Targets with several addresses.

mod lasting;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::findings::{FAULT, MINUTE, appearances, findings};
use super::long_running::noise;
use super::*;
use crate::Symptom::{self, BadAddress, Ipv4Broken, Ipv6Broken, NoIpv4, PrivateAddress};
use crate::{Attempt, AttemptKind, DnsFacts, require_public_ipv4};

const fn v4(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, last))
}
const A: IpAddr = v4(1);
const B: IpAddr = v4(2);
const SIX: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1));
const PUBLIC: DnsFacts = DnsFacts {
    has_public_ipv4: true,
    has_public_ipv6: true,
    private_address: None,
};

/// Probes use the first address of `answer`. Agents check the others every two minutes, every 30 s after a
/// failed check, and with each confirmation.
fn fleet(
    agents: usize,
    answer: impl Fn(usize, Ms) -> Vec<IpAddr> + Copy + 'static,
    fails: impl Fn(usize, IpAddr, Ms) -> bool + Copy + 'static,
) -> World {
    let fails = move |agent, address, now| FAULT.contains(&now) && fails(agent, address, now);
    let mut world = World::every(30 * SECOND, agents, move |agent, now| {
        if fails(agent, answer(agent, now)[0], now) {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    let mut due = [0; 8];
    world.addresses = Box::new(move |agent, seen| {
        let (all, began) = (answer(agent, seen.began), seen.began);
        let mut attempts = Vec::new();
        if began >= due[agent] || seen.confirms.is_some() {
            attempts.extend(all[1..].iter().map(|&address| Attempt {
                address,
                kind: AttemptKind::Handshake,
                error: fails(agent, address, began).then_some(Reason::TcpRefused),
                began,
            }));
            due[agent] = began
                + if attempts.iter().any(|it| it.error.is_some()) {
                    30 * SECOND
                } else {
                    2 * MINUTE
                };
        }
        AddressReport {
            address: Some(all[0]),
            attempts,
            dns: Some(PUBLIC),
        }
    });
    world
}

fn symptoms(world: &mut World, end: Ms) -> Vec<Symptom> {
    appearances(world, end).into_iter().map(|it| it.0).collect()
}

/// Asserts that one finding appears within 4 minutes, survives a restart, and ends with the fault.
#[track_caller]
fn assert_named(world: &mut World, symptom: Symptom, addresses: &[IpAddr]) {
    assert_eq!(symptoms(world, FAULT.start + 4 * MINUTE), [symptom]);
    assert_eq!(symptoms(world, 20 * MINUTE), []);
    restart::restart_from_baselines(world);
    assert_eq!(symptoms(world, FAULT.end), []);
    assert_eq!(findings(world)[0].addresses, addresses);
    assert_eq!(symptoms(world, FAULT.end + 5 * MINUTE), []);
    assert_eq!((findings(world), world.pages()), (vec![], 0));
    world.run(FAULT.end + 15 * MINUTE);
    assert_eq!(world.verdicts().last(), Some(&UP));
}

#[test]
fn turning_address_checks_off_ends_their_finding_as_an_edit() {
    let mut world = fleet(3, |_, _| vec![A, SIX], |_, address, _| address == SIX);
    assert_eq!(symptoms(&mut world, FAULT.start + 4 * MINUTE), [Ipv6Broken]);

    world.addresses = fleet(3, |_, _| vec![A], |_, _, _| false).addresses;
    crate::stop_address_checks(&mut world.evaluator);
    assert_eq!(findings(&world), []);

    assert_eq!(symptoms(&mut world, FAULT.end), []);
    let list = crate::finding_list(&world.evaluator).unwrap();
    assert_eq!(list.edited, [Ipv6Broken]);
}

#[test]
fn an_unused_address_or_family_is_named_while_the_verdict_stays_up() {
    for agents in [1, 3, 8] {
        for (answer, dead, symptom) in [
            ([B, A, SIX], &[A][..], BadAddress),
            ([SIX, A, B], &[A], BadAddress),
            ([SIX, A, B], &[A, B], Ipv4Broken),
            ([A, B, SIX], &[SIX], Ipv6Broken),
        ] {
            let mut world = fleet(
                agents,
                move |_, _| answer.into(),
                move |_, address, _| dead.contains(&address),
            );
            assert_named(&mut world, symptom, dead);
            assert_eq!(world.verdicts(), [UP]);
        }
    }
}

#[test]
fn failed_probes_blame_their_address_and_no_region() {
    let cached: fn(usize, Ms) -> Vec<IpAddr> = |agent, now| {
        if (agent as Ms + now / 300_000).is_multiple_of(3) {
            vec![A, B]
        } else {
            vec![B, A]
        }
    };
    let shuffled = |_, now| {
        if noise(now, 3, 100) < 35 {
            vec![A, B]
        } else {
            vec![B, A]
        }
    };
    let mixed = |agent, _| if agent < 2 { vec![A] } else { vec![SIX, A] };
    for (answer, symptom) in [
        (cached, BadAddress),
        (shuffled, BadAddress),
        (mixed, Ipv4Broken),
    ] {
        let mut world = fleet(6, answer, |_, address, _| address == A);
        assert_named(&mut world, symptom, &[A]);
        let (verdicts, named) = (world.verdicts(), (Verdict::Partial, Some("edge:192.0.2.1")));
        assert!(
            verdicts.contains(&named) && verdicts.iter().all(|it| [UP, named].contains(it)),
            "{verdicts:?}"
        );
    }
}

#[test]
fn a_bad_address_hides_neither_a_cut_region_nor_an_outage() {
    for (cut, verdict) in [(2, Verdict::Regional), (8, Verdict::Outage)] {
        let mut world = fleet(
            8,
            |_, _| vec![B, A],
            move |agent, address, now| address == A || agent < cut && now > 20 * MINUTE,
        );
        assert_eq!(
            symptoms(&mut world, 21 * MINUTE + 10 * SECOND),
            [BadAddress]
        );
        assert_eq!(
            (world.evaluator.standing().verdict, findings(&world).len()),
            (verdict, 1)
        );
    }
}

#[test]
fn faults_that_are_not_one_address_name_none() {
    type Fails = fn(usize, IpAddr, Ms) -> bool;
    let cases: [(&str, Fails); 6] = [
        ("one agent's broken IPv6", |agent, address, _| {
            agent == 0 && address == SIX
        }),
        ("restarts within a minute", |_, address, now| {
            address == B && now % (5 * MINUTE) < 55 * SECOND
        }),
        ("a cut region", |agent, _, _| agent < 2),
        ("an outage", |_, _, _| true),
        (
            "an outage whose addresses return one by one",
            |_, address, now| now < 20 * MINUTE + Ms::from(address == B) * 40 * SECOND,
        ),
        ("random failures", |_, address, now| {
            noise(
                now,
                usize::from(address == A) + 2 * usize::from(address == B),
                100,
            ) < 25
        }),
    ];
    for (case, fails) in cases {
        let mut world = fleet(6, |_, _| vec![A, B, SIX], fails);
        assert!(
            !symptoms(&mut world, 45 * MINUTE)
                .iter()
                .any(|it| it.is_about_addresses()),
            "{case}"
        );
        assert!(
            world.log.iter().all(|it| it.evidence.rule != "4c"),
            "{case}: {:?}",
            world.verdicts()
        );
    }
}

#[test]
fn changing_addresses_and_missing_ipv6_stay_silent_and_bounded() {
    let answer = |agent, now| {
        [
            v4((now / MINUTE) as u8),
            v4(100 + (now / MINUTE) as u8),
            SIX,
        ][..2 + agent % 2]
            .to_vec()
    };
    let mut world = fleet(6, answer, |_, _, _| false);
    assert_eq!(symptoms(&mut world, 45 * MINUTE), []);
    assert_eq!(world.verdicts(), [UP]);
    assert_eq!(crate::addresses(&world.evaluator).len(), 8);
}

#[test]
fn a_finding_ends_ten_minutes_after_its_address_has_left_dns() {
    let mut world = fleet(
        3,
        |_, now| {
            if now < 15 * MINUTE {
                vec![B, A]
            } else {
                vec![B]
            }
        },
        |_, address, _| address == A,
    );
    for (minute, open) in [(24, 1), (26, 0)] {
        world.run(minute * MINUTE);
        assert_eq!(findings(&world).len(), open);
    }
}

#[test]
fn broken_ipv4_is_critical_only_if_it_is_required_and_has_worked() {
    for (is_required, has_worked) in [(true, true), (true, false), (false, true)] {
        let mut world = fleet(
            6,
            move |_, now| {
                if has_worked || now >= FAULT.start {
                    vec![SIX, A]
                } else {
                    vec![SIX]
                }
            },
            |_, address, _| address == A,
        );
        require_public_ipv4(&mut world.evaluator, is_required);
        world.run(FAULT.start + 4 * MINUTE);
        assert_eq!(findings(&world)[0].is_critical, is_required && has_worked);
    }
}

#[test]
fn claude_needs_public_ipv4_and_no_private_address_unless_all_are_private() {
    let private = Some([10, 0, 0, 1].into());
    for (has_public_ipv4, has_public_ipv6, private_address, agents, expected) in [
        (false, true, None, 6, &[NoIpv4][..]),
        (true, false, private, 6, &[PrivateAddress]),
        (false, false, private, 6, &[]),
        (true, false, private, 1, &[]),
    ] {
        let mut world = World::every(30 * SECOND, 6, |_, _| Behavior::Healthy);
        let facts = DnsFacts {
            has_public_ipv4,
            has_public_ipv6,
            private_address,
        };
        world.addresses = Box::new(move |agent, seen| AddressReport {
            dns: Some(if agent < agents && FAULT.contains(&seen.began) {
                facts
            } else {
                PUBLIC
            }),
            ..AddressReport::default()
        });
        require_public_ipv4(&mut world.evaluator, true);
        assert_eq!(symptoms(&mut world, FAULT.end + 3 * MINUTE), expected);
        assert_eq!(findings(&world), []);
    }
}

#[test]
fn any_name_warns_when_it_loses_ipv4_that_has_worked() {
    let private = |address| DnsFacts {
        has_public_ipv4: false,
        has_public_ipv6: false,
        private_address: Some(address),
    };
    let only_ipv6 = DnsFacts {
        has_public_ipv4: false,
        ..PUBLIC
    };
    let only_ipv4 = DnsFacts {
        has_public_ipv6: false,
        ..PUBLIC
    };
    for (address, usual, changed, agents, expected) in [
        (A, PUBLIC, only_ipv6, 6, &[NoIpv4][..]),
        (A, private(A), private(SIX), 6, &[NoIpv4]),
        (A, PUBLIC, only_ipv6, 1, &[]),
        (A, PUBLIC, only_ipv4, 6, &[]),
        (SIX, only_ipv6, only_ipv6, 6, &[]),
    ] {
        let mut world = World::every(30 * SECOND, 6, |_, _| Behavior::Healthy);
        world.addresses = Box::new(move |agent, seen| {
            let is_changed = agent < agents && FAULT.contains(&seen.began);
            AddressReport {
                address: Some(if is_changed { SIX } else { address }),
                dns: Some(if is_changed { changed } else { usual }),
                ..AddressReport::default()
            }
        });
        assert_eq!(symptoms(&mut world, FAULT.start + 3 * MINUTE), expected);
        restart::restart_from_baselines(&mut world);
        assert_eq!(symptoms(&mut world, FAULT.end), []);
        assert_eq!(findings(&world).len(), expected.len());

        assert_eq!(symptoms(&mut world, FAULT.end + 3 * MINUTE), []);
        assert_eq!((findings(&world), world.pages()), (vec![], 0));
        assert!(!world.evaluator.results.dns.matter());
    }
}

#[test]
fn a_move_to_a_dead_address_leaves_no_finding_after_its_rollback() {
    let answer = |_, now| {
        if (FAULT.start..13 * MINUTE).contains(&now) {
            vec![B]
        } else {
            vec![A, SIX]
        }
    };
    let mut world = fleet(6, answer, |_, address, _| address == B);
    assert_eq!(symptoms(&mut world, FAULT.end), []);
    assert_eq!(world.pages(), 1);
}

#[test]
fn many_ipv6_addresses_do_not_make_one_bad_address_a_broken_family() {
    let answer = |_, now: Ms| {
        vec![
            Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 1, (now / SECOND) as u16).into(),
            A,
            B,
        ]
    };
    let mut world = fleet(8, answer, |_, address, _| address == A);
    assert_eq!(symptoms(&mut world, FAULT.end), [BadAddress]);
}
