//! Gates of monitors that check their widgets.

use model::internal::WidgetReport;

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
        let mut usual = UsualRefusals::default();
        usual.add_widgets(0, &report("ui://map/1", before));
        run.watch.set_baseline(BTreeMap::new(), &usual);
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
        let mut usual = UsualRefusals::default();
        for (at, state) in [(0, "broken"), (60_000, "broken"), (120_000, "ok")] {
            usual.add_widgets(at, &report("ui://map", state));
        }
        run.watch.set_baseline(BTreeMap::new(), &usual);
        run.watch
            .handle_widgets(ONE[0], 500, &report("ui://map", "broken"));
        assert_eq!(run.run(ONE, 0..5, |_, _| Outcome::Ok).decision, decision);
    }
}
