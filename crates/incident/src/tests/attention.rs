//! When a worse or new failure asks for attention. [`World::run`] defines the scripts' syntax.

use api_types::Time;
use api_types::incidents::IncidentDeploy;
use model::verdict::Verdict;

use super::{START, World};

#[test]
fn tool_outage_that_widens_pages_again_only_once() {
    World::run("a outage tool x; 9; a outage; pages 2; 9; a outage tool x; 9; a outage; pages 2");
}

#[test]
fn snooze_of_a_tool_outage_does_not_cover_a_full_outage() {
    World::run("a outage; 9; a outage tool x; snooze 86400; 600; a outage; = critical; pages 2");
}

#[test]
fn full_outage_that_returns_pages_after_ten_minutes_if_only_a_tool_was_acknowledged() {
    World::run(
        "a outage; 9; a outage tool x; ack; 60; a outage; 599; pages 1; 1; = critical; pages 2",
    );
}

#[test]
fn failure_of_another_tool_ends_an_acknowledgement_and_pages_once() {
    World::run(
        "a outage tool x; ack; 9; a outage tool y; = critical; 200; a outage tool x; pages 2",
    );
}

#[test]
fn warning_with_another_region_or_verdict_ends_an_acknowledgement() {
    World::run("a regional r; ack; a regional s; = warning; ack; a degraded; = warning");
}

#[test]
fn another_reason_or_a_gap_in_evidence_does_not_page_again() {
    World::run("a outage; 9; a outage timeout; 9; a unknown no_evidence; 9; a outage; pages 1");
}

#[test]
fn outage_that_is_briefly_partial_pages_once() {
    World::run("a outage; a partial; 20; a outage; 9999; a up; 60; = resolved; pages 1");
}

#[test]
fn acknowledgement_covers_a_relapse_within_two_minutes() {
    World::run("a outage; ack; a up; 40; a outage; a up; 119; a outage; = acknowledged; pages 1");
}

#[test]
fn relapse_after_two_minutes_ends_an_acknowledgement() {
    World::run("a outage; ack; a up; 40; a outage; a up; 120; a outage; = critical; pages 2");
}

#[test]
fn auth_challenge_during_a_recovery_does_not_extend_an_acknowledgement() {
    World::run(
        "a outage; a up; 40; a outage; ack; a up; 400; a auth_walled; a up; 9; a outage; pages 2",
    );
}

#[test]
fn gap_in_evidence_does_not_delay_the_end_of_flapping() {
    World::run("a outage; a up; 40; a outage; a up; 400; a unknown no_evidence; 200; = resolved");
}

#[test]
fn outage_pages_again_when_it_is_confirmed_after_maintenance() {
    World::run("a outage; a maintenance; 600; a unknown no_evidence; pages 1; a outage; pages 2");
}

/// The pager may have been acknowledged in its own service.
#[test]
fn monitors_share_a_page_only_within_two_minutes_of_it() {
    World::run("a@h outage; 119; b@h outage; pages 1; 119; c@h outage; pages 2");
}

#[test]
fn monitor_that_joins_after_two_minutes_pages_in_the_same_incident() {
    World::run("a@h outage; 120; b@h outage; = critical; pages 2");
}

#[test]
fn full_outage_that_joins_a_tool_outage_pages_at_once() {
    World::run("a@h outage tool x; b@h outage; pages 2");
}

#[test]
fn member_that_worsens_to_an_outage_ends_an_acknowledgement() {
    World::run("a@h outage; b@h partial; ack; b@h outage; = critical; pages 2");
}

#[test]
fn partial_failure_that_joins_an_outage_does_not_page() {
    World::run("a@h outage; 200; b@h partial; pages 1");
}

#[test]
fn outage_after_a_resolution_pages_at_once_with_its_own_start() {
    let world = World::run("a outage!; a up; 137; a outage; = resolved critical; pages 2");
    assert_eq!(world.incident(2).since, Time::from_unix_ms(START + 137_000));
    let worse = World::run("a regional r; 3600; a outage").incident(1);
    assert_eq!(worse.since, Time::from_unix_ms(START + 3_600_000));
}

