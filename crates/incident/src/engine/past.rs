//! Records an outage that had ended before its results arrived.

use api_types::incidents::{IncidentSeverity, MemberState, TimelineEvent};
use model::verdict::Verdict;

use super::Engine;
use crate::problem::Problems;
use crate::{Details, Entry, Member, Ms, VerdictChange};

impl Engine {
    /// Creates a resolved incident for an outage from `change.since` to `until`, so that its team
    /// receives one message and no page.
    pub fn record_past_outage(&mut self, change: VerdictChange, until: Ms, now: Ms) {
        let (since, reason) = (change.since, change.reason.clone());
        let [seen, _] = change.observations();
        let details = Details {
            headline: "was down while the agents could not report".to_owned(),
            summary: seen.text.clone(),
            reason,
            ..Details::default()
        };
        let mut member = Member::new(IncidentSeverity::Critical, since);
        member.monitor.clone_from(&seen.monitor);
        member.verdict = seen.verdict;
        member.problems = Problems::new(Some(Verdict::Outage), details);
        member.leave(MemberState::Recovered, until);
        let team = self.teams.of(&seen.subject, seen.monitor.as_ref());
        let id = self.create(seen.subject.kind, member.severity, now);
        self.edit(id, now, |header| {
            (header.since, header.team) = (since, Some(team));
            header.evidence = seen.evidence;
        });
        let opened = Entry::new(TimelineEvent::Opened, seen.text, now);
        self.log(id, opened.about(&seen.subject.name));
        self.put_member(id, &seen.subject.name, member);
        self.evaluate(id, "The outage had already ended", now);
        // A present problem of the monitor belongs in another incident.
        self.finalise(id);
    }

    /// Like [`Self::record_past_outage`], but no channel gets a message. The incident is dated at its end.
    pub fn list_past_outage(&mut self, change: VerdictChange, until: Ms) {
        self.record_past_outage(change, until, until);
        self.dirty.headers.insert(self.last_id(), false);
    }
}
