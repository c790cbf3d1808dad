//! Why an alert ends. Only a recovery may be reported as one.

use api_types::incidents::{Incident, IncidentMember, MemberState, TimelineEntry, TimelineEvent};
use api_types::member_facts::MonitorEdit;
use api_types::{Time, has_ended_without_recovery, is_ended_by_edit};
use assessment::Closure;
use serde::{Deserialize, Serialize};

use crate::context::Context;

/// Why a destination receives a resolution. Webhooks receive it as `data.resolution`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ending {
    #[default]
    Recovered,
    Paused,
    Deleted,
    Moved,
    ClosedByUser,
    NotRouted,
    NotCritical,
    ChannelChanged,
    ChannelDeleted,
    NewBaseline,
    Edited,
    Ignored,
    Approved,
    CheckExpired,
}

/// Returns why a member that is no longer failing has not recovered.
pub(crate) fn closure_of(member: &IncidentMember, context: &Context) -> Option<Closure> {
    let edited = is_ended_by_edit(member, &context.facts).then_some(Closure::Edited);
    edited.or(Closure::from_code(member.reason.as_deref()))
}

/// Returns the edit that has ignored a member's warning or approved its tools, with that ending.
pub(crate) fn closing_edit<'a>(
    member: &IncidentMember,
    context: &'a Context,
) -> Option<(Ending, &'a MonitorEdit)> {
    let facts = context.facts.get(&member.monitor)?;
    let ignored = facts.ignored.as_ref().map(|edit| (Ending::Ignored, edit));
    ignored.or(facts.approved.as_ref().map(|edit| (Ending::Approved, edit)))
}

/// Returns the incident that replaces a resolved one, if all its members have moved there.
pub(crate) fn replacement(incident: &Incident, context: &Context) -> Option<u64> {
    let mut replacements = incident.members.iter().map(|member| {
        let facts = context.facts.get(&member.monitor)?;
        facts
            .replaced_by
            .filter(|_| member.state == MemberState::Moved)
    });
    let first = replacements.next()??;
    replacements.all(|id| id == Some(first)).then_some(first)
}

/// Returns whether a member's problem continues.
pub(crate) fn is_ongoing(member: &IncidentMember) -> bool {
    member.state == MemberState::Failing || member.state == MemberState::Muted
}

/// Returns when the last member recovered or left, if all have.
pub(crate) fn over_since<'a>(
    members: impl IntoIterator<Item = &'a IncidentMember>,
) -> Option<Time> {
    let ends = members
        .into_iter()
        .map(|it| it.until.filter(|_| !is_ongoing(it)));
    ends.collect::<Option<Vec<_>>>()?.into_iter().max()
}

impl Ending {
    /// Returns why `incident`, as a resolution shows it, has ended.
    pub(crate) fn of(incident: &Incident, context: &Context) -> Self {
        if !incident.is_resolved() {
            return context.channel_ending.unwrap_or(Self::NotRouted);
        }
        let members = &incident.members;
        let has = |state| members.iter().any(|member| member.state == state);
        let edits = members.iter().filter_map(|it| closing_edit(it, context));
        let has_edit = |ending| edits.clone().any(|(own, _)| own == ending);

        if !has_ended_without_recovery(incident, &context.facts) {
            Self::Recovered
        } else if incident.resolved_by.is_some()
            && (members.is_empty() || members.iter().any(is_ongoing))
        {
            Self::ClosedByUser
        } else if has(MemberState::Moved) {
            Self::Moved
        } else if has(MemberState::Paused) {
            Self::Paused
        } else if has_edit(Self::Ignored) {
            Self::Ignored
        } else if has_edit(Self::Approved) {
            Self::Approved
        } else {
            match members
                .iter()
                .find_map(|member| closure_of(member, context))
            {
                Some(Closure::NewBaseline) => Self::NewBaseline,
                Some(Closure::Edited) => Self::Edited,
                Some(Closure::Expired) => Self::CheckExpired,
                None => Self::Deleted,
            }
        }
    }

    /// Returns the value that a thread stores. Earlier releases cannot read the newer values.
    pub(crate) const fn stored(self) -> Self {
        if matches!(self, Self::NewBaseline | Self::Edited | Self::CheckExpired) {
            Self::Recovered
        } else if matches!(self, Self::Ignored | Self::Approved) {
            Self::ClosedByUser
        } else {
            self
        }
    }

    /// Notes in a channel's copy of an open incident why it ends for that channel alone.
    pub(crate) fn append_to(self, incident: &mut Incident, at: Time) {
        incident.timeline.push(TimelineEntry {
            at,
            event: TimelineEvent::Resolved.into(),
            text: self.text().to_owned(),
            monitor: None,
            verdict: None,
            actor: None,
            public: false,
        });
    }

    /// Like [`Self::text`], in the words that suit this incident's problem.
    pub(crate) fn text_for(self, incident: &Incident) -> &'static str {
        if self == Self::Edited {
            return Closure::Edited.text_for(incident.reason.as_deref());
        }
        self.text()
    }

    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Recovered => "the problem has ended",
            Self::NewBaseline => Closure::NewBaseline.text(),
            Self::Edited => Closure::Edited.text(),
            Self::Ignored => "the warning was ignored",
            Self::Approved => "Approved",
            Self::CheckExpired => Closure::Expired.text(),
            Self::Paused => "the monitor was paused",
            Self::Deleted => "the monitor was deleted",
            Self::Moved => "the problem has moved to another incident",
            Self::ClosedByUser => "a user closed it while it was still failing",
            Self::NotRouted => "it is no longer routed to this channel",
            Self::NotCritical => "it is no longer critical",
            Self::ChannelChanged => "the channel was changed to another destination",
            Self::ChannelDeleted => "the channel was deleted",
        }
    }
}