#[test]
fn flapping_for_an_hour_pages_at_most_twice_and_keeps_an_alert_open() {
    for between in ["up", "degraded flapping"] {
        for (down, up) in [(100, 80), (20, 40), (30, 340), (500, 10), (300, 119)] {
            for response in ["0", if up < 120 { "ack" } else { "0" }] {
                let cycle = format!("a outage; {response}; {down}; a {between}; {up}");
                let cycles = vec![cycle; 3600 / (down + up)].join("; ");
                let mut world = World::run(&format!("{cycles}; a outage; 1"));
                assert!(world.pages <= 2, "{} pages: {cycles}", world.pages);
                let last = world.incidents().pop().unwrap();
                assert!(!last.is_resolved() && last.severity.to_string() == "critical");
                world.set("a", "up");
                world.wait(600);
                assert!(world.incidents().iter().all(|it| it.is_resolved()));
            }
        }
    }
}

#[test]
fn a_relapse_pages_after_two_minutes_and_each_further_one_takes_twice_as_long() {
    let mut script = "a outage; a up; 40; a outage; pages 1".to_owned();
    for (pages, seconds) in (1..).zip([120, 240, 480, 600, 600]) {
        script += &format!(
            "; a up; 120; a outage; {}; pages {pages}; 1; pages {}",
            seconds - 1,
            pages + 1
        );
    }
    World::run(&script);
}

#[test]
fn a_relapse_that_a_user_has_seen_or_expects_does_not_page_early() {
    for steps in [
        "a outage; 60; ack; 539",
        "a outage; 60; snooze 86400; 539",
        "snooze 86400; a outage; 599",
    ] {
        World::run(&format!(
            "a outage; a up; 40; a outage; a up; 200; {steps}; pages 1; 1; pages 2"
        ));
    }
}

#[test]
fn a_later_episode_that_widens_pages_again() {
    World::run(
        "a outage; a up; 40; a outage; a up; 200; a outage tool x; 9; pages 1; a outage; pages 2",
    );
}

#[test]
fn flapping_ends_after_ten_minutes_in_either_state() {
    let flapping = "a outage; a up; 80; a outage; ack; 100; a up";
    World::run(&format!(
        "{flapping}; 599; = resolved acknowledged; 1; = resolved resolved"
    ));
    World::run(&format!(
        "{flapping}; 100; a outage; 599; pages 2; 1; = resolved critical; pages 3"
    ));
}

#[test]
fn failure_during_a_recovery_has_its_own_evidence_and_deploy() {
    let mut world = World::run("a regional r; 600; a up; 47; a degraded");
    let deploy = IncidentDeploy {
        at: Time::from_unix_ms(world.now() - 5000),
        ..crate::example().deploy.unwrap()
    };
    world.engine.handle_deploy(1, &deploy, world.now());
    world.commit();
    let incident = world.incident(1);
    assert_eq!(incident.evidence.unwrap().verdict, Verdict::Degraded);
    assert_eq!(incident.raised_at, Time::from_unix_ms(world.now()));
    assert!(incident.change.ends_with("5 s before the first failure"));
    world.set("a", "up");
    world.wait(600);
    let resolved = world.incident(1);
    assert_eq!(resolved.evidence.unwrap().verdict, Verdict::Regional);
}

#[test]
fn a_past_outage_is_resolved_at_once_and_leaves_other_incidents_alone() {
    let mut world = World::run("a regional region:eu; = warning");
    let (mut change, now) = (world.change("a", "up past_outage"), world.now());
    change.since = now - 600_000;
    world.engine.record_past_outage(change, now - 480_000, now);
    world.commit();
    world.restart();
    assert_eq!(world.outline(), "warning resolved");
    let past = world.incident(2);
    assert_eq!(past.title, "a was down while the agents could not report");
    let until = past.members[0].until.unwrap();
    assert_eq!(until.0.as_second() - past.since.0.as_second(), 120);
    world.set("a", "outage!");
    assert_eq!(world.outline(), "critical resolved");
}

#[test]
fn deploy_that_is_reported_late_ends_an_acknowledgement() {
    let mut world = World::run("a outage; ack; a up; 40; a outage; 20; = acknowledged");
    let deploy = IncidentDeploy {
        at: Time::from_unix_ms(world.now() - 30_000),
        ..crate::example().deploy.unwrap()
    };
    world.engine.handle_deploy(1, &deploy, world.now());
    world.wait(1);
    assert_eq!(world.outline(), "critical");
}
