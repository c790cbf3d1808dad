//! The input of a run: a setup, and what happens to it.

use std::fmt;

/// What exists at the start of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    /// Number of monitors. Even ones belong to team A, and odd ones to team B.
    pub monitors: usize,
    /// Number of agents, from 1 to 4. Each has its own region and provider.
    pub agents: usize,
    /// Seconds between an agent's probes of one monitor.
    pub interval: u64,
    /// Whether all monitors have the same hosting provider.
    pub shares_domain: bool,
    /// Whether the routes of the teams and of the chat exist.
    pub has_routes: bool,
    /// Whether the teams' pagers also receive warnings.
    pub pages_warnings: bool,
    /// Whether the teams' routes escalate to the manager.
    pub escalates: bool,
    /// Whether team B's pager is an Alertmanager instead of PagerDuty.
    pub has_alertmanager: bool,
    /// The SLO, which covers all monitors.
    pub slo: Slo,
    /// How users sign in to the first server. The others are public.
    pub login: Login,
    /// Whether probes report their round trips and addresses, which a [`Flaw`] needs.
    pub is_measured: bool,
}

impl Setup {
    /// Two teams with one monitor and one pager each, under one domain.
    pub const PLAIN: Self = Self {
        monitors: 2,
        agents: 3,
        interval: 30,
        shares_domain: true,
        has_routes: true,
        pages_warnings: false,
        escalates: false,
        has_alertmanager: false,
        slo: Slo::None,
        login: Login::None,
        is_measured: false,
    };
}

/// Whether a server needs a login, and whether its monitor has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Login {
    /// The server is public.
    None,
    /// The monitor has no credential, so a working server always challenges it. Its login has worked.
    Challenged,
    /// The coordinator obtains the monitor's tokens, and checks their endpoint.
    Tokens,
    /// Like [`Self::Tokens`], and every other server has the same issuer and a login check without a credential.
    Checked,
}

/// Whether there is an SLO, and how much it has counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slo {
    /// There is no SLO.
    None,
    /// The SLO starts without data.
    New,
    /// The SLO has counted an hour of successful probes.
    Established,
}

/// How a monitored server behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// Every probe succeeds.
    Healthy,
    /// Connections are refused.
    Stopped,
    /// Requests time out.
    Hanging,
    /// Every response has status 500.
    Erroring,
    /// Every response has status 503 and `Retry-After: 300`.
    Unavailable,
    /// The protocol works, but the monitored tool, which has worked, fails with or without `isError`.
    ToolFailing,
    /// Users cannot get in. A public server answers with this status and no explanation, and the token
    /// endpoint of one with [`Login::Tokens`] is down.
    LockedOut(u16),
    /// Every response has status 403, and says that the caller's address is blocked.
    Forbidding,
    /// Every response has status 429 and `Retry-After: 60`, unless [`Step::RetryAfter`] changes that.
    RateLimiting,
    /// The first agent cannot connect.
    Regional,
    /// This percentage of probes gets status 500.
    Failing(u8),
    /// The server is stopped for the first number of seconds and healthy for the second, in turns.
    Flapping(u64, u64),
    /// This percentage of probes is blocked like that.
    Refusing(u8),
    /// Every probe succeeds, but a tool's description is not the approved one.
    Reworded,
    /// The server responds, but its login check finds the issuer stopped.
    LoginFailing,
    /// Every probe succeeds, but finds that the legacy era is broken.
    LegacyBroken,
    /// Every probe succeeds, but this percentage of the legacy era's requests gets status 502.
    LegacyFailing(u8),
    /// Every probe succeeds, but finds that new users cannot log in.
    SignUpBroken,
    /// Every probe succeeds, but finds that the server needs no login any more.
    Unprotected,
    /// Every probe succeeds after 6 s, which is within its timeout.
    Slow,
}

impl Target {
    /// A lockout without a response: the server's name leads to an address that no agent may reach.
    pub(crate) const MISDIRECTED: Self = Self::LockedOut(0);

