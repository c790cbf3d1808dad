//! The simulated deploys, and what the gate must achieve on each.

use std::fmt;

/// What a deploy does to the server, or what else is wrong while the gate runs.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    /// One agent fails half of its probes, although its self-test passes.
    SickAgent,
    /// The network of one region drops half of the connections and doubles the latency.
    RegionalNetwork,
    /// The server fails this share of the probes.
    Errors(f64),
    /// The server fails this share of the probes from one region.
    RegionalErrors(f64),
    /// Every probe takes this many times as long.
    Slower(f64),
    /// The slowest tenth of the probes takes twice as long.
    SlowTail,
    /// Before and after the deploy, a tenth of the probes has a Pareto-distributed delay.
    HeavyTail,
    /// The latency starts at four times its normal value, and reaches that after this many seconds.
    ColdStart(f64),
    /// Three replicas restart a minute apart. Each fails its third of the probes for 5 s.
    RollingRestart,
    /// Only three agents probe, each in its own region.
    ThreeAgents,
    /// Only one agent probes, so the evidence is weak.
    OneAgent,
    /// Only three agents probe, all from one region and provider, so the evidence is weak.
    OneCluster,
}

/// The required result. Shares are in percent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target {
    None,
    Passes {
        max_rollback: f64,
        min_promoted: f64,
    },
    RollsBack {
        min: f64,
        seconds: u64,
    },
    Blocks {
        max_promoted: f64,
    },
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Passes {
                max_rollback,
                min_promoted: 0.0,
            } => write!(f, "≤ {max_rollback}% rolled back"),
            Self::Passes {
                max_rollback,
                min_promoted,
            } => {
                write!(
                    f,
                    "≤ {max_rollback}% rolled back, ≥ {min_promoted}% promoted"
                )
            }
            Self::RollsBack { min, seconds } => write!(f, "≥ {min}% rolled back, {seconds} s"),
            Self::Blocks { max_promoted } => write!(f, "≤ {max_promoted}% promoted"),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) faults: &'static [Fault],
    pub(crate) target: Target,
}

const fn row(name: &'static str, faults: &'static [Fault], target: Target) -> Scenario {
    Scenario {
        name,
        faults,
        target,
    }
}

const fn passes(max_rollback: f64, min_promoted: f64) -> Target {
    Target::Passes {
        max_rollback,
        min_promoted,
    }
}

const fn rolls_back(min: f64, seconds: u64) -> Target {
    Target::RollsBack { min, seconds }
}

const fn blocks(max_promoted: f64) -> Target {
    Target::Blocks { max_promoted }
}

#[rustfmt::skip]
pub(crate) const SCENARIOS: &[Scenario] = &[
    row("Good deploy", &[], passes(0.1, 99.0)),
    row("Good, one sick agent", &[Fault::SickAgent], passes(0.2, 99.0)),
    row("Good, regional network fault", &[Fault::RegionalNetwork], passes(0.5, 0.0)),
    row("10% errors", &[Fault::Errors(0.1)], rolls_back(99.0, 150)),
    row("p95 doubled", &[Fault::Slower(2.0)], rolls_back(99.0, 100)),
    row("p95 doubled, tail only", &[Fault::SlowTail], blocks(8.0)),
    row("One region, 30% errors", &[Fault::RegionalErrors(0.3)], rolls_back(98.0, 220)),
    row("One region, 10% errors", &[Fault::RegionalErrors(0.1)], blocks(16.0)),
    row("Good, heavy-tailed latency", &[Fault::HeavyTail], Target::None),
    row("Heavy-tailed latency doubled", &[Fault::HeavyTail, Fault::Slower(2.0)], Target::None),
    row("Good, cold start of 30 s", &[Fault::ColdStart(30.0)], Target::None),
    row("Good, cold start of 60 s", &[Fault::ColdStart(60.0)], Target::None),
    row("Good, cold start of 120 s", &[Fault::ColdStart(120.0)], Target::None),
    row("Good, rolling restart", &[Fault::RollingRestart], Target::None),
    row("3% errors", &[Fault::Errors(0.03)], Target::None),
    row("Latency 20% higher", &[Fault::Slower(1.2)], Target::None),
    row("Three agents, good", &[Fault::ThreeAgents], Target::None),
    row("Three agents, one sick", &[Fault::ThreeAgents, Fault::SickAgent], Target::None),
    row("Three agents, 10% errors", &[Fault::ThreeAgents, Fault::Errors(0.1)], Target::None),
    row("One agent, good", &[Fault::OneAgent], passes(1.0, 85.0)),
    row("One agent, sick", &[Fault::OneAgent, Fault::SickAgent], Target::None),
    row("One agent, 10% errors", &[Fault::OneAgent, Fault::Errors(0.1)], blocks(1.0)),
    row("One agent, all probes fail", &[Fault::OneAgent, Fault::Errors(1.0)], rolls_back(99.0, 100)),
    row("One agent, p95 doubled", &[Fault::OneAgent, Fault::Slower(2.0)], blocks(1.0)),
    row("One cluster, good", &[Fault::OneCluster], passes(1.0, 85.0)),
    row("One cluster, one sick agent", &[Fault::OneCluster, Fault::SickAgent], Target::None),
    row("One cluster, 10% errors", &[Fault::OneCluster, Fault::Errors(0.1)], blocks(1.0)),
];
