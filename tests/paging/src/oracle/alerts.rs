//! Checks which alerts a destination must hold, and which it must not hold any longer.

use super::watch::{Condition, FLAP_HOLD, SHARE_DETECTION, Watch, detection};
use super::{Oracle, Promise, Violation, has_lasted, is_escalated, is_fallback};
use crate::destinations::{Alert, Service};
use crate::history::{Channel, Destination, Target};
use crate::truth::{ESCALATE_AFTER, Link, Truth};
use crate::{MINUTE, Ms, SECOND};

/// How long the messages about one change may take to arrive.
const DELIVERY: Ms = 20 * SECOND;

/// How long an open alert may take to name a further monitor, because updates are a minute apart.
pub(super) const UPDATE: Ms = MINUTE + DELIVERY;

/// Monitors that fail within this time after a page can be one hosting fault, which pages once.
const ONE_FAULT: Ms = 2 * MINUTE + DELIVERY;

/// How long a recovery may take to settle and to be sent.
const SETTLING: Ms = MINUTE + UPDATE;

/// How long an alert may outlast a share of failures or slow answers, whose end takes many probes to
/// prove.
const PROOF: Ms = 10 * MINUTE;

/// How long an alert may outlast one of several monitors, while it waits for another.
const LINGER: Ms = FLAP_HOLD + MINUTE + PROOF;

