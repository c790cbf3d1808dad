//! Tests of edges, maintenance, flapping, early suspicion and refused credentials.

use super::*;

#[test]
fn failures_on_one_edge_are_partial() {
    let mut world = World::new(8, broken(&[0, 4], Behavior::Denied));
    world.edge = |agent| {
        Some(
            if matches!(agent, 0 | 4) {
                "edge-1"
            } else {
                "edge-2"
            }
            .to_owned(),
        )
    };
    world.plan = Box::new(|agent, now| {
        let is_broken = now >= 60 * SECOND && matches!(agent, 0 | 4);
        if is_broken {
            Behavior::ToolFails
        } else {
            Behavior::Healthy
        }
    });
    world.run(120 * SECOND);
    let scope = Some("edge:edge-1");
    assert_eq!(world.verdicts().last(), Some(&(Verdict::Partial, scope)));
}

#[test]
fn maintenance_suppresses_pages_and_ends() {
    let mut world = World::new(8, broken(ALL, Behavior::Refused));
    world.run(50 * SECOND);
    world.evaluator.handle_maintenance(true, world.now);
    world.run(200 * SECOND);
    world.evaluator.handle_maintenance(false, world.now);
    world.run(300 * SECOND);
    let verdicts = world.verdicts();
    assert_eq!(verdicts, [UP, (Verdict::Maintenance, None), UP]);
    assert_eq!(world.pages(), 0);
}

/// The target is down for six seconds every two minutes. This is reported with its period and does
/// not page.
#[test]
fn recurring_short_failures_are_flapping() {
    let mut world = World::new(8, |_, now| {
        let is_down = now >= 60 * SECOND && now % (120 * SECOND) < 6 * SECOND;
        if is_down {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    world.run(500 * SECOND);
    assert_eq!(world.pages(), 0);
    assert!(world.evaluator.flaps().count() >= 3);
    let last = world.log.last().unwrap();
    assert_eq!(
        (last.verdict, last.reason.as_deref()),
        (Verdict::Degraded, Some("flapping"))
    );
    assert_eq!(last.flags, [Flag::Flapping]);
    let period = last.evidence.rhythm_ms.unwrap();
    assert!(period.abs_diff(120 * SECOND) <= 10 * SECOND, "{period}");
    world.plan = Box::new(|_, _| Behavior::Healthy);
    world.run(2000 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}

/// A hanging probe triggers confirmations before it times out, but is not a vote.
#[test]
fn slow_probe_raises_suspicion_without_changing_the_verdict() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.run(60 * SECOND);
    let now = world.now;
    world
        .evaluator
        .handle_slow("agent-0", now - 3 * SECOND, &world.mesh, now);
    let suspicion = world.evaluator.suspicion().expect("there is a suspicion");
    assert_eq!((suspicion.since, suspicion.failing), (now - 3 * SECOND, 1));
    assert!(world.evaluator.poll_ask().is_some());
    world.run(now + 30 * SECOND);
    assert_eq!(world.evaluator.suspicion(), None);
    assert_eq!(world.verdicts(), [UP]);
}

/// An agent with an unattested failure at another hosting provider triggers no confirmations.
#[test]
fn pending_failure_elsewhere_suppresses_suspicion() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.run(60 * SECOND);
    let now = world.now;
    world.mesh.handle_failure("agent-0", "elsewhere", now);
    world
        .evaluator
        .handle_slow("agent-0", now - 3 * SECOND, &world.mesh, now);
    assert_eq!(world.evaluator.suspicion(), None);
    let good = SelfTest {
        asked: 31,
        answered: 31,
        ..SelfTest::default()
    };
    world.mesh.attest("agent-0", &good, now + 500);
    world
        .evaluator
        .handle_slow("agent-0", now - 3 * SECOND, &world.mesh, now + 600);
    assert!(world.evaluator.suspicion().is_some());
}

/// The flag is set only if the monitor has a credential.
#[test]
fn flags_a_refused_credential_that_used_to_work() {
    for (has_credential, is_flagged) in [(true, true), (false, false)] {
        let mut world = World::new(8, broken(ALL, Behavior::Denied));
        world.evaluator.policy.holds_credential = has_credential;
        world.run(100 * SECOND);
        let last = world.log.last().unwrap();
        assert_eq!(last.verdict, Verdict::AuthWalled);
        assert_eq!(last.flags.contains(&Flag::CredentialRefused), is_flagged);
        let words = "credential used to work but is now rejected for 4 independent agents";
        assert_eq!(last.why.contains(words), is_flagged, "{}", last.why);
    }
}

#[test]
fn a_barrier_must_stop_every_probe() {
    for (reason, status, rule) in [
        (Reason::DnsBlockedAddr, 0, "2e"),
        (Reason::RateLimited, 429, "4b"),
    ] {
        for stopped in [2, 3] {
            let mut world = World::new(3, |_, _| Behavior::Healthy);
            world.run(60 * SECOND);
            for seq in 0..15 {
                let (agent, now) = (format!("agent-{}", seq % 3), (61 + 3 * seq) * SECOND);
                let outcome = if seq % 3 < stopped {
                    failed(Step::Initialize, reason)
                } else {
                    Outcome::Ok
                };
                let seen = ProbeResult {
                    began: now,
                    seq,
                    outcome,
                    http_status: (status != 0).then_some(status),
                    ..ProbeResult::default()
                };
                let (evaluator, mesh) = (&mut world.evaluator, &world.mesh);
                evaluator.handle_outcome(&agent, &seen, mesh, now);
                evaluator.handle_attestation(&agent, seq, Attested::Full, mesh, now);
            }
            assert_eq!(
                world.evaluator.current.evidence.rule == rule,
                stopped == 3,
                "{reason} {stopped}"
            );
        }
    }
}
