//! What one destination knows about one incident, and which message it needs next.

use api_types::Time;
use api_types::incidents::MemberState;
use resource::IncidentSeverity;
use serde::{Deserialize, Serialize};

use super::rewind::clamp;
use super::routing::earliest;
use super::view::{Extent, View};
use super::{MINUTE, Ms};
use crate::ending::Ending;
use crate::state::Page;
use crate::{Change, ChannelState};

/// Minimum time between a message and an update that is not urgent.
const UPDATE_INTERVAL: Ms = MINUTE;
/// How long changed facts must last to be sent, so that the steps of a recovery are not.
const NEWS_DELAY: Ms = 30_000;
/// Replaces that delay if only the extent has changed: a warning loses members or changes its regions, or an
/// outage has become partial. The reader would not act differently, and another message often comes first.
const EXTENT_DELAY: Ms = 3 * MINUTE;
/// The most that replaces it for an outage that is losing members. The others need two scheduled probes
/// and their results to recover, if a quota leaves no confirmations. The page for a member that outlasts the
/// others comes after 2 minutes, and then replaces the update.
const MAX_PROBE_DELAY: Ms = 2 * MINUTE + RESULT_DELAY;
const RESULT_DELAY: Ms = 5000;
/// Minimum time between a message and an update that returns to facts that were sent earlier,
/// unless it adds a failing monitor.
const FLAP_INTERVAL: Ms = 10 * MINUTE;
/// Number of sent fingerprints that a thread remembers.
const MAX_FINGERPRINTS: usize = 8;
/// How long after a recovery a channel can still receive its first message.
const LATE_OPENING: Ms = MINUTE;
/// Maximum number of member names that a thread stores for its final message.
const MAX_NAMES: usize = 100;

/// What a thread needs now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// A message that asks for new attention.
    Page(Change),
    /// A message about the current page.
    Send(Change),
    /// Nothing until this time, or until the incident changes.
    Wait(Option<Ms>),
}

/// The state of an incident as it was last queued for a destination.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Thread {
    /// Whether the channel has a message about the incident, but no resolution.
    pub(super) is_open: bool,
    /// Whether a closed thread needs no resolution, because it had one or was muted.
    pub(super) is_settled: bool,
    pub(super) is_escalated: bool,
    /// Whether the latest message was [quiet](ChannelState::is_quiet).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_quiet: bool,
    /// Whether the channel receives this incident in digests.
    pub(super) is_digested: bool,
    /// Whether the next digest must include the incident.
    pub(super) awaits_digest: bool,
    /// The latest page that was queued.
    pub(super) page: Page,
    /// Whether the destination is owed a new page.
    pub(super) needs_page: bool,
    /// The reason in the latest resolution.
    pub(super) ending: Ending,
    is_acknowledged: bool,
    /// Whether the latest message said that the problem is recovering.
    is_recovering: bool,
    pub(super) severity: IncidentSeverity,
    noted_at: Option<Time>,
    /// The [`View::fingerprint`] of the recent messages, newest first.
    fingerprints: Vec<u64>,
    /// The [`View::extent`] of the latest message.
    #[serde(skip_serializing_if = "Option::is_none")]
    extent: Option<Extent>,
    /// Since when the facts have differed from those of the latest message.
    changed_at: Option<Ms>,
    pub(super) monitors: Vec<String>,
    /// The incident's revision in the latest message with facts.
    pub(super) revision: u64,
    /// The number of members that had recovered at the latest message.
    recovered: usize,
    /// When the latest message was queued.
    pub(super) sent_at: Ms,
    /// When the latest page or reminder was queued. Reminders count from it.
    alerted_at: Ms,
    /// What the destination has received, with the service's own identifiers.
    pub(super) state: ChannelState,
    /// The incident whose alert stands for this one. See [`super::guests`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) host: Option<u64>,
}

impl Thread {
    pub(super) fn new(is_settled: bool, host: Option<u64>) -> Self {
        Self {
            host,
            is_settled,
            ..Self::default()
        }
    }

    pub(super) fn is_critical(&self) -> bool {
        self.severity == IncidentSeverity::Critical
    }

    /// Returns whether the destination has an alert for a warning, or is about to get one.
    pub(super) fn has_warning_alert(&self) -> bool {
        let has_alert = !self.is_quiet || self.state.is_open && !self.state.is_critical;
        self.is_open && !self.is_critical() && has_alert
    }

    /// Returns whether a message about `change` is quiet. A resolution is like the message before it.
    pub(super) fn is_quiet_for(&self, change: Change, view: &View<'_>) -> bool {
        if change == Change::Resolved && self.is_open {
            self.is_quiet
        } else {
            view.is_quiet()
        }
    }

