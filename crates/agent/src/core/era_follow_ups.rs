//! Checks an era that has failed, without delaying the monitor's probes or their results.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use model::Era;
use probe::{OtherEra, follow_up_era};
use tokio::task::{Id, JoinSet};

use super::{Core, now};
use crate::item::Item;

/// Each follow-up can hold a connection for minutes. Further ones wait for a later probe.
const MAX_RUNNING: usize = 256;

/// The running follow-ups. A monitor has at most one.
#[derive(Default)]
pub(super) struct EraFollowUps {
    tasks: JoinSet<FinishedFollowUp>,
    monitors: BTreeMap<Id, String>,
}

pub(super) struct FinishedFollowUp {
    item: Arc<Item>,
    own_era: Era,
    began: Instant,
    found: OtherEra,
}

impl EraFollowUps {
    /// Waits for a follow-up to end. Returns `None` if none is running.
    pub(super) async fn join_next(&mut self) -> Option<FinishedFollowUp> {
        loop {
            match self.tasks.join_next_with_id().await? {
                Ok((id, done)) => {
                    self.monitors.remove(&id);
                    return Some(done);
                }
                Err(error) => {
                    self.monitors.remove(&error.id());
                    tracing::error!(%error, "the check of a protocol era failed");
                }
            }
        }
    }

    fn can_start(&self, monitor: &str) -> bool {
        self.tasks.len() < MAX_RUNNING && self.monitors.values().all(|name| name != monitor)
    }
}

impl Core {
    /// Starts a follow-up if the monitor needs one.
    pub(super) fn start_era_follow_up(&mut self, monitor: &str) {
        let Some(own_era) = self.memory.era_checks.awaiting_follow_up(monitor) else {
            return;
        };
        let Some(item) = self.schedule.items.get(monitor).cloned() else {
            return;
        };
        let began = now();
        if self.is_draining
            || !self.era_follow_ups.can_start(monitor)
            || self.origins.held(&item.requester(), began).is_some()
        {
            return;
        }

        let template = &item.spec.template;
        let job = template.job(item.plan(), &self.config.contact, telemetry::clock::wall());
        let job = Box::new(job);
        let dialer = template.dialer(&self.dialer);
        let cancel = self.cancel.clone();
        let task = self.era_follow_ups.tasks.spawn(async move {
            let found = Box::pin(follow_up_era(&dialer, &job, own_era.other(), &cancel)).await;
            FinishedFollowUp {
                item,
                own_era,
                began,
                found,
            }
        });
        let monitors = &mut self.era_follow_ups.monitors;
        monitors.insert(task.id(), monitor.to_owned());
    }

    pub(super) fn handle_era_follow_up(&mut self, done: FinishedFollowUp) {
        let (item, own_era) = (&done.item, done.own_era);
        // An edit, a change of the probes' era or a later check has outdated the follow-up.
        if !self.schedule.is_current(item)
            || self.memory.era_checks.awaiting_follow_up(&item.monitor) != Some(own_era)
        {
            return;
        }

        let found = self.track_modern_era(item, own_era, done.found);
        let is_unanswered = matches!(found, OtherEra::TimedOut(_));
        let checks = &mut self.memory.era_checks;
        checks.queue(&item.monitor, own_era, &found, done.began);
        checks.handle_check(&item.monitor, found, 0, 0);
        if is_unanswered && checks.may_run_ahead(&item.monitor) {
            self.start_era_follow_up(&item.monitor);
        }
    }

    /// Records what a check after a probe in `own_era` shows about the modern era. Returns the state
    /// that the check counts as: some legacy servers fail or hang on `server/discover`, so that is a
    /// fault only if the modern era has worked.
    pub(super) fn track_modern_era(
        &mut self,
        item: &Item,
        own_era: Era,
        found: OtherEra,
    ) -> OtherEra {
        if own_era == Era::Legacy && found == OtherEra::Works {
            // The server has gained the modern era, which the next probe will negotiate.
            self.eras.forget(item.url.as_url().as_str());
        }
        let has_worked = own_era == Era::Modern
            || found != OtherEra::Absent && self.successes.has_modern_era_worked(item);
        let disk = self.persistence.disk();
        self.successes.set_modern_era(item, has_worked, disk);

        if found.is_fault() && !has_worked {
            OtherEra::Unknown
        } else {
            found
        }
    }
}
