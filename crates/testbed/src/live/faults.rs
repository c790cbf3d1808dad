//! The faults of `live` and their expected results. Any other verdict change is a failure.

use std::time::Duration;

use crate::demo::step::{Expected, Injection, Phase, RECOVERY_TIMEOUT, Step, Verdict};
use crate::mesh::uplink::Impairment;
use crate::proxy::Fault;
use crate::server::script::Script;
use crate::world::layout::{APART, Agent, NEXT_BUILD, UPSTREAM};

/// Maximum time until a verdict appears.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a result must last before the repair, so that a late wrong verdict is detected.
const HOLD_TIME: Duration = Duration::from_secs(10);
/// The hold time for a fault that must not change any verdict.
const QUIET_HOLD_TIME: Duration = Duration::from_secs(45);
/// How long the coordinator is suspended.
const STALL_TIME: Duration = Duration::from_secs(30);
/// The coordinator remembers intermittent failures for five minutes, which delays recovery.
const INTERMITTENT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(360);
/// Maximum time until a slow or lossy path is reported, and until the verdict clears.
const PATH_TIMEOUT: Duration = Duration::from_secs(480);
/// Time for every agent of a new mesh to measure its normal round trip.
const BASELINE_TIME: Duration = Duration::from_secs(20);

/// The names of the faults, in order.
pub const NAMES: [&str; 11] = [
    "region", "peering", "egress", "uplink", "target", "edges", "replica", "build", "stall",
    "delay", "loss",
];

/// Returns all faults in order.
pub(crate) fn all() -> Vec<Step> {
    vec![
        region(),
        peering(),
        egress(),
        uplink(),
        target(),
        edges(),
        replica(),
        build(),
        stall(),
        delay(),
        loss(),
    ]
}

/// Returns `true` for the faults that take minutes to detect. They affect different agents and
/// targets, and run at the same time.
pub(super) fn is_long(step: &Step) -> bool {
    let mut injections = step.phases.iter().flat_map(|phase| &phase.injections);
    injections.any(|injection| matches!(injection, Injection::Impair(..)))
}

fn region() -> Step {
    let cut = |agent: &Agent| Injection::Path(agent.path("docs"), Fault::Blackhole);
    step(
        "region",
        "Agents in the region eu cannot reach the server docs",
        agents(|agent| agent.region == "eu").map(cut).collect(),
        verdict("docs", "regional", "region:eu"),
    )
}

fn peering() -> Step {
    let cut = |agent: &Agent| Injection::Path(agent.path("tickets"), Fault::Refuse);
    step(
        "peering",
        "Agents at the provider gamma cannot reach the server tickets",
        agents(|agent| agent.provider == "gamma").map(cut).collect(),
        verdict("tickets", "regional", "provider:gamma"),
    )
}

fn egress() -> Step {
    let delta: Vec<&str> = agents(|agent| agent.provider == "delta")
        .map(|agent| agent.name)
        .collect();
    let mut step = step(
        "egress",
        "Agents at the provider delta lose all connectivity",
        delta
            .iter()
            .map(|agent| Injection::LinkDown(agent))
            .collect(),
        Expected::Fault {
            agents: delta,
            fault: "silent",
        },
    );
    // An agent must reconnect and then pass two self-tests, which can be a minute apart.
    step.recovery_timeout = Duration::from_secs(180);
    step
}

fn uplink() -> Step {
    let agent = "ap-gamma";
    step(
        "uplink",
        "The uplink of ap-gamma loses packets",
        vec![Injection::Loss(agent, 50)],
        Expected::Fault {
            agents: vec![agent],
            fault: "self_test",
        },
    )
}

fn target() -> Step {
    let outage = Verdict {
        pages: true,
        ..expect("docs", "outage", "protocol")
    };
    step(
        "target",
        "The server docs goes down",
        vec![Injection::Down("docs")],
        Expected::Verdicts(vec![outage]),
    )
}

/// Without a header from a known CDN, the coordinator identifies an edge by its address.
fn edges() -> Step {
    let broken = |edge| {
        let script = Script {
            status: Some(503),
            ..Script::default()
        };
        Injection::Script(edge, Box::new(script))
    };
    let partial = Verdict {
        intermediate: &["partial"],
        ..expect("mirror", "partial", "edge:10.78.0.14 + edge:10.78.0.94")
    };
    step(
        "edges",
        "Two of the four edges of mirror fail",
        vec![broken("mirror-1"), broken("mirror-3")],
        Expected::Verdicts(vec![partial]),
    )
}

fn replica() -> Step {
    let script = Script {
        failing_tools: [UPSTREAM.to_owned()].into(),
        ..Script::default()
    };
    let partial = Verdict {
        intermediate: &["degraded"],
        ..expect("pool", "partial", "instance:pool-2")
    };
    Step {
        recovery_timeout: INTERMITTENT_RECOVERY_TIMEOUT,
        ..step(
            "replica",
            "Tool calls fail on one of the three replicas of pool",
            vec![Injection::Script("pool-2", Box::new(script))],
            Expected::Verdicts(vec![partial]),
        )
    }
}

