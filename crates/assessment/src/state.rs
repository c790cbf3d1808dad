//! What a monitor's state means for users, and how to respond to it.

mod reading;

use std::collections::BTreeSet;

use api_types::member_facts::AddressChange;
use api_types::rollout::Rollout;
use model::verdict::Verdict;
use model::{CallLimit, Era, Reason};
use verdict::transition::Share;
use verdict::{AddressSplit, Harm, Ms, Recovery, Symptom, VerdictCause, Weakness};

use crate::MINUTE;
use crate::access::Lockout;
use crate::concern::Concern;
use crate::episode::Closure;
use crate::impact::{Alert, Impact, Response, Service};

/// The scope of an incident about a mesh in which no agent works.
pub const WHOLE_MESH: &str = "mesh";

/// The reason of an incident whose cause is [`Cause::RenewalLimited`].
pub const RENEWAL_LIMITED: &str = "renewal_limited";

/// How long a known harm must last to warn. With the 30 s for which channels hold a warning, it allows
/// one more probe at the default interval.
const HARM_DELAY: Ms = 45_000;

/// How long a verdict that blames an address waits for that address's own warning.
const ADDRESS_DELAY: Ms = 3 * MINUTE;

/// What a monitor's state means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    /// The impact on users.
    pub impact: Impact,
    /// The kind of problem.
    pub cause: Cause,
    /// The most common error of the probes.
    pub error: Option<Reason>,
    /// The part of the server that is affected.
    pub part: Part,
    /// The location of the affected agents.
    pub place: Place,
    /// The start of the episode: its first failed probe, or the end of the last evidence.
    pub since: Ms,
    /// When the previous episode's probes stopped failing. `None` if they still fail, or never did.
    pub recovery: Option<Recovery>,
    /// Why the previous episode has ended, unless it is by a recovery.
    pub closure: Option<Closure>,
    /// Whether some probes get their usual answer. Nothing else can end a worse episode.
    pub is_answered: bool,
    /// Whether the state pages whatever its impact, as it does with `page_on_refusal`.
    pub is_urgent: bool,
    /// The host of the authorization server, if the login fails there.
    pub issuer: Option<String>,
    /// The era that still works, if the other fails.
    pub working_era: Option<Era>,
    /// The regions that a stuck rollout has missed, if it differs by region.
    pub rollout: Option<Rollout>,
    /// How many probes fail, if only some do.
    pub share: Option<Share>,
    /// Why the evidence is weak, if it is.
    pub weakness: Option<Weakness>,
    /// How long a warning waits, if another token may end or explain the refusal.
    pub token_grace: Option<Ms>,
    /// Whether the token endpoint fails to renew a person's login, which Parallax keeps trying.
    pub is_renewal_failing: bool,
    /// How long one failure may last without any alert, if the verdict has not waited for that itself.
    pub span: Ms,
    pub(crate) verdict: Verdict,
}

/// The kind of problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// No problem.
    None,
    /// A fault from before the maintenance has ended.
    Repaired,
    /// A monitor without a credential is challenged again after a failure.
    UsualChallenge,
    /// Probes fail.
    Failures,
    /// Short failures recur.
    Flapping,
    /// The server is slower than usual.
    Latency,
    /// The paths of some or all agents are.
    SlowPath,
    /// Those paths lose packets.
    LossyPath,
    /// Most paths of one agent are slow or lose packets.
    AgentNetwork,
    /// Some of the server's addresses cannot be used.
    Addresses,
    /// Checks fail.
    Checks,
    /// Checks show that some users are not served, or that the server is unprotected.
    Harm(Harm),
    /// A tool needs what the probe cannot do.
    CallLimit(CallLimit),
    /// A rollout is stuck.
    MixedRollout,
    /// The server denies the monitor access.
    Refusal,
    /// It rejects a credential that worked.
    CredentialRejected,
    /// It rejects a token that cannot be renewed, because the token endpoint rate-limits Parallax.
    RenewalLimited,
    /// It rejects the token of a person's login that has ended.
    LoginEnded,
    /// It names another issuer than the one that the monitor's client belongs to.
    IssuerChanged,
    /// It rate-limits the monitor.
    RateLimit,
    /// It has never accepted the monitor.
    Unaccepted,
    /// It refuses more than the monitor.
    Lockout(Lockout),
    /// Only agents that it singles out report.
    AgentsBlocked,
    /// Too few agents confirm its failures.
    Unconfirmed,
    /// The agents' own networks fail.
    MeshAnomaly,
    /// Too few agents vote.
    NoVerdict,
    /// No verdict reports the problem. Its [`Concern`] is its kind.
    Detected,
}

