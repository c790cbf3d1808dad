//! What PagerDuty receives while no route sends incidents.

use super::*;

const ALONE: &[&str] = &["pagerduty"];
const WITH_CHAT: &[&str] = &["pagerduty", "slack"];

/// Returns the `event_action` of each request to PagerDuty, or `change` for a change event.
fn actions(world: &World) -> Vec<&str> {
    let bodies = world.services.received.iter().map(|(_, body)| body);
    let own = bodies.filter(|body| body["routing_key"].is_string());
    own.map(|body| body["event_action"].as_str().unwrap_or("change"))
        .collect()
}

fn warn(world: &mut World) -> u64 {
    let id = world.open(WARNING, &["docs"]);
    world.run(120);
    id
}

#[test]
fn a_warning_goes_only_to_the_other_channels() {
    for other in ["slack", "alertmanager", "webhook"] {
        let channels = ["pagerduty", other];
        let mut world = World::new(&channels, &[]);
        let id = warn(&mut world);
        world.resolve(id);
        assert_eq!(world.log(other)[0], "opened@30");
        assert_eq!(actions(&world), [""; 0]);

        let labels = BTreeMap::new();
        let report = crate::report(&world.resources, &[], "docs", &labels, false);
        assert_eq!((report.outage.len(), report.warning.len()), (2, 1));
    }
}

#[test]
fn a_warning_that_no_other_channel_gets_is_a_change_event() {
    let deploys = json!({ "events": ["deploy"], "channels": ["slack"] });
    for mut world in [World::new(ALONE, &[]), World::new(WITH_CHAT, &[deploys])] {
        world.services.script.push_back(Some(503));
        let id = world.open(WARNING, &["docs"]);
        world.run(30);
        world.save();
        world.restart();
        world.run(120);
        world.raise(id);
        world.resolve(id);
        world.run(120);

        assert_eq!(actions(&world), ["change"; 3]);
        let summaries = world.services.column("/change/enqueue", "/payload/summary");
        assert!(summaries[0].starts_with("WARNING"), "{summaries:?}");
        assert!(summaries[2].starts_with("RESOLVED"), "{summaries:?}");
    }
}

#[test]
fn each_rise_to_critical_triggers_and_each_fall_resolves() {
    for channels in [ALONE, WITH_CHAT] {
        let mut world = World::new(channels, &[]);
        let id = warn(&mut world);
        for _ in 0..2 {
            world.set_severity(id, CRITICAL);
            assert_eq!(world.services.open(), ["k"]);
            world.set_severity(id, WARNING);
            world.run(900);
            assert_eq!(world.services.open(), [""; 0]);
        }
        world.resolve(id);

        let mut alerts = actions(&world);
        alerts.retain(|action| *action != "change");
        assert_eq!(alerts, ["trigger", "resolve", "trigger", "resolve"]);
        assert_eq!(world.services.pages, ["k critical"; 2]);
    }
}

#[test]
fn a_warning_that_is_already_open_ends_with_its_incident_and_does_not_trigger_again() {
    for channels in [ALONE, WITH_CHAT] {
        // This route stores the same threads as the default route of release 0.10.0.
        let mut world = World::new(channels, &[json!({ "channels": channels })]);
        let id = warn(&mut world);
        world.save();
        world.resources = resources(channels, &[]);
        world.restart();
        world.run(600);
        assert_eq!(actions(&world), ["trigger"]);

        world.raise(id);
        world.acknowledge(id);
        world.run(600);
        world.resolve(id);
        let expected = ["trigger", "change", "acknowledge", "resolve"];
        assert_eq!(actions(&world), expected);
        assert_eq!(world.services.open(), [""; 0]);
    }
}

#[test]
fn a_route_makes_warnings_trigger() {
    for channels in [ALONE, WITH_CHAT] {
        let mut world = World::new(channels, &[]);
        let id = warn(&mut world);
        world.configure(resources(channels, &[json!({ "channels": channels })]));
        assert_eq!(world.services.pages, ["k warning"]);

        world.resolve(id);
        assert_eq!(world.services.open(), [""; 0]);
    }
}
