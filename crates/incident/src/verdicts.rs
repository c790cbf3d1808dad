//! Decides what a verdict transition means for incidents.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{IncidentEvidence, IncidentKind, IncidentSeverity, WitnessState};
use model::Reason;
use model::internal::failure;
use model::verdict::Verdict;

use crate::internal::access::is_refusal;
use crate::paths;
use crate::{Condition, Details, Group, MINUTE, MonitorInfo, Ms, Observation, Signal, Subject};

/// How long `degraded` must last to open an incident, unless probes fail.
const UNHEALTHY_DELAY: Ms = 10 * MINUTE;
/// The headline of an outage with the scope `login`.
pub(crate) const LOGIN_HEADLINE: &str = "has a login that fails";
/// How long `rate_limited` must last to open an incident.
const RATE_LIMIT_DELAY: Ms = MINUTE;
/// How long `unknown` must last to open an incident.
const UNKNOWN_DELAY: Ms = 15 * MINUTE;
/// What a refusal means for the monitor.
const BLIND: &str = "so Parallax cannot see the server";
/// The reason of `unknown` if the server blocks every agent that reports.
pub(crate) const AGENTS_BLOCKED: &str = "agents_blocked";
/// How the explanation of a verdict starts if a credential has stopped working.
const USED_TO_WORK: &str = "The monitor's credential used to work";

/// A transition of a monitor's verdict.
#[derive(Debug, Clone)]
pub struct VerdictChange {
    /// The monitor.
    pub monitor: MonitorInfo,
    /// Time of the transition.
    pub at: Ms,
    /// Time of the first failure, or else the start of the verdict.
    pub since: Ms,
    /// The verdict after the transition.
    pub verdict: Verdict,
    /// The scope of the verdict.
    pub scope: Option<String>,
    /// The reason of the verdict.
    pub reason: Option<String>,
    /// Whether the transition pages.
    pub page: bool,
    /// Whether most targets at the monitor's hosting provider are failing.
    pub is_hosting_failing: bool,
    /// The evidence, with the monitor's name.
    pub evidence: IncidentEvidence,
}

impl VerdictChange {
    /// Returns what the transition shows about the monitor's availability, and about the mesh.
    #[must_use]
    pub fn observations(self) -> [Observation; 2] {
        let name = &self.evidence.monitor;
        let mut mesh = Observation::new(Subject::anomaly(name), self.mesh_signal(), self.at);
        mesh.verdict = Some(self.verdict);
        mesh.text = format!("{name}: {}", mesh.text);
        let availability = Observation {
            subject: Subject::new(IncidentKind::Availability, name),
            at: self.at,
            signal: self.signal(),
            text: self.evidence.why.clone(),
            monitor: Some(self.monitor),
            verdict: Some(self.verdict),
            evidence: Some(self.evidence),
            deploy: None,
        };
        [availability, mesh]
    }

    fn unknown_reason(&self) -> Option<&str> {
        let reason = self.reason.as_deref();
        reason.filter(|_| self.verdict == Verdict::Unknown)
    }

    fn mesh_signal(&self) -> Signal {
        if self.unknown_reason() != Some("mesh_anomaly") {
            return Signal::Clear;
        }
        Signal::Failing(Condition {
            severity: IncidentSeverity::Warning,
            since: self.at,
            delay: 0,
            keeps_severity: false,
            group: Group::Lasting("anomaly".to_owned()),
            details: Details {
                headline: "The mesh cannot judge its targets".to_owned(),
                summary: self.evidence.why.clone(),
                reason: self.reason.clone(),
                ..Details::default()
            },
        })
    }

    fn signal(&self) -> Signal {
        let regions = self.regions();
        let from = match regions.as_slice() {
            [] => String::new(),
            regions => format!(" from {}", crate::render::names(regions, "regions")),
        };
        let same_hosting = || Group::Key(format!("{} {}", self.verdict, self.monitor.hosting));
        let reason = self.reason.as_deref();
        let (headline, delay, group) = match self.verdict {
            Verdict::Up => return Signal::Clear,
            Verdict::Maintenance if reason == Some("recovered") => return Signal::Clear,
            Verdict::Maintenance => return Signal::Muted,
            Verdict::Outage => (self.outage_headline(), 0, Group::Hosting),
            Verdict::Partial => (format!("is partly down{from}"), 0, Group::Hosting),
            Verdict::Regional => {
                let is_hosting_failing = self.is_hosting_failing;
                let group = Group::Scope { is_hosting_failing };
                (format!("is failing{from}"), 0, group)
            }
            Verdict::AuthWalled => (format!("is denying access, {BLIND}"), 0, same_hosting()),
            // Without a scope, the verdict only remembers failures that are over.
            Verdict::Degraded if reason == Some("flapping") => match self.scope {
                Some(_) => ("has repeated short failures".into(), 0, same_hosting()),
                None => return Signal::Clear,
            },
            // The verdict already rests on several minutes of probes.
            Verdict::Degraded if paths::is_path(reason, self.scope.as_deref()) => {
                let scope = self.scope.as_deref().unwrap_or_default();
                let group = Group::Key(format!("path {scope}"));
                (paths::headline(reason, scope, &regions), 0, group)
            }
            // The verdict already rests on a minute of failures.
            Verdict::Degraded if self.has_failing_probes() => {
                ("fails some requests".into(), 0, same_hosting())
            }
            Verdict::Degraded => ("is degraded".into(), UNHEALTHY_DELAY, same_hosting()),
            Verdict::RateLimited => {
                let headline = format!("is rate-limiting probes, {BLIND}");
                (headline, RATE_LIMIT_DELAY, same_hosting())
            }
            Verdict::Unknown => match self.unknown_reason().unwrap_or_default() {
                "paused" => return Signal::Paused,
                "mesh_anomaly" => return Signal::Unknown,
                "too_few_to_tell" => (format!("is probably down{from}"), 0, Group::Hosting),
                AGENTS_BLOCKED => {
                    let headline = format!("is blocking every agent that reports, {BLIND}");
                    (headline, 0, same_hosting())
                }
                reason => {
                    let group = Group::Key(format!("unknown {reason}"));
                    ("has no verdict".into(), UNKNOWN_DELAY, group)
                }
            },
        };
        self.failing(headline, delay, group)
    }