/// A part of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// All of it.
    Whole,
    /// Its login.
    Login,
    /// One tool.
    Tool(String),
}

/// Where a problem is seen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Place {
    /// The regions of the affected agents.
    pub regions: BTreeSet<String>,
    /// The CDN locations or addresses at fault.
    pub edges: Vec<String>,
    /// The addresses that fail and those that work, if that explains the failures.
    pub addresses: Option<AddressSplit>,
    /// The change in DNS with which the failures began.
    pub address_change: Option<AddressChange>,
    /// The number of affected agents, or 0 if it is unknown.
    pub agents: usize,
}

impl Assessment {
    /// Returns the impact's row of the table. A cause that the verdict has already proven needs no delay.
    #[must_use]
    pub fn response(&self) -> Response {
        let mut row = self.impact.response();
        if self.verdict == Verdict::RateLimited && self.lockout().is_none() {
            row.delay = MINUTE.max(self.span);
        } else if matches!(self.cause, Cause::Harm(harm) if harm.era_down().is_some()) {
            row = Response {
                alert: Alert::Critical,
                delay: 0,
                service: Service::Partial,
            };
        } else if matches!(self.cause, Cause::Harm(_) | Cause::CallLimit(_)) {
            row.delay = HARM_DELAY.max(self.span);
        } else if self.verdict == Verdict::Partial && self.cause == Cause::Addresses {
            row.delay = ADDRESS_DELAY;
        } else if let Some(grace) = self.token_grace
            && !self.is_urgent
        {
            row.delay = grace;
        } else if !self.may_pass() {
            row.delay = 0;
        }
        if self.cause == Cause::Repaired {
            row.alert = Alert::Clear;
        } else if self.is_urgent && row.alert == Alert::Warning {
            row.alert = Alert::Critical;
        }
        row
    }

    /// Returns whether the coordinator, and not an agent, has found the authorization server down.
    #[must_use]
    pub fn is_issuer_down(&self) -> bool {
        self.cause == Cause::Lockout(Lockout::IssuerDown)
    }

    /// Returns whether no user can log in, whether a login check or a token request has found that.
    #[must_use]
    pub fn blocks_logins(&self) -> bool {
        self.is_issuer_down() || self.verdict == Verdict::Outage && self.part == Part::Login
    }

    /// Returns whether a deploy of the server or an edit of its monitor can cause this problem. Neither
    /// changes the agents, the paths between them and the server, or the date.
    #[must_use]
    pub fn may_follow_change(&self, concern: Concern) -> bool {
        match concern {
            Concern::Gap | Concern::Anomaly | Concern::AgentNetwork | Concern::Expiry => false,
            Concern::Network(symptom) => !symptom.is_in_transit(),
            // Without an error, only the agents' votes are missing.
            Concern::Verdict => self.cause != Cause::NoVerdict || self.error.is_some(),
            Concern::Widgets
            | Concern::ErrorResults
            | Concern::Contract
            | Concern::Slo
            | Concern::Manual => true,
        }
    }

    /// Returns whether two verdicts mean the same for users, whatever their errors.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.cause != Cause::Detected && (self.cause, self.impact) == (other.cause, other.impact)
    }

    /// Returns the authorization server, if it is the cause for every agent.
    #[must_use]
    pub fn failing_issuer(&self) -> Option<&str> {
        let is_cause = self.part == Part::Login || self.is_issuer_down();
        self.issuer.as_deref().filter(|_| is_cause)
    }

    /// Returns whether the cause often ends by itself soon after its verdict.
    fn may_pass(&self) -> bool {
        matches!(
            self.cause,
            Cause::Latency | Cause::Checks | Cause::MixedRollout | Cause::NoVerdict
        ) || (self.impact, self.cause, self.error) == (Impact::SomeRequests, Cause::Failures, None)
    }
}

/// Returns whether an incident's reason and scope are about a slow or lossy path.
#[must_use]
pub fn is_path(reason: Option<&str>, scope: Option<&str>) -> bool {
    scope.is_some()
        && matches!(
            VerdictCause::of(reason),
            Some(VerdictCause::Latency | VerdictCause::Loss | VerdictCause::NewBaseline)
        )
}

/// Returns the symptom if an incident's reason is that of a finding about addresses.
#[must_use]
pub fn address_symptom(reason: Option<&str>) -> Option<Symptom> {
    Symptom::parse(reason?).filter(|symptom| symptom.is_about_addresses())
}
