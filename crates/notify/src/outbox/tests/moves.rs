//! Edits, repairs and deletions of channels that hold alerts.

use super::*;

const OTHER: &str = "https://127.0.0.1:9/other";

/// Returns a world in which a channel has been sent one critical incident.
fn paged(channel: &str) -> (World, u64) {
    let mut world = World::new(&[channel], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(10);
    (world, id)
}

fn stores(world: &World, secret: &str) -> bool {
    let mut values = world.disk.values();
    values.any(|value| String::from_utf8_lossy(value).contains(secret))
}

#[test]
fn a_new_routing_key_is_paged_and_the_old_one_resolved() {
    for is_stopped in [false, true] {
        let (mut world, id) = paged("pagerduty");
        let edited = world.edited("pagerduty", "routing_key", json!("new"));
        if is_stopped {
            world.resources = edited;
            world.restart();
        } else {
            world.configure(edited);
        }
        world.run(0);
        assert_eq!(world.services.pages, ["k critical", "new critical"]);
        assert_eq!(world.services.open(), ["new"]);
        world.resolve(id);
        assert_eq!(world.services.open(), [""; 0]);
    }
}

#[test]
fn a_deleted_channel_is_resolved_after_a_restart_and_its_secret_is_dropped() {
    for status in [400, 404, 503] {
        let (mut world, _) = paged("pagerduty");
        world.services.broken.insert("k", status);
        world.configure(resources(&[], &[]));
        world.run(3600);
        world.restart();
        assert!(world.outbox.channel_health().is_empty());
        assert!(stores(&world, r#""routing_key":"k""#));
        world.services.broken.clear();
        world.run(180);
        assert_eq!(world.services.open(), [""; 0]);
        assert!(
            world
                .last_text("pagerduty")
                .contains("the channel was deleted")
        );
        assert!(!stores(&world, "routing_key"));
    }
}

#[test]
fn a_former_destination_is_given_up_after_a_day() {
    let (mut world, _) = paged("a");
    world
        .services
        .broken
        .insert("https://127.0.0.1:9/hook", 503);
    world.configure(world.edited("a", "url", json!(OTHER)));
    world.run(23 * 3600);
    assert!(stores(&world, "/hook") && !world.outbox.is_failing("a"));
    world.run(3700);
    assert!(!stores(&world, "/hook"));
}

#[test]
fn a_webhook_that_moves_is_told_why() {
    let (mut world, id) = paged("a");
    world.acknowledge(id);
    world.configure(world.edited("a", "url", json!(OTHER)));
    let types = |url| world.services.column(url, "/type");
    assert_eq!(
        types("/other"),
        ["incident.opened", "incident.acknowledged"]
    );
    assert_eq!(types("/hook")[2..], ["incident.resolved"]);
    assert_eq!(
        world.services.column("/hook", "/data/resolution"),
        ["channel_changed"]
    );
}

#[test]
fn a_repaired_channel_is_paged_and_the_wrong_address_is_left_alone() {
    let mut world = World::new(&["pagerduty"], &[]);
    world.services.broken.insert("k", 400);
    world.open(CRITICAL, &["docs"]);
    world.configure(world.edited("pagerduty", "routing_key", json!("new")));
    world.run(3600);
    assert_eq!(world.services.pages, ["new critical"]);
    assert_eq!(world.requests.len(), 2);
}

#[test]
fn a_resolution_that_was_waiting_goes_to_the_destination_that_has_the_alert() {
    let (mut world, id) = paged("pagerduty");
    world.services.broken.insert("k", 503);
    world.resolve(id);
    world.configure(world.edited("pagerduty", "routing_key", json!("new")));
    world.services.broken.clear();
    world.run(120);
    assert_eq!(world.services.pages, ["k critical"]);
    assert_eq!(world.services.open(), [""; 0]);
}

#[test]
fn a_trigger_that_is_in_flight_during_a_deletion_is_resolved_afterwards() {
    let mut world = World::new(&["pagerduty"], &[]);
    let id = world.create(CRITICAL, &["docs"]);
    world
        .outbox
        .handle_incident(id, world.incidents.get(&id).cloned(), START);
    let slow = world
        .outbox
        .poll_dispatch(world.outbox.mark(), START)
        .remove(0);
    world.configure(resources(&[], &[]));
    world.run(14);
    let mut post = |url: &str, body: &Value| world.services.post(url, body);
    let attempt = crate::attempt(
        &slow.channel.spec,
        &slow.notification,
        &slow.state,
        0,
        &mut post,
    );
    world.outbox.handle_attempt(&slow, attempt, 0.0, world.now);
    world.run(60);
    assert_eq!(world.services.open(), [""; 0]);
}

#[test]
fn a_new_credential_or_name_neither_closes_nor_repeats_an_alert() {
    let (mut world, id) = paged("a");
    world.configure(world.edited("a", "url", json!("https://u:p@127.0.0.1:9/hook")));
    world.configure(resources(&["renamed"], &[]));
    world.run(600);
    assert_eq!(world.requests.len(), 1);
    world.resolve(id);
    assert_eq!(world.log("renamed"), ["resolved@610"]);
}

#[test]
fn undoing_an_edit_does_not_let_a_late_resolution_close_the_alert() {
    let (mut world, _) = paged("a");
    let hook = "https://127.0.0.1:9/hook";
    world.services.broken.insert(hook, 503);
    world.configure(world.edited("a", "url", json!(OTHER)));
    world.configure(world.edited("a", "url", json!(hook)));
    world.services.broken.clear();
    world.run(600);
    let types = |url| world.services.column(url, "/type");
    assert_eq!(types("/hook"), ["incident.opened", "incident.updated"]);
    assert_eq!(types("/other"), ["incident.opened", "incident.resolved"]);
}
