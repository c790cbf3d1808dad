//! A step describes the faults to inject and the expected result. The demo's steps are in `list`,
//! and those of `live` are in `live::faults`.

mod list;

use std::time::Duration;

use clap::ValueEnum;

use crate::mesh::api::format_verdict;
use crate::mesh::delay::DELAY;
use crate::mesh::plan::COORDINATOR;
use crate::mesh::uplink::Impairment;
use crate::proxy::Fault;
use crate::server::script::Script;
use crate::world::layout::LINK;

pub(crate) use list::all;

/// The steps of the demo, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum StepName {
    /// One region cannot reach one server
    Region,
    /// One provider's network cannot reach one server
    Provider,
    /// One provider's agents lose all connectivity; no alert fires
    Egress,
    /// An agent is killed; no verdict changes
    Agent,
    /// The API behind a tool rejects the server's key
    Key,
    /// A server goes down
    Server,
    /// A release makes a server slow; a deploy gate rolls it back
    Deploy,
}

impl StepName {
    /// Returns the name used on the command line.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Region => "region",
            Self::Provider => "provider",
            Self::Egress => "egress",
            Self::Agent => "agent",
            Self::Key => "key",
            Self::Server => "server",
            Self::Deploy => "deploy",
        }
    }
}

/// A sequence of phases. Their faults are all removed after the last phase.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) phases: Vec<Phase>,
    /// Whether to print the verdict's explanation and the commands to query it.
    pub(crate) prints_explanation: bool,
    /// Maximum time for the mesh to recover.
    pub(crate) recovery_timeout: Duration,
}

/// The recovery timeout of most steps.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// Faults to inject together, and their expected result.
#[derive(Debug)]
pub(crate) struct Phase {
    pub(crate) injections: Vec<Injection>,
    pub(crate) expected: Expected,
    /// Maximum time until the expected result appears.
    pub(crate) timeout: Duration,
    /// How long the result must last, so that a late wrong verdict is detected.
    pub(crate) hold_time: Duration,
}

/// A fault to inject.
#[derive(Debug, Clone)]
pub(crate) enum Injection {
    /// Sets a fault on one of an agent's network paths.
    Path(String, Fault),
    /// Changes a server's behaviour.
    Script(&'static str, Box<Script>),
    /// Stops a server.
    Down(&'static str),
    /// Kills an agent's process.
    Kill(&'static str),
    /// Takes down the network interface of an agent in its own namespace.
    LinkDown(&'static str),
    /// Drops this percentage of such an agent's packets in each direction.
    Loss(&'static str, u8),
    /// Delays or drops the packets from such an agent to a target.
    Impair(&'static str, &'static str, Impairment),
    /// Suspends the coordinator for this long. It needs no repair.
    Stall(Duration),
}

/// The expected result of a phase.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Expected {
    /// These verdicts, each for a different monitor. If the list is empty, no verdict may change.
    Verdicts(Vec<Verdict>),
    /// These agents are reported with this fault, and no verdict changes.
    Fault {
        agents: Vec<&'static str>,
        fault: &'static str,
    },
}

/// The expected verdict of one monitor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) monitor: &'static str,
    pub(crate) verdict: &'static str,
    /// Failure domains in any order, separated by ` + `.
    pub(crate) scope: &'static str,
    /// Intermediate verdicts that are allowed while agents detect the fault one by one.
    pub(crate) intermediate: &'static [&'static str],
    /// Whether the verdict must page, exactly once.
    pub(crate) pages: bool,
    /// If set, the reason of a `degraded` verdict, or otherwise of every failing region.
    pub(crate) reason: Option<&'static str>,
}

impl Phase {
    /// Describes the faults, with one line per agent or server.
    pub(crate) fn describe(&self) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        let mut paths: Vec<(&str, Fault, Vec<&str>)> = Vec::new();
        for injection in &self.injections {
            match injection {
                Injection::Path(name, fault) => {
                    let (agent, to) = name.split_once('/').unwrap_or((name, ""));
                    match paths.last_mut() {
                        Some((last, kind, all)) if *last == agent && kind == fault => all.push(to),
                        _ => paths.push((agent, *fault, vec![to])),
                    }
                }
                Injection::Script(server, script) => {
                    let tools = script.failing_tools.iter();
                    let tools = tools.map(|tool| format!("tool {tool} returns errors"));
                    let status = script
                        .status
                        .map(|status| format!("responds with status {status}"));
                    let effects: Vec<String> = tools.chain(status).collect();
                    lines.push(format!("{server}: {}", effects.join(", ")));
                }
                Injection::Down(server) => lines.push(format!("{server}: stopped")),
                Injection::Kill(agent) => lines.push(format!("{agent}: killed")),
                Injection::LinkDown(agent) => {
                    lines.push(format!("{agent}: network interface down"))
                }
                Injection::Loss(agent, percent) => {
                    lines.push(format!("{agent}: {percent}% packet loss in each direction"));
                }
                Injection::Impair(agent, target, Impairment::Delay) => {
                    lines.push(format!("{agent}: {DELAY:?} packet delay to {target}"));
                }
                Injection::Impair(agent, target, Impairment::Loss(percent)) => {
                    lines.push(format!("{agent}: {percent}% packet loss to {target}"));
                }
                Injection::Stall(time) => {
                    lines.push(format!("coordinator: suspended for {} s", time.as_secs()));
                }
            }
        }
        for (agent, fault, to) in paths {
            let fault = match fault {
                Fault::Blackhole => "dropping traffic".to_owned(),
                Fault::Refuse => "refusing connections".to_owned(),
                Fault::Reset => "resetting connections".to_owned(),
                Fault::Delay { ms } => format!("adding {ms} ms to traffic"),
                Fault::Loss { .. } => "losing packets".to_owned(),
                Fault::None => "forwarding traffic".to_owned(),
            };
            let to = to
                .iter()
                .map(|&to| if to == LINK { COORDINATOR } else { to });
            let to: Vec<&str> = to.collect();
            lines.push(format!("{agent}: {fault} to {}", to.join(", ")));
        }
        lines
    }
}

impl Step {
    /// Returns the expected verdicts.
    pub(crate) fn verdicts(&self) -> &[Verdict] {
        let mut phases = self.phases.iter();
        let found = phases.find_map(|phase| match &phase.expected {
            Expected::Verdicts(verdicts) if verdicts.is_empty() => None,
            Expected::Verdicts(verdicts) => Some(verdicts.as_slice()),
            Expected::Fault { .. } => None,
        });
        found.unwrap_or_default()
    }

    /// Describes the expected result for the summary table.
    pub(crate) fn describe_expectation(&self) -> String {
        let mut words = Vec::new();
        for phase in &self.phases {
            match &phase.expected {
                Expected::Verdicts(verdicts) if verdicts.is_empty() => {}
                Expected::Verdicts(verdicts) => {
                    let verdicts = verdicts.iter().map(|verdict| {
                        let page = if verdict.pages { ", one page" } else { "" };
                        let label = format_verdict(verdict.verdict, Some(verdict.scope));
                        format!("{} {label}{page}", verdict.monitor)
                    });
                    return verdicts.collect::<Vec<_>>().join("; ");
                }
                Expected::Fault { agents, fault } if words.is_empty() => {
                    words.push(format!("{} {fault}", agents.join(", ")));
                }
                Expected::Fault { fault, .. } => words.push((*fault).to_owned()),
            }
        }
        if words.is_empty() {
            return "no verdict change".to_owned();
        }
        format!("{}; no verdict change", words.join(", then "))
    }
}
