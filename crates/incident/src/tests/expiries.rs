//! An expiring certificate, which both the scan and the verdict report.

use crate::Author;
use api_types::incidents::{IncidentKind, IncidentSeverity};

use super::World;
use crate::{Condition, Details, Group, MonitorInfo, Observation, Signal, Subject};

const ONLY_CERTIFICATE: &str = "degraded checks in certificate";

/// Reports what expires soon for the monitor `a`, and restarts the engine.
fn scan(world: &mut World, expiring: Option<&str>) {
    let now = world.now();
    let signal = expiring.map_or(Signal::Clear, |noun| {
        Signal::Failing(Condition {
            severity: IncidentSeverity::Warning,
            since: now,
            delay: 0,
            keeps_severity: false,
            group: Group::Key(noun.to_owned()),
            plural: Some(format!("have a {noun} that expires")),
            details: Details {
                headline: format!("has a {noun} that expires"),
                reason: Some(format!("{noun}_expiry")),
                ..Details::default()
            },
        })
    });
    let mut seen = Observation::new(Subject::new(IncidentKind::Expiry, "a"), signal, now);
    seen.monitor = Some(MonitorInfo::default());
    world.engine.handle(seen.into(), now);
    world.commit();
    world.restart();
}

/// Returns a world in which the certificate has been failing its check for 59 minutes.
fn expiring() -> World {
    let mut world = World::default();
    world.set("a", ONLY_CERTIFICATE);
    world.wait(540);
    scan(&mut world, Some("certificate"));
    world.wait(3000);
    world.restart();
    world
}

#[test]
fn a_certificate_has_one_warning_until_it_is_renewed() {
    let world = &mut expiring();
    world.wait(10 * 86_400);
    assert_eq!(world.outline(), "warning");
    assert_eq!(world.incident(1).title, "a has a certificate that expires");
    scan(world, None);
    // The verdict can follow the scan.
    world.wait(300);
    world.set("a", "up");
    world.wait(3600);
    assert_eq!(world.outline(), "resolved");
}

#[test]
fn another_check_has_its_own_warning_and_recovery() {
    let world = &mut expiring();
    world.set("a", "degraded checks");
    world.wait(599);
    assert_eq!(world.outline(), "warning");
    world.wait(1);
    assert_eq!(world.outline(), "warning warning");
    world.set("a", ONLY_CERTIFICATE);
    world.wait(3600);
    assert_eq!(world.outline(), "warning resolved");
}

#[test]
fn an_outage_pages_and_leaves_only_the_certificates_warning() {
    let world = &mut expiring();
    world.set("a", "outage!");
    assert_eq!(world.outline(), "warning critical");
    world.wait(60);
    world.set("a", ONLY_CERTIFICATE);
    world.wait(3600);
    assert_eq!(world.outline(), "warning resolved");
}

#[test]
fn the_verdict_warns_on_time_if_no_incident_names_the_certificate() {
    for (monitor, noun) in [("a", "credential"), ("b", "certificate")] {
        let world = &mut World::default();
        scan(world, Some(noun));
        for state in [ONLY_CERTIFICATE, "degraded checks", ONLY_CERTIFICATE] {
            world.set(monitor, state);
            world.wait(200);
        }
        assert_eq!(world.outline(), "warning warning", "{monitor} {noun}");
    }
}

#[test]
fn an_acknowledged_certificate_does_not_silence_a_credential() {
    let world = &mut expiring();
    world
        .engine
        .acknowledge(1, None, Author::unrestricted("ann"), world.now())
        .unwrap();
    world.wait(3600);
    assert_eq!(world.outline(), "acknowledged");
    scan(world, Some("credential"));
    assert_eq!(world.outline(), "warning");
}

#[test]
fn an_acknowledged_credential_does_not_silence_a_certificate() {
    let world = &mut World::default();
    scan(world, Some("credential"));
    world.wait(60);
    world
        .engine
        .acknowledge(1, None, Author::unrestricted("ann"), world.now())
        .unwrap();
    world.commit();
    world.wait(3600);
    assert_eq!(world.outline(), "acknowledged");
    scan(world, Some("certificate"));
    assert_eq!(world.outline(), "warning");
}
