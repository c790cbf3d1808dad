//! Regions that see different releases.

use api_types::rollout::Rollout;

use super::*;
use crate::{Behind, ToolChange, ToolList};

const THREE: &[&str] = &["eu-a", "us-b", "ap-c"];

/// Each agent gets version 2.0.0 from its second in `starts` on.
fn rollout(starts: [i64; 3]) -> World {
    World::new(THREE, 1, 0, move |_, agent, second| Network {
        version: Some(if second < starts[agent] {
            "1.0.0"
        } else {
            "2.0.0"
        }),
        ..Network::with(&[(A, None)])
    })
}

#[test]
fn a_region_that_a_rollout_missed_is_named() {
    // The second region catches up while the warning waits.
    for second_start in [0, 1200] {
        let mut world = rollout([0, second_start, 2400]);
        let World { messages, log, .. } = world.run_until(2600);

        assert_eq!(messages.len(), 2, "{log}");
        let (headline, text) = &messages[0];
        assert_eq!(headline, "WARNING: m0 still runs 1.0.0 in ap");
        assert!(text.contains("eu and us have run 2.0.0 since"), "{text}");
        assert!(!text.contains("roll it back"), "{text}");
        assert!(messages[1].0.starts_with("RESOLVED"), "{log}");
    }
}

#[test]
fn a_rollout_that_finishes_in_time_causes_no_message() {
    for end in [840, 1200] {
        let mut world = rollout([0, 400, end]);
        assert!(world.run_until(3000).messages.is_empty(), "{}", world.log);
    }
}

#[test]
fn versions_that_alternate_within_a_region_are_mixed_replicas() {
    let mut world = World::new(THREE, 1, 0, |_, agent, second| Network {
        version: Some(if second < 0 || roll((agent, second)) < 30 {
            "1.0.0"
        } else {
            "2.0.0"
        }),
        ..Network::with(&[(A, None)])
    });
    let World { messages, log, .. } = world.run_until(4000);

    assert_eq!(messages.len(), 1, "{log}");
    assert!(messages[0].0.contains("stuck between versions"), "{log}");
}

fn changed_in(regions: &[&str]) -> Option<ToolList> {
    let regions = Vec::from_iter(regions.iter().map(ToString::to_string));
    let change = ToolChange::new("new".into(), None).only_in(regions);
    Some(ToolList::Changed(change))
}

#[test]
fn a_change_names_the_only_regions_that_see_it() {
    let mut world = rollout([9999; 3]);
    world.run_until(0).fleet.tool_list = changed_in(&[]);
    world.run_until(60).fleet.tool_list = changed_in(&["ap"]);
    world.run_until(400).fleet.tool_list = changed_in(&["ap", "eu"]);
    world.run_until(480).fleet.tool_list = changed_in(&[]);
    let World { messages, .. } = world.run_until(1200);

    let title = "m0 has a change to its tool list";
    assert_eq!(
        Vec::from_iter(messages.iter().map(|(headline, _)| headline.clone())),
        [
            format!("WARNING: {title} in ap"),
            format!("WARNING (update): {title}")
        ]
    );
    assert!(!messages[0].1.contains("Failing from"), "{}", messages[0].1);
}

#[test]
fn a_region_that_keeps_an_earlier_list_warns_once_after_the_approval() {
    for (starts, version, headline) in [
        ([9999; 3], None, "still serves an earlier tool list in ap"),
        ([0, 0, 9999], Some("2.0.0"), "still runs 1.0.0 in ap"),
    ] {
        let mut world = rollout(starts);
        let since = world.run_until(0).fleet.now;
        world.fleet.tool_list = changed_in(&["eu", "us"]);

        let mut rollout = Rollout::default();
        rollout.behind = vec!["ap".into()];
        rollout.ahead = vec!["eu".into(), "us".into()];
        rollout.version = version.map(Into::into);
        let approval = Some(("ada".into(), world.run_until(400).fleet.now));
        world.fleet.tool_list = Some(ToolList::Behind(Behind {
            rollout: Some(rollout),
            since,
            approval,
        }));

        assert_eq!(world.run_until(1400).messages.len(), 2, "{}", world.log);
        assert!(
            world.messages[1].1.contains("Approved by ada"),
            "{}",
            world.log
        );
        assert_eq!(world.run_until(3000).messages.len(), 3, "{}", world.log);
        let (warning, text) = &world.messages[2];
        assert_eq!(*warning, format!("WARNING: m0 {headline}"));
        assert!(
            text.contains("Next step: Finish the rollout in ap"),
            "{text}"
        );
    }
}
