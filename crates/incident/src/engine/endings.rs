//! Ends an episode with its own probes, whatever lesser problem remains.

use api_types::incidents::{IncidentKind, MemberState, TimelineEvent};
use api_types::{EDIT_NOTE, has_edit_note};
use assessment::{Closure, Impact, rank};
use model::verdict::Verdict;

use super::Engine;
use super::inhibitions::BY_EXPIRY;
use super::observe::entry;
use crate::problem::Problem;
use crate::update::Update;
use crate::{Condition, Member, Ms, Signal, Subject};

impl Engine {
    /// Returns whether a problem is so much smaller than the member's that the latter is over.
    pub(super) fn ends_episode(&self, update: &Update, condition: &Condition) -> bool {
        let seen = &update.observation;
        let member = self
            .member(&seen.subject)
            .filter(|_| seen.subject.kind == IncidentKind::Availability);
        // An outage that eases into a share of failures continues at a lower severity.
        let is_served = seen.verdict == Some(Verdict::Regional)
            || matches!(
                update.assessment.impact,
                Impact::Slow | Impact::SomeClients | Impact::NoUsers
            );
        let is_return = update.is_return();
        member.is_some_and(|(_, it)| {
            let is_proven = !condition.keeps_severity && is_served
                || is_return
                || it.until.is_some()
                    && !update.lacks_evidence()
                    && it.awaits_flap(seen.at)
                    && condition.keeps_severity;
            let is_lesser = condition.severity < it.severity
                || condition.details.is_about_tools() && !it.details().is_about_tools()
                || BY_EXPIRY.applies(self, update, seen.at) && !it.details().is_certificate_check()
                || (condition.delay > 0 || is_return)
                    && !condition.keeps_severity
                    && rank(seen.verdict) < rank(it.problems.worst.verdict);
            it.is_active() && is_proven && is_lesser
        })
    }

    /// Records the recovery. The remaining problem opens its own incident once that has settled.
    pub(super) fn end_episode(&mut self, mut update: Update, problem: &Problem, now: Ms) {
        let seen = &mut update.observation;
        let (Some((id, member)), Signal::Failing(condition)) =
            (self.member(&seen.subject), &mut seen.signal)
        else {
            return;
        };
        let mut member = member.clone();
        let local_start = member.local_start(problem);
        if member.state != MemberState::Recovered {
            member.recover(seen.at);
        }
        (member.verdict, member.observed_at) = (seen.verdict, seen.at);
        condition.since =
            local_start.unwrap_or(condition.since.max(member.until.unwrap_or_default()));
        member.local_fault = member.next_local_fault(problem, condition.since);
        let settles_at = member.deadline().unwrap_or_default();
        condition.delay = condition.delay.max(settles_at.saturating_sub(seen.at));
        self.log(id, entry(TimelineEvent::Transition, seen, &member));
        self.put_member(id, &seen.subject.name, member);
        self.cancel_pending(&seen.subject);
        self.postpone(update);
        self.evaluate(id, "", now);
    }

    /// Dates a recovery back to when the problem ended. It still settles from when it was seen.
    pub(super) fn backdate_end(&mut self, subject: &Subject, ended_at: Ms) {
        self.update_member(subject, |member| {
            // An earlier end is that of another episode.
            if ended_at >= member.since {
                member.until = member.until.map(|seen_at| ended_at.min(seen_at));
            }
        });
    }

    pub(super) fn record_closure(&mut self, subject: &Subject, closure: Closure, now: Ms) {
        let has_ended = |it: &Member| {
            it.state == MemberState::Recovered && it.is_active() && it.closure().is_none()
        };
        if !self.member(subject).is_some_and(|(_, it)| has_ended(it)) {
            return;
        }
        self.revise_member(subject, now, |it| match closure {
            Closure::Edited => {
                it.problems.worst.details.summary += EDIT_NOTE;
                if let Some(facts) = &mut it.problems.worst.facts {
                    facts.ended_by_edit = true;
                }
            }
            Closure::NewBaseline | Closure::Expired => {
                it.problems.worst.details.reason = Some(closure.code().to_owned())
            }
        });
    }
}

impl Member {
    /// Returns what [`Engine::record_closure`] has recorded.
    pub(crate) fn closure(&self) -> Option<Closure> {
        let Problem { details, facts, .. } = &self.problems.worst;
        let is_edited = facts
            .as_ref()
            .map_or_else(|| has_edit_note(&details.summary), |it| it.ended_by_edit);
        let edited = is_edited.then_some(Closure::Edited);
        edited.or(Closure::from_code(details.reason.as_deref()))
    }
}
