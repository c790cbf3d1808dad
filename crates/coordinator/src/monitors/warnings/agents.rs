//! Warns about assigned agents that cannot probe a monitor's target or test their own network.

use std::collections::BTreeMap;

use api_types::HostFault;
use model::monitor::{FieldError, OutageRule};
use model::verdict::Fault;
use model::{Monitor, MonitorDefinition, Outcome, Reason};
use verdict::Witness;

use super::addresses::{blocked, is_loopback};
use super::{Kind, Warning, address_blocked, list, unwatched};
use crate::fleet::connections::Fleet;
use crate::fleet::reports::AgentSettings;
use crate::identity::roster::Location;
use crate::scheduling::assignment::Assignments;
use crate::status::detail::{LatestProbe, MonitorDetail};
use crate::status::reader::StatusReader;

/// The number of canaries with which a self-test counts fully.
const FULL_SELF_TEST: usize = 3;
/// From this many independent agents, an outage needs a full self-test.
const LARGE_FLEET: u32 = 4;
/// Maximum number of different causes in one warning.
const MAX_CAUSES: usize = 3;
/// The endings of host names that exist only in private networks.
const PRIVATE_SUFFIXES: [&str; 5] = [".internal", ".local", ".home.arpa", ".lan", ".svc"];

const STALLS: &str = "its host keeps stalling; give the host more CPU, or move the agent";

/// What the coordinator knows about one of a monitor's agents.
#[derive(Debug, Clone, Default)]
pub(crate) struct Watcher {
    pub(crate) name: String,
    /// Whether the agent runs inside the coordinator, and so uses the coordinator's settings.
    pub(crate) is_local: bool,
    pub(crate) is_connected: bool,
    pub(crate) is_locked: bool,
    pub(crate) fault: Option<Fault>,
    pub(crate) settings: AgentSettings,
    /// Why the agent rejected the monitor.
    pub(crate) rejection: Option<String>,
    pub(crate) last_probe: Option<LatestProbe>,
}

/// Returns the warnings about a monitor's agents, of which `independent` are independent agents.
pub(crate) fn warnings(
    spec: &MonitorDefinition,
    agents: &[Watcher],
    independent: u32,
) -> Vec<Warning> {
    let reach = reach_warning(spec, agents)
        .or_else(|| unknown_allow_list(spec, agents).map(Warning::from))
        .or_else(|| private_name(spec, agents).map(Warning::from));
    let canaries = canary_warning(spec, agents, independent);
    reach.into_iter().chain(canaries).collect()
}

/// Returns a warning if all agents, or some because of their settings, give no usable results.
fn reach_warning(spec: &MonitorDefinition, agents: &[Watcher]) -> Option<Warning> {
    let any_obstacle = |agent: &Watcher| agent.obstacle(spec).or_else(|| agent.absence());
    if agents.iter().all(|agent| any_obstacle(agent).is_some()) {
        let cause = obstacles(spec, agents)?;
        return Some(
            if agents
                .iter()
                .any(|agent| agent.address_obstacle(spec).is_some())
            {
                address_blocked("/url", &cause)
            } else {
                unwatched("/url", &cause)
            },
        );
    }
    // An absent agent is not a property of this monitor, and has its own alert.
    let cause = by_cause(agents, |agent| agent.obstacle(spec))?;
    let detail = format!("some agents cannot watch this monitor: {cause}");
    Some(FieldError::new("/url", detail).into())
}

/// Lists the agents that give no usable results, with the causes and their fixes.
pub(crate) fn obstacles(spec: &MonitorDefinition, agents: &[Watcher]) -> Option<String> {
    by_cause(agents, |it| it.obstacle(spec).or_else(|| it.absence()))
}