    /// Returns whether the destination may have an alert that it has not seen the end of.
    pub(super) fn may_be_held(&self) -> bool {
        let is_in_digest = self.is_digested && (self.is_open || self.awaits_digest);
        is_in_digest || !self.state.pages.held.is_empty()
    }

    /// Returns the members in the latest message, if there was one and all are known.
    pub(super) fn named(&self) -> Option<&[String]> {
        (1..MAX_NAMES)
            .contains(&self.monitors.len())
            .then_some(&self.monitors)
    }

    pub(super) const fn can_host(&self) -> bool {
        self.is_open && !self.is_digested
    }

    /// Returns whether the alert dates from before `at`.
    pub(super) const fn predates(&self, at: Ms) -> bool {
        // A page's ID is its time in microseconds.
        self.page / 1000 <= at
    }

    /// Returns what the destination needs.
    pub(super) fn next(&mut self, view: &View<'_>, now: Ms) -> Next {
        // Members that have moved are reported by their new incident.
        let has_moved = !view.members.is_empty()
            && view.members.iter().all(|it| it.state == MemberState::Moved);
        // The coordinator may have been stopped for the whole life of the incident.
        let was_missed =
            view.incident.is_resolved() && view.was_due(now) && !self.is_settled && !has_moved;
        let clears_at = view.clears_at();
        let is_over = view.incident.is_resolved() || clears_at.is_some_and(|at| at <= now);
        if is_over || view.exclusion.is_some() {
            let is_owed = self.is_open || (was_missed && view.exclusion.is_none());
            return if is_owed {
                Next::Send(Change::Resolved)
            } else {
                Next::Wait(None)
            };
        }
        if view.is_muted() {
            self.is_settled = !self.is_open;
            return Next::Wait(clears_at);
        }
        let (next, at) = if self.is_open {
            self.next_update(view, now)
        } else {
            self.next_opening(view, now)
        };
        if at.is_some_and(|at| at <= now) {
            return next;
        }
        Next::Wait(earliest(at, clears_at))
    }

    /// Returns the first message of a thread, and when it is due.
    fn next_opening(&self, view: &View<'_>, now: Ms) -> (Next, Option<Ms>) {
        let change = if view.is_escalated {
            Change::Escalation
        } else {
            Change::Opened
        };
        // A problem that has ended is announced only if its message was due before that.
        let is_wanted = view.recovered_at().is_none_or(|at| {
            let is_recent = now < at.unix_ms() + LATE_OPENING;
            is_recent && view.was_due(now) && !view.is_escalated && !self.is_settled
        });
        (Next::Page(change), is_wanted.then(|| view.opens_at()))
    }

    /// Returns the next message of an open thread, and when it is due.
    fn next_update(&mut self, view: &View<'_>, now: Ms) -> (Next, Option<Ms>) {
        let is_failing = view.recovered_at().is_none();
        if is_failing && view.is_escalated && !self.is_escalated {
            return (Next::Page(Change::Escalation), Some(0));
        }
        // A new route asks for the alert that the default routes have withheld.
        if is_failing && self.is_quiet && !view.is_quiet() && !self.has_warning_alert() {
            return (Next::Page(Change::Updated), Some(0));
        }
        let needs_page = is_failing && self.needs_page;
        if needs_page && !self.is_spreading(view) || is_failing && view.severity() > self.severity {
            return (Next::Page(Change::Updated), Some(0));
        }
        match (self.is_acknowledged, view.is_acknowledged()) {
            (false, true) => return (Next::Send(Change::Acknowledged), Some(0)),
            (true, false) => return (Next::Send(Change::Updated), Some(0)),
            (true, true) | (false, false) => {}
        }
        if self.is_recovering && !view.is_recovering() {
            return (Next::Send(Change::Updated), Some(0));
        }
        let note_at = (view.noted_at() > self.noted_at).then_some(self.sent_at + UPDATE_INTERVAL);
        let update_at = earliest(note_at, self.news_at(view, is_failing, now));
        let reminder_at = if is_failing {
            view.reminder_at(self.alerted_at, self.sent_at)
        } else {
            None
        };
        match earliest(update_at, reminder_at) {
            at if at == update_at && needs_page => (Next::Page(Change::Updated), at),
            at if at == update_at => (Next::Send(Change::Updated), at),
            at => (Next::Send(Change::Reminder), at),
        }
    }

