//! Reads a verdict or a finding into an assessment. No consumer reads its labels again.

use model::verdict::{Flag, Verdict};
use model::{Class, Reason, login};
use verdict::{
    Finding, Harm, Recovery, RuleId, Transition, VerdictCause, Weakness, is_path_finding,
};

use super::{Assessment, Cause, Part, Place, RENEWAL_LIMITED, address_symptom};
use crate::access::is_serving;
use crate::episode::{self, Closure};
use crate::impact::Impact;
use crate::place::edges;

impl Place {
    fn at_edges_of(scope: &str) -> Self {
        Self {
            edges: edges(Some(scope)).map(str::to_owned).collect(),
            ..Self::default()
        }
    }
}

impl Assessment {
    /// Assesses a transition. A refusal also needs [`Self::with_access`].
    #[must_use]
    pub fn of(transition: &Transition) -> Self {
        let evidence = &transition.evidence;
        let mut assessment = Self::of_labels(transition);
        if assessment.cause == Cause::Latency && is_path_finding(evidence) {
            // Every path is slow, which users notice as they would a slow server.
            assessment.cause = Cause::SlowPath;
        } else if RuleId::Unnoticed.decided(evidence) || RuleId::SlowPath.decided(evidence) {
            assessment.impact = Impact::NoUsers;
        } else if RuleId::HarmfulPath.decided(evidence) {
            assessment.impact = Impact::SomeRequests;
        }
        if assessment.cause == Cause::Refusal && transition.flags.contains(&Flag::CredentialRefused)
        {
            assessment.cause = Cause::CredentialRejected;
        }
        assessment.place.regions = evidence
            .failing
            .iter()
            .map(|said| said.region.clone())
            .collect();
        if RuleId::BadAddress.decided(evidence) {
            assessment.cause = Cause::Addresses;
        }
        assessment.place.agents = evidence.failing.len();

        let explanations = &evidence.explanations;
        assessment
            .place
            .addresses
            .clone_from(&explanations.addresses);
        if let Some(split) = &assessment.place.addresses {
            assessment.place.edges = split.failing.iter().map(ToString::to_string).collect();
        } else if transition.verdict == Verdict::Outage {
            let named = edges(explanations.target_part.as_deref());
            assessment.place.edges = named.map(str::to_owned).collect();
        }
        assessment.share = explanations.share;
        assessment.weakness = Weakness::of(transition);
        assessment.since = episode::start(transition);
        assessment.recovery = Recovery::of(transition);
        assessment.closure = Closure::of(transition);
        assessment
    }

    /// Assesses a transition's verdict, reason and scope. This is cheap enough for each probe.
    #[must_use]
    pub fn of_labels(transition: &Transition) -> Self {
        let (reason, scope) = (transition.reason.as_deref(), transition.scope.as_deref());
        let is_reached = transition.evidence.independent_ok > 0;
        Self::of_verdict(transition.verdict, reason, scope, is_reached)
    }

    /// Assesses an agent's poor network for one monitor, which may have no finding of its own yet.
    #[must_use]
    pub fn of_agent_network(finding: Option<&Finding>) -> Self {
        let mut assessment = Self::of_verdict(Verdict::Degraded, None, None, true);
        assessment.impact = finding.map_or(Impact::NoUsers, |own| Self::of_finding(own).impact);
        assessment.cause = Cause::AgentNetwork;
        assessment
    }

    /// Returns what an outage is after late results have shown that only some regions had its error.
    #[must_use]
    pub fn as_regional(&self) -> Self {
        let reason = self.error.map(Reason::as_str);
        Self::of_verdict(Verdict::Regional, reason, None, true)
    }

    /// Assesses a network finding.
    #[must_use]
    pub fn of_finding(finding: &Finding) -> Self {
        let mut assessment = Self::of_verdict(
            Verdict::Degraded,
            Some(finding.symptom.reason()),
            Some(&finding.place),
            true,
        );
        if finding.is_harmful {
            assessment.impact = Impact::SomeRequests;
        } else if assessment.cause == Cause::SlowPath && finding.scope.is_none() {
            assessment.impact = Impact::Slow;
        }
        assessment.since = finding.since;
        assessment.is_urgent = finding.is_critical;
        assessment
    }

