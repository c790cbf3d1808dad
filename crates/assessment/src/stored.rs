//! The form in which an incident's member stores its assessment. The codes are part of the API.

use api_types::member_facts::{FailingCount, MemberFacts};
use model::CallLimit;
use model::verdict::Verdict;
use verdict::{Harm, Weakness};

use crate::access::Lockout;
use crate::impact::Impact;
use crate::state::{Assessment, Cause};

macro_rules! codes {
    ($name:ident { $($variant:ident $(($inner:path))? = $code:literal,)+ }) => {
        impl $name {
            const fn code(self) -> &'static str {
                match self {
                    $(Self::$variant $(($inner))? => $code,)+
                }
            }

            fn from_code(code: &str) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant $(($inner))?),)+
                    _ => None,
                }
            }
        }
    };
}

codes! { Impact {
    AllUsers = "all_users",
    SomePlaces = "some_places",
    SomeRequests = "some_requests",
    SomeClients = "some_clients",
    Slow = "slow",
    NoUsers = "no_users",
    Unseen = "unseen",
    Healthy = "healthy",
    Maintenance = "maintenance",
    Paused = "paused",
} }

codes! { Cause {
    None = "none",
    Repaired = "repaired",
    UsualChallenge = "usual_challenge",
    Failures = "failures",
    Flapping = "flapping",
    Latency = "latency",
    SlowPath = "slow_path",
    LossyPath = "lossy_path",
    AgentNetwork = "agent_network",
    Addresses = "addresses",
    Checks = "checks",
    MixedRollout = "mixed_rollout",
    Refusal = "refusal",
    CredentialRejected = "credential_rejected",
    RenewalLimited = "renewal_limited",
    LoginEnded = "login_ended",
    IssuerChanged = "issuer_changed",
    RateLimit = "rate_limit",
    Unaccepted = "unaccepted",
    AgentsBlocked = "agents_blocked",
    Unconfirmed = "unconfirmed",
    MeshAnomaly = "mesh_anomaly",
    NoVerdict = "no_verdict",
    Detected = "detected",
    Harm(Harm::Unprotected) = "unprotected",
    Harm(Harm::NewLogins) = "new_logins",
    Harm(Harm::OneEra) = "one_era",
    Harm(Harm::LegacyDown) = "legacy_era_down",
    Harm(Harm::ModernDown) = "modern_era_down",
    Harm(Harm::RequiredClients) = "required_clients",
    CallLimit(CallLimit::Input) = "call_needs_input",
    CallLimit(CallLimit::Extension) = "call_needs_extension",
    CallLimit(CallLimit::Size) = "result_too_large",
    Lockout(Lockout::IssuerDown) = "issuer_down",
    Lockout(Lockout::NewTokenRejected) = "new_token_rejected",
    Lockout(Lockout::NewDemand) = "new_demand",
    Lockout(Lockout::AfterDeploy) = "after_deploy",
    Lockout(Lockout::AfterRotation) = "after_rotation",
    Lockout(Lockout::RefusesAll) = "refuses_all",
    Lockout(Lockout::BlockedAddress) = "blocked_address",
} }

impl Cause {
    /// Returns whether a member's stored facts have this cause.
    #[must_use]
    pub fn is_in(self, facts: Option<&MemberFacts>) -> bool {
        facts.is_some_and(|facts| facts.cause == self.code())
    }
}

impl Assessment {
    /// Returns the facts that the assessment holds.
    #[must_use]
    pub fn facts(&self) -> MemberFacts {
        let mut facts = MemberFacts::default();
        facts.impact = self.impact.code().into();
        facts.cause = self.cause.code().into();
        facts.probes = self
            .share
            .map(|share| FailingCount::new(share.failures, share.probes));
        facts.weak_evidence = self.weakness.as_ref().map(Weakness::sentence);
        facts.weak_evidence_cause = self
            .weakness
            .as_ref()
            .map(|weakness| weakness.cause.clone());
        facts.rollout.clone_from(&self.rollout);
        facts.address_change.clone_from(&self.place.address_change);
        facts
    }

    /// Reads a stored problem. Only the impact, the cause, the error and the part are stored. Without
    /// facts, as in the rows of release 0.5.0, the first two are inferred from the verdict.
    #[must_use]
    pub fn of_stored(
        verdict: Option<Verdict>,
        reason: Option<&str>,
        scope: Option<&str>,
        facts: Option<&MemberFacts>,
    ) -> Self {
        let mut assessment =
            Self::of_verdict(verdict.unwrap_or(Verdict::Degraded), reason, scope, true);
        if verdict.is_none() && assessment.cause == Cause::Failures {
            assessment.impact = Impact::NoUsers;
            assessment.cause = Cause::Detected;
        }
        if let Some(facts) = facts {
            assessment.impact = Impact::from_code(&facts.impact).unwrap_or(assessment.impact);
            assessment.cause = Cause::from_code(&facts.cause).unwrap_or(assessment.cause);
        }
        assessment
    }
}