    /// Returns when to send facts that differ from those of the latest message.
    fn news_at(&mut self, view: &View<'_>, is_failing: bool, now: Ms) -> Option<Ms> {
        let current = view.fingerprint();
        // A thread that was stored without fingerprints is taken to be up to date.
        self.fingerprints
            .extend(self.fingerprints.is_empty().then_some(current));
        let interval = match self.fingerprints.iter().position(|it| *it == current) {
            Some(1..) if is_failing && !self.omits_member(view) => FLAP_INTERVAL,
            Some(1..) | None if is_failing => UPDATE_INTERVAL,
            Some(_) | None => {
                self.changed_at = None;
                return None;
            }
        };

        let is_receding = view.recovered_count() > self.recovered && !self.omits_member(view);
        let is_resized = is_receding && !self.is_critical()
            || self.is_spreading(view)
            || view.is_about_to_fall();
        let delay = if is_resized {
            EXTENT_DELAY
        } else if is_receding {
            let probed = view
                .outage_interval
                .saturating_mul(2)
                .saturating_add(RESULT_DELAY);
            probed.clamp(NEWS_DELAY, MAX_PROBE_DELAY)
        } else {
            NEWS_DELAY
        };
        Some((*self.changed_at.get_or_insert(now) + delay).max(self.sent_at + interval))
    }

    /// Returns whether only the regions of a warning have changed. The author of an acknowledgement could
    /// not see those, and is told at once.
    fn is_spreading(&self, view: &View<'_>) -> bool {
        !self.is_acknowledged
            && self.extent.as_ref().is_some_and(|sent| {
                view.extent().is_some_and(|present| present.resizes(sent))
                    && self.fingerprints.first() != Some(&view.fingerprint())
            })
    }

    /// Returns whether a member is failing that the latest message did not name.
    fn omits_member(&self, view: &View<'_>) -> bool {
        // Members are sorted by name.
        view.members.iter().take(MAX_NAMES).any(|it| {
            it.state == MemberState::Failing && self.monitors.binary_search(&it.monitor).is_err()
        })
    }

    pub(super) fn rewind(&mut self, now: Ms) {
        clamp([&mut self.sent_at, &mut self.alerted_at], now);
        clamp(&mut self.changed_at, now);
        self.noted_at = self.noted_at.min(Some(Time::from_unix_ms(now)));
    }

    /// Forgets what was sent, because the channel has another destination.
    pub(super) fn restart(&mut self) {
        *self = Self {
            is_settled: self.is_settled,
            is_escalated: self.is_escalated,
            ..Self::default()
        };
    }

    /// Starts a new page. Its acknowledgement, if it already has one, is sent separately.
    pub(super) fn start_page(&mut self, page: Page, now: Ms) {
        (self.page, self.alerted_at) = (page, now);
        (self.needs_page, self.is_acknowledged) = (false, false);
    }

    /// Records that a message about `change` was queued.
    pub(super) fn record(&mut self, change: Change, view: &View<'_>, now: Ms) {
        if change == Change::Reminder {
            self.alerted_at = now;
        }
        self.is_quiet = self.is_quiet_for(change, view);
        self.is_open = change != Change::Resolved;
        self.is_settled = !self.is_open;
        // An acknowledgement is always a message of its own, because pagers act on it.
        self.is_acknowledged |= change == Change::Acknowledged;
        self.is_acknowledged &= self.is_open && view.is_acknowledged();
        // A page that is held back during a recovery stays owed.
        let is_failing = view.recovered_at().is_none();
        self.is_recovering = self.is_open && view.is_recovering();
        self.is_escalated = self.is_open && view.is_escalated && (is_failing || self.is_escalated);
        self.needs_page |= !is_failing && view.severity() > self.severity && self.sent_at > 0;
        self.severity = view.severity();
        self.noted_at = view.noted_at();
        // An acknowledgement gives a pager no facts, so changed ones still need their update.
        if change != Change::Acknowledged {
            let fingerprint = view.fingerprint();
            self.fingerprints.retain(|other| *other != fingerprint);
            self.fingerprints.insert(0, fingerprint);
            self.fingerprints.truncate(MAX_FINGERPRINTS);
            self.extent = view.extent();
            self.revision = view.incident.revision;
            self.recovered = view.recovered_count();
            self.changed_at = None;
        }
        let members = view.members.iter().take(MAX_NAMES);
        self.monitors = members.map(|member| member.monitor.clone()).collect();
        // Nor does it postpone that update.
        if change != Change::Acknowledged || self.changed_at.is_none() {
            self.sent_at = now;
        }
    }
}
