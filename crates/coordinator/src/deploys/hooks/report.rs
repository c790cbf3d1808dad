//! Decides what a report of Argo CD or Flux means for an object's deploys.
//!
//! A revision does not identify a deploy: parameters can change without it, and it can change
//! without affecting the object. Only a report of a change therefore records a deploy, and only the
//! end of that change sets its result. Every report updates the sync and health state.

use api_types::deploys::{Deploy, DeployKind, DeployResult};

use super::states::ObjectState;
use super::{is_from_hook, short_line};
use crate::base::clock::unix_ms;

/// How close together two changes count as one, in milliseconds: a pipeline's marker and the change
/// that it announced, or a change and a correction of drift. An incident looks back this far, so it
/// still names a deploy.
const SAME_CHANGE_MS: u64 = incident::DEPLOY_WINDOW;

/// What a controller reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// An application's latest sync, which Argo CD repeats with every change of state.
    Sync {
        started_ms: Option<u64>,
        is_self_heal: bool,
    },
    /// A Kustomization has changed resources.
    Changes,
    /// A run of a Kustomization has ended, with or without changes.
    Run,
    /// A Helm action has ended.
    Helm(DeployKind),
    /// The tests of a Helm release have ended.
    Test,
    /// Only the sync or health state has changed.
    State,
}

/// One report about one object.
#[derive(Debug)]
pub(super) struct Report {
    /// The controller and the object, with which the keys of the object's markers start.
    pub(super) object: String,
    /// The object's name for display.
    pub(super) name: String,
    pub(super) event: Event,
    /// Empty if the event names none.
    pub(super) revision: String,
    /// Tells the syncs or Helm actions of one revision apart.
    pub(super) release: Option<String>,
    pub(super) result: Option<DeployResult>,
    /// When the controller emitted the event, by its own clock and in whole seconds.
    pub(super) sent_ms: Option<u64>,
    pub(super) version: Option<String>,
    pub(super) url: Option<String>,
    pub(super) sync: Option<String>,
    pub(super) health: Option<String>,
}

/// What to do with an object's markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Record a new deploy.
    Create(DeployKind),
    /// Set the result and the state of the current deploy.
    Update,
    /// Set only the state of the current deploy, if there is one.
    Observe,
}

impl Report {
    /// Returns whether a marker can be the object's current deploy. Besides the object's own
    /// markers, these are a pipeline's markers that have this revision or were reported on before.
    pub(super) fn concerns(&self, state: &ObjectState, deploy: &Deploy) -> bool {
        if is_from_hook(deploy) {
            return deploy.key.starts_with(&self.object);
        }
        state.deploy == Some(deploy.id) || self.has_revision_of(deploy)
    }

    /// Flux writes a Git revision as `main@sha1:COMMIT`, and a pipeline knows only the commit.
    pub(super) fn has_revision_of(&self, deploy: &Deploy) -> bool {
        let known = deploy.revision.as_ref().unwrap_or(&deploy.version);
        let commit = self.revision.rsplit_once(':').map(|(_, commit)| commit);
        short_line(&self.revision).as_ref() == Some(known) || commit == Some(known)
    }

    /// Returns when the reported change was made.
    pub(super) fn changed_ms(&self, now_ms: u64) -> Option<u64> {
        match self.event {
            Event::Sync { started_ms, .. } => started_ms,
            Event::Changes | Event::Helm(_) => Some(self.sent_ms.unwrap_or(now_ms)),
            Event::Run | Event::Test | Event::State => None,
        }
    }

    /// Accounts for the events that have overtaken this one, because Flux sends them concurrently.
    /// A late change keeps the newer state. Returns `None` if the report is outdated.
    pub(super) fn reordered(mut self, state: &ObjectState) -> Option<Self> {
        let Some((sent_ms, latest_ms)) = self.sent_ms.zip(state.sent_ms) else {
            return Some(self);
        };
        let is_change = matches!(self.event, Event::Changes | Event::Helm(_));
        let is_current = is_change && short_line(&self.revision) == state.revision;
        // A run without health checks often ends within the second of its changes.
        let has_ended = is_current && self.result == Some(DeployResult::Running);
        if sent_ms > latest_ms || (sent_ms == latest_ms && !has_ended) {
            return Some(self);
        }
        self.result = state.result.or(self.result);
        (self.sync, self.health) = (state.sync.clone(), state.health.clone());
        is_current.then_some(self)
    }

    /// Returns whether the change only restores a revision that was already in place.
    fn corrects_drift(&self, state: &ObjectState) -> bool {
        let was_applied = short_line(&self.revision) == state.revision
            && state.result == Some(DeployResult::Succeeded);
        match self.event {
            Event::Sync { is_self_heal, .. } => is_self_heal,
            Event::Changes => was_applied && self.sent_ms > state.sent_ms,
            Event::Run | Event::Helm(_) | Event::Test | Event::State => false,
        }
    }

    /// Returns what the report means, given the object's state and its current deploy.
    pub(super) fn step(&self, state: &ObjectState, current: Option<&Deploy>, now_ms: u64) -> Step {
        use DeployResult::{Failed, Running, Succeeded};

        let same = current.filter(|deploy| self.has_revision_of(deploy));
        let had = |result| same.is_some_and(|deploy| deploy.result == result);
        let kind = match self.event {
            Event::Sync { .. } | Event::Changes => DeployKind::Deploy,
            Event::Helm(kind) => kind,
            Event::Test if same.is_some() => return Step::Update,
            // A commit that changes nothing can interrupt the health checks of a deploy.
            Event::Run if current.is_some_and(|it| it.result == Running) => return Step::Update,
            Event::Run if had(Failed) && self.result == Some(Succeeded) => return Step::Update,
            Event::Run | Event::Test | Event::State => return Step::Observe,
        };
        // A resource that drifts in every run would otherwise be a deploy every few minutes.
        let correction = match self.changed_ms(now_ms) {
            Some(changed_ms) if changed_ms <= state.changed_ms + SAME_CHANGE_MS => Step::Observe,
            Some(_) | None => Step::Create(DeployKind::Config),
        };
        let Some(deploy) = same else {
            return if self.corrects_drift(state) {
                correction
            } else {
                Step::Create(kind)
            };
        };
        let (Some(changed_ms), at_ms) = (self.changed_ms(now_ms), unix_ms(deploy.at.0)) else {
            return Step::Update;
        };
        if !is_from_hook(deploy) && state.deploy != Some(deploy.id) {
            let is_announced = changed_ms <= at_ms + SAME_CHANGE_MS
                && (kind != DeployKind::Rollback || deploy.kind == kind);
            return if is_announced {
                Step::Update
            } else {
                Step::Create(kind)
            };
        }
        let is_retry = had(Failed) && self.result == Some(Failed) && deploy.kind == kind;
        match self.event {
            _ if self.release.is_some() && self.release == state.release => Step::Update,
            Event::Sync { .. } if changed_ms == at_ms => Step::Update,
            Event::Sync { .. } if changed_ms < at_ms && state.release.is_none() => Step::Update,
            Event::Sync { .. } if changed_ms < state.changed_ms => Step::Observe,
            Event::Sync {
                is_self_heal: true, ..
            } => correction,
            Event::Changes if had(Running) => Step::Update,
            Event::Changes => correction,
            Event::Helm(_) if is_retry => Step::Update,
            Event::Sync { .. } | Event::Helm(_) | Event::Run | Event::Test | Event::State => {
                Step::Create(kind)
            }
        }
    }
}
