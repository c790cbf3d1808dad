//! Puts the fault of a cohort into words.

use std::collections::BTreeSet;

use assessment::{names, place_name};
use incident::Condition;
use verdict::{Area, Sides};

use super::paths::{Reach, Survey};
use super::{Cohort, Trouble, is_coordinator_cut};
use crate::findings::warning;

/// The title if all agents go silent together.
pub(crate) const COORDINATOR_CUT_TITLE: &str = "No agent reaches the coordinator";
/// The cause and the fix if all agents go silent together.
pub(crate) const COORDINATOR_CUT: &str = "All agents went silent together at several providers, which points \
    to the coordinator's network or its port for agents. Check its firewall and DNS name";

/// The ways to refer to a cohort.
pub(super) struct Who<'a> {
    pub(super) names: BTreeSet<&'a str>,
    /// The subject of a title, such as `Agents at aws (eu, us)`.
    pub(super) title: String,
    /// The agents within a sentence.
    pub(super) list: String,
}

impl<'a> Who<'a> {
    fn new(trouble: Trouble, cohort: &Cohort<'a>, survey: &Survey) -> Self {
        let own = BTreeSet::from_iter(cohort.agents.iter().map(|it| &*it.name));
        if let [only] = cohort.agents[..] {
            let list = format!(
                "agent {} (region {}, provider {})",
                only.name, only.region, only.provider
            );
            return Self {
                names: own,
                title: format!("Agent {}", only.name),
                list,
            };
        }
        let others = survey.agents.iter().filter(|it| !own.contains(&*it.name));
        let others = others.filter(|it| {
            survey.has(trouble, it) == Some(false) || survey.reach(it) == Some(Reach::Reached)
        });
        let sides = Sides {
            affected: cohort.agents.iter().map(|it| it.site()).collect(),
            unaffected: others.map(|it| it.site()).collect(),
        };
        let (place, list) = (sides.place(), names(&Vec::from_iter(&own), "agents"));
        let title = if place.iter().all(|it| matches!(it, Area::Agent(_))) {
            format!("Agents {list}")
        } else if matches!(place.first(), Some(Area::Region(_))) {
            format!("Agents in {}", place_name(&sides))
        } else {
            format!("Agents at {}", place_name(&sides))
        };
        Self {
            names: own,
            title,
            list,
        }
    }

    /// Returns a title that continues with the predicate in the cohort's number.
    pub(super) fn title_with(&self, singular: &'static str, plural: &'static str) -> String {
        format!("{} {}", self.title, self.pick(singular, plural))
    }

    /// Returns the agent's name for a command, or a placeholder if there are several.
    pub(super) fn argument(&self) -> &'a str {
        match Vec::from_iter(&self.names)[..] {
            [only] => only,
            _ => "NAME",
        }
    }

    pub(super) fn pick(&self, singular: &'static str, plural: &'static str) -> &'static str {
        if self.names.len() == 1 {
            singular
        } else {
            plural
        }
    }
}

pub(super) fn describe(trouble: Trouble, cohort: &Cohort, survey: &Survey) -> Condition {
    let who = Who::new(trouble, cohort, survey);
    let (reason, (title, summary)) = match trouble {
        Trouble::Silence => ("silent", silence(&who, cohort, survey)),
        Trouble::Loss => ("peer_loss", loss(&who, survey)),
        Trouble::Dns => ("agent_dns", dns(&who, survey)),
        Trouble::Canaries => ("agent_canaries", super::hosts::describe_canaries(&who)),
        Trouble::Disk => ("spool_in_memory", disk(&who)),
        Trouble::Proxy => ("agent_proxy", proxy(&who, cohort, survey)),
        Trouble::Route => ("agent_route", survey.hosts.describe_routes(&who)),
        Trouble::Stalls => ("agent_stalls", super::hosts::describe_stalls(&who)),
        Trouble::Clock => ("agent_clock", super::hosts::describe_clock(&who)),
        Trouble::Identity => survey.hosts.describe_identity(&who),
    };
    warning(reason, title, summary, cohort.since)
}

