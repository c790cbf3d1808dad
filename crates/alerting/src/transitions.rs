//! Turns verdict transitions into observations for the incident engine.

mod evidence;

use api_types::incidents::{IncidentKind, WitnessState};
use assessment::internal::{
    Access, Answer, Assessment, Cause, Closure, Credential, Impact, LATE_DEPLOY, Part,
    first_failure, is_refusal, needs_history, shows_success,
};
use incident::internal::{Update, edit_sentence, member_facts, observations};
use incident::{Ms, Signal};
use model::verdict::Verdict;
use verdict::Transition;
use verdict::internal::{is_past_outage, is_path_finding, late_successes};

use crate::detectors::network::path_warning;
use crate::facts::{Facts, suspected_edit, witness};
use crate::findings::Logins;
use crate::tracker::Tracker;
use evidence::change;

/// Maximum number of monitors that one scan reviews. Later scans review the others.
const MAX_REVIEWS: usize = 64;

/// What a transition shows.
struct Reading {
    verdict: Update,
    anomaly: Update,
    access: Access,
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
        if is_past_outage(transition)
            && let Some(monitor) = facts.monitor_info(name).await?
        {
            let change = change(facts, name, monitor, transition);
            let now = facts.now().max(transition.at);
            self.engine
                .record_past_outage(change, transition.since, now);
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
        let agents = late_successes(&transition.evidence);
        let served = Vec::from_iter(agents.map(|agent| witness(facts, agent, WitnessState::Ok)));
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

        let has_path_warning = path_warning(&self.engine, name).is_some();
        let closure = Assessment::of(transition).closure;
        reading.verdict.closure =
            closure.filter(|closure| *closure != Closure::NewBaseline || has_path_warning);

        let now = facts.now().max(transition.at);
        self.handle_verdict(facts, reading.verdict, now);
        self.engine.handle(reading.anomaly, now);
        Ok(())
    }

    /// Returns what a monitor's latest transition shows about its availability.
    pub(crate) async fn latest_verdict<E>(
        &self,
        facts: &impl Facts<E>,
        name: &str,
    ) -> Result<Option<Update>, E> {
        let Some(latest) = facts.latest_transition(name).await? else {
            return Ok(None);
        };
        let reading = self.read_transition(facts, name, &latest).await?;
        Ok(reading.map(|reading| reading.verdict))
    }

