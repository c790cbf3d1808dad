//! What the users of one monitor's target experienced, over time.

use std::ops::Range;

use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::internal::{AccessHistory, Cause, RuleId, is_refusal};
use verdict::{Ms, Transition};

use super::Gaps;
use crate::State;

/// Maximum number of entries, and of late outages, in a log. The oldest are dropped.
const MAX_ENTRIES: usize = 2000;

/// The public meaning of a verdict, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Service {
    /// The monitor is paused or deleted, or has left its component.
    Unmonitored,
    /// The monitor cannot see the target. If this outweighed another monitor's uptime, a component's
    /// history would consist of its outages alone.
    Unseen,
    Up,
    Degraded,
    Maintenance,
    Partial,
    Down,
}

impl Service {
    /// A degradation that users do not notice is not one. Only its transition tells which it is.
    pub(super) fn of(verdict: Verdict, transition: Option<&Transition>) -> Self {
        let reason = transition.and_then(|it| it.reason.as_deref());
        match verdict {
            Verdict::Degraded if transition.is_some_and(affects_users) => Self::Degraded,
            Verdict::Up | Verdict::Degraded => Self::Up,
            // A firewall that blocks some agents says nothing about users, so the others decide.
            Verdict::Regional | Verdict::Partial if is_refusal(reason) => {
                let is_reached = transition.is_some_and(|it| it.evidence.independent_ok > 0);
                if is_reached { Self::Up } else { Self::Unseen }
            }
            Verdict::Regional | Verdict::Partial => Self::Partial,
            Verdict::Outage => Self::Down,
            Verdict::Maintenance => Self::Maintenance,
            Verdict::Unknown if reason == Some("paused") => Self::Unmonitored,
            Verdict::AuthWalled | Verdict::RateLimited | Verdict::Unknown => Self::Unseen,
        }
    }

    pub(super) const fn state(self) -> State {
        match self {
            Self::Up => State::Operational,
            Self::Unmonitored | Self::Unseen => State::NoData,
            Self::Degraded => State::Degraded,
            Self::Maintenance => State::Maintenance,
            Self::Partial => State::PartialOutage,
            Self::Down => State::Outage,
        }
    }

    /// Returns whether the target serves all its users.
    pub(super) const fn is_serving(self) -> bool {
        matches!(self, Self::Up | Self::Degraded)
    }

    /// Returns whether the target is unavailable to some or all users.
    pub(super) const fn is_failing(self) -> bool {
        matches!(self, Self::Partial | Self::Down)
    }
}

/// A change of a monitor's public state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// When the change was declared.
    pub(super) at: Ms,
    /// When the evidence for the previous state ended, which can be earlier.
    pub(super) from: Ms,
    pub(super) service: Service,
}

/// The public history of a monitor. It outlives the monitor, and continues with a new monitor of
/// the same name. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    /// Oldest first.
    entries: Vec<Entry>,
    /// The latest transition's verdict and the start of that verdict.
    latest: Option<(Verdict, Ms)>,
    /// The periods in which no replica evaluated the monitor.
    pub(super) gaps: Gaps,
    /// The outages whose probes arrived only after the recovery, each with when it was declared.
    pub(super) late: Vec<(Ms, Range<Ms>)>,
    #[serde(default)]
    access: AccessHistory,
    /// A verdict whose transition has not been stored yet.
    #[serde(skip)]
    unstored: Option<Entry>,
    /// Since when no replica has evaluated the monitor.
    #[serde(skip)]
    pub(super) stale_since: Option<Ms>,
}

impl Log {
    /// Applies the monitor's next transition, including those of a pause.
    pub fn handle_transition(&mut self, transition: &Transition) {
        let service = Service::of(transition.verdict, Some(transition));
        self.push(transition.at, evidence_ended(transition), service);
        self.latest = Some((transition.verdict, transition.since));
        if verdict::internal::is_past_outage(transition) {
            let from = evidence_ended(transition).min(transition.since);
            self.late.push((transition.at, from..transition.since));
            self.late
                .drain(..self.late.len().saturating_sub(MAX_ENTRIES));
        }
    }

    /// Applies what incidents have concluded about refusals. Returns `true` if the stored form has
    /// changed.
    pub fn handle_access(&mut self, history: &AccessHistory) -> bool {
        self.access.merge(history)
    }

