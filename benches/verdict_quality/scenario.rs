//! The data model of a scenario: agents, targets, incoming events and ground-truth labels.

use std::collections::BTreeMap;

use serde::Deserialize;
use verdict::Ms;

/// An agent and its failure domains.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Agent {
    pub(crate) id: String,
    pub(crate) region: String,
    pub(crate) provider: String,
    /// The transit network. Like the resolver and the version, it can be shared across providers.
    #[serde(default)]
    pub(crate) transit: Option<String>,
    #[serde(default)]
    pub(crate) resolver: Option<String>,
    #[serde(default)]
    pub(crate) version: Option<String>,
}

/// A target and its hosting provider.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Target {
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) hosting: String,
}

/// A maintenance window of one target.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Maintenance {
    #[serde(rename = "x")]
    pub(crate) target: String,
    pub(crate) from: Ms,
    pub(crate) to: Ms,
}

/// The header line of a scenario file.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Meta {
    #[serde(default)]
    pub(crate) name: String,
    #[serde(rename = "dur")]
    pub(crate) duration: Ms,
    pub(crate) interval: Ms,
    pub(crate) timeout: Ms,
    #[serde(rename = "hb")]
    pub(crate) heartbeat: Ms,
    #[serde(rename = "n_refs")]
    pub(crate) canaries: u32,
    pub(crate) agents: Vec<Agent>,
    pub(crate) targets: Vec<Target>,
    #[serde(default)]
    pub(crate) maintenance: Vec<Maintenance>,
}

/// The result of an agent's self-test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SelfTest {
    /// The canaries that responded, with one bit each.
    pub(crate) canaries: u64,
    /// Peers: `(responded, pinged)`.
    pub(crate) peers: (u32, u32),
    pub(crate) lag: Ms,
}

/// The result of one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) agent: usize,
    pub(crate) target: usize,
    /// The start time on the agent's clock.
    pub(crate) sent: i64,
    pub(crate) ms: Ms,
    /// The network's round trip. Recorded scenarios have none.
    pub(crate) round_trip: Option<Ms>,
    pub(crate) failure: Option<(String, String)>,
    pub(crate) edge: Option<String>,
    /// The self-test after the probe. It is only used if the probe failed.
    pub(crate) test: SelfTest,
}

/// A message that reaches the coordinator.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// The result of a scheduled probe.
    Result(Sample),
    /// A heartbeat: the agent's index, the send time on its clock, and its self-test.
    Heartbeat(usize, i64, SelfTest),
}

/// The ground truth for one fault: its class, extent, time range and acceptable verdicts.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Label {
    #[serde(rename = "cls")]
    pub(crate) class: String,
    #[serde(rename = "x")]
    pub(crate) targets: Vec<String>,
    #[serde(default, rename = "a")]
    pub(crate) agents: Vec<String>,
    pub(crate) from: Ms,
    pub(crate) to: Ms,
    pub(crate) accept: Vec<String>,
    #[serde(default)]
    pub(crate) cause: String,
}

/// A running scenario. It yields events in arrival order and answers confirmation probes.
pub(crate) trait Source {
    fn meta(&self) -> &Meta;
    /// Returns the next event and its arrival time.
    fn next(&mut self) -> Option<(Ms, Event)>;
    /// Runs a probe that starts at `start`. Returns the arrival time and the result, or `None` if
    /// the agent is not running.
    fn probe(
        &mut self,
        agent: usize,
        target: usize,
        start: Ms,
        timeout: Ms,
    ) -> Option<(Ms, Sample)>;
}

/// The result that a confirmation probe gets if it starts in `from..to`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Answer {
    pub(crate) from: Ms,
    pub(crate) to: Ms,
    pub(crate) ok: bool,
    pub(crate) ms: Ms,
    pub(crate) step: Option<String>,
    pub(crate) err: Option<String>,
}

/// A period in which an agent is either stopped or has its messages delayed.
#[derive(Debug, Clone)]
pub(crate) struct AgentFault {
    pub(crate) from: Ms,
    pub(crate) to: Ms,
    pub(crate) is_dead: bool,
}

/// A scenario that was read from files.
#[derive(Debug, Default)]
pub(crate) struct Recorded {
    pub(crate) meta: Meta,
    pub(crate) events: Vec<(Ms, Event)>,
    pub(crate) labels: Vec<Label>,
    pub(crate) baseline: BTreeMap<(usize, usize), Ms>,
    pub(crate) answers: BTreeMap<(usize, usize), Vec<Answer>>,
    pub(crate) agent_faults: BTreeMap<usize, Vec<AgentFault>>,
    pub(crate) tests: BTreeMap<usize, Vec<(Ms, Ms, SelfTest)>>,
}

/// A position in the event list of a recorded scenario.
#[derive(Debug)]
pub(crate) struct Playback<'a> {
    scenario: &'a Recorded,
    at: usize,
}

impl Recorded {
    pub(crate) const fn play(&self) -> Playback<'_> {
        Playback {
            scenario: self,
            at: 0,
        }
    }

    pub(crate) fn healthy(&self) -> SelfTest {
        let peers = u32::try_from(self.meta.agents.len()).unwrap_or(u32::MAX);
        SelfTest {
            canaries: (1 << self.meta.canaries) - 1,
            peers: (peers.saturating_sub(1), peers.saturating_sub(1)),
            lag: 5,
        }
    }
}

impl Source for Playback<'_> {
    fn meta(&self) -> &Meta {
        &self.scenario.meta
    }

    fn next(&mut self) -> Option<(Ms, Event)> {
        let event = self.scenario.events.get(self.at).cloned();
        self.at += 1;
        event
    }

    fn probe(
        &mut self,
        agent: usize,
        target: usize,
        start: Ms,
        timeout: Ms,
    ) -> Option<(Ms, Sample)> {
        let scenario = self.scenario;
        let mut delayed_until = 0;
        for fault in scenario.agent_faults.get(&agent).into_iter().flatten() {
            if (fault.from..fault.to).contains(&start) {
                if fault.is_dead {
                    return None;
                }
                delayed_until = fault.to + 100;
            }
        }
        let baseline = scenario
            .baseline
            .get(&(agent, target))
            .copied()
            .unwrap_or(100);
        let mut answers = scenario.answers.get(&(agent, target)).into_iter().flatten();
        let answer = answers.find(|answer| (answer.from..answer.to).contains(&start));
        // Outside all recorded periods the probe succeeds with the usual latency, which is not
        // capped by the timeout.
        let ms = answer.map_or(baseline, |answer| answer.ms.min(timeout));
        let word = |word: &Option<String>| word.clone().unwrap_or_default();
        let failure = match answer {
            Some(answer) if !answer.ok => Some((word(&answer.step), word(&answer.err))),
            Some(answer) if answer.ms >= timeout => {
                Some(("tools_list".to_owned(), "timeout".to_owned()))
            }
            Some(_) | None => None,
        };
        let tests = scenario.tests.get(&agent).into_iter().flatten();
        let end = start + ms;
        let test = tests
            .rev()
            .find(|(from, to, _)| (*from..*to).contains(&end));
        let sample = Sample {
            agent,
            target,
            sent: i64::try_from(start).unwrap_or(i64::MAX),
            ms,
            round_trip: None,
            failure,
            edge: None,
            test: test.map_or(scenario.healthy(), |(_, _, test)| *test),
        };
        Some(((end + 80).max(delayed_until), sample))
    }
}
