//! The baseline is the last accepted release.

use super::*;

#[test]
fn rejected_release_is_rejected_again() {
    for version in ["2", "1"] {
        for (kind, expected) in [
            (Slow, Rollback),
            (LacksTool, Rollback),
            (Refusing, Inconclusive),
        ] {
            let mut story = Story::new();
            for attempt in ["2", "2", "2", "3"] {
                let found = story.release(attempt, (version, kind));
                // Release 3 never answers, so a visible release 2 is still being replaced.
                let is_awaited = attempt == "3" && version == "2";
                assert_eq!(
                    found,
                    if is_awaited { Inconclusive } else { expected },
                    "{version} {kind:?} {attempt}"
                );
                story.wait(15 * MINUTE);
            }
        }
    }
}

#[test]
fn gates_without_markers_or_versions_reject_a_retry_too() {
    let mut story = Story::new();
    story.serve(&[("2", Slow)]);
    for _ in 0..2 {
        assert_eq!(decision(&story.gate(json!({}))), Rollback);
        story.wait(15 * MINUTE);
    }
}

#[test]
fn release_is_accepted_without_a_gate_by_hand_or_after_a_day() {
    let ways: [fn(&mut Story); 3] = [
        |story| _ = story.log.mark(json!({ "version": "2" })),
        |story| {
            story.deploy(json!({ "version": "2" }));
            story.promote_by_hand();
        },
        |story| {
            story.deploy(json!({ "version": "2" }));
            story.wait(24 * HOUR);
        },
    ];
    for (way, accept) in ways.into_iter().enumerate() {
        for kind in [Slow, LacksTool] {
            let mut story = Story::new();
            story.serve(&[("2", kind)]);
            accept(&mut story);
            story.wait(20 * MINUTE);
            assert_eq!(story.release("3", ("3", kind)), Promote, "{way} {kind:?}");
        }
    }
}

#[test]
fn retry_after_a_promotion_by_hand_is_promoted() {
    for kind in [Slow, LacksTool] {
        let mut story = Story::new();
        assert_eq!(story.release("2", ("2", kind)), Rollback);
        story.promote_by_hand();
        assert_eq!(story.release("2", ("2", kind)), Promote, "{kind:?}");
    }
}

#[test]
fn running_failed_and_withdrawn_releases_are_not_accepted() {
    let markers = [
        vec![json!({ "version": "2", "result": "running" })],
        vec![json!({ "version": "2", "result": "failed" })],
        vec![
            json!({ "version": "2", "result": "failed" }),
            json!({ "kind": "config" }),
        ],
        vec![
            json!({ "version": "2", "result": "failed" }),
            json!({ "key": "flux:docs:deploy:a", "revision": "a" }),
        ],
    ];
    for markers in markers {
        let mut story = Story::new();
        story.serve(&[("1", Slow)]);
        markers
            .iter()
            .for_each(|marker| _ = story.log.mark(marker.clone()));
        story.wait(HOUR);
        assert_eq!(story.release("3", ("1", Slow)), Rollback, "{markers:?}");
    }

    let mut story = Story::new();
    story.serve(&[("1", Slow)]);
    story.log.mark(json!({ "version": "2" }));
    story.wait(HOUR);
    story.serve(&[("1", Fast)]);
    story.log.mark(json!({ "kind": "rollback" }));
    assert_eq!(story.release("3", ("1", Slow)), Rollback);
}

#[test]
fn steps_of_one_release_are_not_its_own_baseline() {
    let mut story = Story::new();
    let lenient = story.log.mark(json!({ "version": "2", "key": "10" }));
    story.serve(&[("1", Slow)]);
    assert_eq!(
        decision(&story.gate(json!({ "deploy": lenient, "max_p95": "2s" }))),
        Promote
    );
    assert_eq!(
        decision(&story.deploy(json!({ "version": "2", "key": "50" }))),
        Rollback
    );
}

#[test]
fn another_revision_of_one_version_is_another_release() {
    let mut story = Story::new();
    story.serve(&[("1", Slow)]);
    story
        .log
        .mark(json!({ "version": "latest", "revision": "a" }));
    story.wait(HOUR);
    let gate = story.deploy(json!({ "version": "latest", "revision": "b" }));
    assert_eq!(decision(&gate), Promote);
}

#[test]
fn period_ends_with_the_first_answer_of_the_next_version() {
    for marked in ["2", "v2", "9f8d111"] {
        for kind in [Slow, LacksTool] {
            let mut story = Story::new();
            story.serve(&[("1", Fast), ("2", kind)]);
            story.wait(40 * MINUTE);
            story.serve(&[("2", kind)]);
            story.wait(5 * MINUTE);
            assert_eq!(
                story.release(marked, ("2", kind)),
                Rollback,
                "{marked} {kind:?}"
            );
        }
    }
}

#[test]
fn release_without_a_marker_is_accepted() {
    let mut story = Story::new();
    story.serve(&[("2", Slow)]);
    story.wait(45 * MINUTE);
    assert_eq!(story.release("3", ("3", Slow)), Promote);
}

#[test]
fn versions_that_always_differ_leave_the_baseline_whole() {
    let mut story = Story::new();
    let pools = [("a", Fast), ("b", Fast), ("c", Fast)];
    story.serve(&pools);
    story.wait(5 * HOUR);
    assert_eq!(story.release("2", ("a", Slow)), Rollback);
}