    /// Returns whether every request is served.
    pub(crate) const fn serves(self) -> bool {
        matches!(self, Self::Healthy | Self::Reworded)
    }

    /// Returns the words that the title of a prompt warning must have.
    pub(crate) const fn harm(self) -> Option<&'static str> {
        if matches!(self, Self::LegacyBroken) {
            Some("legacy clients")
        } else if matches!(self, Self::SignUpBroken) {
            Some("new users")
        } else if matches!(self, Self::Unprotected) {
            Some("no longer protected")
        } else {
            None
        }
    }

    /// Returns whether the server turns the monitor away, which says nothing about its users.
    pub(crate) const fn refuses(self) -> bool {
        matches!(
            self,
            Self::Forbidding | Self::RateLimiting | Self::Refusing(_)
        )
    }
}

/// A problem that fails no probe, and so only warns. A server has it beside its [`Target`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// The server has no such problem.
    None,
    /// The server takes 2 s longer for every agent.
    SlowServer,
    /// The first agent's round trip is 15 times as long as usual.
    SlowPath,
    /// The first agent's probes lose packets.
    LossyPath,
    /// One of the server's two addresses refuses connections.
    BadAddress,
    /// A tool's widget does not load.
    BrokenWidget,
    /// A tool that has never worked returns an error without `isError`.
    ErrorResults,
    /// The certificate expires in three days.
    ExpiringCertificate,
}

impl Flaw {
    pub(crate) const PROBLEMS: [Self; 7] = [
        Self::SlowServer,
        Self::SlowPath,
        Self::LossyPath,
        Self::BadAddress,
        Self::BrokenWidget,
        Self::ErrorResults,
        Self::ExpiringCertificate,
    ];
}

/// How a pipeline records a release and asks for its gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pipeline {
    /// It records a new version, and names that deploy.
    Numbered,
    /// The same, with a marker that is dated 10 minutes back.
    Backdated,
    /// The same, but it tries a version again that has just been rolled back.
    Retrying,
    /// It records every release as `latest` with a new revision, and names that version.
    Latest,
    /// It records nothing, and names a new version.
    Unmarked,
    /// It records a new version, and names nothing.
    Anonymous,
}

/// A notification channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// The pager of team A.
    PagerA,
    /// The pager of team B.
    PagerB,
    /// The pager to which both teams escalate.
    Manager,
    /// The chat that both teams read.
    Chat,
}

impl Channel {
    pub(crate) const ALL: [Self; 4] = [Self::PagerA, Self::PagerB, Self::Manager, Self::Chat];

    pub(crate) const fn name(self) -> &'static str {
        ["pager-a", "pager-b", "pager-manager", "chat-ops"][self as usize]
    }
}

/// A notification route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Sends the incidents of team A to its pager.
    TeamA,
    /// Sends the incidents of team B to its pager.
    TeamB,
    /// Sends all incidents to the chat.
    Everything,
    /// Sends gate decisions, and no incidents, to the chat.
    Rollback,
}

impl Route {
    pub(crate) const ALL: [Self; 4] = [Self::TeamA, Self::TeamB, Self::Everything, Self::Rollback];

    pub(crate) const fn channel(self) -> Channel {
        match self {
            Self::TeamA => Channel::PagerA,
            Self::TeamB => Channel::PagerB,
            Self::Everything | Self::Rollback => Channel::Chat,
        }
    }
}

/// A place at a service to which a channel can point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    /// One of five PagerDuty services. The three pagers start at the first three.
    PagerDuty(usize),
    /// One of two Alertmanagers.
    Alertmanager(usize),
    /// One of two Slack channels.
    Slack(usize),
}

impl Destination {
    pub(crate) const COUNT: usize = 9;

    pub(crate) const fn index(self) -> usize {
        match self {
            Self::PagerDuty(number) => number,
            Self::Alertmanager(number) => 5 + number,
            Self::Slack(number) => 7 + number,
        }
    }

