//! The deadline that no restart, edit or change of agents renews.

use super::watch::{Condition, Scope};
use super::{Oracle, Promise, Violation};
use crate::destinations::Service;
use crate::history::{Channel, Receiver};
use crate::truth::Truth;
use crate::{MINUTE, Ms};

/// A server that serves nobody has a critical alert within this running time plus two intervals.
const LIMIT: Ms = 6 * MINUTE;

impl Oracle {
    /// Runs a check. Only a safety failure ends the history, so that no lesser violation hides one.
    pub(crate) fn run(
        &mut self,
        check: impl FnOnce(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        match check(self) {
            Err(violation) if !violation.is_safety_failure => {
                self.first_violation.get_or_insert(violation);
                Ok(())
            }
            result => result,
        }
    }

    /// Adds `elapsed` running time to each outage that lacks a critical alert at a working destination.
    pub(crate) fn check_safety(
        &mut self,
        truth: &Truth,
        services: &[Service],
        elapsed: Ms,
        now: Ms,
    ) -> Result<(), Violation> {
        for (index, (monitor, watch)) in truth.monitors.iter().zip(&self.watches).enumerate() {
            let is_owed = watch.condition == Condition::Down(Scope::Server)
                && monitor.is_probed()
                && !monitor.in_maintenance
                && !watch.is_snoozed(now);
            for (channel, duty) in Channel::ALL.into_iter().zip(&watch.duties) {
                // A chat that missed the opening learns of the outage from its acknowledgement.
                let is_acknowledged = channel == Channel::Chat && duty.acknowledged_at.is_some();
                let is_missing = duty.route.is_some_and(|(destination, _)| {
                    let mut alerts = services[destination.index()]
                        .alerts
                        .iter()
                        .map(|it| &it.content);
                    // A rate limit is no excuse, because a page goes first.
                    let is_limited =
                        matches!(services[destination.index()].receiver, Receiver::Limited(_));
                    (is_limited || now >= self.outlets[destination.index()].ready_at)
                        && !alerts.any(|it| {
                            (it.is_critical || is_acknowledged)
                                && (it.monitors | it.unseen) >> index & 1 == 1
                        })
                });
                let unpaged = &mut self.unpaged[index][channel as usize];
                *unpaged = if is_owed && is_missing {
                    *unpaged + elapsed
                } else {
                    0
                };
                if *unpaged > LIMIT + 2 * truth.interval() {
                    let rule =
                        "a server has served nobody for 6 minutes, and there is no critical alert";
                    let subject = format!("{} at {}", monitor.name, channel.name());
                    return Err(Violation {
                        is_safety_failure: true,
                        ..self.violation(Promise::DownMeansPaged, rule, subject, now)
                    });
                }
            }
        }
        Ok(())
    }
}
