//! Slow, lossy and blocked paths.

use super::*;

const SLOW: &str = "degraded latency in region:eu";

#[test]
fn a_path_finding_warns_at_once_and_names_its_place() {
    for (finding, title) in [
        ("latency in region:eu", "a and b are slow from eu"),
        (
            "latency in provider:x or region:eu",
            "a and b are slow from eu",
        ),
        ("loss in region:eu", "a and b are losing packets from eu"),
    ] {
        let world = World::run(&format!(
            "a degraded {finding}; b degraded {finding}; = warning"
        ));
        assert_eq!(world.incident(1).title, title);
    }
    World::run(&format!(
        "a {SLOW}; b degraded loss in region:us; = warning warning"
    ));
    World::run("a degraded latency; 599; =");
}

#[test]
fn a_path_warning_does_not_hide_another_finding() {
    for (later, title) in [
        ("degraded server_5xx", "b fails some requests"),
        ("regional region:eu", "b is failing from eu"),
    ] {
        let world = World::run(&format!(
            "a {SLOW}; b {SLOW}; ack; 20; b {later}; = warning; \
             ack; b {SLOW}; 20; b {later}; 20; b {SLOW}; = acknowledged; \
             3600; b {later}; = warning"
        ));
        assert!(world.incident(1).title.starts_with(title), "{later}");
    }
}

#[test]
fn a_new_baseline_is_recorded_in_the_resolution() {
    let mut world = World::run(&format!("a {SLOW}; 9000; a up new_baseline"));
    world.close("a", assessment::Closure::NewBaseline);
    world.wait(60);
    let incident = world.incident(1);
    assert!(incident.is_resolved());
    assert_eq!(incident.members[0].reason.as_deref(), Some("new_baseline"));
    assert!(api_types::is_closed_without_recovery(&incident));
}

#[test]
fn blocked_agents_warn_at_once_and_keep_a_critical_severity() {
    for script in [
        "a unknown agents_blocked; = warning",
        "a regional region:eu; ack; 600; a unknown agents_blocked; = warning",
        "a outage!; 60; a unknown agents_blocked; 9999; = critical; pages 1",
    ] {
        let incident = World::run(script).incident(1);
        assert!(incident.title.ends_with("Parallax cannot see the server"));
        assert_eq!(incident.evidence.unwrap().verdict, Verdict::Unknown);
    }
}
