//! Puts an assessment into words.

use api_types::member_facts::AddressChange;
use model::verdict::Verdict;
use model::{CallLimit, Era};
use verdict::{Finding, Harm, Symptom};

use crate::access::Lockout;
use crate::impact::Impact;
use crate::rollout::behind_headline;
use crate::state::{Assessment, Cause, Part};

const BLIND: &str = "so Parallax cannot see the server";
/// Number of names that a title lists in full.
const MAX_NAMES: usize = 3;
/// Allows for three IPv6 addresses.
const MAX_EDGE_CHARS: usize = 128;

/// How many monitors a headline is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Number {
    /// One monitor.
    Singular,
    /// Several monitors.
    Plural,
}

impl Number {
    /// Returns the form of a word that agrees with this number.
    #[must_use]
    pub const fn pick(self, singular: &'static str, plural: &'static str) -> &'static str {
        match self {
            Self::Singular => singular,
            Self::Plural => plural,
        }
    }
}

/// What a title says about a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Headline {
    /// What follows the name of one monitor, and the names of several.
    Predicate(String, String),
    /// Users cannot log in, with the host of the authorization server if that is the cause.
    NoLogin(Option<String>),
    /// A whole title.
    Sentence(String),
}

impl Headline {
    /// Returns the title for the monitors that share this headline.
    #[must_use]
    pub fn title(&self, monitors: &[&str]) -> String {
        let subject = names(monitors, "monitors");
        match self {
            Self::Predicate(singular, _) if monitors.len() == 1 => format!("{subject} {singular}"),
            Self::Predicate(_, plural) => format!("{subject} {plural}"),
            Self::NoLogin(Some(host)) => format!("Users cannot log in to {subject} through {host}"),
            Self::NoLogin(None) => format!("Users cannot log in to {subject}"),
            Self::Sentence(title) => title.clone(),
        }
    }
}

impl Assessment {
    /// Returns what follows the names of monitors in a title. `place` names the affected agents.
    #[must_use]
    pub fn headline(&self, place: &str, number: Number) -> String {
        let (is, has) = (number.pick("is", "are"), number.pick("has", "have"));
        let its = number.pick("its", "their");
        let from = if place.is_empty() {
            String::new()
        } else {
            format!(" from {place}")
        };
        let edges = model::text::line(&names(&self.place.edges, "places"), MAX_EDGE_CHARS);
        let has_edges = !edges.is_empty();
        let change = self.place.address_change.as_ref();

        match self.cause {
            Cause::None | Cause::Repaired | Cause::UsualChallenge => format!("{has} no problem"),
            Cause::Detected => format!("{has} a problem"),
            Cause::Failures => match (self.impact, &self.part) {
                (Impact::AllUsers, Part::Whole) if has_edges => format!("{is} down at {edges}"),
                (Impact::AllUsers, Part::Whole) => format!("{is} down"),
                (Impact::AllUsers, Part::Login) => format!("{has} a login that fails"),
                (Impact::AllUsers, Part::Tool(tool)) => {
                    format!("{is} failing calls to {}", model::text::line(tool, 64))
                }
                (Impact::SomeRequests, _) => {
                    number.pick("fails", "fail").to_owned() + " some requests"
                }
                _ if let Some((family, record)) = change.and_then(AddressChange::lost_record) => {
                    format!("{has} lost {its} {family} address ({record} record)")
                }
                _ if has_edges => format!("{is} failing at {edges}"),
                _ if self.verdict == Verdict::Partial => format!("{is} partly down{from}"),
                _ => format!("{is} failing{from}"),
            },
            Cause::Flapping => format!("{has} repeated short failures"),
            Cause::Latency => format!("{is} slower than usual"),
            Cause::SlowPath => format!("{is} slow{from}"),
            Cause::LossyPath => format!("{is} losing packets{from}"),
            Cause::AgentNetwork => format!("{has} a poor network path{from}"),
            Cause::Addresses if has_edges => format!("{is} failing at {edges}"),
            Cause::Addresses => format!("{is} failing at some of {its} addresses"),
            Cause::Checks if self.impact == Impact::NoUsers => {
                format!("{is} working, but failing checks")
            }
            Cause::Checks => format!("{is} failing checks that affect clients"),
            Cause::Harm(harm) => format!("{is} {}", describe_harm(harm, self.working_era)),
            Cause::CallLimit(limit) => format!("{has} a tool that {}", limit.predicate()),
            Cause::MixedRollout => match &self.rollout {
                Some(rollout) => behind_headline(rollout, number),
                None => format!("{has} a rollout that is stuck between versions"),
            },
            Cause::CredentialRejected if self.is_renewal_failing => {
                format!(
                    "cannot be watched, because {its} token endpoint fails to renew Parallax's token"
                )
            }
            Cause::Refusal | Cause::CredentialRejected => format!("{is} denying access, {BLIND}"),
            Cause::RenewalLimited => {
                format!("{has} a token endpoint that rate-limits renewals (HTTP 429), {BLIND}")
            }
            Cause::LoginEnded => "cannot be watched, because Parallax's login has ended".into(),
            Cause::IssuerChanged => format!("{has} changed {its} authorization server, {BLIND}"),
            Cause::RateLimit => format!("{is} rate-limiting probes, {BLIND}"),
            Cause::Unaccepted => {
                format!("{} access for {its} probes", number.pick("needs", "need"))
            }
            Cause::Lockout(Lockout::RefusesAll) if self.place.agents == 1 => {
                format!("{is} refusing the only agent that reports, and perhaps {its} users")
            }
            Cause::Lockout(lockout) => lockout.headline(number),
            Cause::AgentsBlocked => format!("{is} blocking every agent that reports, {BLIND}"),
            Cause::Unconfirmed => format!("{is} probably down{from}"),
            Cause::MeshAnomaly | Cause::NoVerdict => format!("{has} no verdict"),
        }
    }

