//! Rules, causes and scopes. Transitions store them as text, which this module formats and parses.

use model::{CheckId, Class, Era, Reason, login};

use crate::Evidence;

/// Defines an enum whose plain variants have labels. One variant may wrap a type with its own.
macro_rules! labelled {
    ($(#[$doc:meta])* $vis:vis $name:ident $(($wrap:ident))? { $($variant:ident = $label:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        $vis enum $name {
            $(#[doc = "Has its own label."] $wrap($wrap),)?
            $(#[doc = $label] $variant,)*
        }

        impl $name {
            pub(crate) const fn label(self) -> &'static str {
                match self {
                    $(Self::$wrap(wrapped) => wrapped.as_str(),)?
                    $(Self::$variant => $label,)*
                }
            }

            fn parse(label: &str) -> Option<Self> {
                match label {
                    $($label => Some(Self::$variant),)*
                    _ => None$(.or(label.parse().ok().map(Self::$wrap)))?,
                }
            }
        }
    };
}

labelled! {
    /// The number under which [`Evidence::rule`] names a rule. Related rules share one.
    pub RuleId {
        Maintenance = "0",
        Outage = "1",
        WeakOutage = "1b",
        Unserved = "1c",
        TooFewVotes = "2",
        TooFewToTell = "2b",
        MeshAnomaly = "2c",
        WeakOutagePending = "2d",
        BlockedAddress = "2e",
        NoVotes = "2f",
        AgentsBlocked = "2g",
        Intermittent = "3",
        FlappingWithOutages = "3b",
        UnsteadyChallenge = "3c",
        Persistent = "4",
        TotalLimit = "4b",
        BadAddress = "4c",
        Degraded = "5",
        Unnoticed = "5b",
        SlowPath = "5c",
        HarmfulPath = "5d",
        Up = "6",
    }
}

labelled! {
    /// A verdict's `reason`: the most common one of its probes, or one that a rule gives.
    pub VerdictCause(Reason) {
        NoEvidence = "no_evidence",
        TooFewWitnesses = "too_few_witnesses",
        WitnessesSilent = "witnesses_silent",
        TooFewToTell = "too_few_to_tell",
        WeaklyAttested = "weakly_attested",
        MeshAnomaly = "mesh_anomaly",
        Paused = "paused",
        Errors = "errors",
        Flapping = "flapping",
        Latency = "latency",
        Loss = "loss",
        NewBaseline = "new_baseline",
        AgentsBlocked = "agents_blocked",
        Checks = "checks",
        MixedRollout = "mixed_rollout",
        Recovered = "recovered",
        PastOutage = "past_outage",
    }
}

labelled! {
    /// What failing checks mean for users. It is the scope of their verdict.
    pub Harm {
        Unprotected = "protection",
        NewLogins = "login",
        OneEra = "era",
        RequiredClients = "clients",
        LegacyDown = "legacy_era",
        ModernDown = "modern_era",
    }
}

impl Harm {
    /// The harms that one probe can show. A verdict names the first of these that applies.
    pub(crate) const ALL: [Self; 4] = [
        Self::Unprotected,
        Self::NewLogins,
        Self::OneEra,
        Self::RequiredClients,
    ];

    /// Reads the scope of a verdict whose reason is `checks`.
    #[must_use]
    pub fn of(scope: Option<&str>) -> Option<Self> {
        Self::parse(scope?)
    }

    /// Returns the era that serves nobody, if that is the harm.
    #[must_use]
    pub const fn era_down(self) -> Option<Era> {
        match self {
            Self::LegacyDown => Some(Era::Legacy),
            Self::ModernDown => Some(Era::Modern),
            Self::Unprotected | Self::NewLogins | Self::OneEra | Self::RequiredClients => None,
        }
    }

    const fn checks(self) -> &'static [CheckId] {
        match self {
            Self::Unprotected => &[CheckId::AuthUniform],
            Self::NewLogins => &[CheckId::AuthPrm, CheckId::AuthAs],
            Self::OneEra | Self::LegacyDown | Self::ModernDown => &[CheckId::EraAnswered],
            // Any other error response fails the probe.
            Self::RequiredClients => &[CheckId::RpcNoError],
        }
    }

    /// Returns the first harm that these failed checks show.
    #[must_use]
    pub fn shown_by(failed: &[CheckId]) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|harm| harm.checks().iter().any(|check| failed.contains(check)))
    }
}