    /// Updates a monitor's history with what was concluded from a transition at the time `at`.
    fn record_access(&mut self, name: &str, transition: &Transition, access: &Access, at: Ms) {
        let before = self.histories.get(name).cloned().unwrap_or_default();
        let mut history = before.clone();
        let it = Assessment::of(transition).with_access(access);
        if it.lockout().is_some() && it.impact == Impact::AllUsers {
            history.begin(it.since.max(first_failure(transition)));
        } else {
            history.end(at);
        }
        history.awaits_success = !shows_success(transition)
            && (history.awaits_success || it.lockout().is_some() && access.has_worked);
        let is_challenged = matches!(
            access.answer,
            Answer::FirstChallenge | Answer::UsualChallenge
        );
        // Another refusal continues the challenges' own run, so it has no start of its own.
        let until = if is_refusal(transition.verdict) {
            it.since.max(at.saturating_sub(transition.evidence.ttl_ms))
        } else {
            it.since
        };
        history.set_challenged(is_challenged, if is_challenged { at } else { until });
        if matches!(access.answer, Answer::Usual | Answer::Unsteady) {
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
        names.extend(logins.ended.into_iter().filter(|name| {
            facts
                .state(name)
                .is_some_and(|state| is_refusal(state.verdict))
                && !self.engine.reports_ended_login(name)
        }));

        let pages = names.len().div_ceil(MAX_REVIEWS).max(1);
        let page = names.chunks(MAX_REVIEWS).nth(self.scans % pages);
        for name in page.unwrap_or_default() {
            if let Some(latest) = facts.latest_transition(name).await?
                && let Some(Reading {
                    verdict, access, ..
                }) = self.read_transition(facts, name, &latest).await?
                && self
                    .engine
                    .review_access(verdict, facts.now().max(latest.at))
            {
                self.record_access(name, &latest, &access, facts.now());
                self.skip_until(name, latest.at);
            }
        }
        Ok(())
    }

    /// Derives the facts of delayed problems again after a start, because only members store them.
    async fn restore_pending_facts<E>(&mut self, facts: &impl Facts<E>) -> Result<(), E> {
        let pending = self
            .engine
            .openings()
            .filter(|(subject, _)| subject.kind == IncidentKind::Availability);
        for name in Vec::from_iter(
            pending
                .take(MAX_REVIEWS)
                .map(|(subject, _)| subject.name.clone()),
        ) {
            if let Some(latest) = facts.latest_transition(&name).await?
                && let Some(reading) = self.read_transition(facts, &name, &latest).await?
            {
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
            if let Some(latest) = facts.latest_transition(&name).await?
                && let Some(Reading { access, .. }) =
                    self.read_transition(facts, &name, &latest).await?
                && matches!(
                    access.answer,
                    Answer::FirstChallenge | Answer::UsualChallenge
                )
            {
                self.record_access(&name, &latest, &access, latest.at);
            }
        }
        Ok(())
    }

    /// Returns `None` for a deleted monitor, which the periodic scan removes from its incidents.
    async fn read_transition<E>(
        &self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<Option<Reading>, E> {
        let mut known = self.engine.known_access(name);
        if let Some(history) = self.histories.get(name) {
            known.is_setup_mistake = history.is_unproven;
        }
        let Some(diagnosis) = facts.diagnose(name, transition, known).await? else {
            return Ok(None);
        };

        let mut access = diagnosis.access;
        if self.histories.get(name).is_some_and(|it| it.awaits_success) {
            access.answer = Answer::Other;
        }
        access.pages_on_refusal |= model::internal::pages_on_refusal(&diagnosis.monitor.labels);
        let mut assessment = Assessment::of(transition).with_access(&access);
        (assessment.issuer, assessment.working_era) = (diagnosis.issuer, diagnosis.era);
        if assessment.cause == Cause::MixedRollout {
            assessment.rollout = facts.rollout(name).await;
        }

        let mut change = change(facts, name, diagnosis.monitor, transition);
        // Missing agents can return without a transition, so the incident's lasting text leaves them out.
        if let Some(weakness) = assessment.weakness.as_ref().filter(|it| it.is_transient) {
            change.evidence.why = change.evidence.why.replace(&weakness.suffix(), "");
        }
        if let Some(cause) = &diagnosis.cause {
            change.evidence.why = with_cause(&change.evidence.why, cause, &assessment);
        }

        let issuer_error = renewal_error(&access.credential);
        let mut member = member_facts(&change, &assessment, issuer_error);
        add_cause(&mut member.remark, diagnosis.cause, &assessment);
        if transition.verdict == Verdict::Outage
            && let Some(advice) = facts.upgrade_advice(name)
        {
            member.remark = with_upgrade(&member.remark, &advice, &assessment);
        }
        let [mut availability, mesh] = observations(change, &assessment, issuer_error);
        if let Credential::LoginEnded { url, .. } = &access.credential {
            member.login_url.clone_from(url);
        } else if assessment.token_grace.is_some() && self.engine.reports_ended_login(name) {
            // The refused probes precede the new login, or the stored tokens are not loaded yet.
            availability.signal = Signal::Unknown;
        }
        // The verdict only summarises findings, which have their own warnings.
        if is_path_finding(&transition.evidence) && facts.lists_findings(name) {
            match path_warning(&self.engine, name) {
                None => availability.signal = Signal::Clear,
                Some(old) if old.reason != transition.reason => {
                    availability.signal = Signal::Unknown
                }
                Some(_) => {}
            }
        }

        if let Some(condition) = availability.condition() {
            let since = condition.since;
            member.edit = suspected_edit(facts, name, since).await;
            // A lockout can begin long after the transition, and its deploy can be reported late.
            let until = match assessment.lockout() {
                Some(_) => transition.at.max(condition.since) + LATE_DEPLOY,
                None => transition.at,
            };
            availability.deploy = facts.latest_deploy(name, until).await?;
            if let Some(edit) = &member.edit
                && self.engine.active_incident(&availability.subject).is_none()
            {
                availability.text += &format!(". The monitor was {}", edit_sentence(edit, since));
            }
        }

        Ok(Some(Reading {
            verdict: Update {
                facts: Some(member),
                ..availability.into()
            },
            anomaly: mesh.into(),
            access,
        }))
    }
}

/// Returns why no token can be obtained, if that is known.
fn renewal_error(credential: &Credential) -> Option<&str> {
    if let Credential::IssuerDown { detail, .. } = credential {
        detail.as_deref()
    } else if let Credential::LoginEnded { detail, .. } = credential {
        Some(detail)
    } else {
        None
    }
}

/// Adds what stand-ins mean for an outage. `advice` names the agents to upgrade.
fn with_upgrade(remark: &str, advice: &str, assessment: &Assessment) -> String {
    let consequence = if matches!(assessment.part, Part::Tool(_)) {
        "This alert stays open, even if the tool works again,"
    } else {
        "Some settings are not checked"
    };
    let separator = if remark.is_empty() { "" } else { ". " };
    format!("{remark}{separator}{consequence} until you {advice}")
}

/// Makes a cause the remark about failing probes, which omits the explanation.
fn add_cause(remark: &mut String, cause: Option<String>, assessment: &Assessment) {
    if assessment.cause == Cause::Failures && remark.is_empty() {
        *remark = cause.unwrap_or_default();
    }
}

/// Adds a cause to an explanation. A slow tool precedes the other figures, because messages truncate them.
fn with_cause(why: &str, cause: &str, assessment: &Assessment) -> String {
    match why.split_once(". ") {
        Some((first, figures)) if assessment.cause == Cause::Latency => {
            format!("{first}. {cause}. {figures}")
        }
        Some(_) | None => format!("{why}. {cause}"),
    }
}
