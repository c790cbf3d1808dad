//! Classifies the warnings that a monitor can ignore, and closes or withholds them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api_types::incidents::{IncidentSeverity, MemberState, TimelineEvent};
use api_types::member_facts::{MemberFacts, MonitorEdit};
use api_types::{EDIT_NOTE, Time};
use assessment::{Cause, Concern, Symptom};
use model::monitor::WarningKind;
use model::verdict::Verdict;

use super::Engine;
use crate::problem::Problem;
use crate::topic::Topic;
use crate::update::Update;
use crate::{Details, Entry, Ms, Signal, Subject};

/// A problem that a monitor can ignore. It is never critical.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ignorable {
    /// A warning of this kind.
    Warning(WarningKind),
    /// A `partial` verdict that blames addresses, with the kind for their family if they share one.
    BlamedAddresses(Option<WarningKind>),
    /// A verdict that the tool list degrades, because it has changed or violates a requirement.
    DegradedTools,
}

impl Ignorable {
    /// Classifies the problem that an update reports.
    #[must_use]
    pub fn of(update: &Update) -> Option<Self> {
        let seen = &update.observation;
        let condition = seen.condition()?;
        if condition.severity == IncidentSeverity::Critical || condition.keeps_severity {
            return None;
        }
        Self::of_warning(&seen.subject, seen.verdict, &update.problem(condition))
    }

    /// Classifies the problem behind the verdict `degraded`.
    #[must_use]
    pub fn of_degraded(reason: Option<String>, scope: Option<String>) -> Option<Self> {
        let details = Details {
            reason,
            scope,
            ..Details::default()
        };
        let problem = Problem::read(Some(Verdict::Degraded), details, None);
        Self::of_verdict(Verdict::Degraded, &problem)
    }

    /// Returns the entry of `ignore_warnings` that closes an open warning about it.
    #[must_use]
    pub const fn kind(self) -> Option<WarningKind> {
        match self {
            Self::Warning(kind) | Self::BlamedAddresses(Some(kind @ WarningKind::Ipv6)) => {
                Some(kind)
            }
            Self::BlamedAddresses(_) => Some(WarningKind::Addresses),
            // A change has its own incident, so this one is about a requirement.
            Self::DegradedTools => None,
        }
    }

    fn of_warning(subject: &Subject, verdict: Option<Verdict>, problem: &Problem) -> Option<Self> {
        let concern = Topic::of(subject).concern()?;
        if concern == Concern::Verdict {
            Self::of_verdict(verdict?, problem)
        } else if concern == Concern::AgentNetwork {
            let symptom = Symptom::of_reason(problem.details.reason.as_deref())?;
            Concern::Network(symptom).warning_kind().map(Self::Warning)
        } else if concern != Concern::Expiry {
            concern.warning_kind().map(Self::Warning)
        } else if problem.details.is_certificate_expiry() {
            Some(Self::Warning(WarningKind::Certificate))
        } else {
            Some(Self::Warning(WarningKind::Credential))
        }
    }

    fn of_verdict(verdict: Verdict, problem: &Problem) -> Option<Self> {
        let Problem { details, facts, .. } = problem;
        let kind = match (verdict, problem.assessment.cause) {
            // A pending problem loses its facts in a restart.
            (Verdict::Partial, cause) if cause == Cause::Addresses || facts.is_none() => {
                return Self::of_addresses(details.scope.as_deref()?);
            }
            (Verdict::Degraded, _) if details.is_about_tools() => return Some(Self::DegradedTools),
            (Verdict::Degraded, _) if details.is_certificate_check() => WarningKind::Certificate,
            (Verdict::Degraded, Cause::Latency) => WarningKind::SlowServer,
            (Verdict::Degraded, Cause::SlowPath) => WarningKind::SlowPath,
            (Verdict::Degraded, Cause::LossyPath) => WarningKind::PacketLoss,
            _ => return None,
        };
        Some(Self::Warning(kind))
    }

