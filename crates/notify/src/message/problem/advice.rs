//! The next step. It follows from the error, and the place of the fault says where to start.

use api_types::incidents::{Incident, IncidentKind};
use assessment::{
    Area, Cause, EVERYWHERE, IssuerChange, Lockout, Part, Symptom, address_symptom, names,
    regional_sides, sides,
};
use model::verdict::Verdict;
use model::{Advice, Reason, login, next_step};

use self::Step::{Brief, Local, Routine, Specific};
use super::Problem;
use crate::context::is_about_path;

const CHANGED_TOOLS: &str = "If the change is not intended, roll the server back. If it is, approve it on the incident's page.";
const HANG: &str = "Check the server's load and dependencies. Is it a cold start?";
const SLOW: &str = "Start with the part that rose most: DNS, connecting, TLS, the network, or the \
                    server and the services that it waits for.";
/// What else can cause a timeout.
const COLD_START: &str = "If the server scales to zero, this may be a cold start: keep it warm, or raise \
                          the monitor's step_timeout to 60s and total_timeout to 90s.";
/// The first step when only some regions or providers fail.
const REGIONAL: Inference = Inference {
    observation: "The server works from elsewhere",
    step: "check the network path, DNS and any CDN or replica that serves the failing regions.",
};
const ONE_AGENT: Inference = Inference {
    observation: "Other agents in its region succeed",
    step: "check the address that this agent's DNS resolver returns, its own network, and any firewall rule for its address.",
};
const ONE_PROVIDER: Inference = Inference {
    observation: "The server works from other providers",
    step: "check the route from this provider, and any firewall rule for its address ranges.",
};
const STALL: Inference = Inference {
    observation: "The failing agents can connect",
    step: "the server at their address may hang. If it does not, check the path's MTU.",
};
const CACHED: &str = "The agents that still succeed may have cached an earlier answer.";
const SOME_REFUSED: Inference = Inference {
    observation: "Other agents are admitted",
    step: "look for a rule about the failing agents' addresses.",
};
const OTHER_ADDRESS: Inference = Inference {
    observation: "The server works from elsewhere",
    step: "start with the address or CDN location that DNS gives the failing agents.",
};
/// The first step when only some regions or providers are slow or lose packets.
const PATH: Inference = Inference {
    observation: "The server is normal from elsewhere",
    step: "check the network path and any CDN or replica that serves the affected agents.",
};
const EVERY_PATH: &str =
    "Check the server's uplink, and the network status of its hosting provider or CDN.";
const ONLY_PATH: &str = "Check the uplinks of the server and of the agent. An agent at another provider would tell them apart.";
const AGENT_NETWORK: &str =
    "Check the uplink of the agent's host, and the network status of its provider.";
/// The first step when the server blocks every agent that reports.
const BLOCKED: &str = "Allow the blocked agents in the server's firewall or CDN, and check the \
                       other agents with: parallax agents list";

/// The first step when agents that used to reach the server may not reach its new address.
const MOVED_NAME: &str = "Check the host's DNS record. If the new address is intended, add it to the agents' allow setting.";

/// The first step when the failures began with other addresses.
const CHANGED_ADDRESS: &str = "Check the host name's DNS record, and that its domain has not expired. If the move is intended, check the server at the new address.";

/// A step that follows from where the server works.
#[derive(Clone, Copy)]
struct Inference {
    observation: &'static str,
    /// A clause that can follow "so".
    step: &'static str,
}

/// Sentences of advice.
enum Step {
    /// Follows from this fault.
    Specific(String),
    /// Fits most faults, or repeats another line. Messages for people omit it.
    Routine(String),
    /// Messages for people omit its observation, because another line has the places that work.
    Local(Inference),
    /// Replaces routine advice in messages for people.
    Brief(&'static str),
}

impl Problem<'_> {
    /// Returns what to do first.
    pub(in crate::message) fn next_step(&self) -> String {
        let all = self.advice().into_iter().filter_map(|advice| match advice {
            Specific(text) | Routine(text) => Some(text),
            Local(Inference { observation, step }) => Some(format!("{observation}, so {step}")),
            Brief(_) => None,
        });
        Vec::from_iter(all).join(" ")
    }

