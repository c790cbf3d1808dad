//! Stores the latest state of each object that Argo CD or Flux reports on. It is separate from the
//! markers, because an object has a state even if none of its deploys was recorded.

use api_types::Time;
use api_types::deploys::{Deploy, DeployResult};
use api_types::gitops::GitOpsState;
use model::MonitorId;
use serde::{Deserialize, Serialize};
use store::{StoreError, Transaction};

use super::is_from_hook;
use crate::base::table::{OnCorrupt, Table};
use crate::deploys::Deploys;

/// The objects of each monitor, by the monitor's name. The one that reported last is first.
const STATES: Table<Vec<ObjectState>> = Table::named("gitops-states", OnCorrupt::Skip);
/// Maximum number of objects of one monitor. A new one evicts the one that has been silent longest.
const MAX_OBJECTS: usize = 100;
/// Maximum number of an incident's monitors whose states are read, and of the deploys of each.
const MAX_READ: usize = 20;

/// What is known about one object. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ObjectState {
    /// The start of the keys of the object's markers.
    pub(super) object: String,
    pub(super) name: String,
    pub(super) revision: Option<String>,
    pub(super) result: Option<DeployResult>,
    pub(super) sync: Option<String>,
    pub(super) health: Option<String>,
    /// The ID of the current deploy, and the sync or Helm action that it stands for.
    pub(super) deploy: Option<u64>,
    pub(super) release: Option<String>,
    /// When the object last changed a resource.
    pub(super) changed_ms: u64,
    /// The timestamp of the latest event.
    pub(super) sent_ms: Option<u64>,
    pub(super) received_ms: u64,
}

impl Deploys {
    /// Returns the sync and health state of the objects behind some monitors.
    pub(crate) async fn gitops_states(
        &self,
        monitors: &[String],
    ) -> Result<Vec<GitOpsState>, StoreError> {
        let mut found = Vec::new();
        for monitor in monitors.iter().take(MAX_READ) {
            let mut objects = self.objects(monitor).await?;
            objects.sort_by(|a, b| a.name.cmp(&b.name));
            // `parallax deploy create` can record a state too, and so did earlier releases.
            let recent = self
                .deploys
                .until(Some(monitor), u64::MAX, MAX_READ)
                .await?;
            let has_state = |deploy: &&Deploy| deploy.sync.is_some() || deploy.health.is_some();
            let is_covered = |deploy: &Deploy| {
                objects.iter().any(|it| {
                    it.deploy == Some(deploy.id)
                        || (is_from_hook(deploy) && deploy.key.starts_with(&it.object))
                })
            };
            let marker = recent.iter().find(has_state).filter(|it| !is_covered(it));
            found.extend(marker.map(|deploy| of_marker(monitor, deploy.clone())));
            found.extend(objects.into_iter().map(|it| of_object(monitor, it)));
        }
        Ok(found)
    }

    /// Deletes the states of the monitors that have had no report after `cutoff_ms`.
    pub(crate) async fn expire_gitops_states(&self, cutoff_ms: u64) -> Result<(), StoreError> {
        let is_live =
            |objects: &Vec<ObjectState>| objects.iter().any(|it| it.received_ms > cutoff_ms);
        let mut rows = STATES.scan(&self.store, "");
        while let Some((monitor, objects)) = rows.next().await? {
            if !is_live(&objects) {
                STATES
                    .update(&self.store, &monitor, |row| row.filter(is_live))
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the state of an object, which is empty before its first report.
    pub(super) async fn object_state(
        &self,
        monitor: &MonitorId,
        object: &str,
    ) -> Result<ObjectState, StoreError> {
        let mut objects = self.objects(monitor.as_str()).await?.into_iter();
        Ok(objects.find(|it| it.object == object).unwrap_or_default())
    }

    /// Stores the state of an object. The caller holds `hook_writes`.
    pub(super) async fn save_object_state(
        &self,
        monitors: &[MonitorId],
        state: &ObjectState,
    ) -> Result<(), StoreError> {
        let mut transaction = Transaction::new();
        for monitor in std::collections::BTreeSet::from_iter(monitors) {
            let mut objects = self.objects(monitor.as_str()).await?;
            objects.retain(|it| it.object != state.object);
            objects.insert(0, state.clone());
            objects.truncate(MAX_OBJECTS);
            transaction = STATES.put(transaction, monitor.as_str(), &objects)?;
        }
        self.commit(transaction).await
    }

    async fn objects(&self, monitor: &str) -> Result<Vec<ObjectState>, StoreError> {
        Ok(STATES.get(&self.store, monitor).await?.unwrap_or_default())
    }
}

fn of_object(monitor: &str, object: ObjectState) -> GitOpsState {
    let mut state = GitOpsState::new(monitor, object.name);
    (state.sync, state.health) = (object.sync, object.health);
    (state.revision, state.deploy) = (object.revision, object.deploy);
    state.reported_at = Some(Time::from_unix_ms(object.received_ms));
    state
}

fn of_marker(monitor: &str, deploy: Deploy) -> GitOpsState {
    let mut state = GitOpsState::new(monitor, deploy.title());
    (state.sync, state.health) = (deploy.sync, deploy.health);
    (state.revision, state.deploy) = (deploy.revision, Some(deploy.id));
    state
}
