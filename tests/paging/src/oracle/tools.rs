//! Checks that each change of a server's tools gets a warning, and no second incident.

use super::alerts::UPDATE;
use super::watch::detection;
use super::{Oracle, Promise, Violation, has_lasted, is_fallback};
use crate::destinations::Notice;
use crate::history::{Channel, Destination, Target};
use crate::truth::Truth;
use crate::{MINUTE, Ms};

/// How long a change that is not breaking may wait for its approval.
const DELAY: Ms = 5 * MINUTE;

/// A server's present change.
#[derive(Debug, Default)]
pub(super) struct Change {
    /// The number of the tool list, which is 0 without a change.
    list: u32,
    since: Ms,
    /// Whether a chat has been asked for attention since then.
    is_announced: bool,
}

impl Oracle {
    pub(super) fn update_changes(&mut self, truth: &Truth, now: Ms) {
        for (change, server) in self.changes.iter_mut().zip(truth.watched()) {
            let list = server.rewordings * u32::from(server.target == Target::Reworded);
            if list != change.list {
                *change = Change {
                    list,
                    since: now,
                    is_announced: false,
                };
            }
        }
    }

    pub(super) fn check_change_notice(
        &mut self,
        destination: Destination,
        notice: &Notice,
        now: Ms,
    ) -> Result<(), Violation> {
        let (Notice::Notified(content), Destination::Slack(_)) = (notice, destination) else {
            return Ok(());
        };
        let is_news = !content.headline.contains("(acknowledged)");
        let is_about_checks = content.headline.contains("working, but failing checks");
        let mut is_second = false;
        for (index, change) in self
            .changes
            .iter_mut()
            .enumerate()
            .filter(|it| it.1.list > 0)
        {
            change.is_announced |= is_news && content.reworded >> index & 1 == 1;
            is_second |= is_about_checks && content.monitors >> index & 1 == 1;
        }
        if is_second {
            let rule = "a change of the tools has a second incident";
            return Err(self.violation(Promise::NoNoise, rule, content.headline.clone(), now));
        }
        Ok(())
    }

    pub(super) fn check_changes(&self, truth: &Truth, now: Ms) -> Result<(), Violation> {
        for (index, (change, watch)) in self.changes.iter().zip(&self.watches).enumerate() {
            let server = &truth.monitors[index];
            let Some((chat, routed_since)) = watch.duties[Channel::Chat as usize].route else {
                continue;
            };
            let since = change
                .since
                .max(watch.visible_since)
                .max(routed_since)
                .max(self.reachable_since(chat));
            if change.list > 0
                && !change.is_announced
                && !is_fallback(truth, index, Channel::Chat)
                && has_lasted(since, DELAY + detection(truth) + UPDATE, now)
            {
                let rule = "a change of the tools notified nobody";
                return Err(self.violation(
                    Promise::WorseIsAnnounced,
                    rule,
                    server.name.clone(),
                    now,
                ));
            }
        }
        Ok(())
    }
}
