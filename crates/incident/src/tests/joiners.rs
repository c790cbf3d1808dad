//! Members that join an incident after its alert.

use std::collections::BTreeSet;

use super::*;

/// `b` joins the incident of `a` after the only message about it.
const UNTOLD: &str = "a@h outage!; tell; 20; b@h outage!; 20; pages 1";

#[test]
fn a_response_covers_only_the_members_that_its_author_was_told_of() {
    for response in ["ack", "resolve", "snooze 3600"] {
        World::run(&format!("{UNTOLD}; {response}; 0; = critical; pages 2"));
        World::run(&format!("{UNTOLD}; tell; {response}; 290; pages 1"));

        // The second alert names both members.
        World::run(&format!(
            "{UNTOLD}; {response}; 0; {response}; 290; pages 2"
        ));
    }
}

#[test]
fn an_untold_member_alerts_only_while_it_fails_as_severely_as_the_incident() {
    for script in [
        "b@h up; ack; 10; pages 1; b@h outage!; 0; pages 2",
        "b@h maintenance; ack; 3600; pages 1",
        "tell; c@h regional eu+; ack; 3600; = acknowledged; pages 1",
        "tell; c@h regional eu+; tell; c@h outage!; ack; 0; pages 2",
        // The person has been told of the outage, whatever its error becomes.
        "tell; ack; b@h outage! tcp_timeout; 3600; pages 1",
    ] {
        World::run(&format!("{UNTOLD}; {script}"));
    }
}

#[test]
fn a_member_that_came_as_an_update_pages_once_if_it_outlasts_those_that_paged() {
    for script in [
        "3600; pages 1",
        "a@h up; 119; pages 1; 1; pages 2; 3600; pages 2",
        "a@h unknown paused; 120; pages 2",
        "a@h up; 100; b@h up; 3600; pages 1",
        "a@h up; 20; a@h outage!; 200; pages 1; a@h up; 120; pages 2",
        "tell; ack; a@h up; 3600; pages 1",
    ] {
        World::run(&format!("{UNTOLD}; {script}"));
    }

    let incident = World::run(&format!("{UNTOLD}; a@h up; 120")).incident(1);
    assert_eq!(incident.title, "b is down");
    assert_eq!(incident.since, Time::from_unix_ms(START + 20_000));
}

#[test]
fn members_that_fail_before_the_alert_is_stored_are_a_part_of_it() {
    let mut world = World::default();
    for monitor in ["a@h", "b@h"] {
        let [seen, _] = world.change(monitor, "outage!").observations();
        world.engine.handle(seen.into(), world.now());
    }
    world.commit();

    world.set("a@h", "up");
    world.wait(3600);

    assert_eq!(world.pages, 1);
}

#[test]
fn a_restricted_user_does_not_silence_an_untold_member_of_a_storm() {
    let mut world = storms::after_outages(11, "70; tell; first outage!; tell; late outage!");
    let monitors = BTreeSet::from(["m10", "first", "late"].map(str::to_owned));
    let author = Author {
        name: "team",
        monitors: Some(&monitors),
        seen_revision: world.seen_revision,
    };

    world
        .engine
        .acknowledge(11, None, author, world.now())
        .unwrap();
    world.wait(60);

    assert_eq!(world.pages, 13);
    assert_eq!(world.incident(11).acknowledged_by, None);
}

#[test]
fn a_restricted_user_whose_only_member_is_untold_responds_to_that_member() {
    let mut world = World::run(UNTOLD);
    let monitors = BTreeSet::from(["b".to_owned()]);
    let author = Author {
        name: "team",
        monitors: Some(&monitors),
        seen_revision: world.seen_revision,
    };

    let result = world.engine.resolve(1, None, author, None, world.now());
    world.commit();

    assert_eq!(result, Ok(()));
    assert!(
        world
            .rows
            .record(1)
            .render(|name| name == "b")
            .is_resolved()
    );
}

#[test]
fn a_joiner_keeps_its_claim_when_another_member_changes_teams() {
    let routes = "route a pager; route b pager; route c pager";
    let moved = "c@h outage!; route c other; pages 2";
    World::run(&format!(
        "{routes}; {UNTOLD}; {moved}; a@h up; 120; pages 3"
    ));
}