    /// Like [`Self::next_step`], without routine advice. The result can be empty.
    pub(in crate::message) fn specific_step(&self) -> String {
        let specific = self.advice().into_iter().filter_map(|advice| match advice {
            Specific(text) => Some(text),
            Routine(_) => None,
            Brief(text) => Some(text.to_owned()),
            Local(Inference { step, .. }) => Some(step[..1].to_uppercase() + &step[1..]),
        });
        Vec::from_iter(specific).join(" ")
    }

    fn advice(&self) -> Vec<Step> {
        let incident = self.incident;
        let monitor = self.failure.map(|failure| &failure.monitor);
        let monitor = monitor
            .or(incident.monitors.first())
            .map_or("NAME", String::as_str);

        if let Some(rollout) = &self.facts.rollout {
            let regions = names(&rollout.behind, "regions");
            return vec![Specific(format!(
                "Finish the rollout in {regions}, and clear any cache that serves the earlier release."
            ))];
        }
        if incident.kind == IncidentKind::Contract {
            return vec![
                Specific(CHANGED_TOOLS.to_owned()),
                Routine(format!(
                    "To see all of it: parallax contract diff {monitor}"
                )),
            ];
        }
        if is_about_path(incident) {
            return vec![
                self.path_step(),
                Routine(format!("To compare the regions: parallax status {monitor}")),
            ];
        }
        if let Some(named) = &self.facts.new_issuer {
            return vec![Specific(IssuerChange::advice(monitor, named))];
        }
        if let Some(monitor) = self.ended_login {
            return vec![Specific(format!(
                "Log in again on the monitor's page, or run: parallax auth login --monitor {monitor}"
            ))];
        }

        if let Some(change) = &self.facts.address_change {
            let step = match change.lost_record() {
                Some((_, record)) => format!("Restore the host name's {record} record."),
                None => CHANGED_ADDRESS.to_owned(),
            };
            return vec![
                Specific(step),
                Routine(format!("To try it now: parallax monitor probe {monitor}")),
            ];
        }

        let assessment = &self.assessment;
        if assessment.cause == Cause::AgentsBlocked {
            return vec![Specific(BLOCKED.to_owned())];
        }
        if assessment.cause == Cause::Lockout(Lockout::BlockedAddress) {
            return vec![Specific(MOVED_NAME.to_owned())];
        }
        if assessment.cause == Cause::Addresses {
            return vec![
                Specific(address_step(incident).to_owned()),
                Routine(format!("To list the addresses: parallax status {monitor}")),
            ];
        }
        self.failure_steps(monitor)
    }

    /// Returns the recent changes to check, and the advice for the probes' error.
    fn failure_steps(&self, monitor: &str) -> Vec<Step> {
        let (incident, assessment) = (self.incident, &self.assessment);
        let mut steps = Vec::new();
        if assessment.may_follow_change(self.concern) {
            steps = self.change_steps();
        }

        let code = self.reason.map(Reason::as_str);
        let advice = code.or(incident.reason.as_deref()).and_then(next_step);
        if assessment.cause == Cause::Latency {
            steps.push(Specific(SLOW.to_owned()));
        } else if let Some(place) = self.local_place() {
            steps.extend(local_steps(self.reason, advice, &place));
        } else if assessment.part == Part::Login {
            steps.push(Specific(login::NEXT_STEP.to_owned()));
        } else {
            // A server that answers some probes is running.
            let is_running =
                self.facts.probes.is_some() && self.reason == Some(Reason::Upstream5xx);
            match advice {
                Some(advice) if is_running => steps.push(Routine(advice.to_string())),
                _ => steps.extend(error_steps(self.reason, advice)),
            }
            if self.reason == Some(Reason::HttpTimeoutHeaders) {
                steps.push(Routine(COLD_START.to_owned()));
            } else if incident.kind == IncidentKind::Slo {
                steps.push(Routine(format!(
                    "Look for timeouts among them. {COLD_START}"
                )));
            }
        }

        if self.reason.is_some() {
            steps.push(Routine(format!(
                "To try it now: parallax monitor probe {monitor}"
            )));
        }
        steps
    }

