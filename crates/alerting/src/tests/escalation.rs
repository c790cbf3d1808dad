//! Runs the guide's example of several escalation steps in virtual time.

use api_types::incidents::IncidentSeverity;
use incident::Author;
use model::file::{Format, Source};
use notify::{Attempt, Outcome};
use resource::Spec;

use super::*;

/// Returns the guide's section with the example.
fn section() -> &'static str {
    let guide = include_str!("../../../../docs/guides/alerts.md");
    let mut sections = guide.split("\n## ");
    sections
        .find(|section| section.starts_with("Escalate in several steps"))
        .unwrap()
}

fn resources() -> ResourceSet {
    let (_, rest) = section().split_once("```yaml\n").unwrap();
    let (text, _) = rest.split_once("```").unwrap();
    let source = Source {
        name: "alerts.md",
        text,
        format: Format::Yaml,
    };
    let (_, definitions) = resource::parse_definitions(&[source], &|_| None).unwrap();
    let mut resources = ResourceSet::default();
    for definition in definitions {
        let Spec::Route(spec) = definition.spec else {
            panic!("{} is not a route", definition.name);
        };
        let route = Resource::new(definition.name.as_str(), spec, START);
        resources.routes.insert(definition.name, route.into());
    }
    for name in ["ops", "pager", "backup", "manager"] {
        let spec = json!({ "type": "pagerduty", "routing_key": format!("{name:0<32}") });
        let channel = Resource::new(name, from_value(spec).unwrap(), START);
        resources.channels.insert(name.into(), channel.into());
    }
    resources
}

/// Returns the minute and the channel of each message in an incident's first hour.
fn messages(severity: IncidentSeverity, acknowledged_at: Option<Ms>) -> Vec<String> {
    let resources = Arc::new(resources());
    let mut pager = Pager::new(Arc::clone(&resources), None);
    let mut tracker = Tracker::default();
    tracker.handle_resources(Arc::clone(&resources), START);
    let mut condition = warning("tcp_refused", "is down", "", START);
    condition.severity = severity;
    let subject = Subject::new(IncidentKind::Availability, "docs");
    let mut seen = Observation::new(subject, Signal::Failing(condition), START);
    seen.monitor = Some(MonitorInfo::default());
    tracker.engine.handle(seen.into(), START);
    let mut sent = Vec::new();
    for now in (START..START + 60 * MINUTE).step_by(1000) {
        if acknowledged_at == Some(now) {
            tracker
                .engine
                .acknowledge(1, None, Author::unrestricted("ann"), now)
                .unwrap();
        }
        if !tracker.engine.take_writes().is_empty() {
            let incident = tracker.engine.record(1).unwrap().render(|_| true);
            pager.handle_incidents([(1, Some(incident.into()))], Some(&resources), now);
        }
        pager.outbox.handle_timeout(now);
        for dispatch in pager.outbox.poll_dispatch(u64::MAX, now) {
            sent.push(format!(
                "{} {}",
                (now - START) / MINUTE,
                dispatch.channel.name
            ));
            let attempt = Attempt {
                outcome: Outcome::Delivered,
                state: dispatch.state.clone(),
            };
            pager.outbox.handle_attempt(&dispatch, attempt, 0.5, now);
        }
    }
    sent
}

#[test]
fn each_channel_is_alerted_once_at_the_documented_time() {
    let rows = section()
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.strip_suffix("` |"));
    let documented: Vec<String> = rows.map(|row| row.replace(" | `", " ")).collect();
    assert_eq!(documented.len(), 4);
    assert_eq!(messages(IncidentSeverity::Critical, None), documented);
}

#[test]
fn an_acknowledgement_cancels_the_remaining_steps() {
    let sent = messages(IncidentSeverity::Critical, Some(START + 10 * MINUTE));
    assert_eq!(sent, ["0 ops", "5 pager", "10 ops", "10 pager"]);
}

#[test]
fn a_warning_reaches_no_step() {
    assert!(messages(IncidentSeverity::Warning, None).is_empty());
}
