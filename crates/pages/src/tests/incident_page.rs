//! Tests of the wording of incidents.

use api_types::failures::IncidentFailure;
use api_types::incidents::Incident;
use model::{Reason, Step};

use super::site::{ALL_SCOPES, frame};
use super::{PLAIN, sample};
use crate::tests::blank;
use crate::{IncidentPage, IncidentsPage};

fn render(incident: &Incident, failures: &[IncidentFailure]) -> String {
    IncidentPage {
        failures,
        next_step: "Read the log.",
        ..blank::incident(frame(ALL_SCOPES), incident)
    }
    .to_string()
}

#[test]
fn outage_starts_with_the_error_the_place_and_the_next_step() {
    let mut incident: Incident = PLAIN.decode(sample::incidents()[0].take());
    incident.reason = Some("server_5xx".to_owned());
    let failures = [Step::ToolsList, Step::ToolsCall].map(|step| {
        let mut failure = IncidentFailure::new("docs", incident.since, step, Reason::Server5xx);
        failure.excerpt.push_str("no slots");
        failure
    });
    let html = render(&incident, &failures);
    assert_eq!(html.matches("no slots").count(), 1);
    let parts = [
        "<h2>HTTP 5xx",
        "no slots",
        "Seen from ap, eu, sa, us.",
        "Read the log.",
    ];
    assert!(parts.map(|part| html.find(part).unwrap()).is_sorted());
    assert!(!html.contains("scope:"));
}

#[test]
fn tool_change_is_not_shown_as_a_failure() {
    let mut incident = sample::incidents()[0].take();
    incident["kind"] = "contract".into();
    incident["timeline"][0]["event"] = "joined".into();
    let incident: Incident = PLAIN.decode(incident);
    let html = render(&incident, &[]);
    assert!(html.contains("Tools changed") && !html.contains(">Failing<"));
    assert!(html.contains("docs joined"));
}

#[test]
fn list_marks_only_false_alarms() {
    let incidents: Vec<Incident> = PLAIN.decode(sample::incidents());
    let marked = IncidentsPage {
        false_alarms: &[42],
        ..blank::incidents(frame(ALL_SCOPES), &incidents)
    };
    assert_eq!(marked.to_string().matches("False alarm").count(), 1);
}

#[test]
fn banner_counts_each_error() {
    let mut incident: Incident = PLAIN.decode(sample::incidents()[0].take());
    incident.reason = Some("server_5xx".to_owned());
    let witnesses = &mut incident.evidence.as_mut().unwrap().witnesses;
    witnesses.truncate(2);
    witnesses[0].reason = Some(Reason::Server5xx.into());
    witnesses[1].reason = Some(Reason::TcpRefused.into());

    let failure = IncidentFailure::new("docs", incident.since, Step::Ping, Reason::Server5xx);
    let facts = serde_json::json!({ "docs": { "witnesses": { "failing": 2, "total": 2 } } });
    let html = IncidentPage {
        failures: &[failure],
        facts: &serde_json::from_value(facts).unwrap(),
        ..blank::incident(frame(ALL_SCOPES), &incident)
    }
    .to_string();
    assert!(html.contains("connection refused for 1 agent"), "{html}");
}

#[test]
fn recovering_incident_is_not_drawn_as_failing() {
    let mut incident: Incident = PLAIN.decode(sample::incidents()[0].take());
    for member in &mut incident.members {
        member.state = api_types::incidents::MemberState::Recovered.into();
        member.until = Some(incident.opened_at);
    }

    incident.reason = Some("server_5xx".to_owned());
    let mut failure = IncidentFailure::new("docs", incident.since, Step::Ping, Reason::Server5xx);
    failure.excerpt.push_str("no slots");

    let html = render(&incident, &[failure]);
    assert!(html.contains("no slots"));
    assert!(html.contains("<h2>Recovered at") && html.contains("Recovering"));
    assert!(!html.contains("badge down") && !html.contains("Read the log."));
}