    /// Returns the steps about the deploy and the edit that preceded the problem.
    fn change_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if let Some(deploy) = &self.incident.deploy
            && deploy.at <= self.incident.since
        {
            let version = deploy.version.as_deref().unwrap_or_default();
            let name = format!("{} {version}", deploy.kind);
            let name = name.trim_end();
            steps.push(Routine(format!(
                "Suspect the {name} first, and undo it if in doubt."
            )));
            steps.push(Brief("Suspect the deploy first."));
        }
        if self.facts.edit.is_some() {
            steps.push(Routine("Check the edit of the monitor.".to_owned()));
        }
        steps
    }

    /// Returns the first step for slow or lossy paths.
    fn path_step(&self) -> Step {
        let incident = self.incident;
        if self.assessment.cause == Cause::AgentNetwork {
            Specific(AGENT_NETWORK.to_owned())
        } else if incident.scope.as_deref() != Some(EVERYWHERE) {
            Local(PATH)
        } else if incident
            .evidence
            .as_ref()
            .is_some_and(|it| it.independent_failing == 1)
        {
            Specific(ONLY_PATH.to_owned())
        } else {
            Specific(EVERY_PATH.to_owned())
        }
    }

    /// Returns the place of the fault, if the server works from other places.
    fn local_place(&self) -> Option<Vec<Area>> {
        let evidence = self.incident.evidence.as_ref()?;
        // If failures strike at random, the agents that happen to succeed mean nothing.
        let is_steady_outage = evidence.verdict == Verdict::Outage && self.facts.probes.is_none();
        let sides =
            regional_sides(self.incident).or_else(|| is_steady_outage.then(|| sides(evidence)))?;
        (evidence.verdict == Verdict::Regional || !sides.unaffected.is_empty())
            .then(|| sides.place())
    }
}

/// Divides an error's own advice.
fn error_steps(reason: Option<Reason>, advice: Option<Advice>) -> Vec<Step> {
    use Reason as R;

    let Some(advice) = advice else {
        return Vec::new();
    };
    match reason {
        // The server's words say more than the advice to read them.
        Some(R::Server5xx | R::McpRpcError | R::McpInitRejected | R::ToolError) => {
            vec![Routine(advice.to_string())]
        }
        Some(R::HttpTimeoutHeaders | R::HttpTimeoutBody) => {
            vec![Routine(advice.to_string()), Brief(HANG)]
        }
        Some(_) | None => {
            let meaning = advice.meaning.map(|meaning| Routine(meaning.to_owned()));
            Vec::from_iter(
                meaning
                    .into_iter()
                    .chain([Specific(advice.step.to_owned())]),
            )
        }
    }
}

/// Returns the steps for an error that only the agents in `place` get. `advice` is the error's own.
fn local_steps(reason: Option<Reason>, advice: Option<Advice>, place: &[Area]) -> Vec<Step> {
    use Reason as R;

    let path = Local(match place {
        [Area::Agent(_)] => ONE_AGENT,
        [Area::Provider(_)] => ONE_PROVIDER,
        _ => REGIONAL,
    });
    let place_step = match reason {
        // The usual advice for silence is about the server, which works.
        None | Some(R::TcpTimeout | R::TcpUnreachable) => return vec![path],
        Some(R::TlsTimeout | R::HttpTimeoutHeaders | R::HttpTimeoutBody | R::McpSseStalled) => {
            return vec![path, Local(STALL)];
        }
        Some(R::DnsNxdomain | R::DnsNoData | R::DnsTimeout | R::DnsServfail) => {
            Specific(CACHED.to_owned())
        }
        Some(reason) if reason.class() == model::Class::Refused => Local(SOME_REFUSED),
        Some(_) => Local(OTHER_ADDRESS),
    };

    let mut steps = error_steps(reason, advice);
    steps.push(place_step);
    steps
}

/// Returns the first step for a problem of the server's addresses.
fn address_step(incident: &Incident) -> &'static str {
    match address_symptom(incident.reason.as_deref()) {
        Some(Symptom::NoIpv4) => "Add an A record. Claude needs one with a public address.",
        Some(Symptom::PrivateAddress) => "Remove the private address from public DNS.",
        _ => {
            "Check the server, load balancer and firewall behind each failing address, or correct its DNS record."
        }
    }
}
