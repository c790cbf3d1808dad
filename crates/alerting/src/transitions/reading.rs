//! Turns one verdict transition into observations for the incident engine.

use api_types::member_facts::MemberFacts;
use assessment::{
    Access, Answer, Assessment, Cause, Credential, Harm, LATE_DEPLOY, Part, Upgrade,
    limits_only_calls,
};
use incident::{Observation, Signal, Update, edit_sentence, updates};
use model::pages_on_refusal;
use model::verdict::Verdict;
use verdict::{Transition, is_path_finding};

use super::evidence::change;
use super::login::describe_issuer_change;
use crate::detectors::network::path_warning;
use crate::facts::{Diagnosis, Facts, suspected_edit};
use crate::tracker::Tracker;

/// What a transition shows.
pub(crate) struct Reading {
    pub(crate) verdict: Update,
    pub(super) anomaly: Update,
    pub(super) access: Access,
}

impl Tracker {
    /// Returns `None` for a deleted monitor, which the periodic scan removes from its incidents.
    pub(super) async fn read_transition<E>(
        &self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
    ) -> Result<Option<Reading>, E> {
        let mut known = self.engine.known_access(name);
        if let Some(history) = self.histories.get(name) {
            known.is_setup_mistake = history.is_unproven;
        }
        let Some(mut diagnosis) = facts.diagnose(name, transition, known).await? else {
            return Ok(None);
        };
        let assessment = self.assess(facts, name, transition, &mut diagnosis).await?;
        let access = diagnosis.access;

        let mut change = change(facts, name, diagnosis.monitor, transition);
        // Missing agents can return without a transition, so the incident's lasting text leaves them out.
        if let Some(weakness) = assessment.weakness.as_ref().filter(|it| it.is_transient) {
            change.evidence.why = change.evidence.why.replace(&weakness.suffix(), "");
        }
        if let Some(cause) = &diagnosis.cause {
            change.evidence.why = with_cause(&change.evidence.why, cause, &assessment);
        }

        let issuer_error = access.credential.renewal_error();
        let [mut verdict, anomaly] = updates(change, assessment, issuer_error);
        verdict.ended_at = verdict.assessment.ended_at(transition, &access);

        let (availability, assessment) = (&mut verdict.observation, &verdict.assessment);
        let member = verdict.facts.get_or_insert_default();
        add_cause(&mut member.remark, diagnosis.cause, assessment);
        member.failed_addresses = diagnosis.failed_addresses;
        if transition.verdict == Verdict::Outage {
            member.interval_seconds = Some(diagnosis.interval.div_ceil(1000));
            if let Some(advice) = facts.upgrade_advice(name) {
                member.remark = with_upgrade(&member.remark, &advice, assessment);
            }
        }
        if let Credential::LoginEnded { url, .. } = &access.credential {
            member.login_url.clone_from(url);
        } else if assessment.token_grace.is_some() && self.engine.reports_ended_login(name) {
            // The refused probes precede the new login, or the stored tokens are not loaded yet.
            availability.signal = Signal::Unknown;
        }
        // The verdict only summarises findings, which have their own warnings. They do not explain a lockout.
        if is_path_finding(&transition.evidence) && assessment.lockout().is_none() {
            match path_warning(&self.engine, name) {
                None => availability.signal = Signal::Clear,
                Some(old) if old.reason != transition.reason => {
                    availability.signal = Signal::Unknown
                }
                Some(_) => {}
            }
        }

        add_changes(facts, name, transition, assessment, availability, member).await?;
        if let Some((edit, condition)) = member.edit.as_ref().zip(availability.condition())
            && self.engine.active_incident(&availability.subject).is_none()
        {
            let sentence = edit_sentence(edit, condition.since);
            availability.text += &format!(". The monitor was {sentence}");
        }

        self.warn_about_renewal(&mut verdict, &access.credential, facts.now());
        describe_issuer_change(&mut verdict, &access.credential);

        Ok(Some(Reading {
            verdict,
            anomaly,
            access,
        }))
    }

    /// Assesses a transition, and completes the diagnosis with what only the tracker knows.
    async fn assess<E>(
        &self,
        facts: &impl Facts<E>,
        name: &str,
        transition: &Transition,
        diagnosis: &mut Diagnosis,
    ) -> Result<Assessment, E> {
        let access = &mut diagnosis.access;
        if self.histories.get(name).is_some_and(|it| it.awaits_success)
            && !limits_only_calls(transition)
        {
            access.answer = Answer::Other;
        }
        access.pages_on_refusal |= pages_on_refusal(&diagnosis.monitor.labels);

        let mut assessment = Assessment::of(transition).with_access(access);
        assessment.issuer = diagnosis.issuer.take();
        assessment.working_era = diagnosis.era;
        if !transition.evidence.failing.is_empty()
            && let Some(change) = diagnosis.address_change.take()
        {
            diagnosis.cause = Some(change.to_string());
            assessment.place.address_change = Some(change);
        }
        if assessment.cause == Cause::MixedRollout {
            assessment.rollout = facts.rollout(name).await;
        } else if matches!(assessment.cause, Cause::Harm(harm) if harm != Harm::Unprotected)
            || transition.verdict == Verdict::RateLimited
        {
            assessment.span = facts.span(name).await?;
        }

        let results = &self.detectors.results;
        if let Some(since) = results.replaced_since(&self.engine, name, &assessment) {
            assessment.since = assessment.since.min(since);
        }
        Ok(assessment)
    }
}

/// Adds the edit, the deploy and the maintenance that preceded a problem.
async fn add_changes<E>(
    facts: &impl Facts<E>,
    name: &str,
    transition: &Transition,
    assessment: &Assessment,
    seen: &mut Observation,
    member: &mut MemberFacts,
) -> Result<(), E> {
    let Some(since) = seen.condition().map(|condition| condition.since) else {
        return Ok(());
    };

    // A lockout can begin long after the transition, and its deploy can be reported late.
    let until = match assessment.lockout() {
        Some(_) => transition.at.max(since) + LATE_DEPLOY,
        None => transition.at,
    };
    member.edit = suspected_edit(facts, name, since).await;
    seen.deploy = facts.latest_deploy(name, until).await?;
    member.deploy.clone_from(&seen.deploy);
    member.follows_maintenance =
        transition.previous == Verdict::Maintenance && transition.verdict != Verdict::Unknown;
    Ok(())
}

/// Adds what stand-ins mean for an outage.
fn with_upgrade(remark: &str, advice: &Upgrade, assessment: &Assessment) -> String {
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
