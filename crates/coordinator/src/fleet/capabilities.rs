//! The monitor fields that each agent is too old to apply. They are stored, because a restarted
//! coordinator and the new owner of a shard must know the stand-ins before any agent reconnects.

use std::collections::BTreeMap;

use model::agent_capabilities;
use serde::{Deserialize, Serialize};
use store::{DynStore, StoreError};

use crate::base::table::{OnCorrupt, Table};

/// Has one row while any agent is outdated.
const CAPABILITIES: Table<BTreeMap<String, Stored>> =
    Table::named("agent-capabilities", OnCorrupt::Ignore);
const ROW: &str = "agents";

/// What an agent reported when it last connected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Capabilities {
    pub(crate) unsupported_fields: Vec<&'static str>,
    /// Whether the agent was unavailable when this was stored, and has not connected since.
    pub(crate) is_absent: bool,
}

/// Lists the supported fields, so that those which a later release adds count as unsupported.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    supported_fields: Vec<String>,
    is_absent: bool,
}

impl Stored {
    fn of(capabilities: &Capabilities) -> Self {
        let supported =
            agent_capabilities().filter(|name| !capabilities.unsupported_fields.contains(name));
        // Release 0.10.0 assigns a monitor with a certificate only to an agent that has this entry.
        let supported = supported.chain(["client_cert"]);
        Self {
            supported_fields: supported.map(str::to_owned).collect(),
            is_absent: capabilities.is_absent,
        }
    }

    fn capabilities(&self) -> Capabilities {
        let is_supported = |name: &str| self.supported_fields.iter().any(|known| known == name);
        Capabilities {
            unsupported_fields: agent_capabilities()
                .filter(|name| !is_supported(name))
                .collect(),
            is_absent: self.is_absent,
        }
    }
}

/// Returns the stored capabilities, by agent name.
pub(crate) async fn read(store: &DynStore) -> Result<BTreeMap<String, Capabilities>, StoreError> {
    let row = CAPABILITIES.get(store, ROW).await?.unwrap_or_default();
    let agents = row.into_iter();
    Ok(agents
        .map(|(agent, stored)| (agent, stored.capabilities()))
        .collect())
}

/// Replaces the stored capabilities if they differ.
pub(crate) async fn write(
    store: &DynStore,
    agents: &BTreeMap<String, Capabilities>,
) -> Result<(), StoreError> {
    let has_outdated = agents
        .values()
        .any(|agent| !agent.unsupported_fields.is_empty());
    let row = || {
        let agents = agents.iter();
        agents
            .map(|(agent, capabilities)| (agent.clone(), Stored::of(capabilities)))
            .collect()
    };
    CAPABILITIES
        .update(store, ROW, |_| has_outdated.then(row))
        .await
        .map(drop)
}
