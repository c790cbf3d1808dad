//! A fault of the release that is being replaced does not count against its replacement.

use super::*;

/// Returns a story in which release 2 was rolled back for its fault, and still serves.
fn after_rejected(pool: Pool) -> Story {
    let mut story = Story::new();
    assert_eq!(story.release("2", pool), Rollback);
    story.wait(5 * MINUTE);
    story
}

/// Replaces `old` by `new` in two and a half minutes.
fn roll(story: &mut Story, old: Pool, new: Pool) {
    story.serve_after(45_000, &[old, old, new]);
    story.serve_after(100_000, &[old, new, new]);
    story.serve_after(150_000, &[new]);
}

#[test]
fn gradual_fix_or_rollback_is_promoted() {
    for kind in [Slow, Failing, LacksTool] {
        for (marker, version) in [
            (json!({ "version": "3" }), "3"),
            (json!({ "version": "1", "kind": "rollback" }), "1"),
        ] {
            let mut story = after_rejected(("2", kind));
            roll(&mut story, ("2", kind), (version, Fast));
            let gate = story.deploy(marker);
            assert_eq!(decision(&gate), Promote, "{kind:?} {version}: {}", gate.why);
        }
    }
}

#[test]
fn fixed_limits_excuse_the_replaced_release_too() {
    let mut story = after_rejected(("2", Slow));
    roll(&mut story, ("2", Slow), ("3", Fast));
    let id = story.log.mark(json!({ "version": "3" }));
    let gate = story.gate(json!({ "deploy": id, "thresholds": [{ "p95": "500ms", "for": "1m" }] }));
    assert_eq!(decision(&gate), Promote, "{}", gate.why);
}

#[test]
fn gate_is_inconclusive_if_the_rejected_release_stays() {
    for kind in [Slow, Failing, LacksTool] {
        for pools in [&[("2", kind)][..], &[("2", kind), ("3", Fast), ("3", Fast)]] {
            let mut story = after_rejected(("2", kind));
            story.serve(pools);
            let gate = story.deploy(json!({ "version": "3" }));
            assert_eq!(decision(&gate), Inconclusive, "{pools:?}: {}", gate.why);
            assert!(
                gate.why.contains("Version 2, which this deploy replaces"),
                "{}",
                gate.why
            );
            assert_eq!(seconds(&gate), 630);
        }
    }
}

#[test]
fn replacement_with_the_same_fault_is_rolled_back_once_it_serves_alone() {
    for kind in [Slow, Failing, LacksTool] {
        let mut story = after_rejected(("2", kind));
        roll(&mut story, ("2", kind), ("3", kind));
        assert_eq!(
            decision(&story.deploy(json!({ "version": "3" }))),
            Rollback,
            "{kind:?}"
        );
    }
}

#[test]
fn only_the_faults_of_the_replaced_release_are_excused() {
    for (old, new) in [
        (Slow, Failing),
        (Slow, LacksTool),
        (LacksTool, Slow),
        (Slow, Dead),
    ] {
        let mut story = after_rejected(("2", old));
        story.serve(&[("2", old), ("3", new)]);
        assert_eq!(
            decision(&story.deploy(json!({ "version": "3" }))),
            Rollback,
            "{old:?} {new:?}"
        );
    }
}

#[test]
fn accepted_release_excuses_nothing() {
    let mut story = Story::new();
    assert_eq!(story.release("2", ("2", Fast)), Promote);
    story.serve(&[("2", Failing), ("3", Fast)]);
    assert_eq!(decision(&story.deploy(json!({ "version": "3" }))), Rollback);
}

#[test]
fn retry_or_unchanged_version_excuses_nothing() {
    for (reported, marked) in [("2", "2"), ("1", "3")] {
        let mut story = after_rejected((reported, Slow));
        let first = seconds(&story.log.history.gates[0]);
        let gate = story.deploy(json!({ "version": marked }));
        assert_eq!((decision(&gate), seconds(&gate)), (Rollback, first));
    }
}

