//! Merges the deploy messages that wait for a channel which people read.

use api_types::deliveries::DeliveryState;
use api_types::deploys::{Deploy, DeployResult};

use super::deliveries::Draft;
use super::queue::Queue;
use super::{Ms, Outbox};
use crate::Event;

/// Fewer deploys keep their own messages, which have more detail.
const MIN_DEPLOYS: usize = 4;
/// A digest names every deploy, so further ones start another.
const MAX_DEPLOYS: usize = 20;

/// Returns the deploy of an event, unless it failed and so needs its own message.
fn routine_deploy(event: &Event) -> Option<&Deploy> {
    let Event::Deploy { deploy } = event else {
        return None;
    };
    (deploy.result != DeployResult::Failed).then_some(deploy)
}

impl Outbox {
    /// Turns the draft of a deploy message into a digest that replaces the unsent ones.
    pub(super) fn absorb_waiting_deploys(&mut self, channel: &str, draft: &mut Draft, now: Ms) {
        let queue = self
            .queues
            .get(channel)
            .filter(|it| it.capabilities.gets_digests);
        let (Some(queue), Some(_)) = (queue, routine_deploy(&draft.notification.event)) else {
            return;
        };
        let (mut replaced, mut earlier) = (Vec::new(), Vec::new());
        for &sequence in queue.pending.iter().rev() {
            let Some(deploys) = self.unsent_deploys(queue, sequence) else {
                continue;
            };
            if earlier.len() + deploys.len() >= MAX_DEPLOYS {
                break;
            }
            earlier.extend(deploys.into_iter().rev());
            replaced.push(sequence);
        }
        if earlier.len() + 1 < MIN_DEPLOYS {
            return;
        }
        draft.notification.context.earlier_deploys = earlier.into_iter().rev().cloned().collect();
        let notification = &mut draft.notification;
        (notification.owner, notification.runbook) = (None, None);
        notification.link = self.link("");
        for sequence in replaced {
            self.finish(sequence, DeliveryState::Superseded, now);
        }
    }

    /// Returns the deploys of a message that has had no attempt, unless a digest would move them
    /// behind another event of their monitor.
    fn unsent_deploys(&self, queue: &Queue, sequence: u64) -> Option<Vec<&Deploy>> {
        let deploy_of =
            |sequence: &u64| routine_deploy(&self.messages.get(sequence)?.notification.event);
        let message = self
            .messages
            .get(&sequence)
            .filter(|it| !it.may_have_arrived)?;
        let deploys = message
            .notification
            .context
            .earlier_deploys
            .iter()
            .chain([deploy_of(&sequence)?]);
        let stream = queue.backlog.waiting(&self.records.get(&sequence)?.stream);
        let keeps_order = stream
            .iter()
            .all(|it| *it < sequence || deploy_of(it).is_some());
        keeps_order.then(|| deploys.collect())
    }
}