    fn failing(&self, headline: String, delay: Ms, group: Group) -> Signal {
        Signal::Failing(Condition {
            // `page` withholds repeats. Incidents limit noise by keeping an alert open instead.
            severity: if self.page || self.verdict == Verdict::Outage {
                IncidentSeverity::Critical
            } else {
                IncidentSeverity::Warning
            },
            since: self.since,
            delay,
            // Only a verdict that rests on successful probes can show an improvement.
            keeps_severity: !matches!(
                self.verdict,
                Verdict::Degraded | Verdict::Regional | Verdict::Partial
            ) || self.evidence.independent_ok == 0 && self.is_refused(),
            group,
            details: Details {
                headline,
                summary: self.summary(),
                reason: self.reason.clone(),
                scope: self.scope.clone(),
                regions: self.regions(),
            },
        })
    }

    fn is_refused(&self) -> bool {
        let reason = self
            .reason
            .as_deref()
            .and_then(|it| it.parse::<Reason>().ok());
        reason.is_some_and(|it| it.class() == model::Class::Refused)
    }

    /// Returns whether the verdict's reason is the error of a probe.
    fn has_failing_probes(&self) -> bool {
        let is_reason = |it: &Reason| self.reason.as_deref() == Some(it.as_str());
        Reason::ALL.iter().any(is_reason)
    }

    /// Returns the sentence of the explanation that states the share of failing probes.
    fn share(&self) -> Option<&str> {
        let mut sentences = self.evidence.why.split(". ");
        sentences.find(|it| it.starts_with("About ") && it.contains("% of probes fail"))
    }

    fn outage_headline(&self) -> String {
        let scope = self.scope.as_deref().unwrap_or_default();
        match scope.strip_prefix("tool ") {
            Some(tool) => format!("is failing calls to {}", model::text::line(tool, 64)),
            None if scope == model::internal::login::SCOPE => LOGIN_HEADLINE.to_owned(),
            None if self.share().is_some() => "is down for most requests".to_owned(),
            None => "is down".to_owned(),
        }
    }

    fn regions(&self) -> Vec<String> {
        let witnesses = self.evidence.witnesses.iter();
        let failing = witnesses.filter(|witness| witness.state == WitnessState::Failing);
        let regions: BTreeSet<_> = failing.map(|witness| witness.region.clone()).collect();
        regions.into_iter().collect()
    }

    /// Returns the most common error with the count of witnesses, or the verdict's own explanation
    /// where a count would mislead. Messages divide the text at `, seen by`.
    fn summary(&self) -> String {
        if paths::is_path(self.reason.as_deref(), self.scope.as_deref()) {
            return self.evidence.why.clone();
        }
        if let Some(share) = self.share().filter(|_| self.verdict != Verdict::Partial) {
            return share.to_owned();
        }
        let evidence = &self.evidence;
        let mut errors: BTreeMap<String, usize> = BTreeMap::new();
        for witness in &evidence.witnesses {
            if let Some(reason) = witness.reason.as_ref().and_then(|it| it.known()) {
                let step = witness.step.as_ref().and_then(|it| it.known()).copied();
                *errors.entry(failure(*reason, None, step)).or_default() += 1;
            }
        }
        let error = errors.into_iter().max_by_key(|(_, count)| *count);
        let (failing, all) = (evidence.independent_failing, evidence.independent);
        let is_counted = failing > 0
            && (is_refusal(self.verdict)
                || matches!(self.verdict, Verdict::Outage | Verdict::Regional));
        let Some((mut error, _)) = error.filter(|_| is_counted) else {
            return evidence.why.clone();
        };
        if let Some(first) = error.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let witnesses = if all == 1 { "witness" } else { "witnesses" };
        let summary = format!("{error}, seen by {failing} of {all} independent {witnesses}");
        if evidence.why.starts_with(USED_TO_WORK) {
            return format!(
                "{summary}. The server no longer accepts the credential that the monitor has been using"
            );
        }
        let is_one_tool = self
            .scope
            .as_ref()
            .is_some_and(|it| it.starts_with("tool "));
        if is_one_tool && self.verdict == Verdict::Outage {
            return format!(
                "{summary}. This tool fails, but the server still connects and lists its tools"
            );
        }
        summary
    }
}

/// Orders verdicts by how serious they are for a target's users.
pub(crate) const fn rank(verdict: Option<Verdict>) -> u8 {
    match verdict {
        None | Some(Verdict::Up | Verdict::Maintenance) => 0,
        Some(Verdict::Unknown) => 1,
        Some(Verdict::Degraded) => 2,
        Some(Verdict::RateLimited) => 3,
        Some(Verdict::AuthWalled) => 4,
        Some(Verdict::Regional) => 5,
        Some(Verdict::Partial) => 6,
        Some(Verdict::Outage) => 7,
    }
}
