//! What a person's response covers.

use incident::Author;

use super::*;

#[test]
fn an_acknowledgement_covers_the_monitors_that_join_an_agents_warning_without_a_message() {
    let mut world = World::new(TWO, 5, 0, |monitor, agent, second| {
        let is_hit = agent == 0 && second >= if monitor == 4 { 600 } else { 0 };
        Network {
            round_trip_ms: 40 + 300 * u32::from(is_hit),
            ..Network::with(&[(A, None)])
        }
    });
    let first = world.run_until(500).incidents[&1].clone();
    let author = Author {
        seen_revision: Some(first.revision),
        ..Author::unrestricted("ops")
    };

    let now = world.run_until(1200).fleet.now;
    let result = world.tracker.engine.acknowledge(1, None, author, now);

    let last = &world.run_until(1300).incidents[&1];
    assert_eq!(
        (result, first.members.len(), last.members.len()),
        (Ok(()), 4, 5)
    );
    assert_eq!(last.raised_at, first.raised_at);
}
