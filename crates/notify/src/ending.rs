//! Why an alert ends. Only a recovery may be reported as one.

use api_types::Time;
use api_types::incidents::{Incident, IncidentMember, MemberState, TimelineEntry, TimelineEvent};
use api_types::internal::is_closed_without_recovery;
use serde::{Deserialize, Serialize};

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
}

/// Returns whether a member's warning has ended only because its slower timing became usual.
pub(crate) fn has_new_baseline(incident: &Incident) -> bool {
    let mut members = incident.members.iter();
    members.any(|it| it.reason.as_deref() == Some("new_baseline"))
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
    pub(crate) fn of(incident: &Incident) -> Self {
        if !incident.is_resolved() {
            let text = incident.timeline.last().map(|entry| entry.text.as_str());
            let known = [
                Self::NotCritical,
                Self::ChannelChanged,
                Self::ChannelDeleted,
            ];
            let found = known.into_iter().find(|it| text == Some(it.text()));
            return found.unwrap_or(Self::NotRouted);
        }
        let members = &incident.members;
        let has = |state| members.iter().any(|member| member.state == state);
        if !is_closed_without_recovery(incident) {
            if has_new_baseline(incident) {
                Self::NewBaseline
            } else {
                Self::Recovered
            }
        } else if incident.resolved_by.is_some()
            && (members.is_empty() || members.iter().any(is_ongoing))
        {
            Self::ClosedByUser
        } else if has(MemberState::Moved) {
            Self::Moved
        } else if has(MemberState::Paused) {
            Self::Paused
        } else {
            Self::Deleted
        }
    }

    /// Returns the value that a thread stores. Earlier releases cannot read `new_baseline`.
    pub(crate) fn stored(self) -> Self {
        if self == Self::NewBaseline {
            Self::Recovered
        } else {
            self
        }
    }

    /// Notes in a channel's copy of an open incident why it ends for that channel alone. The
    /// timeline carries this, because the types of a notification cannot gain a field.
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

    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Recovered => "the problem has ended",
            Self::NewBaseline => {
                "the slower timing has become the usual one, or is no longer measured"
            }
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
