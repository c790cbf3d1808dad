//! Counts the members of an incident by their state.

use std::collections::BTreeMap;

use api_types::incidents::{IncidentSeverity, MemberState};

use crate::{Member, Record};

/// An incident, with counts that make it unnecessary to visit its members.
#[derive(Debug)]
pub(super) struct Current {
    pub(super) record: Record,
    /// Number of active members by severity, without zeros.
    pub(super) active: BTreeMap<IncidentSeverity, usize>,
    pub(super) failing: usize,
    /// Number of active members without a response of their own.
    pub(super) unanswered: usize,
    /// Number of timeline entries that are not notes.
    pub(super) events: usize,
}

impl Current {
    pub(super) fn count(&mut self, member: &Member, change: isize) {
        if member.is_active() {
            let count = self.active.entry(member.severity).or_default();
            *count = count.saturating_add_signed(change);
            self.active.retain(|_, count| *count > 0);
        }
        if member.is_active() && member.response.is_none() {
            self.unanswered = self.unanswered.saturating_add_signed(change);
        }
        if member.state == MemberState::Failing {
            self.failing = self.failing.saturating_add_signed(change);
        }
    }
}