    fn of_addresses(scope: &str) -> Option<Self> {
        let family = |part: &str| match part.strip_prefix("edge:")?.parse().ok()? {
            IpAddr::V4(_) => Some(WarningKind::Ipv4),
            IpAddr::V6(_) => Some(WarningKind::Ipv6),
        };
        let families: BTreeSet<_> = scope.split(" + ").map(family).collect::<Option<_>>()?;
        let shared = if families.len() == 1 {
            families.first().copied()
        } else {
            None
        };
        Some(Self::BlamedAddresses(shared))
    }
}

impl Engine {
    /// Classifies the warning that a subject has in an incident, unless it has ended.
    #[must_use]
    pub fn open_warning(&self, subject: &Subject) -> Option<Ignorable> {
        let (_, member) = self.member(subject)?;
        if member.severity == IncidentSeverity::Critical || member.until.is_some() {
            return None;
        }

        let verdict = if member.state == MemberState::Muted {
            member.problems.worst.verdict
        } else {
            member.verdict
        };
        Ignorable::of_warning(subject, verdict, &member.problems.present)
    }

    /// Closes a subject's warning at once, because `edit` has made its monitor ignore it.
    pub fn close_ignored(&mut self, subject: &Subject, edit: MonitorEdit, now: Ms) {
        let text = "The monitor now ignores this warning";
        let mut entry = Entry::new(TimelineEvent::Left, text, now);
        entry.actor.clone_from(&edit.actor);
        self.close_by_edit(subject, entry, "the warning is now ignored", now, |facts| {
            facts.ignored = Some(edit)
        });
    }

    /// Closes a warning about changed tools at once, because `actor` has approved them. Does nothing if
    /// the approval precedes the change, because the server has then been rolled back.
    pub fn close_approved(&mut self, subject: &Subject, actor: &str, approved_at: Ms, now: Ms) {
        if self
            .member(subject)
            .is_none_or(|(_, member)| member.until.is_some() || approved_at < member.since)
        {
            return;
        }

        let approval = MonitorEdit::new(Time::from_unix_ms(approved_at), Some(actor.to_owned()));
        let entry = Entry::new(TimelineEvent::Left, format!("Approved by {actor}"), now).by(actor);
        self.close_by_edit(subject, entry, "the change was approved", now, |facts| {
            facts.approved = Some(approval)
        });
    }

    fn close_by_edit(
        &mut self,
        subject: &Subject,
        entry: Entry,
        reason: &str,
        now: Ms,
        record: impl FnOnce(&mut MemberFacts),
    ) {
        let id = self.update_member(subject, |member| {
            let facts = member.problems.worst.facts_mut();
            facts.ended_by_edit = true;
            record(facts);
            if facts.approved.is_none() {
                member.problems.worst.details.summary += EDIT_NOTE;
            }
            // Messages would present a verdict as a further problem that remains.
            member.verdict = None;
        });

        if let Some(id) = id {
            self.log(id, entry.about(subject.member_name()));
            self.dismiss(subject, reason, now);
        }
    }

    /// Ends a subject's episode without waiting for it to settle. Its row then inhibits no other
    /// warning, and a later problem is not a flap.
    pub fn dismiss(&mut self, subject: &Subject, reason: &str, now: Ms) {
        let id = self.update_member(subject, |member| {
            member.leave(MemberState::Recovered, now);
            member.is_superseded = true;
        });

        if let Some(id) = id {
            self.memberships.remove(subject);
            self.evaluate(id, &format!("Closed, because {reason}"), now);
        }
    }

    /// Applies a verdict whose problem is ignored. Any former problem has ended. This one stays pending,
    /// because no transition would report it again when the setting is removed.
    pub fn withhold(&mut self, update: Update, now: Ms) {
        let mut ending = update.clone();
        ending.observation.signal = Signal::Clear;
        self.handle(ending, now);

        let subject = update.observation.subject.clone();
        self.postpone(update);
        if let Some(pending) = self.pending.get_mut(&subject) {
            pending.is_ignored = true;
        }
    }

    /// Decides which pending problems must not open an incident. The decision is not stored.
    pub fn review_pending(&mut self, is_ignored: impl Fn(&Subject, Ignorable) -> bool) {
        for (subject, pending) in &mut self.pending {
            pending.is_ignored =
                Ignorable::of(&pending.update).is_some_and(|problem| is_ignored(subject, problem));
        }
    }
}
