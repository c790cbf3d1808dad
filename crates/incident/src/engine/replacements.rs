//! Closes a warning whose fault has become the problem of the monitor's verdict.

use api_types::incidents::{IncidentSeverity, MemberState};
use assessment::{Assessment, Concern};

use super::Engine;
use crate::topic::Topic;
use crate::{Member, Ms, Observation, Signal, Subject};

impl Engine {
    /// Returns the incident that reports the fault behind a warning, which `is_same_fault` recognises.
    /// No channel may lose by the replacement.
    pub fn replacement(
        &self,
        warning: &Subject,
        is_same_fault: impl Fn(&Assessment) -> bool,
    ) -> Option<u64> {
        let verdict = Topic::Monitor(warning.monitor()?, Concern::Verdict).subject();
        let (id, member) = self.member(&verdict).filter(|(_, it)| it.is_active())?;

        let channels = |subject| self.teams.of(subject, member.monitor.as_ref());
        let reaches_all = warning.kind == verdict.kind
            || member.severity == IncidentSeverity::Critical
                && channels(warning).is_subset(&channels(&verdict));
        (is_same_fault(member.assessment()) && reaches_all).then_some(id)
    }

    /// Closes a warning at once, without a recovery, because the incident `by` replaces it.
    pub(super) fn replace(&mut self, warning: &Subject, by: u64, now: Ms) {
        self.cancel_pending(warning);
        if self.active_incident(warning).is_none() {
            return;
        }

        self.update_member(warning, |member| member.record_replacement(by));
        self.move_out(warning, format!("Replaced by incident {by}"), now);
    }

    /// Removes a subject from its incident, because another one reports it. `text` is for the timeline.
    pub(super) fn move_out(&mut self, subject: &Subject, text: String, now: Ms) {
        let mut moved = Observation::new(subject.clone(), Signal::Unknown, now);
        moved.text = text;
        self.leave(&moved, MemberState::Moved, now);
    }
}

impl Member {
    pub(super) fn record_replacement(&mut self, by: u64) {
        self.problems.worst.facts_mut().replaced_by = Some(by);
    }
}
