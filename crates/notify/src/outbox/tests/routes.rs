//! Which channels receive an incident or event.

use api_types::deploys::Deploy;
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use super::*;
use crate::outbox::Subject;

#[test]
fn matches_by_monitor_label_kind_and_severity() {
    let table: [(Value, IncidentSeverity, &[&str], bool); 14] = [
        (json!({}), WARNING, &["docs"], true),
        (json!({ "monitors": ["docs"] }), WARNING, &["docs"], true),
        (json!({ "monitors": ["shop"] }), WARNING, &["docs"], false),
        (
            json!({ "labels": { "team": "docs" } }),
            WARNING,
            &["docs-1"],
            true,
        ),
        (
            json!({ "labels": { "team": "docs", "env": "prod" } }),
            WARNING,
            &["docs"],
            false,
        ),
        // One member must meet all conditions.
        (
            json!({ "monitors": ["shop"], "labels": { "team": "docs" } }),
            WARNING,
            &["docs", "shop"],
            false,
        ),
        (
            json!({ "kinds": ["availability", "slo"] }),
            WARNING,
            &["docs"],
            true,
        ),
        (json!({ "kinds": ["contract"] }), CRITICAL, &["docs"], false),
        (
            json!({ "min_severity": "critical" }),
            WARNING,
            &["docs"],
            false,
        ),
        (
            json!({ "min_severity": "critical" }),
            CRITICAL,
            &["docs"],
            true,
        ),
        (json!({}), WARNING, &[], true),
        (json!({ "min_severity": "critical" }), WARNING, &[], false),
        (json!({ "monitors": ["docs"] }), CRITICAL, &[], false),
        (
            json!({ "labels": { "team": "docs" } }),
            CRITICAL,
            &[],
            false,
        ),
    ];
    for (matcher, severity, monitors, is_sent) in table {
        let mut world = World::new(
            &["a", "b"],
            &[
                json!({ "match": matcher, "channels": ["a"] }),
                json!({ "match": { "monitors": ["docs"] }, "channels": [] }),
            ],
        );
        world.open(severity, monitors);
        world.run(120);
        assert_eq!(
            world.log("a").len(),
            usize::from(is_sent),
            "{matcher} {monitors:?}"
        );
        assert!(world.log("b").is_empty());
    }
}

#[test]
fn without_routes_every_channel_receives_the_incident_with_its_link() {
    let mut world = World::new(&["a", "slack"], &[]);
    world.open(CRITICAL, &["docs"]);
    assert_eq!(
        [world.log("a"), world.log("slack")],
        [["opened@0"], ["opened@0"]]
    );
    let link = world.requests[0].notification.link.as_deref();
    assert_eq!(link, Some("https://mesh.example/p/ui/incidents/1"));
}

#[test]
fn each_channel_is_notified_once_about_its_own_members() {
    let route = |team, channel| json!({ "match": { "labels": { "team": team } }, "channels": [channel, "all"] });
    let mut world = World::new(
        &["all", "d", "s"],
        &[
            route("docs", "d"),
            route("shop", "s"),
            json!({ "match": { "monitors": ["other"] }, "channels": [] }),
        ],
    );
    let id = world.open(CRITICAL, &["docs-1", "docs-2", "other", "shop"]);
    let monitors = |channel| world.accepted(channel)[0].incident().monitors.clone();
    assert_eq!(monitors("d"), ["docs-1", "docs-2"]);
    assert_eq!(monitors("s"), ["shop"]);
    assert_eq!(monitors("all"), ["docs-1", "docs-2", "shop"]);

    world.recover(id, 3);
    world.run(700);
    world.resolve(id);
    assert_eq!(world.log("s"), ["opened@0", "resolved@600"]);
    assert!(world.accepted("s")[1].incident().is_resolved());
    assert_eq!(world.log("all"), ["opened@0", "resolved@700"]);
    let title = |channel, at: usize| world.accepted(channel)[at].incident().title.clone();
    assert_eq!([title("s", 0), title("s", 1)], ["shop is down"; 2]);
    assert_eq!(
        title("d", 0),
        "docs-1 is down, and 1 more monitor is affected"
    );
}

#[test]
fn a_channel_does_not_receive_the_incident_about_itself() {
    let mut world = World::new(&["a", "b"], &[]);
    let id = world.create(WARNING, &[]);
    world.change(id, |incident, _| {
        incident.kind = api_types::incidents::IncidentKind::Mesh.into();
        incident.scope = Some("channel:a".to_owned());
    });
    world.run(60);
    assert!(world.log("a").is_empty());
    assert_eq!(world.log("b"), ["opened@30"]);
}

