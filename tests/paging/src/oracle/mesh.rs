//! Checks that Parallax reports when it cannot see an outage or cannot deliver a page.

use super::watch::{DEPARTURE, can_confirm_after};
use super::{Oracle, Outlet, Promise, Violation, has_lasted, is_escalated, is_fallback, is_routed};
use crate::destinations::{Monitors, Service};
use crate::history::Channel;
use crate::truth::{Link, Monitor, Truth};
use crate::{MINUTE, Ms};

/// How long heartbeats may continue without agents.
const BLIND_LIMIT: Ms = 3 * MINUTE;

/// How long a channel may fail before that is reported.
const FAILURE_LIMIT: Ms = 4 * MINUTE;

/// How long after the last fault heartbeats must have resumed.
const RESUME_LIMIT: Ms = 6 * MINUTE;

/// Returns `false` if there are no channels, which means that alerts come from another system.
fn has_channels(truth: &Truth) -> bool {
    truth.channels.iter().any(Option::is_some)
}

impl Oracle {
    pub(super) fn update_mesh(&mut self, truth: &Truth, now: Ms) {
        if truth.agents.iter().any(|link| *link != Link::Connected)
            || truth.monitors.iter().any(|it| it.is_disallowed)
        {
            self.troubled_at = Some(now);
        }
        let is_blind = truth.is_running
            && truth.monitors.iter().any(Monitor::is_probed)
            && !can_confirm_after(truth, DEPARTURE - MINUTE);
        self.blind_since = is_blind.then(|| self.blind_since.unwrap_or(now));
    }

    /// Returns whether Parallax has known for a long time that a channel fails.
    fn keeps_failing(&self, truth: &Truth, channel: Channel, now: Ms) -> bool {
        truth.destination(channel).is_some_and(|destination| {
            let outlet = &self.outlets[destination.index()];
            let since = outlet.failing_since.unwrap_or(Ms::MAX);
            outlet.channels.count_ones() == 1
                && has_lasted(since.max(self.running_since), FAILURE_LIMIT, now)
        })
    }

    pub(super) fn check_failing_channels(
        &self,
        truth: &Truth,
        services: &[Service],
        now: Ms,
    ) -> Result<(), Violation> {
        // A report passes from the pagers to a repaired chat, which may still wait for its retry.
        let is_catching_up = |outlet: &Outlet| (now + 1..Ms::MAX).contains(&outlet.ready_at);
        if !has_lasted(self.configured_at, 2 * MINUTE, now)
            || self.outlets.iter().any(is_catching_up)
        {
            return Ok(());
        }
        for failing in Channel::ALL {
            if !self.keeps_failing(truth, failing, now) {
                continue;
            }
            let others = Channel::ALL.into_iter().filter(|it| *it != failing);
            // A channel that no route uses may have no readers.
            let is_used = |channel: &Channel| {
                (0..self.watches.len()).any(|it| is_routed(truth, it, *channel))
            };
            let mut used = others
                .clone()
                .filter(is_used)
                .filter_map(|it| truth.destination(it));
            let others = others.filter_map(|it| truth.destination(it));
            let is_working = |it| has_lasted(self.reachable_since(it), FAILURE_LIMIT, now);
            // Without routes, a warning reaches PagerDuty only as a change event.
            let mut reports = others.flat_map(|it| {
                let service = &services[it.index()];
                let alerts = service.alerts.iter().map(|alert| &alert.content);
                alerts.chain(&service.changes)
            });
            if used.any(is_working) && !reports.any(|it| it.names_channel(failing)) {
                let rule = "a channel keeps failing, and no other channel reports it";
                let subject = failing.name().to_owned();
                return Err(self.violation(Promise::CannotPageIsReported, rule, subject, now));
            }
        }
        Ok(())
    }

    /// Checks the decision to send a heartbeat or to skip it.
    pub(crate) fn handle_heartbeat(
        &self,
        truth: &Truth,
        is_sent: bool,
        now: Ms,
    ) -> Result<(), Violation> {
        let probed = (0..self.watches.len()).filter(|it| truth.monitors[*it].is_probed());
        let routed = |monitor| {
            let channels = Channel::ALL.into_iter();
            channels.filter(move |it| {
                is_routed(truth, monitor, *it)
                    || is_escalated(truth, monitor, *it)
                    || is_fallback(truth, monitor, *it)
            })
        };
        let is_undeliverable =
            |monitor| routed(monitor).all(|it| self.keeps_failing(truth, it, now));
        let is_covered = |monitor| routed(monitor).next().is_some();
        let blind_since = self.blind_since.unwrap_or(Ms::MAX);
        let calm_since = self.troubled_at.unwrap_or_default().max(self.running_since);
        let edited_at = self
            .configured_at
            .max(self.edited_at)
            .max(self.running_since);
        let rule = match is_sent {
            _ if probed.clone().next().is_none() => return Ok(()),
            true if has_lasted(blind_since, BLIND_LIMIT, now)
                || has_lasted(edited_at, BLIND_LIMIT, now)
                    && probed
                        .clone()
                        .all(|it| self.gaps[it].is_due(truth, 2 * MINUTE, now)) =>
            {
                "heartbeats continue, although no outage could be seen"
            }
            true if has_channels(truth)
                && has_lasted(edited_at, BLIND_LIMIT, now)
                && probed.clone().all(is_undeliverable) =>
            {
                "heartbeats continue, although no page could be delivered"
            }
            false
                if has_lasted(calm_since, RESUME_LIMIT, now) && probed.clone().all(is_covered) =>
            {
                "heartbeats have stopped, although everything works"
            }
            true | false => return Ok(()),
        };
        let subject = "the heartbeat".to_owned();
        Err(self.violation(Promise::CannotPageIsReported, rule, subject, now))
    }

    /// Checks the monitors for which Parallax warns that no route covers them.
    pub(crate) fn check_coverage(
        &self,
        truth: &Truth,
        warned: Monitors,
        now: Ms,
    ) -> Result<(), Violation> {
        for (index, monitor) in truth.monitors.iter().enumerate().take(self.watches.len()) {
            let mut channels = Channel::ALL.into_iter();
            let is_covered = channels.any(|it| is_routed(truth, index, it));
            if has_channels(truth)
                && monitor.is_probed()
                && is_covered == (warned >> index & 1 == 1)
            {
                let rule = "the warning that no route covers a monitor is missing or wrong";
                let subject = monitor.name.clone();
                return Err(self.violation(Promise::CannotPageIsReported, rule, subject, now));
            }
        }
        Ok(())
    }
}
