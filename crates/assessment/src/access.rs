//! Tells a refusal that locks out a server's users from one that only hides the server from its monitor.

use model::Reason;
use model::verdict::Verdict;
use verdict::Ms;

use crate::MINUTE;
use crate::grade::is_challenge;
use crate::impact::Impact;
use crate::state::{Assessment, Cause, Part};

/// How long after a deploy the rejection of a stored credential is attributed to the deploy.
pub const AFTER_DEPLOY: Ms = 10 * MINUTE;
/// How long after a refusal a deploy can still be recorded as its cause, because pipelines often
/// report a deploy when it has finished. A later deploy is more likely the fix.
pub const LATE_DEPLOY: Ms = 2 * MINUTE;
/// How long the rejection of a login's token waits for a renewal, which shows whether the login has
/// ended. A renewal needs a rejected probe with a token that is at least a minute old. An ended login
/// waits as long for a rejection, so that both make one warning.
pub const RENEWAL_GRACE: Ms = 3 * MINUTE / 2;
/// How long a person has for a monitor's first login.
const FIRST_LOGIN_GRACE: Ms = 10 * MINUTE;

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
    /// The same, with the refresh token of a person's login.
    RenewableLogin {
        /// The error of the latest renewal, if that failed and is being retried.
        error: Option<String>,
    },
    /// A person's login whose stored tokens have not been read since a start or an edit.
    UnloadedLogin,
    /// An OAuth client whose stored state has not been read since a start.
    UnloadedClient,
    /// The monitor needs a person's login, and has none yet.
    AwaitingLogin,
    /// The tokens of a person's login can no longer be renewed.
    LoginEnded {
        /// The answer of the authorization server, or the expiry of the only token.
        detail: String,
        /// The monitor's URL, unless it may contain a secret.
        url: Option<String>,
        /// Whether the authorization server has ended it, which a deploy can cause.
        is_revoked: bool,
    },
    /// The token endpoint has answered the latest request for another token with 429.
    RenewalLimited,
    /// The target has also rejected the token that replaced a rejected one.
    NewTokenRejected,
    /// No token is requested, because the server names an issuer that the credential does not belong to.
    IssuerChanged(IssuerChange),
    /// The authorization server does not issue tokens.
    IssuerDown {
        /// Time of the first failed token request.
        since: Ms,
        /// The error of the latest request, if it is known.
        detail: Option<String>,
    },
}

/// A server's move away from the issuer of a monitor's client. Each issuer is a plain shell word.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerChange {
    /// The issuer that the credential belongs to.
    pub pinned: String,
    /// The issuer that the server names.
    pub named: String,
}

impl IssuerChange {
    /// Returns a sentence about the change and its effect.
    #[must_use]
    pub fn explanation(&self) -> String {
        format!(
            "Parallax requests no token, because the server names the issuer {} instead of {}",
            self.named, self.pinned
        )
    }

    /// Returns an issuer as the command names it. It has no scheme, because messages alter every `://`
    /// and `www.` to disable a server's links.
    #[must_use]
    pub fn argument(issuer: &str) -> String {
        let rest = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
        rest.replace("://", "%3A//").replace("www.", "www%2E")
    }

    /// Returns a sentence that ends with the command that accepts the issuer `named`.
    #[must_use]
    pub fn advice(monitor: &str, named: &str) -> String {
        let named = Self::argument(named);
        format!(
            "If you trust that issuer with the client's credential, run: parallax auth accept-issuer {named} --monitor {monitor}"
        )
    }

    /// Returns the explanation and the advice.
    #[must_use]
    pub fn summary(&self, monitor: &str) -> String {
        format!(
            "{}. {}",
            self.explanation(),
            Self::advice(monitor, &self.named)
        )
    }
}

