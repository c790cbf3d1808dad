//! The start and the end of warnings about widgets.

use serde_json::Value;

use super::*;

fn widget(state: &str) -> Value {
    json!({ "tool": "map", "uri": "ui://map", "state": state })
}

fn regional(state: &str) -> Value {
    json!({ "items": [widget("ok")], "regional": { "regions": ["ap"], "widget": widget(state) } })
}

impl World {
    fn report(&mut self, report: Value) -> &mut Self {
        self.docs.widgets = Some(WidgetCheck::Report(from_value(report).unwrap()));
        self
    }
}

#[test]
fn a_lasting_fault_in_one_region_warns_until_that_region_recovers() {
    let mut world = World::default();
    assert_eq!(world.report(regional("broken")).wait(4 * MINUTE), []);

    let open = world.wait(2 * MINUTE);
    assert_eq!(open[0].severity, IncidentSeverity::Warning);
    assert!(open[0].title.contains("only from ap"), "{}", open[0].title);

    assert_eq!(world.report(regional("suspected")).wait(HOUR).len(), 1);
    assert_eq!(
        world
            .report(json!({ "items": [widget("ok")], "unchecked_regions": ["ap"] }))
            .wait(HOUR)
            .len(),
        1
    );
    assert_eq!(
        world
            .report(json!({ "items": [widget("ok")] }))
            .wait(15 * MINUTE),
        []
    );
    assert!(!world.is_first_closed());

    world.report(regional("broken"));
    world.tracker = Tracker::default();
    world.assert_ignored_by(WarningKind::Widgets);
}

#[test]
fn a_fault_of_most_agents_neither_waits_nor_outlasts_their_recovery() {
    let mut world = World::default();
    world.report(regional("broken")).wait(MINUTE);

    assert_eq!(
        world
            .report(json!({ "items": [widget("broken")] }))
            .wait(MINUTE)
            .len(),
        1
    );
    assert_eq!(world.report(regional("suspected")).wait(15 * MINUTE), []);
}

#[test]
fn a_previous_uri_recovers_only_if_it_is_read_again() {
    let previous =
        |state| json!({ "tool": "map", "uri": "ui://old", "state": state, "is_previous": true });
    for (later, is_expired) in [(previous("ok"), false), (widget("ok"), true)] {
        let mut world = World::default();
        let open = world
            .report(json!({ "items": [previous("broken")] }))
            .wait(MINUTE);
        assert!(open[0].summary.contains("ui://old"));

        assert_eq!(
            world.report(json!({ "items": [later] })).wait(15 * MINUTE),
            []
        );
        assert_eq!(world.is_first_closed(), is_expired);
    }
}
