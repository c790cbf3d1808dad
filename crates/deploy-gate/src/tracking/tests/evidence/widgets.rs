//! Gates of monitors that check their widgets.

use api_types::gate_evidence::Decision;
use model::WidgetReport;

use super::*;

fn report(uri: &str, state: &str) -> WidgetReport {
    let widget = json!({
        "tool": "map", "uri": uri, "state": state.replace("timeout", "broken"),
        "is_transient": state == "timeout",
    });
    serde_json::from_value(json!({ "items": [widget] })).unwrap()
}

#[test]
fn gate_needs_fresh_checks_of_most_agents_and_excuses_old_faults() {
    for (before, after, began, decision) in [
        ("ok", ["ok", "ok"], 1000, Promote),
        ("ok", ["broken", "broken"], 1000, Rollback),
        ("ok", ["broken", "ok"], 1000, Inconclusive),
        ("ok", ["suspected", "suspected"], 1000, Inconclusive),
        ("ok", ["unchecked", "unchecked"], 1000, Inconclusive),
        ("suspected", ["broken", "broken"], 1000, Promote),
        ("unchecked", ["unchecked", "ok"], 1000, Promote),
        ("unchecked", ["broken", "broken"], 1000, Rollback),
        ("timeout", ["timeout", "timeout"], 1000, Promote),
        ("timeout", ["broken", "broken"], 1000, Rollback),
        // These checks began during the warm-up.
        ("ok", ["ok", "ok"], 0, Inconclusive),
        ("ok", ["broken", "broken"], 0, Inconclusive),
    ] {
        let mut run = Run::lenient(PAIR);
        run.seen.checks_widgets = true;
        run.watch.set_baseline(baseline_of([(
            "eu",
            0,
            Outcome::Ok,
            Some(report("ui://map/1", before)),
        )]));
        run.run(PAIR, 0..5, |_, _| Outcome::Ok);
        for (agent, state) in PAIR.iter().zip(after) {
            run.watch
                .handle_widgets(agent, began, &report("ui://map/2", state));
        }
        run.restart(5);
        let gate = run.run(PAIR, 5..70, |_, _| Outcome::Ok);
        assert_eq!(gate.decision, decision, "{before} {after:?}: {}", gate.why);
    }
}

#[test]
fn repaired_widget_is_not_excused_but_only_the_expected_version_is_blamed() {
    for (expected, decision) in [(None, Rollback), (Some("2"), Pending)] {
        let mut run = Run::lenient(ONE);
        run.seen.checks_widgets = true;
        run.watch.gate.expect_version = expected.map(str::to_owned);
        let states = [(0, "broken"), (60_000, "broken"), (120_000, "ok")];
        let probes =
            states.map(|(at, state)| ("eu", at, Outcome::Ok, Some(report("ui://map", state))));
        run.watch.set_baseline(baseline_of(probes));
        run.watch
            .handle_widgets(ONE[0], 500, &report("ui://map", "broken"));
        assert_eq!(run.run(ONE, 0..5, |_, _| Outcome::Ok).decision, decision);
    }
}

/// Returns the decision after a sound check of version 1, and then these checks.
fn decide(during_rollout: Option<&WidgetReport>, after: &WidgetReport) -> Decision {
    let mut run = Run::lenient(ONE);
    run.seen.checks_widgets = true;
    run.watch.set_baseline(baseline_of([(
        "eu",
        0,
        Outcome::Ok,
        Some(release("1", "ok")),
    )]));
    if let Some(report) = during_rollout {
        run.watch.handle_widgets(ONE[0], 1, report);
    }

    run.restart(0);
    run.watch.handle_widgets(ONE[0], 1000, after);
    run.run(ONE, 0..70, |_, _| Outcome::Ok)
        .decision
        .known()
        .copied()
        .unwrap()
}

fn release(version: &str, state: &str) -> WidgetReport {
    let mut report = report("ui://map", state);
    report.server_version = version.to_owned();
    report.items[0].external_assets = Some("same".to_owned());
    report
}

#[test]
fn fault_that_the_former_version_had_is_not_blamed() {
    for (earlier, later, decision) in [
        ("1", "2", Promote),
        ("1", "1", Rollback),
        ("2", "2", Rollback),
        ("2", "3", Rollback),
    ] {
        let found = decide(
            Some(&release(earlier, "suspected")),
            &release(later, "broken"),
        );
        assert_eq!(found, decision, "{earlier} to {later}");
    }
}

#[test]
fn cdn_fault_is_blamed_only_if_the_deploy_changed_the_assets() {
    for state in ["broken", "timeout"] {
        for (assets, decision) in [("same", Inconclusive), ("new", Rollback)] {
            let mut after = release("2", state);
            after.items[0].is_external = true;
            after.items[0].external_assets = Some(assets.to_owned());
            assert_eq!(decide(None, &after), decision, "{state} {assets}");
        }
    }
}

#[test]
fn previous_uri_does_not_hold_a_gate() {
    let mut after = release("2", "broken");
    after.items[0].is_previous = true;
    assert_eq!(decide(None, &after), Promote);
}

#[test]
fn asset_that_fails_during_the_rollout_is_neither_blamed_nor_excused() {
    let [earlier, later] = ["1", "2"].map(|version| {
        let mut report = release(version, "broken");
        report.items[0].url = Some("https://mcp.example/map.js".to_owned());
        report
    });
    assert_eq!(decide(Some(&earlier), &later), Inconclusive);
}