/// Lists each cause after the names of the agents that have it. Returns `None` if there is none.
fn by_cause(agents: &[Watcher], cause: impl Fn(&Watcher) -> Option<String>) -> Option<String> {
    let mut causes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for agent in agents {
        if let Some(cause) = cause(agent) {
            causes.entry(cause).or_default().push(&agent.name);
        }
    }
    let parts = causes.iter().take(MAX_CAUSES).map(|(cause, names)| {
        let noun = if names.len() == 1 { "agent" } else { "agents" };
        format!("{noun} {}: {cause}", list(names))
    });
    let parts: Vec<String> = parts.collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

impl Watcher {
    /// Returns what is known about each agent, regardless of the monitor.
    pub(crate) fn all(
        fleet: &Fleet,
        status: &StatusReader,
        assignments: &Assignments,
        witnesses: &[Witness],
    ) -> Vec<Self> {
        let members = assignments.members();
        let watcher = |Witness { agent, .. }: &Witness| Self {
            name: agent.clone(),
            is_local: members.locations.get(agent).is_some_and(Location::is_local),
            is_connected: fleet.is_connected(agent),
            is_locked: members.locked.contains(agent),
            fault: status.fault(agent).0,
            settings: fleet.reports.settings(agent),
            rejection: None,
            last_probe: None,
        };
        let mut watchers: Vec<Self> = witnesses.iter().map(watcher).collect();
        watchers.sort_by(|a, b| a.name.cmp(&b.name));
        watchers
    }

    /// Adds what the agent has reported about one monitor.
    pub(crate) fn add_results(&mut self, fleet: &Fleet, monitor: &Monitor, detail: &MonitorDetail) {
        self.rejection = fleet.reports.rejection(&self.name, monitor);
        self.last_probe = detail.last_probes.get(&self.name).cloned();
    }

    /// Returns the program whose settings apply to this agent.
    const fn program(&self) -> &'static str {
        if self.is_local {
            "parallax-coordinator"
        } else {
            "parallax-agent"
        }
    }

    /// Returns why this agent cannot probe the monitor, with the fix.
    fn obstacle(&self, spec: &MonitorDefinition) -> Option<String> {
        let program = self.program();
        if let Some(problem) = &self.rejection {
            return Some(format!(
                "the monitor was rejected ({problem}); change the monitor, or upgrade {program}"
            ));
        }
        if let Some(obstacle) = self.address_obstacle(spec) {
            return Some(obstacle);
        }

        let (reason, detail) = self.inconclusive()?;
        if reason == Reason::ProberInternal
            && let Some(fixes) = self.host_fixes()
        {
            let finding = detail.strip_prefix("prober_internal: ").unwrap_or(detail);
            return Some(format!("{finding}; {fixes}"));
        }
        if reason == Reason::ProxyFailed {
            return Some(format!(
                "{detail}; check the proxy, and `--probe-proxy` of {program}"
            ));
        }
        // The detail of an unsupported certificate has its own remedy.
        if reason == Reason::TlsUnsupported && !detail.contains("certificate") {
            return Some(format!(
                "{detail}; enable the curve P-384 and an ECDHE suite with AES-GCM on the server"
            ));
        }
        // A probe is cancelled whenever its agent stops, and the address policy may have changed since.
        (!matches!(reason, Reason::Cancelled | Reason::DnsBlockedAddr)).then(|| {
            format!("the last probe was inconclusive ({detail}); see the log of {program}")
        })
    }

    /// Returns why this agent's address policy blocks the server, with the fix.
    fn address_obstacle(&self, spec: &MonitorDefinition) -> Option<String> {
        let program = self.program();
        let file = if self.is_local {
            ""
        } else {
            " (for a service, set `allow` in /etc/parallax/agent.toml)"
        };
        let allow = self.settings.allow.as_deref();
        if let Some((problem, network)) = allow.and_then(|allow| blocked(spec, allow)) {
            let fix = format!("restart {program} with `--allow {network}`{file}");
            return Some(if is_loopback(spec.url.as_url()) && !self.is_local {
                format!(
                    "{problem}; this address means each agent's own host, so use the server's public URL or, if it runs on that host, {fix}"
                )
            } else {
                format!("{problem}; {fix}")
            });
        }

        let (reason, detail) = self.inconclusive()?;
        let observed = self.last_probe.as_ref()?.observed;
        let is_current = self
            .settings
            .allow_since
            .is_none_or(|since| observed >= since);
        (reason == Reason::DnsBlockedAddr && is_current).then(|| {
            format!("{detail}; restart {program} with `--allow` and the server's IP address{file}")
        })
    }

    /// Returns the reason and the description of the latest probe, if it was inconclusive.
    fn inconclusive(&self) -> Option<(Reason, &str)> {
        let probe = self.last_probe.as_ref()?;
        let Outcome::Inconclusive { reason } = probe.outcome else {
            return None;
        };
        let detail = probe.detail.as_deref().unwrap_or(reason.as_str());
        Some((
            reason,
            detail.strip_prefix("inconclusive: ").unwrap_or(detail),
        ))
    }

    /// Returns the fixes for those faults of the host that make probes inconclusive.
    fn host_fixes(&self) -> Option<String> {
        if self
            .last_probe
            .as_ref()
            .is_some_and(LatestProbe::has_lost_route)
        {
            return Some("check its routes and VPN".to_owned());
        }

        let fixes = [
            (
                HostFault::NoIpv4,
                "give the host IPv4, or leave the agent out with `regions`",
            ),
            (
                HostFault::NoIpv6,
                "give the host IPv6, or check whether the server has lost its A record",
            ),
            (HostFault::Stalls, STALLS),
            (HostFault::Clock, "correct the host's clock, and enable NTP"),
        ];
        let fixes = fixes
            .into_iter()
            .filter(|(fault, _)| self.settings.has(*fault));
        let fixes = Vec::from_iter(fixes.map(|(_, fix)| fix));
        (!fixes.is_empty()).then(|| fixes.join("; "))
    }

    /// Returns why this agent's results may count for no monitor, with the fix.
    fn absence(&self) -> Option<String> {
        let program = self.program();
        match self.fault {
            _ if self.is_locked => Some(
                "locked, because its state directory was copied; stop the copy, and run `parallax agents confirm`".to_owned(),
            ),
            Some(Fault::Quarantined) => {
                Some("quarantined; restore the vote with `parallax agents confirm`".to_owned())
            }
            _ if !self.is_connected && self.is_local => {
                Some("not connected; start parallax-coordinator with --local-agent".to_owned())
            }
            _ if !self.is_connected => Some(
                "not connected; start parallax-agent, and check its log and `parallax agents`"
                    .to_owned(),
            ),
            Some(Fault::SelfTest) if self.settings.is_dns_failing == Some(true) => {
                Some("the self-test fails because DNS fails; check the host's resolver".to_owned())
            }
            Some(Fault::SelfTest) => Some(format!(
                "the self-test fails because the canaries are unreachable; check the host's \
                 network, or restart {program} with reachable hosts in `--canaries`"
            )),
            Some(Fault::Silent | Fault::Lag | Fault::Minority) | None => None,
        }
    }

    /// Returns why this agent's self-test is weak, with the fix. `accepts_weak` omits the causes
    /// that the operator chose.
    fn weak_self_test(&self, accepts_weak: bool) -> Option<String> {
        let configured = self.settings.canaries?;
        let reachable = self.settings.reachable_canaries.unwrap_or(configured);
        let problem = match (configured, reachable) {
            (_, FULL_SELF_TEST..) => return None,
            (1.., 0) => "none of the canaries can be reached".to_owned(),
            _ if accepts_weak => return None,
            (0, _) => "no canaries are configured".to_owned(),
            (_, few) => format!("only {few} of the required {FULL_SELF_TEST} canaries respond"),
        };
        Some(format!(
            "{problem}; restart {} with {FULL_SELF_TEST} or more reachable TLS hosts in `--canaries`",
            self.program()
        ))
    }
}