/// Simulates a bad rollout: agents with the new build reach their canaries but no target.
fn build() -> Step {
    let next = agents(|agent| agent.program() == NEXT_BUILD);
    let paths = next.flat_map(|agent| {
        let paths = APART.targets.iter();
        paths.map(|target| Injection::Path(agent.path(target.name), Fault::Reset))
    });
    let scope = concat!("version:", env!("CARGO_PKG_VERSION"), "+next");
    let regional = APART.targets.iter().map(|target| Verdict {
        intermediate: &["regional"],
        ..expect(target.name, "regional", scope)
    });
    step(
        "build",
        "The new build, which half of the agents run, fails on all targets",
        paths.collect(),
        Expected::Verdicts(regional.collect()),
    )
}

fn stall() -> Step {
    let mut step = step(
        "stall",
        "The coordinator is suspended for 30 seconds",
        vec![Injection::Stall(STALL_TIME)],
        Expected::Verdicts(Vec::new()),
    );
    step.phases[0].hold_time = QUIET_HOLD_TIME;
    step
}

fn delay() -> Step {
    let slow = |agent: &Agent| Injection::Impair(agent.name, "search", Impairment::Delay);
    path_step(
        "delay",
        "The round trip from the region eu to the server search gains 250 ms",
        agents(|agent| agent.region == "eu").map(slow).collect(),
        Verdict {
            intermediate: &["degraded"],
            reason: Some("latency"),
            ..expect("search", "degraded", "region:eu")
        },
    )
}

/// Some probes time out, so short `regional` verdicts may precede the expected one.
fn loss() -> Step {
    let lose = |agent: &Agent| Injection::Impair(agent.name, "docs", Impairment::Loss(25));
    path_step(
        "loss",
        "The provider zeta loses 25% of its packets to the server docs",
        agents(|agent| agent.provider == "zeta").map(lose).collect(),
        Verdict {
            intermediate: &["degraded", "regional", "up"],
            reason: Some("loss"),
            ..expect("docs", "degraded", "provider:zeta")
        },
    )
}

/// Builds a step that waits for normal probes and then impairs paths. The verdict has no hold time,
/// because a short `regional` verdict may interrupt it.
fn path_step(
    name: &'static str,
    title: &'static str,
    injections: Vec<Injection>,
    expected: Verdict,
) -> Step {
    let mut step = step(name, title, Vec::new(), Expected::Verdicts(Vec::new()));
    step.phases[0].hold_time = BASELINE_TIME;
    step.phases.push(Phase {
        injections,
        expected: Expected::Verdicts(vec![expected]),
        timeout: PATH_TIMEOUT,
        hold_time: Duration::ZERO,
    });
    step.recovery_timeout = PATH_TIMEOUT;
    step
}

fn step(
    name: &'static str,
    title: &'static str,
    injections: Vec<Injection>,
    expected: Expected,
) -> Step {
    Step {
        name,
        title,
        phases: vec![Phase {
            injections,
            expected,
            timeout: VERDICT_TIMEOUT,
            hold_time: HOLD_TIME,
        }],
        prints_explanation: false,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn verdict(monitor: &'static str, verdict: &'static str, scope: &'static str) -> Expected {
    Expected::Verdicts(vec![expect(monitor, verdict, scope)])
}

const fn expect(monitor: &'static str, verdict: &'static str, scope: &'static str) -> Verdict {
    Verdict {
        monitor,
        verdict,
        scope,
        intermediate: &[],
        pages: false,
        reason: None,
    }
}

fn agents(filter: impl Fn(&Agent) -> bool) -> impl Iterator<Item = &'static Agent> {
    APART.agents.iter().filter(move |agent| filter(agent))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::world::layout::Host;

    #[test]
    fn fault_names_match_and_only_outages_page() {
        let steps = all();
        let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
        assert_eq!(names, NAMES);
        let verdicts = steps.iter().flat_map(Step::verdicts);
        for verdict in verdicts {
            assert_eq!(verdict.pages, verdict.verdict == "outage", "{verdict:?}");
        }
    }

    #[test]
    fn concurrent_faults_affect_different_monitors() {
        let steps: Vec<Step> = all().into_iter().filter(is_long).collect();
        let verdicts = steps.iter().flat_map(Step::verdicts);
        let monitors: BTreeSet<&str> = verdicts.map(|verdict| verdict.monitor).collect();
        assert_eq!((steps.len(), monitors.len()), (2, 2));
    }

    #[test]
    fn failing_edges_are_identified_by_address() {
        let mirror = APART.targets.iter().find(|target| target.name == "mirror");
        let host = Host::Target(mirror.unwrap());
        let broken = [host.real(0, 1), host.real(2, 1)];
        let uses_broken_edge = |agent: &&Agent| broken.contains(&host.behind(agent, 1)[0]);
        let edges_seen: BTreeSet<String> = APART
            .agents
            .iter()
            .filter(uses_broken_edge)
            .map(|agent| format!("edge:{}", host.seen_by(agent)))
            .collect();
        let scope = edges().verdicts()[0].scope;
        assert_eq!(edges_seen, scope.split(" + ").map(str::to_owned).collect());
    }

    #[test]
    fn half_of_the_agents_run_the_new_build_and_share_no_region_or_provider() {
        let next: Vec<&Agent> = agents(|agent| agent.program() == NEXT_BUILD).collect();
        assert_eq!(next.len() * 2, APART.agents.len());
        for (at, agent) in next.iter().enumerate() {
            let mut others = next[..at].iter();
            let is_alike =
                |other: &&Agent| other.region == agent.region || other.provider == agent.provider;
            assert!(!others.any(is_alike), "{}", agent.name);
        }
    }
}
