//! Which faults of channels are reported, and to whom.

use api_types::incidents::IncidentKind;
use resource::IncidentSeverity;
use serde_json::{Value, json};

use super::{CRITICAL, WARNING, World, unavailable};
use crate::{Outcome, channel_alarms};

fn alarms(world: &World) -> Vec<(String, IncidentSeverity)> {
    let alarms = channel_alarms(&world.outbox, world.now).into_iter();
    alarms.map(|it| (it.subject, it.severity)).collect()
}

fn errors() -> [Outcome; 3] {
    let error = || "no".to_owned();
    let (dead, disable) = (
        Outcome::DeadLetter { error: error() },
        Outcome::Disable { error: error() },
    );
    [unavailable(), dead, disable]
}

#[test]
fn an_undelivered_page_is_critical_whatever_the_error() {
    for error in errors() {
        let mut world = World::new(&["pagerduty", "slack"], &[]);
        world.replies.insert("pagerduty", error);
        let id = world.open(CRITICAL, &["docs"]);
        world.run(60);
        let page = ("channel pagerduty incident 1".to_owned(), CRITICAL);
        let channel = ("channel pagerduty".to_owned(), WARNING);
        assert_eq!(alarms(&world), [page, channel.clone()]);
        let title = channel_alarms(&world.outbox, world.now).remove(0).title;
        assert_eq!(title, "Channel pagerduty did not receive incident 1: down");

        world.acknowledge(id);
        world.run(60);
        assert_eq!(alarms(&world), [channel]);
    }
}

#[test]
fn a_page_that_some_recipients_have_is_only_a_warning() {
    let mut world = World::new(&["a", "pagerduty"], &[json!({ "channels": ["a"] })]);
    world.replies.insert("a", unavailable());
    world.open(CRITICAL, &["docs"]);
    world.run(60);
    assert_eq!(alarms(&world)[0].1, CRITICAL);
    for message in world.outbox.messages.values_mut() {
        message.state.mailed = Some(Default::default());
    }
    assert_eq!(alarms(&world), [("channel a".to_owned(), WARNING)]);
}

#[test]
fn a_channel_that_fails_for_two_minutes_is_a_warning_whatever_the_error() {
    for error in errors() {
        let mut world = World::new(&["a", "b"], &[]);
        world.replies.insert("a", error);
        world.open(WARNING, &["docs"]);
        world.run(150);
        assert_eq!(alarms(&world), [("channel a".to_owned(), WARNING)]);
    }
}

#[test]
fn a_short_failure_is_not_reported() {
    let mut world = World::new(&["pagerduty", "slack"], &[]);
    world.replies.insert("pagerduty", unavailable());
    world.open(CRITICAL, &["docs"]);
    for second in 0..300 {
        if second == 20 {
            world.replies.clear();
        }
        world.run(1);
        assert_eq!(alarms(&world), [], "after {second} s");
    }
}

#[test]
fn a_failing_chat_is_not_critical_while_a_pager_has_the_incident() {
    let mut world = World::new(&["pagerduty", "slack"], &[]);
    world.replies.insert("slack", unavailable());
    world.open(CRITICAL, &["docs"]);
    world.run(300);
    assert_eq!(alarms(&world), [("channel slack".to_owned(), WARNING)]);
}

/// Returns the channels that receive a `mesh` incident.
fn told(routes: &[Value], severity: IncidentSeverity, scope: Option<&str>) -> Vec<&'static str> {
    let channels = ["a-chat", "a-pager", "b-pager", "ops", "rollback"];
    let mut world = World::new(&channels, routes);
    let id = world.create(severity, &[]);
    world.change(id, |incident, _| {
        incident.kind = IncidentKind::Mesh.into();
        incident.scope = scope.map(str::to_owned);
    });
    world.run(60);
    let told = channels.into_iter().filter(|it| !world.log(it).is_empty());
    told.collect()
}

#[test]
fn alarms_reach_channels_whose_routes_do_not_match_and_wake_only_if_necessary() {
    let route = |team, severity, channel| json!({ "match": { "labels": { "team": team }, "min_severity": severity }, "channels": [channel] });
    let mut routes = vec![
        route("a", "warning", "a-chat"),
        route("a", "critical", "a-pager"),
        route("b", "critical", "b-pager"),
        json!({ "events": ["gate"], "channels": ["rollback"] }),
    ];
    let (chat, pager) = (Some("channel:a-chat"), Some("channel:a-pager"));
    assert_eq!(told(&routes, WARNING, None), [""; 0]);
    assert_eq!(told(&routes, WARNING, pager), ["a-chat"]);
    assert_eq!(told(&routes, WARNING, chat), ["a-pager", "b-pager"]);
    assert_eq!(told(&routes, CRITICAL, pager), ["a-chat", "b-pager"]);
    let all = ["a-chat", "a-pager", "b-pager"];
    assert_eq!(told(&routes, CRITICAL, None), all);

    routes.push(json!({ "match": { "kinds": ["mesh"] }, "channels": ["ops"] }));
    assert_eq!(told(&routes, WARNING, None), ["ops"]);
    assert_eq!(told(&routes, CRITICAL, pager), ["a-chat", "ops"]);
    let owner = Some("channel:ops");
    assert_eq!(told(&routes, CRITICAL, owner), all);
}