    /// Records that the monitor no longer exists. Returns `true` if the stored form has changed.
    pub fn handle_deletion(&mut self, now: Ms) -> bool {
        self.push(now, now, Service::Unmonitored);
        self.access.end(now);
        self.stale_since = None;
        self.latest.take().is_some()
    }

    /// Applies the monitor's present verdict and its start, which can be ahead of the stored
    /// transitions. `None` means that no replica evaluates the monitor. Returns `true` if the stored
    /// form has changed.
    pub fn handle_verdict(&mut self, verdict: Option<(Verdict, Ms)>, now: Ms) -> bool {
        let Some((verdict, since)) = verdict else {
            self.stale_since.get_or_insert(now);
            return false;
        };
        let is_ahead = self.latest.is_none_or(|(_, known)| known < since);
        let service = Service::of(verdict, None);
        self.unstored = self.next(since, since, service).filter(|_| is_ahead);
        let stale_since = self.stale_since.take();
        stale_since.is_some_and(|since| self.gaps.add(since..now))
    }

    /// Returns whether a transition may be missing, given the present verdict and its start. What a
    /// degradation or a partial fault means for users can change without either.
    #[must_use]
    pub fn may_be_behind(&self, verdict: Verdict, since: Ms) -> bool {
        matches!(
            verdict,
            Verdict::Degraded | Verdict::Regional | Verdict::Partial
        ) || self.latest != Some((verdict, since))
    }

    /// Returns the entries, oldest first. They end at `left_at`, when the monitor left a component.
    pub(super) fn entries(&self, left_at: Option<Ms>) -> impl Iterator<Item = Entry> {
        let all = self.entries.iter().copied().chain(self.unstored);
        let all = super::lockouts::overlay(all.collect(), &self.access).into_iter();
        let end = left_at.map(|at| Entry {
            at,
            from: at,
            service: Service::Unmonitored,
        });
        all.take_while(move |entry| left_at.is_none_or(|end| entry.at < end))
            .chain(end)
    }

    pub(super) fn last(&self) -> Option<Entry> {
        if self.access.lockouts.is_empty() {
            self.unstored.or(self.entries.last().copied())
        } else {
            self.entries(None).last()
        }
    }

    /// Returns the entry for a new state, or `None` if the state is unchanged.
    fn next(&self, at: Ms, evidence_ended: Ms, service: Service) -> Option<Entry> {
        let last = self.entries.last();
        // A clock that was set back must not reorder the entries.
        let earliest = last.map_or(0, |last| last.at);
        // Only time that would count as success is taken back.
        let was_serving = last.is_some_and(|last| last.service.is_serving());
        let is_backdated = was_serving && !service.is_serving();
        let entry = Entry {
            at: at.max(earliest),
            from: if is_backdated { evidence_ended } else { at }.max(earliest),
            service,
        };
        (last.map_or(Service::Unmonitored, |last| last.service) != service).then_some(entry)
    }

    fn push(&mut self, at: Ms, evidence_ended: Ms, service: Service) {
        self.entries.extend(self.next(at, evidence_ended, service));
        if self.entries.len() > MAX_ENTRIES {
            self.entries.remove(0);
        }
        self.unstored = None;
    }
}

/// Returns whether users can notice the degradation that a transition reports.
fn affects_users(transition: &Transition) -> bool {
    // Earlier releases stored a stuck rollout under rule 5.
    !RuleId::Unnoticed.decided(&transition.evidence)
        && !RuleId::SlowPath.decided(&transition.evidence)
        && Cause::of(transition.reason.as_deref()) != Some(Cause::MixedRollout)
}

/// Returns until when the verdict before `transition` had evidence.
fn evidence_ended(transition: &Transition) -> Ms {
    let evidence = &transition.evidence;
    // The failures of blocked agents can be much older than the last success of the others.
    if RuleId::NoVotes.decided(evidence)
        || Cause::of(transition.reason.as_deref()) == Some(Cause::AgentsBlocked)
    {
        return transition.at.saturating_sub(evidence.ttl_ms);
    }
    if transition.verdict == Verdict::Unknown
        && matches!(
            transition.reason.as_deref(),
            Some("witnesses_silent" | "too_few_witnesses")
        )
    {
        // The last votes expire, and the verdict then waits as long again.
        return transition.at.saturating_sub(2 * evidence.ttl_ms);
    }
    let latest = evidence.failing.iter().map(|vote| vote.began).max();
    let first = latest.map(|latest| latest.saturating_sub(evidence.span_ms));
    first.unwrap_or(transition.at).min(transition.at)
}
