//! Checks that a monitor without usable evidence pages its own team, once, until evidence returns.

use super::alerts::UPDATE;
use super::messages::indices;
use super::watch::{FLAP_HOLD, can_confirm, detection};
use super::{Oracle, Promise, Violation, has_lasted};
use crate::destinations::{Alert, Content, Service, named_monitors};
use crate::history::Destination;
use crate::truth::{Link, Truth};
use crate::{MINUTE, Ms};

/// A monitor without an agent pages within this time.
const LIMIT: Ms = 6 * MINUTE;
/// A shorter gap pages nobody.
const TOLERANCE: Ms = 4 * MINUTE;

type Check = Result<(), (Promise, &'static str)>;

/// A time in which a monitor has no usable evidence.
#[derive(Debug, Default)]
pub(super) struct Gap {
    /// Since when there has certainly been none, and whether an agent was connected.
    certain: Option<(Ms, bool)>,
    /// The start and the end of the latest time in which there may have been none.
    possible: (Ms, Ms),
    /// When a page was last justified.
    justified_at: Ms,
    /// When the monitor was last in maintenance, or could get a result.
    interrupted_at: Ms,
    paged_at: [Ms; Destination::COUNT],
}

impl Gap {
    /// Returns whether a page has been due for `duration`.
    pub(super) fn is_due(&self, truth: &Truth, duration: Ms, now: Ms) -> bool {
        self.certain.is_some_and(|(since, has_agents)| {
            // The last results of connected agents count until they expire.
            let expiry = 2 * truth.interval() * Ms::from(has_agents);
            has_lasted(since, LIMIT + expiry + duration, now)
        })
    }
}

impl Oracle {
    pub(super) fn update_gaps(&mut self, truth: &Truth, now: Ms) {
        let has_agents = truth.agents.contains(&Link::Connected);
        let has_others = truth.agents[1..].contains(&Link::Connected);
        for ((monitor, watch), gap) in truth.monitors.iter().zip(&self.watches).zip(&mut self.gaps)
        {
            let is_owed = truth.is_running && monitor.is_probed() && !monitor.in_maintenance;
            let is_blind = !has_agents || monitor.is_disallowed;
            let known = gap.certain.filter(|it| it.1 == has_agents);
            gap.certain = (is_owed && is_blind).then(|| known.unwrap_or((now, has_agents)));
            let is_singled_out = !has_others && (monitor.is_blocked || watch.is_cut_off);
            let is_recent = now < gap.possible.1 + 2 * detection(truth);
            if is_blind || is_singled_out || !can_confirm(truth) {
                gap.possible = (if is_recent { gap.possible.0 } else { now }, now);
            }
            if is_recent && has_lasted(gap.possible.0, TOLERANCE, now) {
                gap.justified_at = now;
            }
            if monitor.in_maintenance || !is_blind {
                gap.interrupted_at = now;
            }
        }
    }

    pub(super) fn check_gaps(
        &self,
        truth: &Truth,
        services: &[Service],
        now: Ms,
    ) -> Result<(), Violation> {
        for (index, (watch, gap)) in self.watches.iter().zip(&self.gaps).enumerate() {
            for (destination, routed_at) in watch.duties.iter().filter_map(|it| it.route) {
                let alerts = &services[destination.index()].alerts;
                let mut alerts = alerts
                    .iter()
                    .map(|it| &it.content)
                    .filter(|it| it.is_critical && it.unseen != 0);
                let update = UPDATE * Ms::from(alerts.clone().next().is_some());
                let since = routed_at
                    .max(self.reachable_since(destination))
                    .max(self.configured_at)
                    .max(self.edited_at);
                if gap.is_due(truth, update, now)
                    && has_lasted(since, UPDATE, now)
                    && !alerts.any(|it| it.unseen >> index & 1 == 1)
                {
                    let rule =
                        "a monitor has no usable evidence, but its team has no critical alert";
                    let subject = format!("{} at {destination:?}", truth.monitors[index].name);
                    return Err(self.violation(Promise::CannotPageIsReported, rule, subject, now));
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_unseen_page(
        &mut self,
        destination: Destination,
        page: &Content,
        now: Ms,
    ) -> Check {
        let (place, reachable_since) = (destination.index(), self.reachable_since(destination));
        let edited_at = self.configured_at.max(self.edited_at);
        let is_pager = matches!(destination, Destination::PagerDuty(_));
        // A chat also shows updates and reminders, and an edit sends open alerts again.
        let is_prompt = is_pager && has_lasted(reachable_since.max(edited_at), UPDATE, now);
        let is_recent = |at: Ms| at > 0 && (!is_prompt || now < at + UPDATE);
        if !indices(page.unseen).any(|it| is_recent(self.gaps[it].justified_at)) {
            return Err((
                Promise::OnlyThoseConcerned,
                "a page calls monitors unseen that have evidence",
            ));
        } else if !indices(page.unseen).any(|it| is_recent(self.watches[it].routed_at[place])) {
            return Err((
                Promise::OnlyThoseConcerned,
                "a page is only about the unseen monitors of others",
            ));
        }
        let mut is_new = !is_prompt || self.outlets[place].channels.count_ones() > 1;
        // A monitor that has moved to another team is listed, but this page is not for it.
        let moved = page
            .text
            .lines()
            .find(|it| it.starts_with("In another incident"));
        for index in indices(page.unseen & !moved.map_or(0, named_monitors)) {
            let gap = &mut self.gaps[index];
            is_new |= std::mem::replace(&mut gap.paged_at[place], now)
                <= gap.interrupted_at.max(edited_at);
        }
        is_new
            .then_some(())
            .ok_or((Promise::NoNoise, "one gap in the evidence pages twice"))
    }

    pub(super) fn check_unseen_ending(
        &self,
        destination: Destination,
        alert: &Alert,
        headline: &str,
        now: Ms,
    ) -> Check {
        let is_blind = |index: usize| {
            self.gaps
                .get(index)
                .and_then(|it| it.certain)
                .is_some_and(|(since, _)| {
                    has_lasted(since.max(self.reachable_since(destination)), LIMIT, now)
                        && since < alert.opened_at
                })
        };
        let is_false = headline.starts_with("RESOLVED")
            && indices(alert.content.unseen & named_monitors(headline)).any(is_blind);
        let rule = "a message reports that a monitor is seen again, although it has no evidence";
        (!is_false)
            .then_some(())
            .ok_or((Promise::ResolvedMeansRecovered, rule))
    }

    /// Returns whether an alert about unseen monitors is overdue to end.
    pub(super) fn have_gaps_ended(&self, truth: &Truth, alert: &Alert, now: Ms) -> bool {
        indices(alert.content.unseen).all(|index| {
            let watch = &self.watches[index];
            let since = watch
                .visible_since
                .max(self.gaps[index].possible.1)
                .min(watch.probed_at);
            has_lasted(since, 2 * detection(truth) + FLAP_HOLD + UPDATE, now)
        })
    }
}