/// A promise, and the check that it has failed.
type Breach = (Promise, &'static str);

/// Returns how long a failure may take to alert. A share must first show in a scheduled probe.
fn time_to_alert(truth: &Truth, target: Target) -> Ms {
    if target.harm().is_some() {
        return truth.interval() + 70 * SECOND;
    } else if target == Target::LoginFailing {
        return detection(truth) + 20 * SECOND;
    }
    let Target::Failing(share) = target else {
        return detection(truth);
    };
    // So many probes all succeed less than once in 100,000 times.
    let probes = 1000 / Ms::from(share).max(1);
    let agents = truth.agents.iter().filter(|it| **it == Link::Connected);
    SHARE_DETECTION + probes * truth.interval() / agents.count().max(1) as Ms
}

/// Returns how long an alert may stay open after a monitor's recovery.
fn time_to_resolve(truth: &Truth, watch: &Watch, alert: &Alert, now: Ms) -> Ms {
    let is_shared = alert.content.monitors.count_ones() > 1;
    let is_recent = |at: Ms| at + PROOF >= alert.opened_at.min(watch.since);
    let has_flapped = is_recent(watch.flapped_at) || watch.is_flapping(truth, now);
    let hold = FLAP_HOLD * Ms::from(is_shared || has_flapped);
    let proof = PROOF.max(30 * truth.interval()) * Ms::from(is_recent(watch.unsteady_at));
    let is_about_restarts = alert.content.text.contains("short failures")
        || truth.has_flapped && !alert.content.is_critical;
    detection(truth)
        + SETTLING
        + hold
        + proof.max((FLAP_HOLD + 2 * MINUTE) * Ms::from(is_about_restarts))
}

/// Returns the open alerts about a monitor's availability.
fn alerts_for(service: &Service, monitor: usize) -> impl Iterator<Item = &Alert> + Clone {
    let alerts = service.alerts.iter();
    alerts.filter(move |it| it.content.monitors >> monitor & 1 == 1 && !it.content.is_about_slo())
}

const fn must_warn(target: Target) -> bool {
    matches!(target, Target::Failing(10..=40)) || target.harm().is_some()
}

fn missing_alert(was_snoozed: bool) -> Breach {
    if was_snoozed {
        let rule = "the outage outlasted its snooze without a new alert";
        (Promise::SilenceHasOwnerAndEnd, rule)
    } else {
        let rule = "the monitor is down, but there is no critical alert";
        (Promise::DownMeansPaged, rule)
    }
}

impl Oracle {
    /// Checks what a channel's destination holds about one monitor.
    pub(super) fn check_alert(
        &mut self,
        truth: &Truth,
        monitor: usize,
        channel: Channel,
        service: &Service,
        now: Ms,
    ) -> Result<(), Violation> {
        let breach = self.breach(truth, monitor, channel, service, now);
        let duty = &mut self.watches[monitor].duties[channel as usize];
        duty.unmet_since = breach.and(duty.unmet_since.or(Some(now)));
        let has_other = service.alerts.iter().any(|it| it.content.is_critical);
        // A warning that follows another alert is held for 30 s, like any other.
        let hold = 30 * SECOND * Ms::from(truth.monitors[monitor].target.harm().is_some());
        let allowance = if has_other { UPDATE } else { DELIVERY + hold };
        match breach.zip(duty.unmet_since) {
            Some(((promise, rule), since)) if has_lasted(since, allowance, now) => {
                let (name, place) = (&truth.monitors[monitor].name, service.destination);
                Err(self.violation(promise, rule, format!("{name} at {place:?}"), now))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn breach(
        &mut self,
        truth: &Truth,
        monitor: usize,
        channel: Channel,
        service: &Service,
        now: Ms,
    ) -> Option<Breach> {
        let reachable_since = self.reachable_since(service.destination);
        let watch = &mut self.watches[monitor];
        let (is_snoozed, duty) = (watch.is_snoozed(now), &mut watch.duties[channel as usize]);
        if now < reachable_since {
            // Alertmanager ends an alert that is not sent again.
            duty.held_at
                .take_if(|_| matches!(service.destination, Destination::Alertmanager(_)));
            return None;
        }
        let alerts = alerts_for(service, monitor);
        if duty.held_at.is_some() && alerts.clone().next().is_none() {
            let rule = "the alert ended, although no probe has succeeded";
            return Some((Promise::ResolvedMeansRecovered, rule));
        }
        let target = truth.monitors[monitor].target;
        let limit = time_to_alert(truth, target);
        if must_warn(target) && channel == Channel::Chat && !is_fallback(truth, monitor, channel) {
            let seen_since = watch.visible_since.max(watch.target_since);
            let since = duty.route.map_or(Ms::MAX, |(_, at)| at.max(seen_since));
            // Delayed warnings wait for the first 2 minutes after a start.
            let is_due = has_lasted(since.max(watch.snoozed_until), limit, now)
                && has_lasted(self.running_since, 2 * MINUTE, now);
            let rule = "some requests or clients fail, but there is no warning";
            return (is_due && alerts.count() == 0).then_some((Promise::DownMeansPaged, rule));
        }
        let scope = match watch.condition {
            Condition::Down(scope) => scope,
            Condition::Impaired(scope) if matches!(target, Target::Failing(70..)) => scope,
            Condition::Impaired(_) | Condition::Healthy => return None,
        };
        if !has_lasted(watch.visible_since, limit, now) || is_snoozed {
            return None;
        }
        let mut alerts = alerts.filter(|it| it.content.is_critical);
        let Some((_, routed_since)) = duty.route else {
            let is_missing = alerts.next().is_none();
            let is_due = is_missing && self.must_escalate(truth, monitor, channel, now);
            let rule = "an outage that nobody has acknowledged did not escalate";
            return is_due.then_some((Promise::SilenceHasOwnerAndEnd, rule));
        };
        let acknowledged_at = duty.acknowledged_at;
        // A chat that missed the opening learns of the outage from its acknowledgement.
        let is_chat_told = channel == Channel::Chat && acknowledged_at.is_some();
        if is_chat_told && alerts_for(service, monitor).next().is_some() {
            return None;
        }
        // An authorization server can recover before a probe has seen the server's next failure.
        let server = &truth.monitors[monitor];
        let is_unprobed =
            server.login == crate::Login::Tokens && now < server.succeeded_at + detection(truth);
        if alerts.clone().next().is_none() {
            let is_due = !is_unprobed || matches!(target, Target::LockedOut(_));
            return is_due.then(|| missing_alert(watch.snoozed_until > 0));
        }
        if !is_unprobed {
            self.report.alerts_due += u32::from(duty.held_at.replace(now).is_none());
        }
        if scope < watch.scope {
            return None;
        }
        if acknowledged_at.is_none() && alerts.clone().all(|it| it.is_acknowledged) {
            let rule = "the alert is acknowledged, but not by somebody who saw this failure";
            return Some((Promise::SilenceHasOwnerAndEnd, rule));
        }
        // An acknowledgement can overtake a page that is waiting for its destination.
        let is_overtaken = acknowledged_at.is_some() && reachable_since > watch.widened_at;
        let began = watch.widened_at;
        let joined_at = began.max(routed_since);
        let paged_at = &mut watch.paged_at[service.destination.index()];
        if *paged_at >= began || is_overtaken || alerts.any(|it| covers(it, joined_at)) {
            *paged_at = began.max(*paged_at);
            return None;
        }
        let rule = "a new or wider failure notified nobody";
        Some((Promise::WorseIsAnnounced, rule))
    }

    /// Returns whether a monitor's outage has waited so long that the channel must have it. Any
    /// change may restart that wait.
    fn must_escalate(&self, truth: &Truth, monitor: usize, channel: Channel, now: Ms) -> bool {
        let watch = &self.watches[monitor];
        let is_by_chance = |it: &crate::truth::Monitor| matches!(it.target, Target::Failing(_));
        let still_since = self.watches.iter().map(|it| it.visible_since);
        let still_since = still_since.filter(|since| *since != Ms::MAX).max();
        let since = still_since.unwrap_or(now).max(self.changed_at);
        is_escalated(truth, monitor, channel)
            && watch.duties.iter().all(|it| it.acknowledged_at.is_none())
            && watch.condition == Condition::Down(watch.scope)
            && !truth.monitors.iter().any(is_by_chance)
            && has_lasted(
                since.max(watch.snoozed_until),
                detection(truth) + ESCALATE_AFTER,
                now,
            )
    }

    /// Checks that every open alert at a destination still has a reason.
    pub(super) fn check_leftovers(
        &self,
        truth: &Truth,
        service: &Service,
        now: Ms,
    ) -> Result<(), Violation> {
        let (destination, place) = (service.destination, service.destination.index());
        if service.alerts.is_empty() || !has_lasted(self.reachable_since(destination), UPDATE, now)
        {
            return Ok(());
        }
        let is_unused = has_lasted(self.outlets[place].used_at, UPDATE, now);
        for alert in &service.alerts {
            // An alert about several monitors may be waiting out the recovery of one of them.
            let delay = if alert.content.monitors.count_ones() > 1 {
                LINGER
            } else {
                UPDATE
            };
            let has_left =
                |watch: &Watch| has_lasted(watch.routed_at[place].min(watch.probed_at), delay, now);
            // A burn rate is measured over hours.
            let has_recovered = |watch: &Watch| {
                watch.condition == Condition::Healthy
                    && has_lasted(
                        watch.visible_since,
                        time_to_resolve(truth, watch, alert, now),
                        now,
                    )
                    && !alert.content.is_about_slo()
            };
            let is_blind =
                |index: usize| !alert.content.is_critical && !truth.monitors[index].can_succeed();
            let is_flawed =
                |index: usize| !alert.content.is_critical && truth.monitors[index].is_flawed(now);
            let named = self.watches.iter().enumerate();
            let mut named = named.filter(|(index, _)| alert.content.monitors >> index & 1 == 1);
            let rule = if is_unused {
                "an alert stays open at a channel's former destination"
            } else if alert.content.reworded != 0 {
                let is_restored = |it: &Watch| {
                    it.condition == Condition::Healthy && has_lasted(it.visible_since, LINGER, now)
                };
                if !self.watches.iter().all(is_restored) {
                    continue;
                }
                "an alert outlasts the change of the tools"
            } else if alert.content.unseen != 0 {
                if !self.have_gaps_ended(truth, alert, now) {
                    continue;
                }
                "an alert calls monitors unseen that have long been probed"
            } else if alert.content.monitors == 0 {
                let troubled_at = self.troubled_at.unwrap_or_default();
                if !has_lasted(troubled_at, FLAP_HOLD + MINUTE, now) {
                    continue;
                }
                "an alert about the mesh outlasts its fault"
            } else if named.all(|(index, watch)| {
                has_left(watch) || has_recovered(watch) && !is_blind(index) && !is_flawed(index)
            }) && !self.may_be_unnamed(alert, place, now)
            {
                "an alert outlasts the problems of its monitors"
            } else {
                continue;
            };
            let subject = format!("{destination:?}: {}", alert.content.headline);
            return Err(self.violation(Promise::ClosedWhereOpened, rule, subject, now));
        }
        Ok(())
    }

    /// Returns whether an alert can stand for a monitor that joined it and recovered between two
    /// updates, so that no message has named it.
    fn may_be_unnamed(&self, alert: &Alert, place: usize, now: Ms) -> bool {
        let unnamed = self.watches.iter().enumerate();
        let mut unnamed = unnamed.filter(|(index, _)| alert.content.monitors >> index & 1 == 0);
        unnamed.any(|(_, watch)| {
            let is_recent = watch.since >= alert.opened_at || watch.condition != Condition::Healthy;
            is_recent
                && !has_lasted(watch.routed_at[place].min(watch.probed_at), UPDATE, now)
                && !(watch.condition == Condition::Healthy
                    && has_lasted(watch.visible_since, LINGER, now))
        })
    }
}

/// Returns whether an alert about several monitors gives attention to one that began to fail at
/// `began`: it was still ringing then, or both failures are one hosting fault.
fn covers(alert: &Alert, began: Ms) -> bool {
    let was_ringing = alert.silenced_at.is_none_or(|at| at >= began);
    let is_one_fault = began <= alert.notified_at + ONE_FAULT;
    alert.content.monitors.count_ones() > 1 && (was_ringing || is_one_fault)
}