    pub(crate) const fn from_index(index: usize) -> Self {
        match index {
            0..5 => Self::PagerDuty(index),
            5..7 => Self::Alertmanager(index - 5),
            _ => Self::Slack(index - 7),
        }
    }
}

/// How a destination answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Receiver {
    /// It accepts every valid request.
    Working,
    /// It rejects every request with this status.
    Status(u16),
    /// It accepts this many requests in each minute, and answers the others with 429.
    Limited(u32),
    /// Requests do not arrive.
    Unreachable,
    /// Requests take effect, but their responses are lost.
    Mute,
    /// Requests succeed without an effect. No seed does this: it shows that the oracle can fail.
    Discarding,
}

/// One thing that happens. The first number of a variant is the index of a monitor or an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// A server changes its behaviour.
    Set(usize, Target),
    /// All servers change their behaviour.
    SetAll(Target),
    /// A server gets a flaw in place of its present one.
    SetFlaw(usize, Flaw),
    /// All servers get one flaw.
    SetFlaws(Flaw),
    /// The shared issuer starts or stops working, for the servers that are otherwise healthy.
    Issuer(bool),
    /// A firewall in front of a server starts or stops answering the first agent with a plain 403.
    Block(usize, bool),
    /// The agents restart without the `--allow` that a server needs, or with it again.
    Disallow(usize, bool),
    /// Rate limits ask for a pause of this many seconds from now on.
    RetryAfter(u64),
    /// A deploy of a server is recorded.
    Deploy(usize),
    /// A pipeline deploys and gates a release that behaves as the target says.
    Release(usize, Pipeline, Target),
    /// A person restores a server's previous version, and records that.
    Withdraw(usize),
    /// A person opens a critical incident with a public note about a server, or resolves it.
    Announce(usize),
    /// The person behind a pager acknowledges its incidents in Parallax.
    Acknowledge(Channel),
    /// The person behind a pager acknowledges its alerts in PagerDuty, which Parallax cannot see.
    AcknowledgeAtPager(Channel),
    /// The person behind a pager resolves its incidents in Parallax.
    Resolve(Channel),
    /// Like [`Self::Resolve`], with a snooze of this many seconds.
    Snooze(Channel, u64),
    /// A monitor is paused or resumed.
    Pause(usize, bool),
    /// A monitor's maintenance starts or ends.
    Maintenance(usize, bool),
    /// A monitor is deleted.
    Delete(usize),
    /// A deleted monitor is created again.
    Create(usize),
    /// A monitor moves to the other team.
    Relabel(usize),
    /// A monitor gets another owner.
    Edit(usize),
    /// A channel is pointed at a destination. A deleted channel is created again.
    Point(Channel, Destination),
    /// A channel is deleted, together with the routes that need it.
    DeleteChannel(Channel),
    /// A route is created or deleted.
    SetRoute(Route, bool),
    /// A destination changes how it answers.
    Answer(Destination, Receiver),
    /// An agent stops.
    StopAgent(usize),
    /// All agents stop.
    StopAgents,
    /// A fleet of one or two agents moves to other regions, and nobody revokes the old agents.
    ReplaceAgents,
    /// An agent loses its connection, but continues to probe.
    Disconnect(usize),
    /// An agent runs and connects, and uploads the results that it has buffered.
    Return(usize),
    /// The coordinator is killed, and starts again after this many seconds.
    Restart(u64),
}

/// A setup and what happens to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// What exists at the start.
    pub setup: Setup,
    /// Each step, with the seconds that pass before it.
    pub steps: Vec<(u64, Step)>,
}

/// Prints the history in the form in which a regression test lists it.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, plain) = (format!("{:#?}", self.setup), format!("{:#?}", Setup::PLAIN));
        write!(f, "Setup {{")?;
        for (own, _) in own.lines().zip(plain.lines()).filter(|(a, b)| a != b) {
            write!(
                f,
                " {}",
                own.trim()
                    .replace("slo: ", "slo: Slo::")
                    .replace("login: ", "login: Login::")
            )?;
        }
        write!(f, " ..Setup::PLAIN }}, &{:?}", self.steps)
    }
}