#[test]
fn fix_that_keeps_the_rejected_version_is_promoted_on_time() {
    for kind in [Slow, Failing, LacksTool] {
        let mut story = after_rejected(("2", kind));
        story.serve(&[("2", Fast)]);
        let gate = story.deploy(json!({ "version": "2.1" }));
        assert_eq!(decision(&gate), Promote, "{kind:?}: {}", gate.why);
        assert!(seconds(&gate) <= 400);
    }
}

#[test]
fn tool_can_return_gradually_although_the_version_never_changes() {
    let mut story = after_rejected(("1", LacksTool));
    roll(&mut story, ("1", LacksTool), ("1", Fast));
    assert_eq!(decision(&story.deploy(json!({ "version": "3" }))), Promote);
}

#[test]
fn outage_from_before_the_deploy_is_excused_for_a_minute_after_the_warm_up() {
    for (seconds_after_warmup, expected) in [(15, Promote), (55, Promote), (70, Rollback)] {
        let mut story = Story::new();
        story.serve(&[("1", Dead)]);
        story.wait(5 * MINUTE);

        let id = story.log.mark(json!({ "version": "2" }));
        story.serve_after(30_000 + seconds_after_warmup * 1000, &[("1", Fast)]);
        let gate = story.gate(json!({ "deploy": id }));
        assert_eq!(
            decision(&gate),
            expected,
            "{seconds_after_warmup}: {}",
            gate.why
        );
        if expected == Rollback {
            assert_eq!(seconds(&gate), 90);
            assert!(gate.why.contains("HTTP 502"), "{}", gate.why);
        }
    }
}

#[test]
fn outage_that_outlasts_a_short_gate_or_a_retry_rolls_back() {
    let mut story = after_rejected(("2", Dead));
    let retry = story.deploy(json!({ "version": "2" }));
    assert_eq!(decision(&retry), Rollback);
    assert!(seconds(&retry) <= 90);

    let id = story.log.mark(json!({ "version": "3" }));
    let short = story.gate(json!({ "deploy": id, "timeout": "40s" }));
    assert_eq!(decision(&short), Rollback, "{}", short.why);
}

#[test]
fn fix_that_ends_an_outage_gradually_or_at_once_is_promoted() {
    let mut healthy = Story::new();
    let usual_time = seconds(&healthy.deploy(json!({ "version": "2" })));

    for is_gradual in [false, true] {
        let mut story = after_rejected(("2", Dead));
        if is_gradual {
            story.serve_after(20_000, &[("2", Dead), ("3", Fast), ("3", Fast)]);
            story.serve_after(85_000, &[("3", Fast)]);
        } else {
            story.serve_after(5000, &[("3", Fast)]);
        }

        let gate = story.deploy(json!({ "version": "3" }));
        assert_eq!(decision(&gate), Promote, "{}", gate.why);
        assert!(is_gradual || seconds(&gate) == usual_time);
    }
}

#[test]
fn slow_calls_just_after_the_last_answer_of_the_replaced_release_do_not_count() {
    let mut story = after_rejected(("2", Slow));
    story.serve(&[("2", Slow), ("3", Fast)]);
    // By chance, only tool calls reach the old pool.
    story.serve_after(60_000, &[("3", Slow)]);
    story.serve_after(85_000, &[("3", Fast)]);

    let gate = story.deploy(json!({ "version": "3" }));
    assert_eq!(decision(&gate), Promote, "{}", gate.why);
    assert_eq!(gate.evidence.latency.unwrap().bad, 0);
}

#[test]
fn canary_is_promoted_beside_a_release_whose_change_was_approved() {
    let mut story = after_rejected(("2", LacksTool));
    // After an approval, the list is the pinned one.
    story.serve(&[("2", Fast), ("3", Fast)]);
    assert_eq!(decision(&story.deploy(json!({ "version": "3" }))), Promote);
}
