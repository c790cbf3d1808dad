//! Tests of calls that take as long as clients wait, or nearly so.

use super::*;

/// Returns two healthy agents at [`START`], the second of which probes `offset` after the first.
fn pair(sites: usize, offset: Ms, has_canaries: bool, is_repeatable: bool) -> World {
    let mut world = fleet(2, sites);
    world.events[1].0 = offset;
    world.canaries *= usize::from(has_canaries);
    world.evaluator.policy.calls[0].is_repeatable = is_repeatable;
    world.name = format!(
        "{}, {offset} ms apart, canaries {has_canaries}, repeats {is_repeatable}",
        world.name
    );
    world.run(START);
    world
}

fn pairs(sites: usize) -> impl Iterator<Item = World> {
    [0, 3, 20, 30, 45, 59].into_iter().flat_map(move |offset| {
        [(true, true), (false, true), (true, false), (false, false)]
            .map(|(canaries, repeats)| pair(sites, offset * SECOND, canaries, repeats))
    })
}

#[test]
fn hung_tool_pages_within_130_seconds_with_two_agents() {
    let mut wrong = Vec::new();
    for mut world in pairs(1).chain(pairs(2)) {
        world.suffer(Trouble::ToolHangs, 20 * MINUTE);

        let (paged, verdict) = (world.time_to_page(), world.evaluator.standing().verdict);
        if paged > 130 * SECOND || world.pages() != 1 || verdict != Verdict::Outage {
            wrong.push(format!(
                "{}: {paged} ms, {:?}",
                world.name,
                world.verdicts()
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn hung_tool_has_one_open_confirmation_and_pages_in_every_fleet() {
    for (_, mut world) in fleets() {
        world.suffer(Trouble::ToolHangs, 10 * MINUTE);

        let calls = &world.serial.confirming_calls;
        let overlaps = calls.windows(2).any(|pair| pair[1].0 < pair[0].1);
        assert!(!overlaps, "{}: {calls:?}", world.name);
        assert_eq!(world.outages(), [TOOL_OUTAGE], "{}", world.name);
        assert!(world.time_to_page() <= 4 * MINUTE, "{}", world.name);
    }
}

#[test]
fn tool_that_answers_before_clients_give_up_never_pages() {
    for seconds in [13, 45, 59] {
        for mut world in pairs(2).chain(fleets().map(|(_, world)| world)) {
            world.suffer(Trouble::ToolTakes(seconds * SECOND), 20 * MINUTE);
            assert_eq!(world.pages(), 0, "{seconds} s, {}", world.name);
            assert_eq!(world.serial.confirming_calls, [], "{}", world.name);
        }
    }
}

#[test]
fn tool_that_hangs_for_each_agent_once_and_then_answers_does_not_page() {
    for offset in [0, 3, 30, 59] {
        let mut world = pair(2, offset * SECOND, true, true);
        world.suffer(Trouble::ToolHangs, MINUTE);
        world.suffer(Trouble::ToolTakes(100), 10 * MINUTE);
        assert_eq!(world.pages(), 0, "{}", world.name);
    }
}

#[test]
fn tool_that_hangs_for_one_agent_does_not_page() {
    for mut world in pairs(1).chain(pairs(2)) {
        world.plan = Box::new(|index, _| match index {
            0 => Behavior::Struggles(Trouble::ToolHangs),
            _ => Behavior::Healthy,
        });
        world.run(START + 20 * MINUTE);
        assert_eq!(world.pages(), 0, "{}", world.name);
    }
}

#[test]
fn frozen_server_pages_as_soon_beside_a_slow_tool() {
    for (_, mut world) in fleets() {
        world.suffer(Trouble::ToolTakes(45 * SECOND), 10 * MINUTE);
        world.suffer(Trouble::Frozen, 2 * MINUTE);
        let paged = world.time_to_page() - 10 * MINUTE;
        assert!(paged <= MINUTE, "{}: {paged} ms", world.name);
    }
}

#[test]
fn incomplete_call_that_becomes_slow_has_not_recovered() {
    for trouble in [Trouble::ToolTakes(20 * SECOND), Trouble::ToolHangs] {
        for (_, mut world) in fleets() {
            world.serial.call_limit = Some(CallLimit::Size);
            world.suffer(Trouble::ToolTakes(0), 3 * MINUTE);
            assert_eq!(world.evaluator.standing().verdict, Verdict::Degraded);

            let before = world.verdicts().len();
            world.suffer(trouble, 3 * MINUTE);
            let later = &world.verdicts()[before..];
            let has_recovered = later.iter().any(|(verdict, _)| *verdict == Verdict::Up);
            assert!(!has_recovered, "{trouble:?}, {}: {later:?}", world.name);
        }
    }
}
