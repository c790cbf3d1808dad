//! Lists the subjects that have an open page or warning.

use api_types::incidents::{IncidentKind, IncidentSeverity, MemberState};
use assessment::Part;

use crate::engine::Engine;
use crate::topic::Topic;
use crate::{Member, Record};

/// A subject about which an incident pages or warns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenAlert<'a> {
    /// The kind of the incident.
    pub kind: IncidentKind,
    /// Whether the incident is a drill.
    pub is_drill: bool,
    /// `None` for an incident without members.
    pub topic: Option<Topic<'a>>,
    /// The monitor, unless the subject is a part of the mesh.
    pub monitor: Option<&'a str>,
    /// The present reason of the problem.
    pub reason: Option<&'a str>,
    /// Whether the alert is only about tools.
    pub is_about_tool: bool,
}

/// Also reads the worst problem, because a lesser one can have replaced the details of the page.
fn is_about_tool(member: &Member) -> bool {
    let mut known = [&member.problems.present, &member.problems.worst].into_iter();
    member.is_narrow() && known.any(|problem| matches!(problem.assessment.part, Part::Tool(_)))
}

impl Engine {
    /// Returns the active, unmuted members of unresolved incidents that have this severity, and each
    /// such incident that has no members. A snoozed incident counts as resolved until it reopens.
    #[must_use]
    pub fn open_alerts(&self, severity: IncidentSeverity) -> Vec<OpenAlert<'_>> {
        let mut found = Vec::new();
        let is_open = |record: &&Record| record.header.resolved_at.is_none();
        for record in self.records().filter(is_open) {
            let whole = OpenAlert {
                kind: record.header.kind,
                is_drill: record.header.is_drill,
                topic: None,
                monitor: None,
                reason: None,
                is_about_tool: false,
            };

            for (name, member) in &record.members {
                let is_audible = member.is_active() && member.state != MemberState::Muted;
                if is_audible && member.severity == severity {
                    let topic = Topic::parse(whole.kind, name);
                    found.push(OpenAlert {
                        topic: Some(topic),
                        monitor: member.monitor.as_ref().and(topic.monitor()),
                        reason: member.details().reason.as_deref(),
                        is_about_tool: is_about_tool(member),
                        ..whole
                    });
                }
            }
            if record.members.is_empty() && record.header.severity == severity {
                found.push(whole);
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Author, Condition, Details, Group, MINUTE, MonitorInfo, Ms, Observation, Signal, Subject,
    };
    use IncidentSeverity::{Critical, Warning};

    fn observe(engine: &mut Engine, name: &str, signal: Signal, at: Ms) {
        let subject = Subject::new(IncidentKind::Availability, name);
        let mut seen = Observation::new(subject, signal, at);
        seen.monitor = Some(MonitorInfo::default());
        engine.handle(seen.into(), at);
    }

    fn failing(severity: IncidentSeverity) -> Signal {
        Signal::Failing(Condition {
            severity,
            since: 0,
            delay: 0,
            keeps_severity: false,
            group: Group::Key("all".to_owned()),
            details: Details::default(),
            plural: None,
        })
    }

    fn monitors(engine: &Engine, severity: IncidentSeverity) -> Vec<&str> {
        let alerts = engine.open_alerts(severity).into_iter();
        Vec::from_iter(alerts.filter_map(|alert| alert.monitor))
    }

    #[test]
    fn critical_snoozed_and_muted_members_are_omitted() {
        let mut engine = Engine::default();
        observe(&mut engine, "down", failing(Critical), 0);
        observe(&mut engine, "slow", failing(Warning), 0);
        assert_eq!(monitors(&engine, Warning), ["slow"]);

        let author = Author::unrestricted("ada");
        engine.resolve(1, None, author, Some(MINUTE), 0).unwrap();
        assert_eq!(engine.open_alerts(Warning), []);
        engine.handle_timeout(2 * MINUTE);
        assert_eq!(monitors(&engine, Warning), ["slow"]);

        observe(&mut engine, "slow", Signal::Muted, 3 * MINUTE);
        assert_eq!(engine.open_alerts(Warning), []);
    }

    #[test]
    fn only_critical_members_page_and_not_while_snoozed_or_muted() {
        let mut engine = Engine::default();
        observe(&mut engine, "down", failing(Critical), 0);
        observe(&mut engine, "slow", failing(Warning), 0);
        assert_eq!(monitors(&engine, Critical), ["down"]);

        let author = Author::unrestricted("ada");
        engine.resolve(1, None, author, Some(MINUTE), 0).unwrap();
        assert_eq!(engine.open_alerts(Critical), []);
        engine.handle_timeout(2 * MINUTE);
        assert_eq!(monitors(&engine, Critical), ["down"]);

        observe(&mut engine, "down", Signal::Muted, 3 * MINUTE);
        assert_eq!(engine.open_alerts(Critical), []);
    }

    #[test]
    fn a_warning_ends_when_its_recovery_has_settled() {
        let mut engine = Engine::default();
        let warning = failing(Warning);
        observe(&mut engine, "widgets docs", warning, 0);
        observe(&mut engine, "widgets docs", Signal::Clear, MINUTE);
        assert_eq!(monitors(&engine, Warning), ["docs"]);

        engine.handle_timeout(3 * MINUTE);
        assert_eq!(engine.open_alerts(Warning), []);
    }
}
