//! The table of pairs: each fault of a server beside each distraction.
//!
//! A pair holds if people are told the same as without the distraction. One that cannot hold is a
//! *blind spot*, in which they are told something else.
//! `docs/design/paging-simulation.md` describes the method.

mod blind_spots;
mod distractions;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use crate::history::{Setup, Step, Target};
use crate::hosts::{Breakage, Trouble};
use crate::world::{Account, Act, tell};
pub use blind_spots::blind_spots_table;
use distractions::Distraction;

/// The seconds at which the fault begins and ends, and at which the story ends. The fault outlasts the
/// wait for a page about missing evidence.
const FAULT_START: u64 = 900;
const FAULT_END: u64 = FAULT_START + 480;
const STORY_END: u64 = FAULT_END + 420;
/// The seconds between an agent's probes.
const INTERVAL: u64 = 30;

/// A fault of the first server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Refused,
    Unavailable,
    /// The same 503 without TLS, which a captive portal could forge.
    PlainUnavailable,
    Hang,
    ToolError,
    Lockout,
    Broken(Breakage),
}

impl Fault {
    const ALL: [Self; 11] = [
        Self::Refused,
        Self::Unavailable,
        Self::PlainUnavailable,
        Self::Hang,
        Self::ToolError,
        Self::Lockout,
        Self::Broken(Breakage::NameGone),
        Self::Broken(Breakage::Ipv4Gone),
        Self::Broken(Breakage::CertificateExpired),
        Self::Broken(Breakage::NoEndpoints),
        Self::Broken(Breakage::SiteCutOff),
    ];

    /// Returns whether only the server can have reported the fault.
    const fn is_response(self) -> bool {
        matches!(self, Self::Unavailable | Self::ToolError | Self::Lockout)
    }

    fn acts(self) -> Vec<(u64, Act)> {
        let set = |target| Act::Step(Step::Set(0, target));
        let start = match self {
            Self::Refused => set(Target::Stopped),
            Self::Unavailable | Self::PlainUnavailable => set(Target::Unavailable),
            Self::Hang => set(Target::Hanging),
            Self::ToolError => set(Target::ToolFailing),
            Self::Lockout => set(Target::LockedOut(403)),
            Self::Broken(breakage) => Act::Break(breakage),
        };
        let mut acts = vec![(FAULT_START, start), (FAULT_END, Act::Repair)];
        acts.extend((self == Self::PlainUnavailable).then_some((0, Act::PlainHttp)));
        acts
    }
}

/// When the distraction begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    Always,
    LongBefore,
    JustBefore,
    During,
}

impl Order {
    const fn second(self) -> u64 {
        match self {
            Self::Always => 0,
            Self::LongBefore => FAULT_START - 600,
            Self::JustBefore => FAULT_START - 10,
            Self::During => FAULT_START + 100,
        }
    }
}

/// One story of the table. Without a fault, it shows what the distraction alone does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pair {
    fault: Option<Fault>,
    distraction: Distraction,
    order: Order,
    agents: usize,
    /// How many of the agents the distraction affects.
    affected: usize,
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fault {
            Some(fault) => write!(f, "{fault:?}")?,
            None => write!(f, "Healthy")?,
        }
        let (affected, agents) = (self.affected, self.agents);
        write!(
            f,
            " {:?} {:?} {affected}/{agents}",
            self.distraction, self.order
        )
    }
}

fn setup(monitors: usize, agents: usize) -> Setup {
    Setup {
        monitors,
        agents,
        interval: INTERVAL,
        ..Setup::PLAIN
    }
}

impl Pair {
    /// Returns the whole table.
    #[must_use]
    pub fn all() -> Vec<Self> {
        let faults = Vec::from_iter([None].into_iter().chain(Fault::ALL.map(Some)));
        let fleets =
            (1..=4).flat_map(|agents| (1..=agents).map(move |affected| (affected, agents)));

        let mut pairs = Vec::new();
        for distraction in Distraction::all() {
            let is_about_agents = matches!(distraction, Distraction::Agent(_));
            let fleets = fleets.clone().filter(|&(affected, agents)| {
                affected == agents || is_about_agents && (affected == 1 || affected + 1 == agents)
            });
            for (affected, agents) in fleets {
                for &order in distraction.orders() {
                    pairs.extend(faults.iter().map(|&fault| Self {
                        fault,
                        distraction,
                        order,
                        agents,
                        affected,
                    }));
                }
            }
        }
        pairs
    }

    /// Returns a line for each act, verdict and request of the story.
    #[must_use]
    pub fn trace(&self) -> Vec<String> {
        self.play(true).trace
    }

    fn play(&self, is_traced: bool) -> Account {
        let start = self.order.second();
        let mut acts = self.distraction.acts(self.affected, start, FAULT_START);
        acts.extend(self.fault.into_iter().flat_map(Fault::acts));

        let setup = setup(self.distraction.monitors(), self.agents);
        // The alert of a server that has failed twice stays open for longer.
        let has_relapsed = matches!(self.distraction, Distraction::EarlierOutage(_));
        let end = STORY_END + if has_relapsed { 900 } else { 0 };
        tell(setup, &acts, end, is_traced)
    }

    /// Returns whether some agents have one of these troubles.
    fn has(&self, troubles: &[Trouble]) -> bool {
        matches!(self.distraction, Distraction::Agent(trouble) if troubles.contains(&trouble))
    }

    /// Returns whether the distraction affects every agent.
    const fn is_total(&self) -> bool {
        self.affected == self.agents
    }
}

/// The result of one pair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// People are told the same as without the distraction.
    Holds,
    /// They are told what this row of the blind spots says.
    BlindSpot(usize),
    /// The pair breaks a rule, and nothing says that it may.
    Fails(String),
}

impl Finding {
    /// Returns whether the finding fails the test.
    #[must_use]
    pub const fn is_surprise(&self) -> bool {
        matches!(self, Self::Fails(_))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Holds => write!(f, "holds"),
            Self::BlindSpot(row) => write!(f, "blind spot {}", row + 1),
            Self::Fails(breach) => write!(f, "FAILS: {breach}"),
        }
    }
}

/// Checks pairs, and remembers the stories without a distraction.
#[derive(Debug, Default)]
pub struct Table {
    /// By fault and number of agents.
    undistracted: BTreeMap<(Fault, usize), Account>,
}

impl Table {
    /// Plays a pair, and compares it with the same story without its distraction.
    pub fn check(&mut self, pair: &Pair) -> Finding {
        let account = pair.play(false);
        let expected = pair.fault.map(|fault| {
            let alone = || tell(setup(1, pair.agents), &fault.acts(), STORY_END, false);
            let known = self.undistracted.entry((fault, pair.agents));
            &*known.or_insert_with(alone)
        });
        let result = match expected {
            None => rules::check_harmless(pair, &account),
            Some(expected) => rules::compare(pair, &account, expected, rules::TOLERANCE),
        };

        let Err(breach) = result else {
            return Finding::Holds;
        };
        blind_spots::check(pair, &account, expected, breach)
            .map_or_else(Finding::Fails, Finding::BlindSpot)
    }
}