#[test]
fn rollback_to_a_slower_release_is_compared_with_that_release() {
    for kind in ["rollback", "deploy"] {
        let mut story = Story::new();
        story.serve(&[("2", Slow)]);
        story.log.mark(json!({ "version": "2" }));
        story.wait(HOUR);
        assert_eq!(story.release("3", ("3", Fast)), Promote);
        story.wait(5 * HOUR);

        story.serve(&[("2", Slow)]);
        let gate = story.deploy(json!({ "version": "2", "kind": kind }));
        assert_eq!(decision(&gate), Promote);
        assert!(gate.evidence.latency.is_some());
    }
}

#[test]
fn slow_rollback_does_not_make_the_rejected_release_usual() {
    let mut story = Story::new();
    assert_eq!(story.release("2", ("2", Slow)), Rollback);
    story
        .log
        .mark(json!({ "version": "1", "kind": "rollback" }));
    story.serve(&[("1", Fast), ("2", Slow)]);
    story.wait(20 * MINUTE);
    story.serve(&[("1", Fast)]);
    story.wait(40 * MINUTE);
    assert_eq!(story.release("2", ("2", Slow)), Rollback);
}

#[test]
fn version_that_returns_without_a_marker_supplies_the_baseline() {
    for hours in [2, 12] {
        let mut story = Story::new();
        assert_eq!(story.release("2", ("2", Failing)), Rollback);
        // Version 1 is back, and the load of the day has made it slower.
        story.serve(&[("1", Slow)]);
        story.wait(hours * HOUR);
        assert_eq!(story.release("3", ("3", Slow)), Promote, "{hours}");
    }
}

#[test]
fn short_releases_add_up_to_a_baseline_and_a_first_deploy_has_none() {
    for (minutes, is_tested) in [(8, true), (4, false)] {
        let mut story = Story::new();
        story.probes.clear();
        for version in ["2", "3", "4", "5", "6"] {
            story.log.mark(json!({ "version": version }));
            story.wait(minutes * MINUTE);
        }

        story.serve(&[("1", Slow)]);
        let gate = story.deploy(json!({ "version": "7" }));
        assert_eq!(decision(&gate), if is_tested { Rollback } else { Promote });
        assert_eq!(gate.why.contains("The baseline is"), is_tested);
        assert_eq!(gate.why.contains("Latency was not tested"), !is_tested);
    }
}

#[test]
fn inconclusive_release_supplies_the_latency_if_no_accepted_one_can() {
    for (next, expected) in [(Slow, Rollback), (Fast, Promote), (Refusing, Inconclusive)] {
        let mut story = Story::new();
        story.probes.clear();
        assert_eq!(story.release("2", ("1", Refusing)), Inconclusive);

        story.serve(&[("1", next)]);
        let gate = story.deploy(json!({ "version": "3" }));
        assert_eq!(decision(&gate), expected, "{next:?}: {}", gate.why);
        let baseline = gate.findings.baseline.unwrap();
        assert_eq!(baseline.release.as_deref(), Some("2"));
    }
}

#[test]
fn inconclusive_release_does_not_replace_an_accepted_baseline() {
    let mut story = Story::new();
    story.serve(&[("1", Slow)]);
    let id = story.log.mark(json!({ "version": "2" }));
    let short = json!({ "deploy": id, "max_p95": "2s", "for": "3m", "timeout": "3m" });
    assert_eq!(decision(&story.gate(short)), Inconclusive);

    assert_eq!(story.release("3", ("1", Slow)), Rollback);
}

#[test]
fn builds_that_keep_their_name_are_compared_with_each_other() {
    // The monitor is as old as the name, so there is no other release.
    let mut story = Story::new();
    story.probes.clear();
    assert_eq!(
        decision(&story.deploy(json!({ "version": "latest", "key": "a" }))),
        Promote
    );
    story.serve(&[("1", Slow)]);
    assert_eq!(
        decision(&story.deploy(json!({ "version": "latest", "key": "b" }))),
        Rollback
    );

    for (revision, expected) in [(None, Promote), (Some("9f8d111"), Rollback)] {
        let marker = |key: &str| json!({ "version": "latest", "revision": revision, "key": key });
        let mut story = Story::new();
        assert_eq!(decision(&story.deploy(marker("a"))), Promote);
        story.serve(&[("1", Slow)]);
        story.wait(2 * HOUR);
        assert_eq!(decision(&story.deploy(marker("b"))), expected);
    }
}

#[test]
fn rollback_is_not_blamed_for_a_slowdown_of_the_accepted_release_that_it_withdraws() {
    let mut story = Story::new();
    assert_eq!(story.release("2", ("2", Fast)), Promote);
    assert_eq!(story.release("3", ("3", Fast)), Promote);
    story.serve(&[("3", Slow)]);
    story.wait(20 * MINUTE);

    story.serve(&[("2", Slow)]);
    let gate = story.deploy(json!({ "version": "2", "kind": "rollback" }));
    assert_eq!(decision(&gate), Promote);
    assert_eq!(
        gate.findings.baseline.unwrap().release.as_deref(),
        Some("3")
    );
}

#[test]
fn list_that_alternated_before_the_marker_is_not_accepted() {
    for minutes in 2..12 {
        let mut story = Story::new();
        story.serve(&[("1", Fast), ("1", LacksTool)]);
        story.wait(minutes * MINUTE);

        let id = story.log.mark(json!({ "version": "2" }));
        let request = serde_json::from_value(json!({ "monitor": "docs", "deploy": id })).unwrap();
        let watch = story.start(&request);
        assert_ne!(watch.accepted_tool_list(), Some("shorter"), "{minutes}");
    }
}
