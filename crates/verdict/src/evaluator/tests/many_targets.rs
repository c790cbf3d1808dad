//! Tests with several targets (shared hosting providers and mesh anomalies), and of stuck rollouts.

use super::*;
use crate::transition::Group;

/// Targets that are probed by the same agents.
struct Targets(Vec<World>);

impl Targets {
    /// Creates one target per entry of `hostings`. `plan` takes the target index, agent index and
    /// time.
    fn new(
        hostings: &[&str],
        plan: impl Fn(usize, usize, Ms) -> Behavior + Copy + 'static,
    ) -> Self {
        let worlds = hostings.iter().enumerate().map(|(target, hosting)| {
            let mut world = World::new(8, move |agent, now| plan(target, agent, now));
            world.name = format!("target-{target}");
            let policy = Policy {
                hosting: (*hosting).to_owned(),
                accept_weak: true,
                ..policy()
            };
            world.evaluator.handle_policy(policy, 0);
            world
        });
        let mut worlds: Vec<World> = worlds.collect();
        for agent in names() {
            let canaries = (0..5).map(|n| format!("reference-{n}")).collect();
            worlds[0].mesh.handle_hello(&agent, canaries, 0);
        }
        Self(worlds)
    }

    /// Runs all targets until `end`, sharing one mesh.
    fn run(&mut self, end: Ms) {
        let mut mesh = std::mem::take(&mut self.0[0].mesh);
        while self.0[0].now < end {
            for world in &mut self.0 {
                std::mem::swap(&mut mesh, &mut world.mesh);
                world.run(world.now + 50);
                std::mem::swap(&mut mesh, &mut world.mesh);
            }
        }
        self.0[0].mesh = mesh;
    }

    fn verdicts(&self, target: usize) -> Vec<(Verdict, Option<&str>)> {
        let log = self.0[target].log.iter();
        log.map(|c| (c.verdict, c.reason.as_deref())).collect()
    }

    fn pages(&self) -> usize {
        self.0.iter().map(World::pages).sum()
    }
}

const FOUR: [&str; 4] = ["x", "x", "y", "y"];

fn down(_: usize, _: usize, now: Ms) -> Behavior {
    if (60 * SECOND..180 * SECOND).contains(&now) {
        Behavior::Refused
    } else {
        Behavior::Healthy
    }
}

/// All targets and the canaries fail at once. Nothing pages, and the anomaly ends without
/// intervention.
#[test]
fn mesh_anomaly_gives_unknown() {
    let up = (Verdict::Up, None);
    let anomaly = (Verdict::Unknown, Some("mesh_anomaly"));
    // Either most canaries fail, or all of them, in which case no agent can vote.
    let dead_canaries: [fn(Ms) -> u64; 2] = [
        |now| {
            if (60_000..180_000).contains(&now) {
                0b1111
            } else {
                0
            }
        },
        |now| {
            if (60_000..180_000).contains(&now) {
                0b11111
            } else {
                0
            }
        },
    ];
    for dead_canaries in dead_canaries {
        let mut targets = Targets::new(&FOUR, down);
        for world in &mut targets.0 {
            world.dead_canaries = dead_canaries;
        }
        targets.run(400 * SECOND);
        assert_eq!(targets.pages(), 0);
        for target in 0..4 {
            assert_eq!(targets.verdicts(target), [up, anomaly, up], "{target}");
        }
        assert_eq!(targets.0[0].mesh.anomaly(), None);
    }
}

/// Failures are not an anomaly if they affect one agent or one hosting provider, or if the canaries
/// respond.
#[test]
fn failures_with_another_explanation_are_not_an_anomaly() {
    let dead_canaries: fn(Ms) -> u64 = |now| if now >= 60_000 { 0b1111 } else { 0 };
    type Case = (
        &'static str,
        fn(usize, usize, Ms) -> Behavior,
        fn(Ms) -> u64,
        usize,
    );
    let table: [Case; 3] = [
        (
            "one agent",
            |_, agent, now| {
                if agent == 0 {
                    down(0, 0, now)
                } else {
                    Behavior::Healthy
                }
            },
            dead_canaries,
            0,
        ),
        (
            "one hosting",
            |target, _, now| {
                if target < 2 {
                    down(0, 0, now)
                } else {
                    Behavior::Healthy
                }
            },
            dead_canaries,
            2,
        ),
        ("the canaries respond", down, |_| 0, 4),
    ];
    for (name, plan, dead_canaries, pages) in table {
        let mut targets = Targets::new(&FOUR, plan);
        for world in &mut targets.0 {
            world.dead_canaries = dead_canaries;
        }
        targets.run(170 * SECOND);
        assert_eq!(targets.0[0].mesh.anomaly(), None, "{name}");
        assert_eq!(targets.pages(), pages, "{name}");
    }
}

