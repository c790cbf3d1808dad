//! The definitions of the demo's steps.

use std::time::Duration;

use super::{Expected, Injection, Phase, RECOVERY_TIMEOUT, Step, StepName, Verdict};
use crate::proxy::Fault;
use crate::server::script::Script;
use crate::world::layout::{AGENTS, Agent, LINK, LOCAL, UPSTREAM};

/// Maximum time until a verdict appears.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(90);
/// Maximum time until an agent that stopped reporting is marked as `silent`.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(75);
/// Slightly more than two probe intervals.
const HOLD_TIME: Duration = Duration::from_secs(22);

/// Returns the steps that test verdicts, in order.
pub(crate) fn all(link_silence: bool) -> Vec<Step> {
    vec![
        region(),
        provider(),
        egress(link_silence),
        agent(),
        key(),
        server(),
    ]
}

fn region() -> Step {
    let cut = |agent: &Agent| Injection::Path(agent.path("docs"), Fault::Blackhole);
    Step {
        name: StepName::Region.word(),
        title: "Agents in the region eu cannot reach the server docs",
        phases: vec![Phase {
            injections: agents(|agent| agent.region == "eu").map(cut).collect(),
            expected: verdict("docs", "regional", "region:eu"),
            timeout: VERDICT_TIMEOUT,
            hold_time: Duration::ZERO,
        }],
        prints_explanation: true,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn provider() -> Step {
    let cut = |agent: &Agent| Injection::Path(agent.path("tickets"), Fault::Refuse);
    Step {
        name: StepName::Provider.word(),
        title: "Agents at the provider gamma cannot reach the server tickets",
        phases: vec![Phase {
            injections: agents(|agent| agent.provider == "gamma").map(cut).collect(),
            expected: verdict("tickets", "regional", "provider:gamma"),
            timeout: VERDICT_TIMEOUT,
            hold_time: Duration::ZERO,
        }],
        prints_explanation: false,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn egress(link_silence: bool) -> Step {
    let delta: Vec<&Agent> = agents(|agent| agent.provider == "delta").collect();
    let names: Vec<&str> = delta.iter().map(|agent| agent.name).collect();
    let cut_all_paths = |agent: &&Agent| {
        let hosts = LOCAL.hosts().map(|host| agent.path(&host.short()));
        let cut = hosts.map(|path| Injection::Path(path, Fault::Blackhole));
        cut.collect::<Vec<_>>()
    };
    let mut phases = vec![Phase {
        injections: delta.iter().flat_map(cut_all_paths).collect(),
        expected: fault(names.clone(), "self_test"),
        timeout: VERDICT_TIMEOUT,
        hold_time: HOLD_TIME,
    }];
    if link_silence {
        let link = |agent: &&Agent| Injection::Path(agent.path(LINK), Fault::Blackhole);
        phases.push(Phase {
            injections: delta.iter().map(link).collect(),
            expected: fault(names, "silent"),
            timeout: VERDICT_TIMEOUT,
            hold_time: Duration::ZERO,
        });
    }
    Step {
        name: StepName::Egress.word(),
        title: "Agents at the provider delta cannot reach any server or canary (self-test host)",
        phases,
        prints_explanation: false,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn agent() -> Step {
    let name = "us-gamma";
    Step {
        name: StepName::Agent.word(),
        title: "The agent us-gamma is killed",
        phases: vec![Phase {
            injections: vec![Injection::Kill(name)],
            expected: fault(vec![name], "silent"),
            timeout: SILENCE_TIMEOUT,
            hold_time: Duration::ZERO,
        }],
        prints_explanation: false,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn key() -> Step {
    let script = Script {
        failing_tools: [UPSTREAM.to_owned()].into(),
        ..Script::default()
    };
    let expected = Verdict {
        monitor: "tickets",
        verdict: "outage",
        scope: "tool upstream",
        intermediate: &[],
        pages: true,
        reason: Some("tool_error"),
    };
    Step {
        name: StepName::Key.word(),
        title: "A tool's upstream API key is revoked; the handshake and tool list still work",
        phases: vec![Phase {
            injections: vec![Injection::Script("tickets", Box::new(script))],
            expected: Expected::Verdicts(vec![expected]),
            timeout: VERDICT_TIMEOUT,
            hold_time: Duration::ZERO,
        }],
        prints_explanation: false,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn server() -> Step {
    let expected = Verdict {
        monitor: "docs",
        verdict: "outage",
        scope: "protocol",
        intermediate: &[],
        pages: true,
        reason: None,
    };
    Step {
        name: StepName::Server.word(),
        title: "The server docs goes down",
        phases: vec![Phase {
            injections: vec![Injection::Down("docs")],
            expected: Expected::Verdicts(vec![expected]),
            timeout: VERDICT_TIMEOUT,
            hold_time: Duration::ZERO,
        }],
        prints_explanation: true,
        recovery_timeout: RECOVERY_TIMEOUT,
    }
}

fn verdict(monitor: &'static str, verdict: &'static str, scope: &'static str) -> Expected {
    Expected::Verdicts(vec![Verdict {
        monitor,
        verdict,
        scope,
        intermediate: &[],
        pages: false,
        reason: None,
    }])
}

const fn fault(agents: Vec<&'static str>, fault: &'static str) -> Expected {
    Expected::Fault { agents, fault }
}

fn agents(filter: impl Fn(&Agent) -> bool) -> impl Iterator<Item = &'static Agent> {
    AGENTS.iter().filter(move |agent| filter(agent))
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn only_outages_page() {
        for step in all(true) {
            let name = StepName::from_str(step.name, false).unwrap();
            assert_eq!(name.word(), step.name);
            for verdict in step.verdicts() {
                assert_eq!(verdict.pages, verdict.verdict == "outage", "{}", step.title);
            }
        }
    }

    #[test]
    fn egress_step_cuts_the_coordinator_link_only_on_request() {
        let cut = |link_silence: bool| -> Vec<usize> {
            let step = egress(link_silence);
            step.phases
                .iter()
                .map(|phase| phase.injections.len())
                .collect()
        };
        assert_eq!(cut(false), [2 * 8]);
        assert_eq!(cut(true), [2 * 8, 2]);
    }
}
