//! The faults of the agents' hosts that peers do not show, and their wording.

use std::collections::{BTreeMap, BTreeSet};

use api_types::HostFault;

use super::text::Who;

/// What is known about the hosts of all agents.
#[derive(Debug, Clone, Default)]
pub struct Hosts {
    /// For each agent, whether it has each fault about which there is evidence.
    pub faults: BTreeMap<String, BTreeMap<HostFault, bool>>,
    /// The agents that are locked out because of a copy.
    pub locked: BTreeSet<String>,
}

impl Hosts {
    /// Returns whether an agent has any of `faults`, or `None` without evidence.
    pub(super) fn has(&self, agent: &str, faults: &[HostFault]) -> Option<bool> {
        let known = self.faults.get(agent)?;
        let states = Vec::from_iter(faults.iter().map(|fault| known.get(fault).copied()));
        if states.contains(&Some(true)) {
            return Some(true);
        }
        states.iter().all(Option::is_some).then_some(false)
    }

    pub(super) fn describe_routes(&self, who: &Who) -> (String, String) {
        let lacks = |fault| {
            who.names
                .iter()
                .any(|agent| self.has(agent, &[fault]) == Some(true))
        };
        let family = match (lacks(HostFault::NoIpv4), lacks(HostFault::NoIpv6)) {
            (true, true) => "IPv4 or IPv6",
            (true, false) => "IPv4",
            (false, _) => "IPv6",
        };

        let title = who.title_with("has", "have") + &format!(" no {family} route to a server");
        let summary = format!(
            "Some probes of {} cannot leave the host, so they do not count. `parallax status` names the \
             monitors. Add or restore the route, or leave the agent out of their `regions`",
            who.list
        );
        (title, summary)
    }

    pub(super) fn describe_identity(&self, who: &Who) -> (&'static str, (String, String)) {
        let name = who.argument();
        let fix =
            "Stop the copy, delete its state directory, and enrol it with `parallax agents add`";
        if who.names.iter().all(|agent| self.locked.contains(*agent)) {
            let title = who.title_with("is locked", "are locked");
            let summary = format!(
                "The state directory of {} was copied or restored, so the coordinator rejects every host \
                 that has it. {fix}. Then run `parallax agents confirm {name}`",
                who.list
            );
            return ("agent_locked", (title, summary));
        }

        let title = who.title_with("runs on several hosts", "run on several hosts");
        let summary = format!(
            "Several hosts use the identity of {}, as after cloning a machine. All are locked at the \
             next certificate renewal. {fix}",
            who.list
        );
        ("agent_copied", (title, summary))
    }
}

pub(super) fn describe_stalls(who: &Who) -> (String, String) {
    let title = who.title_with("keeps stalling", "keep stalling");
    let summary = format!(
        "The process of {} has repeatedly not run for a second or more. That time does not count as \
         latency, but probes can be late or lost. Give the host more CPU or memory, or move the agent",
        who.list
    );
    (title, summary)
}

pub(super) fn describe_clock(who: &Who) -> (String, String) {
    let title = who.title_with("has a clock that differs", "have clocks that differ")
        + " from the coordinator's";
    let summary = format!(
        "The time on {} differs from the coordinator's by more than a minute, so valid certificates \
         may be rejected there. Run `timedatectl` on both hosts, and enable NTP on the one that is wrong",
        who.list
    );
    (title, summary)
}

pub(super) fn describe_canaries(who: &Who) -> (String, String) {
    let title = who.title_with("cannot reach its canaries", "cannot reach their canaries");
    let summary = format!(
        "Timeouts and failed connections of {} do not count, so an outage may be missed. Check the \
         host's network, or list reachable hosts in `--canaries`",
        who.list
    );
    (title, summary)
}