#[test]
fn a_channel_that_no_longer_matches_receives_a_resolution() {
    let pager = json!({ "match": { "min_severity": "critical" }, "channels": ["pagerduty"] });
    let mut world = World::new(&["a", "pagerduty"], &[pager, json!({ "channels": ["a"] })]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(100);
    world.set_severity(id, WARNING);
    world.run(10);
    world.set_severity(id, CRITICAL);
    assert_eq!(
        world.log("pagerduty"),
        ["opened@0", "resolved@100", "opened@110"]
    );
    assert_eq!(world.accepted("pagerduty")[1].incident().monitors, ["docs"]);
    assert_eq!(world.log("a"), ["opened@0", "updated@110"]);
}

#[test]
fn a_new_channel_receives_open_incidents_but_not_resolved_ones() {
    let mut world = World::new(&[], &[]);
    let (open, resolved) = (
        world.open(CRITICAL, &["docs"]),
        world.open(CRITICAL, &["shop"]),
    );
    world.resolve(resolved);
    world.run(5);
    world.restart();
    world.configure(resources(&["a"], &[]));
    world.note(resolved);
    assert_eq!(world.log("a"), ["opened@5"]);
    assert_eq!(world.requests[0].incident().id, open);
}

fn subjects() -> [Subject; 1] {
    [Subject {
        monitor: "docs".to_owned(),
        owner: Some("Docs team".to_owned()),
        ..Subject::default()
    }]
}

fn decide(world: &mut World, id: u64, deploy: Option<u64>, decision: Decision) {
    let mut gate = Box::new(Gate::new(id, "docs", Time::from_unix_ms(START)));
    (gate.deploy, gate.decision) = (deploy, decision.into());
    world
        .outbox
        .handle_event(&Event::Gate { gate }, &subjects(), world.now);
    world.run(1);
}

#[test]
fn deploys_and_gates_only_reach_routes_that_ask_for_them() {
    let routes = [
        json!({ "channels": ["a"] }),
        json!({ "channels": ["d", "alertmanager"], "events": ["deploy"] }),
        json!({ "channels": ["g"], "events": ["gate"], "match": { "min_severity": "critical" } }),
        json!({ "channels": ["a"], "events": ["gate"], "match": { "monitors": ["shop"] } }),
    ];
    let mut world = World::new(&["a", "alertmanager", "d", "g"], &routes);
    let deploy = Box::new(Deploy::new(
        1,
        vec!["docs".to_owned()],
        "1.5",
        Time::default(),
    ));
    world
        .outbox
        .handle_event(&Event::Deploy { deploy }, &subjects(), START);
    decide(&mut world, 7, Some(1), Decision::Promote);
    assert_eq!(world.log("d"), ["deploy.created@0"]);
    assert_eq!(world.log("g"), ["gate.promote@0"]);
    assert_eq!(world.requests.len(), 2);
    let gate = &world.accepted("g")[0].notification;
    assert_eq!(
        gate.link.as_deref(),
        Some("https://mesh.example/p/ui/gates/7")
    );
    assert_eq!(gate.owner.as_deref(), Some("Docs team"));
}

#[test]
fn a_rejected_decision_arrives_by_itself_and_before_a_later_one() {
    let mut world = World::new(&["g"], &[json!({ "channels": ["g"], "events": ["gate"] })]);
    world.services.script.push_back(Some(410));
    decide(&mut world, 1, Some(1), Decision::Rollback);
    decide(&mut world, 2, Some(2), Decision::Promote);
    world.run(600);
    assert_eq!(world.log("g"), ["gate.rollback@60", "gate.promote@60"]);
}

#[test]
fn a_rollback_is_sent_once_per_deploy_even_across_a_restart() {
    let mut world = World::new(&["g"], &[json!({ "channels": ["g"], "events": ["gate"] })]);
    decide(&mut world, 1, Some(1), Decision::Rollback);
    world.restart();
    decide(&mut world, 2, Some(1), Decision::Rollback);
    decide(&mut world, 3, Some(2), Decision::Rollback);
    decide(&mut world, 4, None, Decision::Rollback);
    decide(&mut world, 4, None, Decision::Rollback);
    assert_eq!(
        world.log("g"),
        ["gate.rollback@0", "gate.rollback@2", "gate.rollback@3"]
    );
}
