//! Turns the assessment of a verdict transition into observations.

use std::collections::BTreeMap;

use api_types::differing_errors;
use api_types::incidents::{IncidentEvidence, IncidentSeverity, WitnessState};
use api_types::member_facts::{FailingCount, MemberFacts};
use assessment::{
    Alert, Assessment, CERTIFICATE_SCOPE, CONTRACT_SCOPE, Cause, Impact, Number, Part,
    RENEWAL_LIMITED, ahead_sentence, is_path, is_refusal, place_name, sides,
};
use model::verdict::Verdict;
use model::{Class, Reason, failure};

use crate::update::Update;
use crate::{Condition, Details, Group, MonitorInfo, Ms, Observation, Signal, Subject};

/// The group key of an authorization server is this prefix and its host.
pub(crate) const ISSUER_GROUP: &str = "issuer ";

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
        let assessment = self.assess();
        updates(self, assessment, None).map(|update| update.observation)
    }

    /// Returns the assessment that the fields of this type allow.
    pub(crate) fn assess(&self) -> Assessment {
        let (reason, scope) = (self.reason.as_deref(), self.scope.as_deref());
        let is_reached = self.evidence.independent_ok > 0;
        let mut assessment = Assessment::of_verdict(self.verdict, reason, scope, is_reached);

        let witnesses = self.evidence.witnesses.iter();
        let failing = witnesses.filter(|witness| witness.state == WitnessState::Failing);
        assessment.place.regions = failing.map(|witness| witness.region.clone()).collect();
        assessment.since = self.since;
        assessment.is_urgent = self.page;
        assessment
    }

    fn mesh_signal(&self, it: &Assessment) -> Signal {
        if it.cause != Cause::MeshAnomaly {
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
            plural: None,
        })
    }

    fn signal(&self, it: &Assessment, facts: &MemberFacts) -> Signal {
        let response = it.response();
        let severity = match response.alert {
            // The mesh has one alert for all the monitors that it cannot judge.
            _ if it.cause == Cause::MeshAnomaly => return Signal::Unknown,
            Alert::Clear => return Signal::Clear,
            Alert::Muted => return Signal::Muted,
            Alert::Closed => return Signal::Paused,
            Alert::Warning => IncidentSeverity::Warning,
            Alert::Critical => IncidentSeverity::Critical,
        };
        Signal::Failing(Condition {
            severity,
            since: it.since,
            delay: response.delay,
            keeps_severity: !it.is_answered,
            group: self.group(it),
            details: self.details(it, facts),
            plural: Some(self.headline(it, Number::Plural)),
        })
    }

    fn group(&self, it: &Assessment) -> Group {
        if let Some(issuer) = it.failing_issuer() {
            return Group::Key(format!("{ISSUER_GROUP}{issuer}"));
        }
        let hosting = &self.monitor.hosting;
        let [reason, scope] =
            [&self.reason, &self.scope].map(|it| it.as_deref().unwrap_or_default());
        let by_scope = Group::Scope {
            is_hosting_failing: self.is_hosting_failing,
        };
        // A fault of a network or a CDN location hits servers at any hosting provider.
        let is_network = it
            .error
            .is_some_and(|error| error.class() == Class::Network);
        let is_in_transit = self.evidence.independent_ok > 0
            && self.scope.is_some()
            && (is_network || !it.place.edges.is_empty());

        Group::Key(match (it.cause, self.verdict) {
            (Cause::Lockout(_), _) => format!("lockout {hosting}"),
            (Cause::LoginEnded | Cause::IssuerChanged, _) => {
                format!("login {}", self.evidence.monitor)
            }
            (Cause::Addresses, _) => format!("address {scope}"),
            (_, Verdict::Partial) if is_in_transit => return by_scope,
            (Cause::Unconfirmed, _) | (_, Verdict::Outage | Verdict::Partial) => {
                return Group::Hosting;
            }
            (_, Verdict::Regional) => return by_scope,
            // It lasts until an edit, so it must not share an alert with a passing refusal.
            (Cause::Unaccepted, _) => format!("setup {hosting}"),
            (Cause::SlowPath | Cause::LossyPath, _) => format!("path {scope}"),
            (Cause::Harm(_) | Cause::CallLimit(_), _) => format!("{scope} {hosting}"),
            (Cause::NoVerdict, _) => format!("unknown {reason}"),
            (_, verdict) => format!("{verdict} {hosting}"),
        })
    }

    fn headline(&self, it: &Assessment, number: Number) -> String {
        let headline = it.headline(&place_name(&sides(&self.evidence)), number);
        let is_down =
            (it.impact, it.cause, &it.part) == (Impact::AllUsers, Cause::Failures, &Part::Whole);
        if is_down && self.share(it).is_some() {
            return headline + " for most requests";
        }
        headline
    }

    fn details(&self, it: &Assessment, facts: &MemberFacts) -> Details {
        let headline = self.headline(it, Number::Singular);
        let reason = if it.is_issuer_down() {
            Some(Reason::AuthServerDown.to_string())
        } else if it.cause == Cause::RenewalLimited {
            Some(RENEWAL_LIMITED.to_owned())
        } else {
            self.reason.clone()
        };
        // The coordinator has seen these, and no agent.
        if it.is_issuer_down() || matches!(it.cause, Cause::LoginEnded | Cause::IssuerChanged) {
            return Details {
                headline,
                summary: facts.remark.clone(),
                reason,
                ..Details::default()
            };
        }
        let summary = match self.counted_error().zip(facts.seen_by()) {
            Some((error, count)) => {
                let errors = match differing_errors(&self.evidence, &[]) {
                    Some(errors) => format!("Failing for {count}: {errors}"),
                    None => format!("{error}, seen by {count}"),
                };
                join(&errors, &facts.remark)
            }
            None => facts.remark.clone(),
        };
        Details {
            headline,
            summary,
            reason,
            scope: self.scope.clone(),
            regions: if it.cause == Cause::Addresses {
                Vec::new()
            } else {
                it.place.regions.iter().cloned().collect()
            },
        }
    }

    /// Returns the sentence about the share of probes that fail, if that is the problem.
    fn share(&self, it: &Assessment) -> Option<String> {
        if self.verdict == Verdict::Partial {
            return None;
        }
        match (it.share, &it.part) {
            (Some(share), Part::Tool(tool)) => Some(format!("{share} on calls to `{tool}`")),
            (Some(share), Part::Whole | Part::Login) => Some(share.to_string()),
            (None, _) => None,
        }
    }

    /// Returns the most common error, unless a count of its witnesses would mislead.
    fn counted_error(&self) -> Option<String> {
        let evidence = &self.evidence;
        let mut errors: BTreeMap<String, usize> = BTreeMap::new();
        let witnesses = evidence.witnesses.iter();
        let mut steps = witnesses.filter_map(|witness| witness.step.as_ref()?.known().copied());
        // Agents start with different requests, so a step is named only if they agree on it.
        let step = steps
            .next()
            .filter(|first| steps.all(|step| step == *first));
        for witness in &evidence.witnesses {
            if let Some(reason) = witness.reason.as_ref().and_then(|it| it.known()) {
                *errors.entry(failure(*reason, None, step)).or_default() += 1;
            }
        }
        let error = errors.into_iter().max_by_key(|(_, count)| *count);
        let is_counted = evidence.independent_failing > 0
            && (is_refusal(self.verdict)
                || matches!(self.verdict, Verdict::Outage | Verdict::Regional));
        let (mut error, _) = error.filter(|_| is_counted)?;
        if let Some(first) = error.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        Some(error)
    }
}

