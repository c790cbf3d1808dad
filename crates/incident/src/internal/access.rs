//! Tells a refusal that locks out a server's users from one that only hides the server from its
//! monitor. This module is internal to Parallax.

use api_types::incidents::{IncidentKind, IncidentSeverity, MemberState};
use model::Reason;
use model::verdict::Verdict;

use crate::{
    Condition, DEPLOY_WINDOW, Details, Engine, Group, MINUTE, Member, Ms, Observation, Signal,
    Subject, VerdictChange,
};

/// How long after a deploy the rejection of a stored credential is attributed to the deploy.
pub const AFTER_DEPLOY: Ms = 10 * MINUTE;
/// How long after a refusal a deploy can still be recorded as its cause, because pipelines often
/// report a deploy when it has finished. A later deploy is more likely the fix.
pub const LATE_DEPLOY: Ms = 2 * MINUTE;

/// The headline of a monitor that is refused and has never worked.
const SETUP_HEADLINE: &str = "has not accepted the monitor yet, so Parallax cannot see the server";

/// What is known about a monitor's credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credential {
    /// The monitor has none.
    Absent,
    /// A key, token or certificate that Parallax cannot replace.
    Stored,
    /// The credential has passed its known expiry date.
    Expired,
    /// Parallax can obtain another token, which may still be accepted.
    Renewable,
    /// The target has also rejected the token that replaced a rejected one.
    NewTokenRejected,
    /// The authorization server does not issue tokens.
    IssuerDown {
        /// Time of the first failed token request.
        since: Ms,
        /// The error of the latest request, if it is known.
        detail: Option<String>,
    },
}

/// What is known about a monitor's access, which decides whether a refusal affects users.
#[derive(Debug, Clone)]
pub struct Access {
    /// Whether a probe with the monitor's current URL and credential has ever succeeded.
    pub has_worked: bool,
    /// The state of the credential.
    pub credential: Credential,
    /// Whether the refusal began within [`AFTER_DEPLOY`] after a deploy, or [`LATE_DEPLOY`] before.
    pub is_near_deploy: bool,
    /// Whether every probe gets a 429 that states no quota and no delay.
    pub is_total_limit: bool,
    /// Whether the monitor has set `page_on_refusal`. The label of that name has the same effect.
    pub pages_on_refusal: bool,
    /// How the refusal compares with the earlier answers, if the monitor has not worked.
    pub answer: Answer,
}

/// What a refusal is for a monitor that has never had a success.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It does not end a failure.
    Other,
    /// The usual refusal follows a failure. The monitor's settings still need attention.
    Usual,
    /// A monitor without a credential is challenged after a failure, which is all that it can get.
    UsualChallenge,
    /// Some probes get that challenge, and the others fail.
    Unsteady,
    /// The server gave that challenge, and now has no address that agents may reach.
    Unreachable,
}

/// A reason to conclude that a server's users cannot sign in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lockout {
    /// The authorization server does not issue tokens.
    IssuerDown,
    /// The server rejects tokens that were just issued.
    NewTokenRejected,
    /// The server needed no credential, and now demands one.
    NewDemand,
    /// The server has rejected a working credential since a deploy.
    AfterDeploy,
    /// The server needed no credential, and now refuses callers without singling one out.
    RefusesAll,
    /// The server's name leads only to addresses that clients outside its network cannot use.
    BlockedAddress,
}

impl Lockout {
    /// Returns what follows the monitor's name in a sentence.
    #[must_use]
    pub const fn headline(self) -> &'static str {
        match self {
            Self::IssuerDown => "has an authorization server that is down",
            Self::NewTokenRejected => "is rejecting tokens that were just issued",
            Self::NewDemand => "is demanding a credential that was not needed before",
            Self::AfterDeploy => "is rejecting a credential that worked before a deploy",
            Self::RefusesAll => "is refusing every client",
            Self::BlockedAddress => "no longer resolves to a reachable address",
        }
    }
}