/// Each target has its own verdict, and all of them refer to the same group.
#[test]
fn failures_at_one_hosting_provider_form_one_group() {
    let mut targets = Targets::new(&["x", "x", "x", "y", "y", "y"], |target, _, now| {
        if target < 3 {
            down(0, 0, now)
        } else {
            Behavior::Healthy
        }
    });
    targets.run(170 * SECOND);
    let groups: Vec<Option<&Group>> = targets
        .0
        .iter()
        .map(|world| world.log.last().unwrap().evidence.group.as_ref())
        .collect();
    let first = groups[0].expect("the evidence has a group");
    assert_eq!(
        (&first.hosting[..], first.failing, first.targets),
        ("x", 3, 3)
    );
    assert!(first.since >= 60 * SECOND && first.since < 65 * SECOND);
    assert_eq!(
        groups,
        [Some(first), Some(first), Some(first), None, None, None]
    );
    let why = &targets.0[0].log.last().unwrap().why;
    assert!(
        why.ends_with(". 3 of 3 targets at x are failing together"),
        "{why}"
    );

    // A target that is no longer monitored leaves the group.
    let Targets(worlds) = &mut targets;
    let mut mesh = std::mem::take(&mut worlds[0].mesh);
    worlds[2].evaluator.leave("target-2", &mut mesh);
    let group = mesh.group("x").unwrap();
    assert_eq!((group.failing, group.targets), (2, 2));
}

fn version(version: &str) -> Option<ServerInfo> {
    Some(ServerInfo {
        name: "docs".to_owned(),
        version: version.to_owned(),
    })
}

/// Two versions at once are a normal rollout for the first 15 minutes.
#[test]
fn reports_a_stuck_rollout() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.server = |agent, now| match now {
        0..60_000 => version("1.4"),
        // Results omit the version if it has not changed.
        _ if agent == 0 => version("1.5"),
        _ => None,
    };
    world.run(900 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
    world.run(1000 * SECOND);
    let last = world.log.last().unwrap();
    assert_eq!(
        (last.verdict, last.reason.as_deref(), last.scope.as_deref()),
        (
            Verdict::Degraded,
            Some("mixed_rollout"),
            Some("docs 1.4 + docs 1.5")
        )
    );
    assert!(last.why.ends_with(": docs 1.4 + docs 1.5"), "{}", last.why);
    assert_eq!(world.pages(), 0);
    world.server = |_, _| version("1.5");
    world.run(1700 * SECOND);
    assert_eq!(world.verdicts().last(), Some(&UP));
}

#[test]
fn a_stuck_rollout_keeps_its_verdict_and_its_order_across_a_restart() {
    let mut world = World::new(3, |_, _| Behavior::Healthy);
    world.server = |agent, now| {
        let is_updated = agent < 2 && now > 60 * SECOND;
        Some(ServerInfo {
            name: "docs".to_owned(),
            version: if is_updated { "1.10" } else { "1.9" }.to_owned(),
        })
    };
    world.run(1100 * SECOND);

    let panel = world.evaluator.panel().witnesses().to_vec();
    let past = Vec::from_iter(world.log.iter().rev().cloned());
    world.evaluator = Evaluator::new(policy(), world.now);
    world.evaluator.assign(panel, world.now);
    world.evaluator.end_replay(&past, world.now);
    world.run(1400 * SECOND);

    let is_stuck = |change: &Transition| change.reason.as_deref() == Some("mixed_rollout");
    assert!(world.log[1..].iter().all(is_stuck), "{:#?}", world.log);
    let rollout = crate::rollout(&world.evaluator, &world.mesh, world.now).unwrap();
    assert_eq!(
        (rollout.earlier_versions, rollout.version),
        (vec!["1.9".into()], "1.10".into())
    );
}

/// A server that returns a huge name and a new version every time is not reported and uses bounded
/// memory.
#[test]
fn ever_changing_server_version_is_ignored() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.server = |agent, now| {
        Some(ServerInfo {
            name: "\u{202e}".repeat(10_000),
            version: format!("{agent}.{now}"),
        })
    };
    world.run(2000 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
    assert!(format!("{:?}", world.evaluator.results.server_versions).len() < 8 * 250);
}

/// The credential is rejected and renewed three times, which does not affect the target's users.
#[test]
fn repeated_credential_changes_do_not_degrade_the_target() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        60..100 | 160..200 | 260..300 => Behavior::Denied,
        _ => Behavior::Healthy,
    });
    world.run(500 * SECOND);
    let denied = (Verdict::AuthWalled, Some("protocol"));
    assert_eq!(world.verdicts(), [UP, denied, UP, denied, UP, denied, UP]);
}