fn join(text: &str, remark: &str) -> String {
    if remark.is_empty() {
        text.to_owned()
    } else {
        format!("{text}. {remark}")
    }
}

/// Returns the facts from which the description of a transition is written.
fn member_facts(
    change: &VerdictChange,
    it: &Assessment,
    issuer_error: Option<&str>,
) -> MemberFacts {
    let mut facts = it.facts();
    let evidence = &change.evidence;
    let moved = it.place.address_change.as_ref().map(ToString::to_string);
    let addresses = moved.or_else(|| it.place.addresses.as_ref().map(ToString::to_string));
    let remark = addresses.as_deref().or(it.remark()).unwrap_or_default();
    facts.remark = if it.is_issuer_down() {
        let error = issuer_error.map_or(String::new(), |error| format!(" ({error})"));
        format!("The coordinator's requests to it fail, so users probably cannot sign in{error}")
    } else if it.cause == Cause::LoginEnded {
        issuer_error.unwrap_or_default().to_owned()
    } else if let (Cause::CredentialRejected, Some(error)) = (it.cause, issuer_error) {
        format!("Parallax keeps trying: {error}")
    } else if let Some(rollout) = &it.rollout {
        ahead_sentence(rollout)
    } else if let Some(share) = change.share(it) {
        join(&share, remark)
    } else if change.counted_error().is_some() {
        facts.witnesses = Some(FailingCount::new(
            evidence.independent_failing,
            evidence.independent,
        ));
        remark.to_owned()
    } else if addresses.is_some() {
        remark.to_owned()
    } else {
        join(&evidence.why, remark)
    };
    facts
}

