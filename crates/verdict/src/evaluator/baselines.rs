//! The part of an evaluator that a short replay cannot restore.

use serde::{Deserialize, Serialize};

use super::findings::finding_list;
use super::{Evaluator, Flap};
use crate::Ms;
use crate::finding::FindingList;
use crate::labels::VerdictCause;
use crate::stages::evidence::{AddressHistory, Latency, LatencyDetails, Path, StoredLatency};
use crate::stages::findings::Findings;

/// What an evaluator has learned over hours or days. Its serialised form is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Baselines {
    /// The assigned agents, and then those that have left.
    agents: Vec<(String, StoredLatency, Option<Path>)>,
    /// In the order of `agents`. Releases up to 0.9.0 do not store them.
    #[serde(default)]
    latencies: Vec<LatencyDetails>,
    /// In the order of `agents`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    addresses: Vec<AddressHistory>,
    /// How the server's time of each path was measured, in the order of `agents`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    methods: Vec<u8>,
    /// The start and end of each flap in Unix time, and whether it was an outage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    flaps: Vec<(Ms, Ms, bool)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    findings: Option<Box<FindingList>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_ipv4_worked: bool,
    /// Whether the legacy and the modern era have worked. Releases up to 0.10.0 do not store it.
    #[serde(default)]
    has_era_worked: [bool; 2],
}

impl Baselines {
    /// Copies an evaluator's baselines. `to_wall` converts its times to Unix time.
    pub fn of(evaluator: &Evaluator, to_wall: impl Fn(Ms) -> Ms) -> Self {
        let results = &evaluator.results;
        let witnesses = evaluator.panel().witnesses().iter().enumerate();
        let assigned = witnesses.map(|(index, witness)| {
            let path = results.paths.get(index).copied();
            (&witness.agent, &results.ballots[index].latency, path)
        });
        let absent = results
            .absent
            .iter()
            .map(|(agent, latency)| (agent, latency, None));
        let stored = assigned.chain(absent).map(|(agent, latency, path)| {
            let (stored, details) = latency.to_stored(&to_wall);
            ((agent.clone(), stored, path), details)
        });
        let (agents, latencies) = stored.unzip();

        let flaps = evaluator.flaps();
        Self {
            agents,
            latencies,
            has_ipv4_worked: results.dns.has_ipv4_worked,
            has_era_worked: evaluator.memory.eras.has_worked,
            addresses: results.addresses.clone(),
            methods: Vec::from_iter(results.paths.iter().map(|path| path.method)),
            findings: finding_list(evaluator)
                .map(|list| Box::new(list.clone().with_times(&to_wall))),
            flaps: Vec::from_iter(
                flaps.map(|flap| (to_wall(flap.from), to_wall(flap.to), flap.was_outage)),
            ),
        }
    }

    /// Returns whether a finding or the verdict would end if the baselines were lost.
    #[must_use]
    pub fn decide(evaluator: &Evaluator) -> bool {
        evaluator.has_findings() || evaluator.current.has_cause(Some(VerdictCause::Latency))
    }

    /// Replaces what the evaluator has learned. Call this at the point of a replay at which the
    /// baselines were copied, so that each result counts once.
    pub fn restore(self, evaluator: &mut Evaluator, from_wall: impl Fn(Ms) -> Ms, now: Ms) {
        let results = &mut evaluator.results;
        let mut histories = self.addresses.into_iter();
        let mut methods = self.methods.into_iter();
        let mut details = self.latencies.into_iter();
        results.absent.clear();
        for (agent, stored, path) in self.agents {
            let latency = Latency::from_stored(stored, details.next(), &from_wall, now);
            let history = histories.next().unwrap_or_default();
            let method = methods.next().unwrap_or_default();
            let Some(index) = evaluator.witnesses.panel.find(&agent) else {
                results.absent.restore(agent, latency);
                continue;
            };
            results.ballots[index].latency = latency;
            if let Some(path) = path {
                let (own_path, own_history) = results.path_mut(index);
                *own_path = path;
                own_path.method = method;
                *own_history = history;
            }
        }
        evaluator.findings = self
            .findings
            .map(|list| Box::new(Findings::new(list.with_times(|at| from_wall(at).min(now)))));
        for finding in evaluator
            .findings
            .iter()
            .flat_map(|findings| &findings.list.open)
        {
            results
                .by_address
                .restore(finding, &evaluator.witnesses.panel, now);
        }
        results.dns.has_ipv4_worked |= self.has_ipv4_worked;
        let eras = evaluator.memory.eras.has_worked.iter_mut();
        for (has_worked, stored) in eras.zip(self.has_era_worked) {
            *has_worked |= stored;
        }
        let flaps = self.flaps.into_iter().map(|(from, to, was_outage)| Flap {
            from: from_wall(from),
            to: from_wall(to),
            was_outage,
        });
        // The clock may have been set back.
        evaluator.memory.flaps.past = flaps
            .filter(|flap| flap.from <= flap.to && flap.to <= now)
            .collect();
    }
}
