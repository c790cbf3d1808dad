//! A decision says what it saw, and a version that never ran is not restored.

use super::*;

#[test]
fn rollback_for_slowness_states_the_figures_and_the_way_to_accept_it() {
    let mut story = Story::new();
    assert_eq!(story.release("1.4", ("1.4", Fast)), Promote);
    story.serve(&[("1.5", Slow)]);
    let gate = story.deploy(json!({ "version": "1.5" }));

    // The limit is 1.3 times 250 ms.
    let expected = "The p95 in us was 850 ms, and its limit is 325 ms. The baseline is release 1.4, \
                    with 250 ms. The server reported version 1.5. To accept the slower release, run \
                    `parallax gate override 2 promote --reason TEXT`.";
    assert!(gate.why.ends_with(expected), "{}", gate.why);

    let findings = &serde_json::to_value(&gate).unwrap()["findings"];
    assert_eq!(findings["baseline"]["release"], "1.4");
    assert_eq!(findings["version_answered"], true);
    assert_eq!(
        findings["latency"][0],
        json!({ "agent": "eu/a/1", "region": "eu", "p95_ms": 850, "limit_ms": 325, "baseline_p95_ms": 250 })
    );
}

#[test]
fn rollback_names_the_tool_and_offers_no_command_for_errors() {
    for (kind, has_command) in [(LacksTool, true), (Failing, false)] {
        let mut story = Story::new();
        story.serve(&[("2", kind)]);
        let why = story.deploy(json!({ "version": "2" })).why;
        assert_eq!(why.contains("`search`"), has_command, "{why}");
        assert_eq!(
            why.contains("`parallax contract approve docs`"),
            has_command,
            "{why}"
        );
        assert!(!why.contains("override"), "{why}");
    }
}

#[test]
fn promotion_in_mixed_traffic_has_the_shares() {
    let mut story = Story::new();
    story.serve(&[("1", Fast), ("1", Fast), ("1", Fast), ("2", Fast)]);
    let gate = story.deploy(json!({ "version": "v2" }));

    let warmup_until = crate::tracking::unix_ms(gate.evidence.warmup_until);
    let counted = story
        .probes
        .iter()
        .filter(|probe| probe.started >= warmup_until);
    let (old, new): (Vec<_>, Vec<_>) = counted.partition(|probe| probe.version == Some("1"));
    let versions = gate.findings.versions.iter();
    let found = Vec::from_iter(versions.map(|seen| (&*seen.version, seen.probes as usize)));
    assert_eq!(found, [("1", old.len()), ("2", new.len())]);

    let percent = 100.0 * new.len() as f64 / (old.len() + new.len()) as f64;
    let expected = format!(
        "versions 1 ({:.0}%) and 2 ({percent:.0}%).",
        100.0 - percent
    );
    assert!(gate.why.ends_with(&expected), "{}", gate.why);
    assert_eq!(gate.findings.version_answered, Some(true));
}

#[test]
fn version_that_never_answered_is_restored_only_if_the_server_does_not_follow_the_deploys() {
    for (reported, expected) in [
        (["1.1", "1.1", "1.1"], "1.3"),
        (["1.1", "1.2", "1.2"], "1.2"),
        (["1.1", "1.2", "1.3"], "1.3"),
        (["dev", "dev", "dev"], "1.3"),
        (["a", "b", "b"], "1.3"),
    ] {
        let mut story = Story::new();
        for (version, reported) in ["1.1", "1.2", "1.3"].into_iter().zip(reported) {
            story.serve(&[(reported, Fast)]);
            let gate = story.deploy(json!({ "version": version }));
            if decision(&gate) == Inconclusive {
                story.promote_by_hand();
            }
            assert_eq!(
                gate.why.contains("never answered"),
                version != reported,
                "{}",
                gate.why
            );
        }

        let next = story.log.ask(json!({ "version": "1.4" })).unwrap();
        assert_eq!(
            next.last_promoted_version.as_deref(),
            Some(expected),
            "{reported:?}"
        );
    }
}

#[test]
fn versions_from_the_server_are_escaped_and_limited() {
    let mut story = Story::new();
    let version = |number| &*format!("\u{1b}[2J{number}{}", "x".repeat(5000)).leak();
    story.pools = (0..20).map(|number| (version(number), Fast)).collect();
    let gate = story.deploy(json!({ "version": "2" }));

    assert_eq!(gate.findings.versions.len(), 8);
    assert!(
        gate.why.contains("and others") && gate.why.len() < 600,
        "{}",
        gate.why
    );
    assert!(!gate.why.contains('\u{1b}'));
}