/// Returns a warning if the target needs `--allow`, and an agent that does not report its list has
/// not probed it yet.
fn unknown_allow_list(spec: &MonitorDefinition, agents: &[Watcher]) -> Option<FieldError> {
    let (problem, network) = blocked(spec, &[])?;
    let cause = by_cause(agents, |agent| {
        let is_unknown = agent.settings.allow.is_none() && agent.last_probe.is_none();
        (agent.is_connected && is_unknown).then(|| {
            format!("by default, {problem}; check that parallax-agent has `--allow {network}`")
        })
    })?;
    let detail = format!("some agents may be unable to watch this monitor: {cause}");
    Some(FieldError::new("/url", detail))
}

/// Returns a warning if the target has a private host name, and an agent that is not known to allow
/// any private network has not probed it yet.
fn private_name(spec: &MonitorDefinition, agents: &[Watcher]) -> Option<FieldError> {
    let name = spec.url.as_url().domain()?.trim_end_matches('.');
    let is_private = PRIVATE_SUFFIXES
        .into_iter()
        .any(|suffix| name.ends_with(suffix));
    if !is_private || !spec.connect_to.is_empty() {
        return None;
    }
    let cause = by_cause(agents, |agent| {
        let is_unlisted = agent.settings.allow.as_ref().is_none_or(Vec::is_empty);
        (is_unlisted && agent.last_probe.is_none()).then(|| {
            format!(
                "{name} is a private name, and private addresses are blocked by default; start {} \
                 with `--allow` and the server's network",
                agent.program()
            )
        })
    })?;
    let detail = format!("some agents may be unable to watch this monitor: {cause}");
    Some(FieldError::new("/url", detail))
}

