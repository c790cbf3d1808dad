//! Critical failures that match no route, and routes without channels.

use super::*;

fn route(team: &str, channels: &[&str]) -> Value {
    json!({ "match": { "labels": { "team": team } }, "channels": channels })
}

/// Returns the channels that have received a message.
fn notified(world: &World) -> Vec<&str> {
    let channels = world.resources.channels.keys().map(String::as_str);
    Vec::from_iter(channels.filter(|channel| !world.log(channel).is_empty()))
}

#[test]
fn an_unmatched_outage_goes_to_chat_or_else_to_the_default_channels() {
    let table: [(&[&str], IncidentSeverity, &[&str]); 3] = [
        (&["pagerduty", "rollback", "slack"], CRITICAL, &["slack"]),
        (
            &["a", "pagerduty", "rollback"],
            CRITICAL,
            &["a", "pagerduty"],
        ),
        (&["pagerduty", "rollback", "slack"], WARNING, &[]),
    ];
    for (channels, severity, expected) in table {
        let gates = json!({ "events": ["gate"], "channels": ["rollback"] });
        let mut world = World::new(channels, &[route("shop", &channels[..1]), gates]);
        world.open(severity, &["docs"]);
        world.run(120);
        assert_eq!(notified(&world), expected);

        let labels = member("docs", CRITICAL).labels;
        let report = crate::report(&world.resources, &[], "docs", &labels, false);
        assert!(report.would_page && report.warning.is_empty());
    }
}

#[test]
fn each_member_is_decided_alone_and_the_alert_names_the_unmatched() {
    let routes = [route("shop", &["pagerduty"]), route("staging", &[])];
    let mut world = World::new(&["pagerduty", "slack"], &routes);
    let id = world.open(CRITICAL, &["docs", "shop", "staging"]);

    let [pager, chat] = ["pagerduty", "slack"].map(|channel| world.accepted(channel)[0].clone());
    assert_eq!(pager.incident().monitors, ["shop"]);
    assert!(pager.notification.context.unmatched.is_empty());
    assert_eq!(chat.incident().monitors, ["docs"]);
    let spec = &world.resources.channels["slack"].spec;
    let message = crate::message::Message::for_channel(spec, &chat.notification);
    let text = message.plain(usize::MAX);
    assert!(text.contains("no route matched docs"), "{text}");

    world.save();
    world.restart();
    world.run(100);
    world.resolve(id);
    assert_eq!(world.log("slack"), ["opened@0", "resolved@100"]);
}

#[test]
fn a_route_without_channels_does_not_end_the_default_route() {
    let mut world = World::new(&["pagerduty", "slack"], &[route("staging", &[])]);
    world.open(CRITICAL, &["staging"]);
    world.run(120);
    assert!(notified(&world).is_empty());

    world.open(WARNING, &["docs"]);
    world.run(120);
    assert!(notified(&world).contains(&"slack"));
    world.open(CRITICAL, &["shop"]);
    assert_eq!(notified(&world), ["pagerduty", "slack"]);
}

#[test]
fn an_incident_that_was_open_at_the_upgrade_has_no_fallback() {
    let mut world = World::new(&["a", "slack"], &[route("shop", &["a"])]);
    let id = world.create(CRITICAL, &["docs"]);
    let key = (Table::Incidents, format!("{id:020}"));
    world.disk.insert(key, br#"{"threads":{}}"#.to_vec());
    world.restart();
    world.run(120);
    assert!(notified(&world).is_empty());

    world.open(CRITICAL, &["crm"]);
    assert_eq!(notified(&world), ["slack"]);
}

#[test]
fn a_warning_that_was_open_at_the_upgrade_has_a_fallback_once_it_is_critical() {
    let mut world = World::new(&["a", "slack"], &[route("shop", &["a"])]);
    let id = world.create(WARNING, &["docs"]);
    let key = (Table::Incidents, format!("{id:020}"));
    world.disk.insert(key, br#"{"threads":{}}"#.to_vec());
    world.restart();
    world.run(120);
    assert!(notified(&world).is_empty());

    world.set_severity(id, CRITICAL);
    world.run(120);
    assert_eq!(notified(&world), ["slack"]);
}