impl Access {
    /// Returns why users are locked out, given the monitor's verdict, its reason and its scope.
    #[must_use]
    pub fn lockout(
        &self,
        verdict: Verdict,
        reason: Option<&str>,
        scope: Option<&str>,
    ) -> Option<Lockout> {
        if !self.has_worked && self.answer != Answer::Unreachable {
            return None;
        }
        if reason == Some(Reason::DnsBlockedAddr.as_str()) {
            return Some(Lockout::BlockedAddress);
        } else if self.is_total_limit && self.credential == Credential::Absent {
            return Some(Lockout::RefusesAll);
        } else if matches!(self.credential, Credential::IssuerDown { .. }) {
            return (is_serving(verdict) || is_refusal(verdict)).then_some(Lockout::IssuerDown);
        }
        let reason: Reason = reason
            .filter(|_| verdict == Verdict::AuthWalled)?
            .parse()
            .ok()?;
        let is_about_token = matches!(reason, Reason::AuthTokenRejected | Reason::AuthScope);
        let is_about_tool = scope.is_some_and(|it| it.starts_with("tool "));
        match self.credential {
            // A tool can ask one user for consent.
            _ if reason == Reason::Forbidden && is_about_tool => None,
            _ if matches!(reason, Reason::WafChallenge | Reason::RateLimited) => None,
            Credential::Absent if reason == Reason::Forbidden => Some(Lockout::RefusesAll),
            Credential::Absent => Some(Lockout::NewDemand),
            Credential::NewTokenRejected if is_about_token => Some(Lockout::NewTokenRejected),
            // A restart can invalidate the tokens of a server that accepts new ones.
            Credential::Renewable if is_about_token => None,
            Credential::Expired | Credential::IssuerDown { .. } => None,
            Credential::Stored | Credential::Renewable | Credential::NewTokenRejected => {
                self.is_near_deploy.then_some(Lockout::AfterDeploy)
            }
        }
    }

    /// Like [`VerdictChange::observations`], but a lockout is critical, and so is any refusal of a
    /// monitor that has chosen to page for it.
    #[must_use]
    pub fn observations(&self, change: VerdictChange) -> [Observation; 2] {
        let lockout = self.lockout(
            change.verdict,
            change.reason.as_deref(),
            change.scope.as_deref(),
        );
        let pages =
            self.pages_on_refusal || model::internal::pages_on_refusal(&change.monitor.labels);
        let is_refused = is_refusal(change.verdict);
        let [mut seen, mesh] = change.observations();
        let hosting = seen.hosting().to_owned();
        if let Some(lockout) = lockout {
            let condition = self.condition(lockout, &seen);
            let (name, details) = (&seen.subject.name, &condition.details);
            seen.text = format!("{name} {}. {}", details.headline, details.summary);
            seen.signal = Signal::Failing(condition);
        } else if self.answer == Answer::UsualChallenge {
            seen.signal = Signal::Clear;
            "The server responds again. It asks for a credential, which the monitor lacks"
                .clone_into(&mut seen.text);
        } else if is_refused && let Signal::Failing(condition) = &mut seen.signal {
            if self.answer == Answer::Unsteady {
                condition.keeps_severity = false;
                "fails some requests".clone_into(&mut condition.details.headline);
            } else if !self.has_worked {
                condition.keeps_severity = self.answer == Answer::Other;
                // It lasts until an edit, so it must not share an alert with a passing refusal.
                condition.group = Group::Key(format!("setup {hosting}"));
                SETUP_HEADLINE.clone_into(&mut condition.details.headline);
                condition.details.summary +=
                    ". No probe has succeeded with this URL and credential, so check them";
            } else if pages {
                condition.severity = IncidentSeverity::Critical;
            }
        }
        [seen, mesh]
    }

    fn condition(&self, lockout: Lockout, seen: &Observation) -> Condition {
        let refusal = seen.condition();
        let mut since = refusal.map_or(seen.at, |refusal| refusal.since);
        let mut details = refusal.map_or_else(Details::default, |it| it.details.clone());
        if let Credential::IssuerDown { since: at, detail } = &self.credential
            && lockout == Lockout::IssuerDown
        {
            let summary = "The coordinator's requests to it fail, so users probably cannot sign in";
            let detail = detail.as_ref().map(|detail| format!(" ({detail})"));
            since = *at;
            details = Details {
                summary: format!("{summary}{}", detail.unwrap_or_default()),
                reason: Some(Reason::AuthServerDown.to_string()),
                ..Details::default()
            };
        }
        lockout.headline().clone_into(&mut details.headline);
        Condition {
            severity: IncidentSeverity::Critical,
            since,
            delay: 0,
            keeps_severity: true,
            group: Group::Key(format!("lockout {}", seen.hosting())),
            details,
        }
    }
}