impl Credential {
    /// Returns why no token can be obtained, if that is known.
    #[must_use]
    pub fn renewal_error(&self) -> Option<&str> {
        if let Self::IssuerDown { detail, .. } | Self::RenewableLogin { error: detail } = self {
            detail.as_deref()
        } else if let Self::LoginEnded { detail, .. } = self {
            Some(detail)
        } else {
            None
        }
    }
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
    /// Whether that deploy was the rotation of a secret.
    pub is_near_rotation: bool,
    /// Whether the agents' `--allow` can explain that they may not reach the server.
    pub is_disallowed: bool,
    /// Whether every probe gets a 429 that states no quota and no delay.
    pub is_total_limit: bool,
    /// Whether every agent gets a browser challenge, which no MCP client can pass.
    pub is_total_challenge: bool,
    /// Whether the monitor has set `page_on_refusal`. The label of that name has the same effect.
    pub pages_on_refusal: bool,
    /// How the refusal compares with the earlier answers.
    pub answer: Answer,
}

/// What a refusal is, compared with the earlier answers. Only [`Self::Other`] and
/// [`Self::Usual`] apply to a monitor that has had a success.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It does not end a failure.
    Other,
    /// A monitor without a credential is challenged, and has seen no failure.
    FirstChallenge,
    /// The refusal from before a failure has returned, which ends that failure. The refusal still needs attention.
    Usual,
    /// A monitor without a credential is challenged after a failure, which is all that it can get.
    UsualChallenge,
    /// Some probes get that challenge, and the others fail.
    Unsteady,
    /// The server gave that challenge, and now has no address that agents may reach, or admits only browsers.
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
    /// The same since the rotation of a secret, which is meant to have that effect.
    AfterRotation,
    /// The server needed no credential, and now refuses callers without singling one out. A browser
    /// challenge for everybody counts also with a credential.
    RefusesAll,
    /// The server's name leads only to addresses that clients outside its network cannot use.
    BlockedAddress,
}

impl Access {
    /// Returns why users are locked out, if they are.
    fn lockout(&self, assessment: &Assessment) -> Option<Lockout> {
        if self.is_disallowed || !self.has_worked && self.answer != Answer::Unreachable {
            return None;
        }
        if assessment.error == Some(Reason::DnsBlockedAddr) {
            return Some(Lockout::BlockedAddress);
        } else if self.is_total_challenge
            || self.is_total_limit && self.credential == Credential::Absent
        {
            return Some(Lockout::RefusesAll);
        } else if matches!(self.credential, Credential::IssuerDown { .. }) {
            return (is_serving(assessment.verdict) || is_refusal(assessment.verdict))
                .then_some(Lockout::IssuerDown);
        }
        let reason = assessment
            .error
            .filter(|_| assessment.verdict == Verdict::AuthWalled)?;
        let is_about_token = matches!(reason, Reason::AuthTokenRejected | Reason::AuthScope);
        let is_about_tool = matches!(assessment.part, Part::Tool(_));
        match self.credential {
            // A tool can ask one user for consent.
            _ if reason == Reason::Forbidden && is_about_tool => None,
            _ if matches!(reason, Reason::WafChallenge | Reason::RateLimited) => None,
            Credential::Absent if reason == Reason::Forbidden => Some(Lockout::RefusesAll),
            Credential::Absent => Some(Lockout::NewDemand),
            Credential::NewTokenRejected if is_about_token => Some(Lockout::NewTokenRejected),
            // A restart can invalidate the tokens of a server that accepts new ones.
            Credential::Renewable
            | Credential::RenewableLogin { .. }
            | Credential::UnloadedLogin
            | Credential::UnloadedClient
            | Credential::LoginEnded {
                is_revoked: false, ..
            }
            | Credential::RenewalLimited
                if is_about_token =>
            {
                None
            }
            Credential::Expired
            | Credential::AwaitingLogin
            | Credential::IssuerChanged(_)
            | Credential::IssuerDown { .. } => None,
            Credential::Stored if self.is_near_rotation => Some(Lockout::AfterRotation),
            Credential::Stored
            | Credential::Renewable
            | Credential::RenewableLogin { .. }
            | Credential::UnloadedLogin
            | Credential::UnloadedClient
            | Credential::LoginEnded { .. }
            | Credential::RenewalLimited
            | Credential::NewTokenRejected => self.is_near_deploy.then_some(Lockout::AfterDeploy),
        }
    }
}

