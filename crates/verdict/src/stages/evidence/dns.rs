//! The DNS answers for a target that has no IPv4 address, or that needs a public one as Claude's connectors do.

use std::collections::BTreeMap;

use crate::Ms;
use crate::address::DnsFacts;

#[derive(Debug, Default)]
pub(crate) struct DnsAnswers {
    /// Whether a client that the monitor requires needs public IPv4.
    pub(crate) is_required: bool,
    /// Each agent's latest answer. Unless `is_required`, it is empty while the name has IPv4.
    pub(crate) by_agent: BTreeMap<String, DnsAnswer>,
    /// Whether an attempt over IPv4 has succeeded.
    pub(crate) has_ipv4_worked: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct DnsAnswer {
    pub(crate) facts: DnsFacts,
    /// The first and the latest probe in a row that got these kinds of address.
    pub(crate) since: Ms,
    pub(crate) latest: Ms,
}

impl DnsAnswers {
    /// Returns whether the answers can start or end a finding.
    pub(crate) fn matter(&self) -> bool {
        self.is_required || self.has_ipv4_worked && !self.by_agent.is_empty()
    }

    /// Deletes the answers if none that an agent received after `expired` lacks IPv4.
    pub(crate) fn release(&mut self, expired: Ms) {
        let lacks_ipv4 = |answer: &DnsAnswer| answer.latest > expired && answer.facts.lacks_ipv4();
        if !self.is_required && !self.by_agent.values().any(lacks_ipv4) {
            self.by_agent.clear();
        }
    }

    pub(crate) fn record(&mut self, agent: &str, facts: DnsFacts, began: Ms) {
        let kinds = |facts: DnsFacts| {
            [
                facts.has_public_ipv4,
                facts.has_public_ipv6,
                facts.private_address.is_some(),
                facts.lacks_ipv4(),
            ]
        };
        let same = self
            .by_agent
            .get(agent)
            .filter(|answer| kinds(answer.facts) == kinds(facts));
        let since = same.map_or(began, |answer| answer.since);
        self.by_agent.insert(
            agent.to_owned(),
            DnsAnswer {
                facts,
                since,
                latest: began,
            },
        );
    }
}
