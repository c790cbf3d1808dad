//! Releases that never arrive, or arrive before their marker.

use super::*;

/// Returns a story in which the server has reported these versions after the deploys 1.1 and 1.2.
fn after_two_deploys(reported: [&'static str; 2], is_gated: bool) -> Story {
    let mut story = Story::new();
    story.pools = vec![(
        if reported[0] == reported[1] {
            reported[0]
        } else {
            "1"
        },
        Fast,
    )];
    story.probes.clear();
    story.wait(HOUR);
    for (version, reported) in ["1.1", "1.2"].into_iter().zip(reported) {
        story.serve(&[(reported, Fast)]);
        if is_gated {
            story.deploy(json!({ "version": version }));
        } else {
            story.log.mark(json!({ "version": version }));
        }
        story.wait(40 * MINUTE);
    }
    story
}

#[test]
fn missing_version_is_inconclusive_only_if_the_server_follows_the_deploys() {
    for is_gated in [true, false] {
        for (reported, expected) in [
            (["1.1", "1.2"], Inconclusive),
            (["v1.1", "v1.2"], Inconclusive),
            (["1.1", "1.1"], Promote),
            (["1.2", "1.2"], Promote),
            (["dev", "dev"], Promote),
            (["a", "b"], Promote),
        ] {
            let gate = after_two_deploys(reported, is_gated).deploy(json!({ "version": "1.3" }));
            assert_eq!(decision(&gate), expected, "{reported:?}: {}", gate.why);
        }
    }
}

#[test]
fn old_version_is_expected_after_a_change_of_configuration_or_a_repeated_deploy() {
    for marker in [
        json!({ "kind": "config", "version": "flags-42" }),
        json!({ "version": "v1.2-3-g9f8d111" }),
        json!({ "version": "1.2", "revision": "9f8d111" }),
    ] {
        let gate = after_two_deploys(["1.1", "1.2"], true).deploy(marker);
        assert_eq!(decision(&gate), Promote, "{}", gate.why);
    }
}

#[test]
fn promotion_by_hand_ends_the_expectation_of_new_versions() {
    let mut story = after_two_deploys(["1.1", "1.2"], true);
    for version in ["1.3", "1.4"] {
        assert_eq!(story.release(version, ("1.2", Fast)), Inconclusive);
    }
    story.promote_by_hand();
    assert_eq!(story.release("1.5", ("1.2", Fast)), Promote);
}

#[test]
fn late_version_is_judged_by_its_own_probes() {
    for (kind, expected) in [(Fast, Promote), (Slow, Rollback), (Dead, Rollback)] {
        let mut story = after_two_deploys(["1.1", "1.2"], true);
        story.serve_after(3 * MINUTE, &[("1.3", kind)]);
        let gate = story.deploy(json!({ "version": "1.3" }));
        assert_eq!(decision(&gate), expected, "{}", gate.why);
    }
}

/// Returns a story in which the server has been slow for this long, without a new version.
fn slow_for(duration: Ms) -> Story {
    let mut story = Story::new();
    story.serve(&[("1", Slow)]);
    story.wait(duration);
    story
}

#[test]
fn release_that_began_before_its_marker_is_not_its_own_baseline() {
    let mut story = slow_for(20 * MINUTE);
    for _retry in 0..2 {
        let gate = story.deploy(json!({ "version": "2" }));
        assert_eq!(decision(&gate), Rollback, "{}", gate.why);
        assert!(gate.why.contains("leaves out its last 20m"), "{}", gate.why);
        story.wait(5 * MINUTE);
    }
}

#[test]
fn slowdown_that_is_not_the_release_stays_in_the_baseline() {
    let with_new_version = |story: &mut Story| story.serve(&[("2", Slow)]);
    let announced = |story: &mut Story| {
        story
            .log
            .mark(json!({ "version": "2", "result": "running" }));
    };
    let ended = |story: &mut Story| {
        story.serve(&[("1", Fast)]);
        story.wait(3 * MINUTE);
    };
    let nothing: fn(&mut Story) = |_| {};
    let cases = [
        (31 * MINUTE, nothing),
        (20 * MINUTE, with_new_version),
        (20 * MINUTE, announced),
        (20 * MINUTE, ended),
    ];
    for (case, (duration, before_marker)) in cases.into_iter().enumerate() {
        let mut story = slow_for(duration);
        before_marker(&mut story);
        let gate = story.deploy(json!({ "version": "2", "result": "succeeded" }));
        assert_eq!(decision(&gate), Promote, "{case}: {}", gate.why);
        assert!(!gate.why.contains("leaves out"), "{case}: {}", gate.why);
    }
}

#[test]
fn tool_that_was_removed_just_before_the_marker_is_not_accepted() {
    for (minutes, version, expected) in
        [(15, "1", Rollback), (31, "1", Promote), (15, "2", Promote)]
    {
        let mut story = Story::new();
        story.serve(&[("1", LacksTool)]);
        story.wait(minutes * MINUTE);
        let found = story.release("2", (version, LacksTool));
        assert_eq!(found, expected, "{minutes} minutes, version {version}");
    }
}

#[test]
fn change_of_configuration_does_not_end_the_expectation_of_new_versions() {
    let mut story = after_two_deploys(["1.1", "1.2"], true);
    story.deploy(json!({ "kind": "config", "version": "flags-7" }));
    assert_eq!(story.release("1.3", ("1.2", Fast)), Inconclusive);
}

#[test]
fn young_monitor_still_tests_latency_without_the_step() {
    let mut story = Story::new();
    story.probes.clear();
    story.wait(11 * MINUTE);
    story.serve(&[("1", Slow)]);
    story.wait(20 * MINUTE);
    assert_eq!(story.release("2", ("1", Slow)), Rollback);
}

#[test]
fn regional_errors_are_excused_if_they_are_known_to_precede_the_release() {
    for (is_announced, version, is_blamed) in
        [(false, "1", true), (true, "1", false), (false, "2", false)]
    {
        let mut story = Story::new();
        story.failing_agent = Some(PAIR[0]);
        story.wait(3 * MINUTE);
        if is_announced {
            story
                .log
                .mark(json!({ "version": "2", "result": "running" }));
        }
        story.serve(&[(version, Fast)]);
        let gate = story.deploy(json!({ "version": "2", "result": "succeeded" }));
        assert_eq!(decision(&gate) == Rollback, is_blamed, "{}", gate.why);
    }
}