/// Returns a warning if some agents cannot confirm that their own network works.
fn canary_warning(
    spec: &MonitorDefinition,
    agents: &[Watcher],
    independent: u32,
) -> Option<Warning> {
    if spec.policy.rule != OutageRule::Quorum {
        return None; // The other rules ignore self-tests.
    }
    let cause = by_cause(agents, |agent| agent.weak_self_test(spec.accepts_weak()))?;
    let are_all_weak = agents
        .iter()
        .all(|agent| agent.weak_self_test(false).is_some());
    let needs_full_test =
        !spec.accepts_weak() && (spec.policy.is_strict() || independent >= LARGE_FLEET);
    let effect = match (are_all_weak, needs_full_test) {
        (true, true) => "an outage may not page unless `accept_weak` is set, because the agents",
        (true, false) => "verdicts rest on weak evidence, because the agents",
        (false, _) => "some agents give weak evidence, because they",
    };
    let detail = format!(
        "{effect} cannot tell a fault in their own network from a fault of the server: {cause}"
    );
    let kind = if are_all_weak && !needs_full_test {
        Kind::WeakFleet
    } else {
        Kind::Other
    };
    Some(Warning::new("/accept_weak", detail, kind))
}

#[cfg(test)]
mod tests {
    use dial::Allow;

    use super::*;

    fn spec(url: &str) -> MonitorDefinition {
        MonitorDefinition::new(url.parse().unwrap())
    }

    /// Returns a connected agent with a full self-test and an empty allow list.
    fn agent(name: &str) -> Watcher {
        Watcher {
            name: name.to_owned(),
            is_connected: true,
            settings: AgentSettings {
                allow: Some(Vec::new()),
                canaries: Some(5),
                ..AgentSettings::default()
            },
            ..Watcher::default()
        }
    }

    fn details(spec: &MonitorDefinition, agents: &[Watcher], independent: u32) -> String {
        let found = warnings(spec, agents, independent).into_iter();
        found.map(|warning| warning.text.detail + "\n").collect()
    }

