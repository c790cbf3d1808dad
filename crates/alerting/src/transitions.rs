//! Gives the incident engine the feed of verdict transitions, and reviews refusals between them.

mod evidence;
mod login;
mod reading;

use api_types::incidents::{IncidentKind, WitnessState};
use assessment::{
    Access, Answer, Assessment, Cause, Closure, Concern, Impact, first_failure, is_refusal,
    limits_only_calls, needs_history, shows_success,
};
use incident::{Ms, Topic};
use verdict::{Transition, is_past_outage};

use crate::detectors::network::path_warning;
use crate::facts::{Facts, witness};
use crate::findings::Logins;
use crate::tracker::Tracker;
use evidence::change;
use reading::Reading;

/// Maximum number of monitors that one scan reviews. Later scans review the others.
const MAX_REVIEWS: usize = 64;

const fn is_challenge(answer: Answer) -> bool {
    matches!(answer, Answer::FirstChallenge | Answer::UsualChallenge)
}

impl Tracker {
    /// Applies the next transition of the feed.
    pub async fn handle_transition<E>(
        &mut self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<(), E> {
        if self.applied_ahead.get(name) > Some(&transition.at) {
            return Ok(());
        }
        self.applied_ahead.remove(name);
        self.apply_late_successes(facts, name, transition).await?;
        self.apply(facts, name, transition).await?;
        let outage = first_failure(transition)..transition.since;
        if is_past_outage(transition) && !facts.is_in_maintenance(name, &outage) {
            self.handle_past_outage(facts, name, transition, true)
                .await?;
        }
        Ok(())
    }

    /// Records an incident for an outage that had ended before its results arrived.
    pub async fn handle_past_outage<E>(
        &mut self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
        is_announced: bool,
    ) -> Result<(), E> {
        let Some(monitor) = facts.monitor_info(name).await? else {
            return Ok(());
        };
        let change = change(facts, name, monitor, transition);
        if is_announced {
            let now = facts.now().max(transition.at);
            self.engine
                .record_past_outage(change, transition.since, now);
        } else {
            self.engine.list_past_outage(change, transition.since);
        }
        Ok(())
    }

    /// Corrects the incident of an outage that a transition has disproved, even if it is long resolved.
    async fn apply_late_successes<E>(
        &mut self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<(), E> {
        let agents = &transition.evidence.explanations.reached_by;
        let served = Vec::from_iter(
            agents
                .iter()
                .map(|agent| witness(facts, agent, WitnessState::Ok)),
        );
        let now = facts.now().max(transition.at);

        if !served.is_empty()
            && !self.engine.correct_outage(name, &served, now)
            && let Some(record) = facts.latest_outage(name).await?
            && self.engine.record(record.header.id).is_none()
        {
            self.engine.restore(record);
            self.engine.correct_outage(name, &served, now);
        }
        Ok(())
    }

    /// Applies a monitor's latest transition, in place of the earlier ones in the feed.
    pub async fn handle_latest<E>(
        &mut self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<(), E> {
        self.skip_until(name, transition.at);
        self.apply(facts, name, transition).await
    }

    /// Skips a monitor's transitions from before `at` when they arrive in the feed.
    fn skip_until(&mut self, name: &str, at: Ms) {
        self.applied_ahead.insert(name.to_owned(), at);
        self.latest = self.latest.max(at);
    }

    async fn apply<E>(
        &mut self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<(), E> {
        let Some(mut reading) = self.read_transition(facts, name, transition).await? else {
            return Ok(());
        };
        self.record_access(name, transition, &reading.access, transition.at);

        let subject = Topic::Monitor(name, Concern::Verdict).subject();
        let problem = self.engine.failing_assessment(&subject);
        let is_about_timing = path_warning(&self.engine, name).is_some()
            || problem.is_some_and(|problem| problem.cause == Cause::Latency);
        let closure = reading.verdict.assessment.closure;
        reading.verdict.closure =
            closure.filter(|closure| *closure != Closure::NewBaseline || is_about_timing);

        let now = facts.now().max(transition.at);
        self.handle_verdict(facts, reading.verdict, now);
        self.engine.handle(reading.anomaly, now);
        Ok(())
    }

    /// Returns a monitor's latest transition, and what it shows.
    pub(crate) async fn read_latest<E>(
        &self,
        facts: &impl Facts<E>,
        name: &str,
    ) -> Result<Option<(Transition, Reading)>, E> {
        let Some(latest) = facts.latest_transition(name).await? else {
            return Ok(None);
        };
        let reading = self.read_transition(facts, name, &latest).await?;
        Ok(reading.map(|reading| (latest, reading)))
    }

    /// Updates a monitor's history with what was concluded from a transition at the time `at`.
    fn record_access(&mut self, name: &str, transition: &Transition, access: &Access, at: Ms) {
        let before = self.histories.get(name).cloned().unwrap_or_default();
        let mut history = before.clone();
        let it = Assessment::of(transition).with_access(access);
        // A review reads an old transition, whose recovery is that of an earlier episode.
        let ended_at = match it.ended_at(transition, access) {
            Some(ended_at) if at == transition.at => ended_at,
            Some(_) | None => at,
        };
        let is_admitted = shows_success(transition) || limits_only_calls(transition);
        if it.lockout().is_some() && it.impact == Impact::AllUsers {
            history.begin(it.since.max(first_failure(transition)));
        } else {
            history.end(if is_admitted { ended_at } else { at });
        }
        history.awaits_success =
            !is_admitted && (history.awaits_success || it.lockout().is_some() && access.has_worked);
        let is_challenged = is_challenge(access.answer);
        // Another refusal continues the challenges' own run, so it has no start of its own.
        let until = if is_refusal(transition.verdict) {
            it.since.max(at.saturating_sub(transition.evidence.ttl_ms))
        } else {
            it.since
        };
        let answered_since = match it.recovery {
            Some(recovery) if at == transition.at => recovery.served_since,
            Some(_) | None => at,
        };
        history.set_challenged(
            is_challenged,
            if is_challenged { answered_since } else { until },
        );
        if access.answer == Answer::Usual {
            history.add_return(transition.since);
        } else if access.answer == Answer::Unsteady {
            history.add_return(at);
        }
        if access.has_worked || needs_history(transition) {
            history.is_unproven = !access.has_worked;
        }
        if history != before {
            self.histories.insert(name.to_owned(), history);
            self.changed_histories.insert(name.to_owned());
        }
    }

    /// Reads the latest transitions of refused monitors again, because a deploy, a token request or
    /// a label can change their severity without a new transition.
    pub(crate) async fn review_access<E>(
        &mut self,
        facts: &impl Facts<E>,
        troubled: Vec<String>,
        logins: Logins,
    ) -> Result<(), E> {
        if self.scans == 1 {
            self.find_challenges(facts).await?;
            self.restore_pending_facts(facts).await?;
        }
        for (name, until) in &logins.renewed {
            self.engine.defer_refusal(name, *until);
        }

        let mut names = self.engine.under_review(troubled, facts.now());
        names.retain(|name| self.histories.get(name).is_none_or(|it| !it.is_unproven));
        names.extend(self.unreported_logins(facts, logins.ended));

        let pages = names.len().div_ceil(MAX_REVIEWS).max(1);
        let page = names.chunks(MAX_REVIEWS).nth(self.scans % pages);
        for name in page.unwrap_or_default() {
            let Some((latest, reading)) = self.read_latest(facts, name).await? else {
                continue;
            };
            let now = facts.now();
            if self
                .engine
                .review_access(reading.verdict, now.max(latest.at))
            {
                self.record_access(name, &latest, &reading.access, now);
                self.skip_until(name, latest.at);
            }
        }
        Ok(())
    }

    /// Derives the facts of delayed problems again after a start, because only members store them.
    async fn restore_pending_facts<E>(&mut self, facts: &impl Facts<E>) -> Result<(), E> {
        let subjects = self.engine.openings().map(|(subject, _)| subject);
        let pending = subjects.filter(|subject| subject.kind == IncidentKind::Availability);
        for subject in Vec::from_iter(pending.take(MAX_REVIEWS).cloned()) {
            if let Some((_, reading)) = self.read_latest(facts, &subject.name).await? {
                self.engine.restore_facts(reading.verdict);
            }
        }
        Ok(())
    }

    /// Completes the histories of releases that did not record the usual challenge. Those beyond the
    /// limit follow with their next transition.
    async fn find_challenges<E>(&mut self, facts: &impl Facts<E>) -> Result<(), E> {
        let lacking = self
            .histories
            .iter()
            .filter(|(_, it)| it.is_unproven && it.challenges.is_empty());
        for name in Vec::from_iter(lacking.take(MAX_REVIEWS).map(|(name, _)| name.clone())) {
            if let Some((latest, Reading { access, .. })) = self.read_latest(facts, &name).await?
                && is_challenge(access.answer)
            {
                self.record_access(&name, &latest, &access, latest.at);
            }
        }
        Ok(())
    }
}
