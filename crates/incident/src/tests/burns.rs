//! Incidents about an SLO's error budget.

use api_types::incidents::IncidentKind;
use api_types::incidents::IncidentSeverity::{Critical, Warning};

use super::*;
use crate::{Condition, Details, Group, Observation, Signal};

fn burn(world: &mut World, monitor: &str, severity: IncidentSeverity) {
    let condition = Condition {
        severity,
        since: world.now(),
        delay: 0,
        keeps_severity: false,
        group: Group::Lasting("shop".to_owned()),
        details: Details::default(),
        plural: None,
    };
    let subject = Subject::new(IncidentKind::Slo, monitor);
    let mut seen = Observation::new(subject, Signal::Failing(condition), world.now());
    seen.monitor = Some(MonitorInfo::default());
    world.engine.handle(seen.into(), world.now());
    world.commit();
    world.wait(3600);
    world.restart();
}

#[test]
fn a_rise_or_a_further_monitor_pages_and_keeps_the_start() {
    let mut world = World::default();
    for (monitor, severity, pages) in [
        ("a", Warning, 0),
        ("a", Critical, 1),
        ("a", Critical, 1),
        ("a", Warning, 1),
        ("a", Critical, 2),
        ("b", Critical, 3),
    ] {
        burn(&mut world, monitor, severity);
        assert_eq!(world.outline(), severity.to_string());
        assert_eq!(world.pages, pages);
        assert_eq!(world.incident(1).since, Time::from_unix_ms(START));
    }
}