    /// Returns what a reader must know besides the headline and the error.
    #[must_use]
    pub const fn remark(&self) -> Option<&'static str> {
        Some(match (self.cause, self.impact, &self.part) {
            (Cause::Failures, Impact::AllUsers, Part::Tool(_)) => {
                "This tool fails, but the server still connects and lists its tools"
            }
            (
                Cause::CredentialRejected
                | Cause::Lockout(Lockout::AfterDeploy | Lockout::NewTokenRejected),
                ..,
            ) => "The server no longer accepts the credential that the monitor has been using",
            (Cause::RenewalLimited, ..) => {
                "Parallax cannot renew the monitor's token. Raise the token endpoint's rate limit for the coordinator, or issue tokens that last longer"
            }
            (Cause::Lockout(Lockout::AfterRotation), ..) => {
                "Give the monitor the new secret. Until then, an outage may go unnoticed"
            }
            (Cause::Lockout(Lockout::NewDemand), ..) => {
                "If the login is intended, set `login_check: true` on the monitor or give it a credential"
            }
            (Cause::CallLimit(CallLimit::Size), ..) => {
                "This is a limit of the probe, and no downtime. Gates do not promote until the monitor calls something with a smaller result"
            }
            (Cause::CallLimit(_), ..) => {
                "This is a limit of the probe, and no downtime. Gates do not promote until the probe can complete the call, or the monitor calls another tool"
            }
            (Cause::Unaccepted, ..) => {
                "No probe has succeeded with this URL and credential, so check them"
            }
            _ => return None,
        })
    }
}

const fn describe_harm(harm: Harm, working_era: Option<Era>) -> &'static str {
    match (harm, working_era) {
        (Harm::Unprotected, _) => "no longer protected",
        (Harm::NewLogins, _) => "failing logins of new users",
        (Harm::RequiredClients, _) => "failing a required client",
        (Harm::OneEra, Some(Era::Modern)) => "failing legacy clients, such as the TypeScript SDK",
        (Harm::OneEra, Some(Era::Legacy)) => "failing modern clients, such as the Python SDK",
        (Harm::LegacyDown, _) => "down for legacy clients, such as the TypeScript SDK",
        (Harm::ModernDown, _) => "down for modern clients, such as the Python SDK",
        (Harm::OneEra, None) => "failing the clients of one protocol era",
    }
}

/// Returns the headline of a finding. `place` names the affected agents.
#[must_use]
pub fn finding_headline(finding: &Finding, place: &str, number: Number) -> String {
    let (is, has) = (number.pick("is", "are"), number.pick("has", "have"));
    match finding.symptom {
        Symptom::Loss | Symptom::SlowNetwork | Symptom::SlowServer | Symptom::OverLimit => {
            Assessment::of_finding(finding).headline(place, number)
        }
        Symptom::BadAddress => {
            let addresses = Vec::from_iter(finding.addresses.iter().map(ToString::to_string));
            format!("{is} failing at {}", names(&addresses, "addresses"))
        }
        Symptom::Ipv4Broken if finding.is_critical => {
            format!("{is} failing over IPv4, which Claude needs")
        }
        Symptom::Ipv4Broken => format!("{is} failing over IPv4"),
        Symptom::Ipv6Broken => format!("{is} failing over IPv6"),
        Symptom::NoIpv4 => format!("{has} no IPv4 address, which Claude needs"),
        Symptom::PrivateAddress => format!("{has} a private address, which Claude rejects"),
    }
}

impl Lockout {
    fn headline(self, number: Number) -> String {
        let (is, has) = (number.pick("is", "are"), number.pick("has", "have"));
        let (verb, rest) = match self {
            Self::IssuerDown => (has, "an authorization server that is down"),
            Self::NewTokenRejected => (is, "rejecting tokens that were just issued"),
            Self::NewDemand => (is, "demanding a credential that was not needed before"),
            Self::AfterDeploy => (is, "rejecting a credential that worked before a deploy"),
            Self::AfterRotation => (
                is,
                "rejecting the monitor's credential since a secret was rotated",
            ),
            Self::RefusesAll => (is, "refusing every client"),
            Self::BlockedAddress => (
                number.pick("no longer resolves", "no longer resolve"),
                "to a reachable address",
            ),
        };
        format!("{verb} {rest}")
    }
}

/// Joins names with commas and `and`. A long list ends with the number of the remaining `noun`.
#[must_use]
pub fn names(names: &[impl AsRef<str>], noun: &str) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.as_slice() {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first, second, rest @ ..] if names.len() > MAX_NAMES => {
            format!("{first}, {second} and {} more {noun}", rest.len())
        }
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}
