//! Stores the address from which each agent connects, and derives the networks that a target's
//! firewall must allow.
//!
//! The addresses are stored so that the list does not shrink while an agent is disconnected or after
//! the coordinator restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api_types::Time;
use api_types::egress::{AgentEgress, Egress, EgressSource};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use store::{DynStore, StoreError};

use super::failure_domains;
use crate::base::table::{OnCorrupt, Table};

/// The latest address of each agent, by name.
const ADDRESSES: Table<Observed> = Table::named("agent-addresses", OnCorrupt::Skip);
/// The agent label that declares its networks.
pub(crate) const LABEL: &str = "egress";

/// The source address of an agent's connection to the coordinator.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Observed {
    address: IpAddr,
    since_ms: u64,
}

/// What is known about the addresses of one agent.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) id: String,
    pub(crate) region: String,
    /// The value of the agent's [`LABEL`].
    pub(crate) declared: Option<String>,
    pub(crate) observed: Option<Observed>,
}

/// Stores an agent's address, unless it is already stored.
pub(crate) async fn record(
    store: &DynStore,
    agent: &str,
    address: IpAddr,
) -> Result<(), StoreError> {
    let address = address.to_canonical();
    let since_ms = crate::base::clock::unix_ms(telemetry::clock::wall());
    let keep_or_replace = |stored: Option<Observed>| {
        let same = stored.filter(|stored| stored.address == address);
        same.or(Some(Observed { address, since_ms }))
    };
    ADDRESSES
        .update(store, agent, keep_or_replace)
        .await
        .map(drop)
}

/// Returns the stored addresses, by agent name.
pub(crate) async fn observed(store: &DynStore) -> Result<BTreeMap<String, Observed>, StoreError> {
    ADDRESSES.scan(store, "").collect().await
}

/// Parses the value of the [`LABEL`]: addresses or networks that commas separate.
pub(crate) fn parse_declared(text: &str) -> Option<Vec<IpNet>> {
    let parse = |item: &str| {
        let host = item.parse::<IpAddr>().map(IpNet::from).ok();
        // A prefix of 0 would open a firewall to everyone.
        let network = host.or_else(|| item.parse().ok())?;
        (network.prefix_len() > 0).then(|| network.trunc())
    };
    text.split(',').map(str::trim).map(parse).collect()
}

/// Builds the list. An observed address that is not public counts only with `includes_private`.
pub(crate) fn list(candidates: &[Candidate], includes_private: bool) -> Egress {
    let mut regions: BTreeMap<IpAddr, BTreeSet<&str>> = BTreeMap::new();
    for agent in candidates {
        if let Some(observed) = agent.observed {
            regions
                .entry(observed.address)
                .or_default()
                .insert(&agent.region);
        }
    }
    let (mut all, mut agents) = (BTreeSet::new(), Vec::new());
    for agent in candidates {
        let is_shared = |address| regions.get(&address).is_some_and(|all| all.len() > 1);
        let (networks, source, problem) = networks(agent, includes_private, is_shared);
        let fix = "declare its addresses by enrolling it with `--label egress=CIDR,…`";
        agents.push(AgentEgress {
            id: agent.id.clone(),
            region: agent.region.clone(),
            cidrs: networks.iter().map(IpNet::to_string).collect(),
            source: source.into(),
            observed: agent.observed.map(|it| it.address.to_string()),
            observed_since: agent.observed.map(|it| Time::from_unix_ms(it.since_ms)),
            warning: problem.map(|problem| format!("{problem}; {fix}")),
        });
        all.extend(networks);
    }
    let texts = |keep: fn(&&IpNet) -> bool| all.iter().filter(keep).map(IpNet::to_string).collect();
    Egress {
        cidrs: texts(|_| true),
        ipv4: texts(|network| network.addr().is_ipv4()),
        ipv6: texts(|network| network.addr().is_ipv6()),
        complete: agents.iter().all(|agent| !agent.cidrs.is_empty()),
        agents,
    }
}

/// Returns an agent's networks, their source, and the reason if they are missing or doubtful.
fn networks(
    agent: &Candidate,
    includes_private: bool,
    is_shared: impl Fn(IpAddr) -> bool,
) -> (Vec<IpNet>, EgressSource, Option<&'static str>) {
    let unknown = |problem| (Vec::new(), EgressSource::Unknown, Some(problem));
    if let Some(declared) = &agent.declared {
        return match parse_declared(declared) {
            Some(networks) => (networks, EgressSource::Declared, None),
            None => unknown("the agent's `egress` label is not a list of networks"),
        };
    }
    let Some(Observed { address, .. }) = agent.observed else {
        return unknown("the coordinator has not seen a connection from the agent");
    };
    if !includes_private && failure_domains::network(address).is_none() {
        return unknown(
            "the agent connects from a private address, which public targets do not see",
        );
    }
    let shared =
        "an agent in another region has the same address, which is probably that of a proxy";
    let problem = is_shared(address).then_some(shared);
    (vec![address.into()], EgressSource::Observed, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(region: &str, declared: Option<&str>, address: Option<&str>) -> Candidate {
        Candidate {
            id: region.to_owned(),
            region: region.to_owned(),
            declared: declared.map(str::to_owned),
            observed: address.map(|address| Observed {
                address: address.parse().unwrap(),
                since_ms: 0,
            }),
        }
    }

    #[test]
    fn declared_networks_replace_the_observed_address() {
        let agents = [
            agent("a", Some("198.51.100.9/28, 2001:db8::1"), Some("8.8.8.8")),
            agent("b", None, Some("9.9.9.9")),
            agent("c", None, Some("10.0.0.1")),
            agent("d", None, None),
        ];
        let egress = list(&agents, false);
        assert_eq!(egress.ipv4, ["9.9.9.9/32", "198.51.100.0/28"]);
        assert_eq!(egress.ipv6, ["2001:db8::1/128"]);
        let warned: Vec<_> = egress
            .agents
            .iter()
            .map(|it| it.warning.is_some())
            .collect();
        assert_eq!(
            (warned, egress.complete),
            (vec![false, false, true, true], false)
        );
        let egress = list(&agents[1..3], true);
        assert_eq!(egress.cidrs, ["9.9.9.9/32", "10.0.0.1/32"]);
        assert!(egress.complete);
    }

    #[test]
    fn address_of_several_regions_is_listed_once_with_a_warning() {
        let agents = ["a", "b"].map(|region| agent(region, None, Some("9.9.9.9")));
        let egress = list(&agents, false);
        assert_eq!(egress.cidrs, ["9.9.9.9/32"]);
        assert!(egress.agents.iter().all(|agent| agent.warning.is_some()));
    }

    #[test]
    fn declaration_must_name_specific_networks() {
        for text in [
            "",
            "nat",
            "198.51.100.1,",
            "0.0.0.0/0",
            "::/0",
            "198.51.100.1/33",
        ] {
            assert_eq!(parse_declared(text), None, "{text}");
        }
    }
}
