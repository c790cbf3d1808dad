//! The page about the agents and the notification channels.

mod peers;
mod witnesses;

use api_types::Time;
use api_types::agents::Agent;
use api_types::deliveries::{ChannelHealth, ChannelState, Delivery, DeliveryState};
use api_types::peers::PeerMatrix;
use askama::Template;
use model::verdict::Fault;

use crate::format::{MISSING, Moment as _, Number as _, Text as _};
use crate::state::{State, Stateful, Tone};
use crate::{Frame, Notice};
use peers::Matrix;
use witnesses::Witnesses;

impl Stateful for Agent {
    fn shown(&self) -> State {
        match self.fault.as_ref().map(|fault| fault.known()) {
            _ if self.locked_at.is_some() => Tone::Down.named("Locked"),
            _ if self.quarantined_at.is_some() => Tone::Paused.named("Quarantined"),
            Some(Some(Fault::Quarantined)) => Tone::Paused.named("Quarantined"),
            Some(Some(Fault::Silent)) => Tone::Down.named("Silent"),
            _ if !self.connected => Tone::Down.named("Disconnected"),
            Some(Some(Fault::SelfTest)) => Tone::Warn.named("Self-test failed"),
            Some(Some(Fault::Lag)) => Tone::Warn.named("Overloaded"),
            Some(Some(Fault::Minority)) => Tone::Degraded.named("Disagrees"),
            Some(None) => Tone::Warn.named("Fault"),
            None if self.activity.as_ref().is_some_and(|it| it.spool_in_memory) => {
                Tone::Degraded.named("Spool in memory")
            }
            None => Tone::Up.named("Healthy"),
        }
    }
}

fn can_vote(agent: &Agent) -> bool {
    matches!(agent.tone(), Tone::Up | Tone::Degraded)
}

fn last_message(agent: &Agent) -> Option<Time> {
    Some(Time::from_unix_ms(
        (agent.activity.as_ref()?.heard_at * 1000.0) as u64,
    ))
}

/// `GET /ui/mesh`.
///
/// | Form | Fields | Scope |
/// |---|---|---|
/// | `/ui/channels/{name}/test` | | `admin` |
/// | `/ui/deliveries/{id}/retry` | none, which returns to this page | `admin` |
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "mesh.html")]
pub struct MeshPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// All agents. Revoked ones are omitted, and at most 200 are listed, problems first.
    pub agents: &'a [Agent],
    /// Number of independent agents among the shared agents that can vote, as verdicts count
    /// them. With `None`, the page counts by the names of regions and providers, which overlooks
    /// shared networks and nearby regions.
    pub independent: Option<usize>,
    /// The paths between the agents.
    pub peers: &'a PeerMatrix,
    /// The health of all channels, or `None` if the session may not see it.
    pub channels: Option<&'a [ChannelHealth]>,
    /// The latest dead letters, newest first.
    pub dead_letters: &'a [Delivery],
    /// What the agents report about their resolvers and proxies.
    pub detail: Option<&'a api_types::agents::AgentListDetail>,
    /// The coordinator's version.
    pub version: Option<&'a str>,
    /// The channels that no route uses.
    pub unused_channels: &'a [String],
}

impl MeshPage<'_> {
    fn is_unused(&self, channel: &ChannelHealth) -> bool {
        self.unused_channels.contains(&channel.channel)
    }

    fn channel_state(&self, channel: &ChannelHealth) -> State {
        if channel.state == ChannelState::Ok && self.is_unused(channel) {
            return Tone::Degraded.named("No route");
        }
        channel.state.shown()
    }

    fn working_channels(&self) -> usize {
        let channels = self.channels.unwrap_or_default().iter();
        channels
            .filter(|channel| channel.state == ChannelState::Ok && !self.is_unused(channel))
            .count()
    }

    /// Returns the coordinator's version if the agent has another.
    fn newer_version(&self, agent: &Agent) -> Option<&str> {
        let own = &agent.activity.as_ref()?.version;
        self.version.filter(|version| version != own)
    }

    fn notes(&self, agent: &Agent) -> Vec<&'static str> {
        self.detail
            .map(|detail| detail.notes(&agent.id))
            .unwrap_or_default()
    }

    fn other_address(&self, agent: &Agent) -> Option<&str> {
        self.detail?.other_address(&agent.id)
    }

    /// Returns the coordinator's endpoint, if an agent dials another address.
    fn missed_endpoint(&self) -> Option<&str> {
        let detail = self
            .detail
            .filter(|detail| !detail.dialling_elsewhere.is_empty())?;
        detail.endpoint.as_deref()
    }

    fn has_host_fault(&self, agent: &Agent) -> bool {
        self.detail
            .is_some_and(|detail| detail.host_faults.contains_key(&agent.id))
    }

    fn agent_state(&self, agent: &Agent) -> State {
        if agent.tone() == Tone::Up && self.has_host_fault(agent) {
            return Tone::Degraded.named("Host fault");
        }
        agent.shown()
    }

    /// Returns the tone of the summary. A small mesh is not a faulty one.
    fn tone(&self, witnesses: &Witnesses) -> Tone {
        let is_healthy = |agent: &&Agent| self.agent_state(agent).tone == Tone::Up;
        match witnesses.independent {
            1.. if self.enrolled().iter().all(is_healthy) => Tone::Up,
            _ => witnesses.tone().min(Tone::Degraded),
        }
    }
}

impl MeshPage<'_> {
    fn enrolled(&self) -> Vec<&Agent> {
        let mut agents: Vec<_> = self
            .agents
            .iter()
            .filter(|agent| agent.revoked_at.is_none())
            .collect();
        agents.sort_by_cached_key(|agent| (agent.tone() == Tone::Up, &agent.region, &agent.id));
        agents
    }

    fn voting(&self) -> usize {
        self.enrolled()
            .into_iter()
            .filter(|agent| can_vote(agent))
            .count()
    }

    /// Counts the witnesses of a monitor that selects no agents, and so gets no private ones.
    fn witnesses(&self) -> Witnesses {
        let agents = self
            .enrolled()
            .into_iter()
            .filter(|agent| can_vote(agent) && !agent.private);
        let mut witnesses = Witnesses::new(agents.map(|agent| (&*agent.region, &*agent.provider)));
        witnesses.independent = self.independent.unwrap_or(witnesses.declared);
        witnesses
    }

    fn matrix(&self) -> Option<Matrix<'_>> {
        Matrix::new(self.peers)
    }
}
