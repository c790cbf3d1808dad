//! What is really the case: the targets, the agents, and what people have configured.

use crate::history::{Channel, Destination, Flaw, Login, Route, Setup, Target};
use crate::hosts::{Breakage, Host};
use crate::{MINUTE, Ms, SECOND, START};

/// How long an incident stays unacknowledged before a team's route escalates it.
pub(crate) const ESCALATE_AFTER: Ms = 5 * MINUTE;

/// The longest time between an agent's probes of a target that rate-limits it.
pub(crate) const MAX_PROBE_GAP: Ms = 5 * MINUTE;

/// The timeout of a probe.
pub(crate) const PROBE_TIMEOUT: Ms = 10 * SECOND;

/// The seconds for which an ordinary restart refuses connections.
pub(crate) const SHORT_RESTART: u64 = 6;

/// The rules of every gate. Every second one stays armed after its promotion.
pub(crate) const WARMUP: Ms = 10 * SECOND;
pub(crate) const OBSERVE_FOR: Ms = MINUTE;
pub(crate) const GATE_INTERVAL: Ms = 5 * SECOND;
pub(crate) const GATE_TIMEOUT: Ms = 3 * MINUTE;
pub(crate) const ARMED_FOR: Ms = 2 * MINUTE;

/// How long a flaw may be reported after its end.
const FLAW_LAG: Ms = 20 * MINUTE;

/// The largest number of monitors that a message names. Above it, only pages are counted.
const MAX_NAMED: usize = 8;

/// The host of the authorization server.
pub(crate) const ISSUER: &str = "login.example.net";

/// The prefix of every monitor's name, which its index follows.
pub(crate) const MONITOR_PREFIX: &str = "srv";

/// What a monitor meets at a server that works.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// The person's login that the monitor uses has ended.
    EndedLogin,
    /// The server rejects the monitor's key.
    RejectedCredential,
    /// The monitor has used its quota of tool calls.
    CallQuota,
    /// A gateway rejects all of the monitor's requests, because it has used its quota.
    RequestQuota,
    /// Legacy clients fail, which warns.
    Warning,
    /// The certificate expires soon, and the monitor ignores that warning.
    IgnoredWarning,
    /// The tool answers after longer than any other step may take.
    SlowCall,
}

/// A server and its monitor.
#[derive(Debug)]
pub(crate) struct Monitor {
    pub(crate) name: String,
    /// [`Route::TeamA`] or [`Route::TeamB`].
    pub(crate) team: Route,
    /// The present behaviour, which is never [`Target::Flapping`].
    pub(crate) target: Target,
    /// How a stopped server fails, unless it refuses connections.
    pub(crate) breakage: Option<Breakage>,
    pub(crate) obstacle: Option<Obstacle>,
    pub(crate) flaw: Flaw,
    /// When `flaw` last changed, or 0.
    pub(crate) flaw_since: Ms,
    /// Whether the URL is `https`.
    pub(crate) has_tls: bool,
    /// How long failures must last for an outage.
    pub(crate) span: Ms,
    /// How often a description has changed, which numbers the tool lists. The pinned one is 0.
    pub(crate) rewordings: u32,
    pub(crate) login: Login,
    pub(crate) issuer_down_since: Option<Ms>,
    /// Whether a firewall keeps the first agent from the server.
    pub(crate) is_blocked: bool,
    /// Whether the agents' `--allow` lacks the server's address.
    pub(crate) is_disallowed: bool,
    /// The start and the outcome of each probe, with a number for the agent's process.
    pub(crate) probes: Vec<(Ms, (usize, u32), model::Outcome)>,
    /// How often the agents have restarted to change whether they may reach the server.
    pub(crate) agent_restarts: u32,
    pub(crate) exists: bool,
    pub(crate) is_paused: bool,
    pub(crate) in_maintenance: bool,
    pub(crate) generation: u64,
    /// The times of the deploys. Each deploy's version is `v` and its index.
    pub(crate) deploys: Vec<Ms>,
    /// When the latest successful probe started.
    pub(crate) succeeded_at: Ms,
    /// When the latest probe started in which the protocol worked, whatever the tool did.
    pub(crate) passed_at: Ms,
    /// When the latest probe started that was not refused.
    pub(crate) answered_at: Ms,
    pub(crate) failed_probes: u32,
    /// The successful probes of the regular schedule.
    pub(crate) regular_successes: u64,
    /// The version of each release, oldest first.
    pub(crate) releases: Vec<String>,
    /// Whether a person has an open public incident about the server, and when that last changed.
    pub(crate) is_announced: bool,
    pub(crate) announced_at: Ms,
}

impl Monitor {
    pub(crate) const fn is_probed(&self) -> bool {
        self.exists && !self.is_paused
    }

