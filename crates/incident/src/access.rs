//! Finds the refusals whose severity can change without a transition.

use api_types::incidents::{IncidentSeverity, MemberState};
use assessment::{Cause, is_refusal, is_serving};
use model::pages_on_refusal;
use model::verdict::Verdict;

use crate::engine::Engine;
use crate::update::Update;
use crate::{Condition, DEPLOY_WINDOW, Member, Ms, Signal, Subject};

/// What an open incident already holds about a monitor's access. It survives a restart, unlike the
/// coordinator's records of edits and token requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Known {
    /// Whether the monitor is refused and has never worked. The access history overrides this.
    pub is_setup_mistake: bool,
    /// When the authorization server was last known to be down, unless it has recovered.
    pub issuer_down_at: Option<Ms>,
}

impl Engine {
    /// Returns what the engine holds about a monitor's access.
    #[must_use]
    pub fn known_access(&self, monitor: &str) -> Known {
        let member = self.member(&Subject::verdict(monitor));
        let member = member.filter(|(_, it)| it.is_active() && it.state != MemberState::Recovered);
        member.map_or_else(Known::default, |(_, member)| Known {
            is_setup_mistake: member.assessment().cause == Cause::Unaccepted,
            issuer_down_at: awaits_issuer(member).then_some(member.observed_at),
        })
    }

    /// Returns the monitors whose severity can change without a transition, for [`Self::review_access`].
    /// `troubled` are the monitors whose tokens are rejected or cannot be obtained, and those
    /// that are refused and have set `page_on_refusal`.
    #[must_use]
    pub fn under_review(&self, troubled: Vec<String>, now: Ms) -> Vec<String> {
        let member = |name: &str| self.member(&Subject::verdict(name));
        let mut names = troubled;
        names.retain(|name| member(name).is_none_or(|(_, it)| !is_paging(it)));
        let may_change = |member: &Member| {
            let labels = member.monitor.as_ref().map(|info| &info.labels);
            let may_escalate =
                now < member.observed_at + DEPLOY_WINDOW || labels.is_some_and(pages_on_refusal);
            let is_warning = member.verdict.is_some_and(is_refusal) && !is_paging(member);
            member.state == MemberState::Failing
                && (awaits_issuer(member) || awaits_renewal(member) || is_warning && may_escalate)
        };
        let members = self.records().flat_map(|record| &record.members);
        let members = members.filter(|(_, member)| may_change(member));
        names.extend(members.map(|(name, _)| name.clone()));
        let refused = self
            .pending()
            .filter(|it| it.verdict.is_some_and(is_refusal));
        names.extend(refused.map(|it| it.subject.name.clone()));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Returns whether a monitor's open incident reports that its login has ended.
    #[must_use]
    pub fn reports_ended_login(&self, monitor: &str) -> bool {
        let problem = self.failing_assessment(&Subject::verdict(monitor));
        problem.is_some_and(|problem| problem.cause == Cause::LoginEnded)
    }

    /// Returns the cause of a monitor's open warning, also during maintenance. A page has one only
    /// if it is about the monitor's own credential.
    #[must_use]
    pub fn warning_cause(&self, monitor: &str) -> Option<Cause> {
        let (_, member) = self.member(&Subject::verdict(monitor))?;
        let is_open = matches!(member.state, MemberState::Failing | MemberState::Muted);
        let is_warning =
            member.severity == IncidentSeverity::Warning || is_about_credential(member);
        (is_open && is_warning).then_some(member.assessment().cause)
    }

    /// Prevents a monitor's pending warning about a refusal from opening before `at`.
    pub fn defer_refusal(&mut self, monitor: &str, at: Ms) {
        let subject = Subject::verdict(monitor);
        let own = self.pending().find(|seen| seen.subject == subject);
        if own.is_some_and(|seen| seen.verdict == Some(Verdict::AuthWalled)) {
            self.defer_opening(&subject, at);
        }
    }

    /// Applies a new reading of a monitor's latest transition, if it makes the problem critical or
    /// shows that a login has ended or is renewed, or that the authorization server has changed or recovered.
    /// Returns whether it was applied.
    pub fn review_access(&mut self, mut update: Update, now: Ms) -> bool {
        let seen = &update.observation;
        let member = self.member(&seen.subject).map(|(_, member)| member);
        let is_critical = |it: &Condition| it.severity == IncidentSeverity::Critical;
        let has_login_ended =
            seen.condition().is_some() && update.assessment.cause == Cause::LoginEnded;
        let is_recovering = member.is_some_and(|it| it.state == MemberState::Recovered);
        let is_news = if is_recovering && update.is_return() {
            // The refusal is pending until the recovery has settled.
            false
        } else if has_login_ended && !self.reports_ended_login(&seen.subject.name)
            || self.has_unreported_issuer(&update)
        {
            // Neither shows that locked-out users are back.
            member.is_none_or(|member| !is_paging(member) || awaits_issuer(member))
        } else if seen.condition().is_some_and(is_critical) {
            seen.verdict != Some(Verdict::Outage) && !member.is_some_and(is_paging)
        } else if member.is_some_and(awaits_renewal) {
            // The problem ends with the renewal, which is later than the transition's recovery.
            update.ended_at = None;
            seen.signal == Signal::Clear
        } else {
            seen.verdict
                .is_some_and(|it| is_serving(it) || is_refusal(it))
                && member.is_some_and(|it| it.state == MemberState::Failing && awaits_issuer(it))
        };
        if is_news {
            update.observation.at = now;
            self.handle(update, now);
        } else {
            self.restore_facts(update);
        }
        is_news
    }

    /// Returns whether an update names a new issuer that the monitor's incident does not name.
    fn has_unreported_issuer(&self, update: &Update) -> bool {
        let subject = &update.observation.subject;
        let named = update
            .facts
            .as_ref()
            .and_then(|facts| facts.new_issuer.as_ref());
        let reported = self
            .member(subject)
            .filter(|(_, member)| member.state != MemberState::Recovered && member.is_active())
            .and_then(|(_, member)| member.problems.present.facts.as_ref()?.new_issuer.as_ref());
        named.is_some() && named != reported
    }
}

fn awaits_issuer(member: &Member) -> bool {
    member.assessment().is_issuer_down()
}

const fn is_about_credential(member: &Member) -> bool {
    matches!(
        member.assessment().cause,
        Cause::LoginEnded | Cause::CredentialRejected | Cause::IssuerChanged
    )
}

/// Returns whether a member's probes succeed with a token that cannot be renewed.
fn awaits_renewal(member: &Member) -> bool {
    member.state == MemberState::Failing
        && member.verdict.is_some_and(is_serving)
        && is_about_credential(member)
}

fn is_paging(member: &Member) -> bool {
    member.state == MemberState::Failing && member.observed_severity == IncidentSeverity::Critical
}