    #[test]
    fn blocked_address_comes_with_the_value_that_allows_it() {
        let table = [
            ("https://mcp.example.com/", "", None),
            ("https://10.1.2.3/", "", Some("10.1.2.3")),
            ("https://10.1.2.3/", "10.0.0.0/8", None),
            ("https://10.1.2.3/", "10.0.0.0/8#8443", Some("10.1.2.3")),
            ("https://[fd00::1]/", "10.0.0.0/8", Some("fd00::1")),
            ("https://[::ffff:10.1.2.3]/", "", Some("10.1.2.3")),
            ("http://localhost:3000/", "", Some("127.0.0.1,::1")),
            ("http://app.localhost:3000/", "127.0.0.1", None),
            ("http://0.0.0.0:3000/", "", Some("127.0.0.1")),
            ("http://mcp.example.com/", "", Some("ADDRESS")),
            // The name may resolve to an allowed address.
            ("http://mcp.example.com/", "10.0.0.0/8", None),
        ];
        for (url, allow, expected) in table {
            let allow: Vec<Allow> = allow.parse().into_iter().collect();
            let network = blocked(&spec(url), &allow).map(|(_, network)| network);
            assert_eq!(network.as_deref(), expected, "{url} {allow:?}");
        }
    }

    #[test]
    fn names_each_cause_when_no_agent_can_watch() {
        let public = spec("https://mcp.example.com/");
        let mut agents = ["a", "b", "c"].map(agent);
        agents[0].is_connected = false;
        agents[1].fault = Some(Fault::Quarantined);
        assert_eq!(details(&public, &agents, 3), "", "c watches it");
        agents[2].rejection = Some("http: no HTTP/3".to_owned());
        assert_eq!(
            details(&public, &agents, 3),
            "no agent can watch this monitor: agent a: not connected; start parallax-agent, and \
             check its log and `parallax agents`; agent b: quarantined; restore the vote with \
             `parallax agents confirm`; agent c: the monitor was rejected (http: no HTTP/3); \
             change the monitor, or upgrade parallax-agent\n"
        );
        agents[0].is_connected = true;
        let some = details(&public, &agents, 3);
        assert!(
            some.starts_with("some agents cannot watch this monitor: agent c: "),
            "{some}"
        );
    }

    #[test]
    fn agent_that_does_not_report_its_allow_list_gets_a_hint() {
        let mut old = [agent("old")];
        old[0].settings.allow = None;
        assert_eq!(details(&spec("https://mcp.example.com/"), &old, 1), "");
        let hint = details(&spec("https://10.1.2.3/"), &old, 1);
        assert!(hint.starts_with("some agents may be unable"), "{hint}");
        assert!(hint.ends_with("`--allow 10.1.2.3`\n"), "{hint}");
    }

    #[test]
    fn private_name_gets_a_hint_before_the_first_probe() {
        let mut agents = [agent("a")];
        let table = [
            ("https://mcp.corp.internal/", true),
            ("https://mcp.default.svc.cluster.local./", true),
            ("https://NAS.home.arpa/", true),
            ("https://internal.example.com/", false),
            ("https://mcp.milan/", false),
        ];
        for (url, expected) in table {
            let hint = details(&spec(url), &agents, 1);
            assert_eq!(hint.contains("`--allow`"), expected, "{url}: {hint}");
        }
        agents[0].settings.allow = Some(vec!["10.0.0.0/8".parse().unwrap()]);
        assert_eq!(details(&spec("https://mcp.corp.internal/"), &agents, 1), "");
    }

    #[test]
    fn weak_self_tests_are_reported_with_their_effect() {
        let mut public = spec("https://mcp.example.com/");
        let mut agents = ["a", "b"].map(agent);
        agents[0].settings.canaries = Some(0);
        let some = details(&public, &agents, 2);
        assert!(some.starts_with("some agents give weak evidence"), "{some}");
        assert!(
            some.contains("agent a: no canaries are configured"),
            "{some}"
        );
        agents[1].settings.reachable_canaries = Some(0);
        let all = details(&public, &agents, 2);
        assert!(all.starts_with("verdicts rest on weak evidence"), "{all}");
        let large = details(&public, &agents, 4);
        assert!(large.starts_with("an outage may not page"), "{large}");
        public.accept_weak = true;
        let accepted = details(&public, &agents, 4);
        assert!(!accepted.contains("agent a:"), "{accepted}");
        assert!(
            accepted.contains("agent b: none of the canaries can be reached"),
            "{accepted}"
        );
    }
}