    /// Assesses a verdict without its evidence. `is_reached` tells whether any witness succeeds.
    #[must_use]
    pub fn of_verdict(
        verdict: Verdict,
        reason: Option<&str>,
        scope: Option<&str>,
        is_reached: bool,
    ) -> Self {
        let (label, error) = (
            VerdictCause::of(reason),
            reason.and_then(|code| code.parse::<Reason>().ok()),
        );
        let is_refused = error.is_some_and(|reason| reason.class() == Class::Refused);
        let (impact, cause) = match (verdict, label) {
            (Verdict::Up, _) => (Impact::Healthy, Cause::None),
            (Verdict::Maintenance, Some(VerdictCause::Recovered)) => {
                (Impact::Maintenance, Cause::Repaired)
            }
            (Verdict::Maintenance, _) => (Impact::Maintenance, Cause::None),
            (Verdict::Outage, _) => (Impact::AllUsers, Cause::Failures),
            (Verdict::Regional | Verdict::Partial, _) if !is_refused => {
                (Impact::SomePlaces, Cause::Failures)
            }
            // A firewall that blocks some agents says nothing about users, so the others decide.
            (Verdict::Regional | Verdict::Partial, _) if is_reached => {
                (Impact::NoUsers, Cause::Failures)
            }
            (Verdict::Regional | Verdict::Partial, _) => (Impact::Unseen, Cause::Failures),
            (Verdict::Degraded, _) => match address_symptom(reason) {
                Some(_) => (Impact::SomeClients, Cause::Addresses),
                None => degradation(label, scope),
            },
            (Verdict::AuthWalled, _) => (Impact::Unseen, refusal(reason)),
            (Verdict::RateLimited, _) => (Impact::Unseen, Cause::RateLimit),
            (Verdict::Unknown, Some(VerdictCause::Paused)) => (Impact::Paused, Cause::None),
            (Verdict::Unknown, Some(VerdictCause::MeshAnomaly)) => {
                (Impact::Unseen, Cause::MeshAnomaly)
            }
            (Verdict::Unknown, Some(VerdictCause::TooFewToTell)) => {
                (Impact::Unseen, Cause::Unconfirmed)
            }
            (Verdict::Unknown, Some(VerdictCause::AgentsBlocked)) => {
                (Impact::Unseen, Cause::AgentsBlocked)
            }
            (Verdict::Unknown, _) => (Impact::Unseen, Cause::NoVerdict),
        };
        let scope = scope.unwrap_or_default();

        Self {
            impact,
            cause,
            error,
            part: match scope.strip_prefix("tool ") {
                Some(tool) => Part::Tool(tool.to_owned()),
                None if scope == login::SCOPE => Part::Login,
                None => Part::Whole,
            },
            place: Place::at_edges_of(scope),
            since: 0,
            recovery: None,
            closure: None,
            is_answered: is_serving(verdict) && (is_reached || !is_refused),
            is_urgent: false,
            issuer: None,
            working_era: None,
            rollout: None,
            share: None,
            weakness: None,
            token_grace: None,
            is_renewal_failing: false,
            span: 0,
            verdict,
        }
    }
}

fn refusal(reason: Option<&str>) -> Cause {
    match reason {
        Some(RENEWAL_LIMITED) => Cause::RenewalLimited,
        _ => Cause::Refusal,
    }
}

fn degradation(label: Option<VerdictCause>, scope: Option<&str>) -> (Impact, Cause) {
    match (label, scope.is_some()) {
        (Some(VerdictCause::Flapping), true) => (Impact::SomeRequests, Cause::Flapping),
        // The verdict only remembers failures that are over.
        (Some(VerdictCause::Flapping), false) => (Impact::Healthy, Cause::None),
        (Some(VerdictCause::Latency), true) => (Impact::NoUsers, Cause::SlowPath),
        (Some(VerdictCause::Latency), false) => (Impact::Slow, Cause::Latency),
        (Some(VerdictCause::Loss), _) => (Impact::NoUsers, Cause::LossyPath),
        (Some(VerdictCause::Checks), _) if let Some(Ok(limit)) = scope.map(str::parse) => {
            (Impact::NoUsers, Cause::CallLimit(limit))
        }
        (Some(VerdictCause::Checks), _) => (
            Impact::SomeClients,
            Harm::of(scope).map_or(Cause::Checks, Cause::Harm),
        ),
        (Some(VerdictCause::MixedRollout), _) => (Impact::NoUsers, Cause::MixedRollout),
        _ => (Impact::SomeRequests, Cause::Failures),
    }
}