/// Returns whether a verdict rests on successful probes.
#[must_use]
pub const fn is_serving(verdict: Verdict) -> bool {
    matches!(
        verdict,
        Verdict::Up | Verdict::Degraded | Verdict::Regional | Verdict::Partial
    )
}

/// Returns whether a verdict means that the target refuses the monitor's probes.
#[must_use]
pub const fn is_refusal(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::AuthWalled | Verdict::RateLimited)
}

/// What an open incident already holds about a monitor's access. It survives a restart, unlike the
/// coordinator's records of edits and token requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Known {
    /// Whether the monitor is refused and has never worked.
    pub is_setup_mistake: bool,
    /// When the authorization server was last known to be down, unless it has recovered.
    pub issuer_down_at: Option<Ms>,
}

/// Returns what the engine holds about a monitor's access.
#[must_use]
pub fn known(engine: &Engine, monitor: &str) -> Known {
    let member = engine.member(&Subject::new(IncidentKind::Availability, monitor));
    let member = member.filter(|(_, it)| it.is_active() && it.state != MemberState::Recovered);
    member.map_or_else(Known::default, |(_, member)| Known {
        is_setup_mistake: member.details.headline == SETUP_HEADLINE,
        issuer_down_at: awaits_issuer(member).then_some(member.observed_at),
    })
}

fn awaits_issuer(member: &Member) -> bool {
    member.details.headline == Lockout::IssuerDown.headline()
}

fn is_paging(member: &Member) -> bool {
    member.state == MemberState::Failing && member.observed_severity == IncidentSeverity::Critical
}

/// Returns the monitors whose severity can change without a transition, for [`review`].
/// `troubled` are the monitors whose tokens are rejected or cannot be obtained, and those
/// that are refused and have set `page_on_refusal`.
#[must_use]
pub fn under_review(engine: &Engine, troubled: Vec<String>, now: Ms) -> Vec<String> {
    let member = |name: &str| engine.member(&Subject::new(IncidentKind::Availability, name));
    let mut names = troubled;
    names.retain(|name| {
        member(name).is_none_or(|(_, it)| !is_paging(it)) && !known(engine, name).is_setup_mistake
    });
    let may_change = |member: &Member| {
        let labels = member.monitor.as_ref().map(|info| &info.labels);
        let may_escalate = now < member.observed_at + DEPLOY_WINDOW
            || labels.is_some_and(model::internal::pages_on_refusal);
        let is_warning = member.verdict.is_some_and(is_refusal)
            && !is_paging(member)
            && member.details.headline != SETUP_HEADLINE;
        member.state == MemberState::Failing
            && (awaits_issuer(member) || is_warning && may_escalate)
    };
    let members = engine.records().flat_map(|record| &record.members);
    let members = members.filter(|(_, member)| may_change(member));
    names.extend(members.map(|(name, _)| name.clone()));
    names.sort_unstable();
    names.dedup();
    names
}

/// Applies a new reading of a monitor's latest transition, if it makes the problem critical or
/// shows that the authorization server has recovered. Returns whether it was applied.
pub fn review(engine: &mut Engine, mut seen: Observation, now: Ms) -> bool {
    let member = engine.member(&seen.subject).map(|(_, member)| member);
    let is_critical = |it: &Condition| it.severity == IncidentSeverity::Critical;
    let is_news = if seen.condition().is_some_and(is_critical) {
        seen.verdict != Some(Verdict::Outage) && !member.is_some_and(is_paging)
    } else {
        seen.verdict
            .is_some_and(|it| is_serving(it) || is_refusal(it))
            && member.is_some_and(|it| it.state == MemberState::Failing && awaits_issuer(it))
    };
    if is_news {
        seen.at = now;
        engine.handle_observation(seen, now);
    }
    is_news
}