    /// Returns whether the server has a flaw, or had one so recently that it may still be reported.
    pub(crate) fn is_flawed(&self, now: Ms) -> bool {
        self.flaw != Flaw::None || now < self.flaw_since + FLAW_LAG
    }

    pub(crate) fn can_succeed(&self) -> bool {
        self.login != Login::Challenged
    }

    pub(crate) fn next_version(&self) -> String {
        format!("1.{}", self.releases.len())
    }
}

/// The state of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    Connected,
    /// The agent probes and buffers its results until the coordinator is back.
    Reconnecting,
    /// The agent probes and buffers its results, but cannot reach the coordinator.
    Disconnected,
    Stopped,
}

/// The settings of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChannelSettings {
    pub(crate) destination: Destination,
    pub(crate) generation: u64,
    pub(crate) created_at: Ms,
}

/// Everything that the steps have injected.
#[derive(Debug)]
pub(crate) struct Truth {
    pub(crate) setup: Setup,
    pub(crate) monitors: Vec<Monitor>,
    pub(crate) agents: Vec<Link>,
    pub(crate) hosts: [Host; 4],
    /// Whether all monitors watch one host.
    pub(crate) shares_host: bool,
    /// How long the running coordinator has been without each agent.
    pub(crate) absences: [Ms; 4],
    /// Whether any server has been set to flap.
    pub(crate) has_flapped: bool,
    /// The pause that a rate limit asks for.
    pub(crate) retry_after: Ms,
    /// Whether the coordinator is running.
    pub(crate) is_running: bool,
    /// By [`Channel`]. `None` if the channel is deleted.
    pub(crate) channels: [Option<ChannelSettings>; 4],
    /// Whether each [`Route`] exists.
    pub(crate) routes: [bool; 4],
}

impl Truth {
    pub(crate) fn new(setup: Setup) -> Self {
        let monitor = |index: usize| Monitor {
            name: format!("{MONITOR_PREFIX}{index}"),
            team: [Route::TeamA, Route::TeamB][index % 2],
            target: Target::Healthy,
            login: match (index, setup.login) {
                (0, Login::Checked) => Login::Tokens,
                (0, login) | (_, login @ Login::Checked) => login,
                _ => Login::None,
            },
            breakage: None,
            obstacle: None,
            flaw: Flaw::None,
            flaw_since: 0,
            has_tls: true,
            span: verdict::evaluator::SPAN,
            issuer_down_since: None,
            rewordings: 0,
            is_blocked: false,
            is_disallowed: false,
            probes: Vec::new(),
            agent_restarts: 0,
            exists: true,
            is_paused: false,
            in_maintenance: false,
            generation: 1,
            deploys: Vec::new(),
            succeeded_at: 0,
            passed_at: START,
            answered_at: START,
            failed_probes: 0,
            regular_successes: 0,
            releases: Vec::new(),
            is_announced: false,
            announced_at: 0,
        };
        let channel = |channel| {
            let destination = match channel {
                Channel::PagerB if setup.has_alertmanager => Destination::Alertmanager(0),
                Channel::PagerA | Channel::PagerB | Channel::Manager => {
                    Destination::PagerDuty(channel as usize)
                }
                Channel::Chat => Destination::Slack(0),
            };
            Some(ChannelSettings {
                destination,
                generation: 1,
                created_at: START,
            })
        };
        Self {
            setup,
            monitors: (0..setup.monitors).map(monitor).collect(),
            agents: vec![Link::Connected; setup.agents],
            hosts: Default::default(),
            shares_host: false,
            absences: [0; 4],
            has_flapped: false,
            retry_after: MINUTE,
            is_running: true,
            channels: Channel::ALL.map(channel),
            routes: Route::ALL.map(|route| setup.has_routes && route != Route::Rollback),
        }
    }

    /// Returns the monitors that the oracle follows one by one.
    pub(crate) fn watched(&self) -> &[Monitor] {
        if self.monitors.len() <= MAX_NAMED {
            &self.monitors
        } else {
            &[]
        }
    }

    pub(crate) fn count_absences(&mut self, elapsed: Ms) {
        for (link, absence) in self.agents.iter().zip(&mut self.absences) {
            if *link == Link::Connected {
                *absence = 0;
            } else if self.is_running {
                *absence += elapsed;
            }
        }
    }

    pub(crate) const fn interval(&self) -> Ms {
        self.setup.interval * SECOND
    }

    pub(crate) fn destination(&self, channel: Channel) -> Option<Destination> {
        self.channels[channel as usize].map(|settings| settings.destination)
    }

    /// Returns whether the teams' routes escalate.
    pub(crate) const fn escalates(&self) -> bool {
        self.setup.escalates && self.channels[Channel::Manager as usize].is_some()
    }
}