/// The scope of a verdict whose only failing check is about the tool list.
pub const CONTRACT_SCOPE: &str = "contract";

/// The scope of a verdict whose only failing check is about a certificate's expiry.
pub const CERTIFICATE_SCOPE: &str = "certificate";

/// Why an agent that the target singles out abstains.
pub(crate) const SINGLED_OUT: &str = "singled_out";

impl RuleId {
    /// Returns whether this rule decided the verdict that has `evidence`.
    #[must_use]
    pub fn decided(self, evidence: &Evidence) -> bool {
        evidence.rule == self.label()
    }

    /// Returns whether the rule is about failures with other results between them.
    pub(crate) const fn is_unsteady(self) -> bool {
        matches!(
            self,
            Self::Intermittent | Self::FlappingWithOutages | Self::UnsteadyChallenge
        )
    }
}

impl Evidence {
    pub(crate) fn is_by(&self, rule: RuleId) -> bool {
        rule.decided(self)
    }

    pub(crate) fn is_unsteady(&self) -> bool {
        RuleId::parse(&self.rule).is_some_and(RuleId::is_unsteady)
    }
}

impl VerdictCause {
    /// Reads a verdict's `reason`.
    #[must_use]
    pub fn of(reason: Option<&str>) -> Option<Self> {
        Self::parse(reason?)
    }

    pub(crate) fn is_refusal(self) -> bool {
        matches!(self, Self::Reason(reason) if reason.class() == Class::Refused)
    }
}

/// Returns whether a verdict's reason is that the target turns the monitor away.
#[must_use]
pub fn is_refusal(reason: Option<&str>) -> bool {
    VerdictCause::of(reason).is_some_and(VerdictCause::is_refusal)
}

/// Returns whether an outage or a refusal was declared without a quorum.
#[must_use]
pub fn lacks_quorum(evidence: &Evidence) -> bool {
    evidence.is_by(RuleId::WeakOutage) || evidence.is_by(RuleId::Unserved)
}

/// Returns whether a verdict is about a slow or lossy path to a target that works.
#[must_use]
pub fn is_path_finding(evidence: &Evidence) -> bool {
    evidence.is_by(RuleId::SlowPath) || evidence.is_by(RuleId::HarmfulPath)
}

/// What a verdict is about.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Scope {
    Protocol,
    Login,
    Tool(String),
    Edges(Vec<String>),
    Instances(Vec<String>),
    /// Failure domains or server versions, which are only shown.
    Listed(String),
}

impl Scope {
    pub(crate) fn label(&self) -> String {
        match self {
            Self::Protocol => "protocol".to_owned(),
            Self::Login => login::SCOPE.to_owned(),
            Self::Tool(name) => format!("tool {name}"),
            Self::Edges(names) => format!("edge:{}", names.join(" + edge:")),
            Self::Instances(names) => format!("instance:{}", names.join(" + instance:")),
            Self::Listed(text) => text.clone(),
        }
    }

    pub(crate) fn parse(label: &str) -> Self {
        let split = |names: &str, by| names.split(by).map(str::to_owned).collect();
        match (label, Self::tool(label), label.split_once(':')) {
            ("protocol", ..) => Self::Protocol,
            (login::SCOPE, ..) => Self::Login,
            (_, Some(name), _) => Self::Tool(name.to_owned()),
            (.., Some(("edge", names))) => Self::Edges(split(names, " + edge:")),
            (.., Some(("instance", names))) => Self::Instances(split(names, " + instance:")),
            _ => Self::Listed(label.to_owned()),
        }
    }

    /// Returns the name in the label of a tool.
    pub(crate) fn tool(label: &str) -> Option<&str> {
        label.strip_prefix("tool ")
    }
}
