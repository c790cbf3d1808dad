//! Names the subject of an agent's fault, which is stored as `PART AGENT`.

use api_types::incidents::IncidentKind;
use incident::Subject;

use super::Trouble;
use crate::findings::AgentState;

impl Trouble {
    const fn part(self) -> &'static str {
        match self {
            Self::Silence => "agent",
            Self::Loss => "network",
            Self::Dns => "resolver",
            Self::Canaries => "canaries",
            Self::Disk => "disk",
            Self::Proxy => "proxy",
            Self::Route => "route",
            Self::Stalls => "scheduler",
            Self::Identity => "identity",
            Self::Clock => "clock",
        }
    }

    pub(super) fn subject(self, agent: &AgentState) -> Subject {
        let name = format!("{} {}", self.part(), agent.name);
        Subject::new(IncidentKind::Mesh, name)
    }

    /// Returns the agent that a part of the mesh belongs to, such as `eu-1` for `route eu-1`.
    #[must_use]
    pub fn agent_of(mesh_part: &str) -> Option<&str> {
        let (part, agent) = mesh_part.split_once(' ')?;
        let is_agent = Self::ALL.iter().any(|trouble| trouble.part() == part);
        is_agent.then_some(agent)
    }
}