fn silence(who: &Who, cohort: &Cohort, survey: &Survey) -> (String, String) {
    let mut summary = format!("The coordinator receives nothing from {}", who.list);
    if is_coordinator_cut(cohort, survey) {
        let summary = format!("{summary}. {COORDINATOR_CUT}");
        return (COORDINATOR_CUT_TITLE.to_owned(), summary);
    }
    let mut title = who.title_with("is silent", "are silent");
    let them = who.pick("it", "them");
    for reach in [Reach::Unreached, Reach::Reached] {
        let agents = cohort
            .agents
            .iter()
            .filter(|it| survey.reach(it) == Some(reach));
        let agents = Vec::from_iter(agents.map(|it| &it.name));
        let (clause, finding, cause) = match reach {
            Reach::Unreached => (
                "and no peer reaches",
                "No peer reaches",
                "the network, the host or the process is down",
            ),
            Reach::Reached => (
                "but peers still reach",
                "Peers still reach",
                "only the connection to the coordinator is lost",
            ),
        };
        if agents.len() == cohort.agents.len() {
            title += &format!(", {clause} {them}");
            summary += &format!(". {finding} {them}, so {cause}");
        } else if !agents.is_empty() {
            summary += &format!(". {finding} {}, so {cause}", names(&agents, "agents"));
        }
    }
    if cohort.agents.iter().all(|it| survey.reach(it).is_none()) {
        summary += &format!(
            ". Check that {} running and can reach the coordinator",
            who.pick("it is", "they are")
        );
    }
    let name = who.argument();
    summary += &format!(
        ". A silent agent has no vote. If it will not return, run `parallax agents revoke {name}`"
    );
    (title, summary)
}

fn loss(who: &Who, survey: &Survey) -> (String, String) {
    let [outside, border, inside] = [0, 1, 2].map(|ends| survey.loss(&who.names, ends));
    let mut summary = if border.paths == 0 {
        format!(
            "{}% of the pings between {} are lost",
            inside.percent(),
            who.list
        )
    } else {
        format!(
            "{}% of the pings to and from {} are lost",
            border.percent(),
            who.list
        )
    };
    if outside.paths > 0 {
        summary += &format!(", against {}% between the other agents", outside.percent());
    }
    summary += ". Probes from there may be slow or fail although the servers work. Check that network. The Mesh page shows each path";
    (
        who.title_with("is losing packets", "are losing packets"),
        summary,
    )
}

fn dns(who: &Who, survey: &Survey) -> (String, String) {
    let times = who.names.iter().filter_map(|it| survey.slow_dns.get(it));
    let Some(ms) = times.max() else {
        return dead_resolver(who);
    };
    let mut summary = format!(
        "A DNS lookup takes {}{}.{} s on {}, so probes from there take longer although the servers \
         work. Check the host's resolver",
        who.pick("", "up to "),
        ms / 1000,
        ms % 1000 / 100,
        who.list
    );
    let dead = who
        .names
        .iter()
        .filter(|it| !survey.slow_dns.contains_key(*it));
    let dead = Vec::from_iter(dead);
    if !dead.is_empty() {
        summary += &format!(". On {}, no name resolves at all", names(&dead, "agents"));
    }
    let title = who.title_with("has a slow DNS resolver", "have slow DNS resolvers");
    (title, summary)
}

fn dead_resolver(who: &Who) -> (String, String) {
    let summary = format!(
        "DNS fails on {}: the name of no canary resolves any more, although the coordinator \
         still receives reports. Check the host's resolver",
        who.list
    );
    let title = format!("{} cannot resolve names: DNS fails", who.title);
    (title, summary)
}

fn proxy(who: &Who, cohort: &Cohort, survey: &Survey) -> (String, String) {
    let mut agents = cohort.agents.iter();
    let fault = agents.find_map(|agent| survey.proxy_faults.get(&agent.name)?.as_deref());
    let summary = format!(
        "The probes of {} do not reach their servers ({}). This says nothing about the servers. \
         Check the proxy, and the setting `probe-proxy`",
        who.list,
        fault.unwrap_or_default()
    );
    let title = format!("{} cannot probe: the proxy fails", who.title);
    (title, summary)
}

fn disk(who: &Who) -> (String, String) {
    let summary = format!(
        "The state directory of {} was full, read-only or too slow. Probing continues, but results \
         that are not uploaded yet would be lost in a crash. Repair the disk, and then restart the \
         agent while it is connected",
        who.list
    );
    let title = who.title_with("buffers", "buffer") + " results only in memory: the disk failed";
    (title, summary)
}
