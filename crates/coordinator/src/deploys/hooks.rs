//! Turns the requests of deployment controllers into deploy markers and gates.
//!
//! The key of a marker starts with the controller and the object that it deploys, so that several
//! objects can report to one monitor without repeating each other's markers.

mod argocd;
mod flagger;
mod flux;
mod gitops;
mod report;
mod states;

use api_types::deploys::{Deploy, DeployRequest, DeployResult};
use api_types::hooks::{HookOutcome, HookResponse};
use model::MonitorId;
use store::{Store as _, StoreError};

use super::request::MAX_TEXT_BYTES;
use super::{DeployError, Deploys, Requester, Written};
use crate::base::token_hash;

/// Number of a monitor's latest deploys or gates that are searched for those of an object.
const MAX_SEARCHED: usize = 100;
/// Maximum length of one part of a key, in bytes. Two parts and a prefix fit in a key.
const MAX_PART_BYTES: usize = 80;

impl Deploys {
    /// Fails unless the monitors exist and the key may access them. Every hook checks this first,
    /// so that a wrong configuration is reported even for an event that is ignored.
    async fn require_monitors(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
    ) -> Result<(), DeployError> {
        for monitor in monitors {
            requester.require(monitor.as_str())?;
        }
        for monitor in monitors {
            let known = self.store.monitor(monitor).await?;
            known.ok_or_else(|| DeployError::NoMonitor(monitor.to_string()))?;
        }
        Ok(())
    }

    /// Returns the newest of a monitor's recent deploys that satisfies `is_wanted`.
    async fn find_deploy(
        &self,
        monitor: &MonitorId,
        is_wanted: impl Fn(&Deploy) -> bool + Send,
    ) -> Result<Option<Deploy>, StoreError> {
        let recent = self
            .deploys
            .until(Some(monitor.as_str()), u64::MAX, MAX_SEARCHED);
        Ok(recent.await?.into_iter().find(is_wanted))
    }

    /// Marks a deploy as failed if it is still running, because no result will be reported for it.
    async fn abandon(
        &self,
        requester: &Requester,
        deploy: &Deploy,
        monitors: &[MonitorId],
    ) -> Result<Written, DeployError> {
        if deploy.result != DeployResult::Running {
            return Ok(Written::Unchanged);
        }
        let mut marker = update_of(deploy, monitors);
        marker.result = Some(DeployResult::Failed);
        Ok(self.record(requester, marker).await?.1)
    }
}

/// Returns whether a controller's hook created the marker.
pub(super) fn is_from_hook(deploy: &Deploy) -> bool {
    let starts = ["argocd:", "flux:", "flagger:"];
    starts.iter().any(|start| deploy.key.starts_with(start))
}

/// Returns a request that addresses `deploy`, even if it is no longer the latest.
fn update_of(deploy: &Deploy, monitors: &[MonitorId]) -> DeployRequest {
    DeployRequest {
        monitors: monitors.to_vec(),
        key: Some(deploy.key.clone()),
        at: Some(deploy.at),
        ..DeployRequest::default()
    }
}

/// Returns `text` as a part of a key. A long or unusual text is replaced by its hash.
fn key_part(text: &str) -> String {
    let is_plain = text.len() <= MAX_PART_BYTES && text.bytes().all(|c| c.is_ascii_graphic());
    if is_plain {
        text.to_owned()
    } else {
        token_hash::hash(text)
    }
}

/// Shortens a text to what a marker can hold, because a controller cannot correct a rejected
/// request. Returns `None` if nothing remains.
fn short_line(text: &str) -> Option<String> {
    let line = model::text::line(text.trim(), MAX_TEXT_BYTES);
    let line = &line[..line.floor_char_boundary(MAX_TEXT_BYTES)];
    (!line.is_empty()).then(|| line.to_owned())
}

fn response(written: Written, deploy: Option<Deploy>) -> HookResponse {
    let outcome = match written {
        Written::Created => HookOutcome::Created,
        Written::Updated => HookOutcome::Updated,
        Written::Unchanged => HookOutcome::Unchanged,
    };
    HookResponse {
        outcome: outcome.into(),
        deploy,
        gate: None,
    }
}

fn ignored() -> HookResponse {
    HookResponse {
        outcome: HookOutcome::Ignored.into(),
        deploy: None,
        gate: None,
    }
}