impl Assessment {
    /// Judges a refusal by what the server usually says to the monitor.
    #[must_use]
    pub fn with_access(mut self, access: &Access) -> Self {
        self.is_renewal_failing = access.credential.renewal_error().is_some();
        if let Some(lockout) = access.lockout(&self) {
            if let (Lockout::IssuerDown, Credential::IssuerDown { since, .. }) =
                (lockout, &access.credential)
            {
                self.since = *since;
            }
            // Users have the new secret, and only the monitor is known to lack it.
            self.impact = if lockout == Lockout::AfterRotation {
                Impact::Unseen
            } else {
                Impact::AllUsers
            };
            (self.cause, self.is_urgent, self.is_answered) = (Cause::Lockout(lockout), true, false);
        } else if is_refusal(self.verdict) {
            (self.impact, self.cause, self.is_answered) = match access.answer {
                Answer::UsualChallenge => (Impact::Healthy, Cause::UsualChallenge, true),
                Answer::FirstChallenge => (Impact::NoUsers, Cause::Unaccepted, false),
                Answer::Unsteady => (Impact::SomeRequests, Cause::Failures, true),
                Answer::Usual | Answer::Other | Answer::Unreachable if access.has_worked => {
                    self.is_answered = access.answer == Answer::Usual;
                    self.is_urgent |= access.pages_on_refusal;
                    if access.credential == Credential::RenewalLimited
                        && self.error == Some(Reason::AuthTokenRejected)
                    {
                        self.cause = Cause::RenewalLimited;
                    }
                    return self.with_login(&access.credential);
                }
                Answer::Usual => (Impact::Unseen, Cause::Unaccepted, true),
                Answer::Other | Answer::Unreachable => (Impact::Unseen, Cause::Unaccepted, false),
            };
        }
        self.with_login(&access.credential)
    }

    /// Attributes a refusal to the end of a login or to a change of the issuer, or waits for a token
    /// that may end the refusal.
    fn with_login(mut self, credential: &Credential) -> Self {
        if self.verdict != Verdict::AuthWalled || self.impact != Impact::Unseen {
            return self;
        }

        if matches!(credential, Credential::IssuerChanged(_))
            && self.error != Some(Reason::WafChallenge)
        {
            self.cause = Cause::IssuerChanged;
            return self;
        }

        let is_rejected = self.error == Some(Reason::AuthTokenRejected);
        let is_missing = self.error.is_some_and(is_challenge);
        if !is_rejected && !is_missing {
            return self;
        }

        if matches!(credential, Credential::LoginEnded { .. }) {
            self.cause = Cause::LoginEnded;
        } else if matches!(
            credential,
            Credential::RenewableLogin { .. } | Credential::UnloadedLogin
        ) {
            self.token_grace = Some(RENEWAL_GRACE);
        } else if *credential == Credential::AwaitingLogin {
            self.token_grace = Some(FIRST_LOGIN_GRACE);
        }
        self
    }

    /// Returns why the server's users, or after a rotation only its monitor, cannot sign in.
    #[must_use]
    pub const fn lockout(&self) -> Option<Lockout> {
        if let Cause::Lockout(lockout) = self.cause {
            Some(lockout)
        } else {
            None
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

/// Returns whether the probes of a monitor with this verdict can count in an SLO.
#[must_use]
pub const fn is_counted(verdict: Verdict) -> bool {
    !is_refusal(verdict) && !matches!(verdict, Verdict::Maintenance)
}

/// Returns whether a verdict means that the target refuses the monitor's probes.
#[must_use]
pub const fn is_refusal(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::AuthWalled | Verdict::RateLimited)
}