/// Returns what a transition shows about its monitor's availability, and about the mesh.
/// `issuer_error` is the latest error of the authorization server.
#[must_use]
pub fn updates(
    change: VerdictChange,
    assessment: Assessment,
    issuer_error: Option<&str>,
) -> [Update; 2] {
    let name = &change.evidence.monitor;
    let signal = change.mesh_signal(&assessment);
    let mut mesh = Observation::new(Subject::anomaly(name), signal, change.at);
    mesh.verdict = Some(change.verdict);
    mesh.text = format!("{name}: {}", mesh.text);

    let facts = member_facts(&change, &assessment, issuer_error);
    let signal = change.signal(&assessment, &facts);
    let text = match (&signal, assessment.cause) {
        (Signal::Failing(Condition { details, .. }), Cause::Lockout(_) | Cause::LoginEnded) => {
            format!("{name} {}. {}", details.headline, details.summary)
        }
        (_, Cause::UsualChallenge) => {
            "The server responds again. It asks for a credential, which the monitor lacks"
                .to_owned()
        }
        _ => change.evidence.why.clone(),
    };
    let availability = Observation {
        subject: Subject::verdict(name),
        at: change.at,
        signal,
        text,
        monitor: Some(change.monitor),
        verdict: Some(change.verdict),
        evidence: Some(change.evidence),
        deploy: None,
    };
    [
        Update::new(availability, assessment, Some(facts)),
        mesh.into(),
    ]
}

impl Details {
    pub(crate) fn is_path(&self) -> bool {
        is_path(self.reason.as_deref(), self.scope.as_deref())
    }

    /// Returns whether `other` differs at most in its summary, whose figures and wording can change.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let mut other = other.clone();
        other.summary.clone_from(&self.summary);
        *self == other
    }

    /// Returns whether only the tool list degrades the monitor.
    pub(crate) fn is_about_tools(&self) -> bool {
        self.scope.as_deref() == Some(CONTRACT_SCOPE)
    }

    /// Returns whether only an expiring certificate degrades the monitor.
    pub(crate) fn is_certificate_check(&self) -> bool {
        self.scope.as_deref() == Some(CERTIFICATE_SCOPE)
    }

    /// Returns whether this is the scan's warning about a certificate, and not about a credential.
    pub(crate) fn is_certificate_expiry(&self) -> bool {
        self.reason.as_deref() == Some("certificate_expiry")
    }
}
