//! Tells scans what the engine already knows about a subject.

use api_types::incidents::MemberState;
use assessment::Assessment;

use super::Engine;
use super::teams::Team;
use crate::problem::Problem;
use crate::{Details, Ms, Signal, Subject};

impl Engine {
    /// Returns whether `signal`, from a periodic scan, differs from what the engine knows. A change
    /// of the summary alone does not count, because it can contain figures that always change.
    #[must_use]
    pub fn is_news(&self, subject: &Subject, signal: &Signal) -> bool {
        let is_pending = self.pending.contains_key(subject);
        let member = self.member(subject).map(|(_, member)| member);
        let state = member.map(|member| member.state);
        match signal {
            Signal::Failing(new) if self.is_other_change(subject, new) => true,
            Signal::Failing(new) if is_pending => new.delay == 0,
            Signal::Failing(new) => member.is_none_or(|member| {
                member.state != MemberState::Failing
                    || member.observed_severity != new.severity
                    || !member.details().is_like(&new.details)
            }),
            Signal::Unknown => false,
            Signal::Clear => {
                is_pending || matches!(state, Some(MemberState::Failing | MemberState::Muted))
            }
            Signal::Muted => is_pending || state == Some(MemberState::Failing),
            Signal::Paused | Signal::Deleted => is_pending || member.is_some(),
        }
    }

    /// Returns whether a subject is one of [`Self::subjects`].
    #[must_use]
    pub fn has_subject(&self, subject: &Subject) -> bool {
        self.memberships.contains_key(subject) || self.pending.contains_key(subject)
    }

    /// Returns the incident in which a subject is failing, or has not recovered for long enough.
    #[must_use]
    pub fn active_incident(&self, subject: &Subject) -> Option<u64> {
        self.member(subject)
            .filter(|(_, it)| it.is_active())
            .map(|(id, _)| id)
    }

    /// Returns the start of the problem for which a subject keeps its incident open.
    #[must_use]
    pub fn active_since(&self, subject: &Subject) -> Option<Ms> {
        let (_, member) = self.member(subject)?;
        member.is_active().then_some(member.since)
    }

    /// Returns the reason for which a subject is in an incident.
    #[must_use]
    pub fn reason(&self, subject: &Subject) -> Option<&str> {
        self.member(subject)?.1.details().reason.as_deref()
    }

    /// Returns the description of a subject that is failing in an incident.
    #[must_use]
    pub fn failing_details(&self, subject: &Subject) -> Option<&Details> {
        Some(&self.failing_problem(subject)?.details)
    }

    /// Returns the assessment of a subject that is failing in an incident.
    #[must_use]
    pub fn failing_assessment(&self, subject: &Subject) -> Option<&Assessment> {
        Some(&self.failing_problem(subject)?.assessment)
    }

    pub(crate) fn failing_problem(&self, subject: &Subject) -> Option<&Problem> {
        let (_, member) = self.member(subject)?;
        (member.state == MemberState::Failing).then_some(&member.problems.present)
    }

    /// Returns the description and the start of a problem that continues, or ended less than `lag` ago.
    #[must_use]
    pub fn recent_problem(&self, subject: &Subject, lag: Ms, now: Ms) -> Option<(&Details, Ms)> {
        let (_, member) = self.member(subject)?;
        member
            .is_recent(lag, now)
            .then_some((member.details(), member.since))
    }

    /// Returns the channels that receive the warning about a member.
    #[must_use]
    pub fn warned_channels(&self, subject: &Subject) -> Team {
        let monitor = self
            .member(subject)
            .and_then(|(_, member)| member.monitor.as_ref());
        self.warning_channels.of(subject, monitor)
    }

    /// Returns whether the subject's incident was opened for the certificate with this group key.
    pub fn has_warned_about(&self, subject: &Subject, key: &str) -> bool {
        let header = self.active_incident(subject).and_then(|id| self.header(id));
        header.is_some_and(|header| header.groups.iter().any(|group| group == key))
    }

    /// Returns the members of unresolved and snoozed incidents, with the generation that is known
    /// of each.
    pub fn generations(&self) -> impl Iterator<Item = (u64, &str, u64)> {
        let records = self
            .records()
            .filter(|r| r.header.resolved_at.is_none() || r.header.snoozed_until.is_some());
        records.flat_map(|record| {
            let members = record.members.iter().filter(|(_, m)| !m.has_left());
            members.filter_map(|(name, member)| {
                let generation = member.monitor.as_ref()?.generation;
                Some((record.header.id, name.as_str(), generation))
            })
        })
    }
}
