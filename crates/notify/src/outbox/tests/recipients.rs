//! The default route, and the agreement between the outbox and the lists of recipients.

use resource::IncidentKind;
use serde_json::json;

use super::{CRITICAL, World, member};
use crate::team;

/// Returns the channels that an outage of `docs` reaches, and checks that its team is the same.
fn paged(mut world: World) -> Vec<String> {
    world.open(CRITICAL, &["docs"]);
    world.run(120);
    let channels = world.resources.channels.keys().cloned();
    let paged: Vec<String> = channels.filter(|it| !world.log(it).is_empty()).collect();
    let labels = member("docs", CRITICAL).labels;
    let kind = IncidentKind::Availability;
    let team = team(&world.resources, kind, "docs", &labels);
    assert_eq!(Vec::from_iter(team), paged);
    paged
}

#[test]
fn deploy_and_gate_routes_do_not_end_the_default_route() {
    let table: [(&[&str], &[&str], &[&str]); 5] = [
        (&["pager", "rollback"], &["rollback"], &["pager"]),
        (&["pager", "slack"], &["slack"], &["pager"]),
        (&["a", "pagerduty"], &["pagerduty"], &["a", "pagerduty"]),
        (&["rollback", "slack"], &["rollback", "slack"], &["slack"]),
        (&["rollback"], &["rollback"], &[]),
    ];
    for (channels, named, expected) in table {
        let route = json!({ "events": ["deploy", "gate"], "channels": named });
        assert_eq!(paged(World::new(channels, &[route])), expected);
    }
}

#[test]
fn a_team_has_the_channels_of_matching_routes_and_their_escalations() {
    let escalate = json!({ "after": "1m", "channels": ["b"] });
    let routes = [
        json!({ "match": { "labels": { "team": "docs" } }, "channels": ["a"], "escalate": escalate }),
        json!({ "match": { "monitors": ["docs"], "min_severity": "critical" }, "channels": ["c"] }),
        json!({ "match": { "monitors": ["shop"] }, "channels": ["d"] }),
        json!({ "match": { "kinds": ["slo"] }, "channels": ["e"] }),
    ];
    let world = World::new(&["a", "b", "c", "d", "e", "f"], &routes);
    assert_eq!(paged(world), ["a", "b", "c"]);
}
